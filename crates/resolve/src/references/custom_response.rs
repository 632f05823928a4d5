//! Responses that the configuration defines, in a BackendTrafficPolicy's `responseOverride` or an HTTPRouteFilter's
//! `directResponse`.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::custom_response::{self as api, BODY_KEY, ResponseBodyType};
use portcullis_api::envoy_proxy::telemetry::sinks::SinkHeader;
use portcullis_api::references::LocalObjectRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    CustomResponse, FormatError, FormatString, HeaderMutations, HeaderName, ResponseBody,
};

use crate::base::validator::Validator;

/// Converts a custom response. If its body refers to a ConfigMap, that is looked up in `namespace`.
pub(crate) fn custom_response(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    namespace: &Arc<str>,
    source: &api::CustomResponse,
) -> CustomResponse {
    let headers = source.header.as_ref().map(|headers| HeaderMutations {
        add: validator.each(&path.fields("header.add"), &headers.add, convert_header),
        set: validator.each(&path.fields("header.set"), &headers.set, convert_header),
        ..HeaderMutations::default()
    });

    CustomResponse {
        status: source
            .status_code
            .and_then(|status| validator.integer(&path.field("statusCode"), status, 200..=599)),
        content_type: source
            .content_type
            .as_ref()
            .and_then(|value| validator.header_value(&path.field("contentType"), value)),
        headers: headers.unwrap_or_default(),
        body: source.body.as_ref().and_then(|source| body(validator, &path.field("body"), namespace, source)),
    }
}

fn convert_header(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    header: &SinkHeader,
) -> Option<(HeaderName, FormatString)> {
    validator.header(path, header.name.as_str(), &header.value)
}

fn body(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    namespace: &Arc<str>,
    source: &api::ResponseBody,
) -> Option<ResponseBody> {
    match &source.body_type {
        ResponseBodyType::Inline => text_body(validator, &path.field("inline"), source.inline.as_ref()?),
        ResponseBodyType::ValueRef => {
            let path = path.field("valueRef");
            let reference = validator.required(&path, source.value_ref.as_ref())?;
            from_config_map(validator, &path, namespace, reference)
        }
        ResponseBodyType::Other(other) => validator.unknown(&path.field("type"), other),
    }
}

/// Reads a body from a ConfigMap. Text data wins over binary data.
fn from_config_map(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    namespace: &Arc<str>,
    reference: &LocalObjectRef,
) -> Option<ResponseBody> {
    if reference.kind.as_str() != Kind::ConfigMap.as_str() {
        return validator.unknown(&path.field("kind"), reference.kind.as_str());
    }

    let key = ObjectKey::new(Kind::ConfigMap, namespace, reference.name.shared());
    let Some(config_map) = validator.view.config_map(&key) else {
        return validator.invalid(path, format_args!("{key} does not exist"));
    };

    if let Some(value) = config_map.data.as_ref().and_then(body_entry) {
        return text_body(validator, path, value);
    }
    match config_map.binary_data.as_ref().and_then(body_entry) {
        Some(bytes) => Some(ResponseBody::Binary(bytes.0.clone())),
        None => validator.invalid(path, format_args!("{key} has no key {BODY_KEY}")),
    }
}

/// Returns the value of the key `response.body`, or else that of the first key.
fn body_entry<T>(data: &BTreeMap<String, T>) -> Option<&T> {
    data.get(BODY_KEY).or_else(|| data.values().next())
}

/// Converts a text body, which may contain format operators such as `%RESPONSE_CODE%`.
///
/// If the text has a `%` that begins no operator, as in a style sheet's `100%`, it was probably not meant as a format
/// string. It gets a warning, and is sent literally. Too many operators are an error, which `message_format` reports.
fn text_body(validator: &mut Validator<'_>, path: &FieldPath, text: &str) -> Option<ResponseBody> {
    if let Err(error) = FormatString::new(text)
        && error != FormatError::TooManyOperators
    {
        validator.partly_ignored(
            path,
            format_args!("{error}, so no operator is expanded; write %% for a percent sign"),
        );
        return Some(ResponseBody::Binary(text.as_bytes().to_vec()));
    }
    validator.message_format(path, text).map(ResponseBody::Text)
}
