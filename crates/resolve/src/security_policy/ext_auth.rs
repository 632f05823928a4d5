//! Converts a SecurityPolicy's `extAuth`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_api::backend_cluster::BackendCluster;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::security_policy::ext_auth::{self as api, ContextExtensionValueType};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    AuthProtocol, ContextValue, ExtAuthOptions, ExternalAuth, Filter, HeaderName, Retry, RouteMetadata, Rule,
    SecretText,
};

use crate::backends::RouteProtocol;
use crate::cluster_settings::service_retry;
use crate::policy_context::PolicyContext;
use crate::view::View;

/// Source: `ExtAuth` field documentation.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_STATUS_ON_ERROR: u16 = 403;

/// The prefix of the annotations that route metadata includes.
const ANNOTATION_PREFIX: &str = "gateway.envoyproxy.io/";

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) -> Option<Filter> {
    // Without the filter, a client could supply the headers that the backend expects from the service.
    let sets_headers = source.http.as_ref().is_some_and(|http| !http.headers_to_backend.is_empty());
    cx.fail_open(source.fail_open == Some(true) && !sets_headers, |cx| {
        external_auth(cx, path, source).map(Filter::Auth)
    })
}

fn external_auth(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ExtAuth,
) -> Option<ExternalAuth> {
    let (service_path, backend, route_protocol) = match (&source.http, &source.grpc) {
        (Some(http), None) => (path.field("http"), &http.backend, RouteProtocol::Http),
        (None, Some(grpc)) => (path.field("grpc"), &grpc.backend, RouteProtocol::Grpc),
        _ => return cx.invalid(path, "exactly one of http and grpc must be set"),
    };
    let service = cx.service(&service_path, backend, route_protocol)?;
    let mut options = ExtAuthOptions {
        timeout: timeout(cx, &path.field("timeout"), source),
        fail_open: source.fail_open == Some(true),
        status_on_error: source.status_on_error.unwrap_or(DEFAULT_STATUS_ON_ERROR),
        recompute_route: source.recompute_route == Some(true),
        path_override: None,
        authority: service.authority,
        context_extensions: BTreeMap::new(),
        route_metadata: None,
        retry: retry(cx, &service_path.field("backendSettings"), backend),
    };
    let protocol = if let Some(http) = &source.http {
        report_grpc_fields(cx, path, source);
        options.path_override =
            request_target(cx, &service_path.field("pathOverride"), http.path_override.as_ref());
        AuthProtocol::Http {
            path_prefix: request_target(cx, &service_path.field("path"), http.path.as_ref())
                .unwrap_or_default(),
            response_headers: header_names(
                cx,
                &service_path.field("headersToBackend"),
                &http.headers_to_backend,
            ),
        }
    } else {
        let extensions =
            cx.each(&path.field("contextExtensions"), &source.context_extensions, context_extension);
        options.context_extensions.extend(extensions);
        // `describe_route` fills it for each rule.
        options.route_metadata = (source.include_route_metadata == Some(true)).then(RouteMetadata::default);
        AuthProtocol::Grpc
    };
    Some(ExternalAuth {
        origin: service.origin,
        port: service.port,
        cluster: service.cluster,
        protocol,
        request_headers: header_names(cx, &path.field("headersToExtAuth"), &source.headers_to_ext_auth),
        body_limit: source.body_to_ext_auth.as_ref().map_or(0, |body| body.max_request_bytes),
        options: Some(Arc::new(options)),
    })
}

fn timeout(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) -> Duration {
    let timeout = source.timeout.map_or(DEFAULT_TIMEOUT, ApiDuration::get);
    if timeout.is_zero() {
        cx.ignored(path, "a check needs a time limit, so it has the default of 10s");
        return DEFAULT_TIMEOUT;
    }
    timeout
}

fn retry(cx: &mut PolicyContext<'_>, path: &FieldPath, backend: &BackendCluster) -> Option<Retry> {
    let settings = backend.backend_settings.as_ref()?;
    let http_timeouts = settings.timeout.as_ref().and_then(|timeouts| timeouts.http.as_ref());
    if http_timeouts.is_some_and(|timeouts| timeouts.request_timeout.is_some()) {
        cx.ignored(&path.fields("timeout.http.requestTimeout"), "extAuth.timeout limits the check");
    }
    Some(service_retry(cx, &path.field("retry"), settings.retry.as_ref()?))
}

fn report_grpc_fields(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) {
    for (field, is_set) in [
        ("contextExtensions", !source.context_extensions.is_empty()),
        ("includeRouteMetadata", source.include_route_metadata == Some(true)),
    ] {
        if is_set {
            cx.ignored(&path.field(field), "only a gRPC service gets it");
        }
    }
}

/// A path, possibly with a query, which is sent as written.
fn request_target(cx: &mut PolicyContext<'_>, path: &FieldPath, text: Option<&Arc<str>>) -> Option<Arc<str>> {
    let text = text.filter(|text| !text.is_empty())?;
    if !text.starts_with('/') || !text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#') {
        return cx
            .invalid(path, "it must start with /, and have only printable ASCII other than spaces and #");
    }
    Some(Arc::clone(text))
}

fn header_names(cx: &mut PolicyContext<'_>, path: &FieldPath, names: &[Arc<str>]) -> Vec<HeaderName> {
    cx.each(path, names, |cx, path, name| cx.header_name(path, name))
}

fn context_extension(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ContextExtension,
) -> Option<(Arc<str>, ContextValue)> {
    let value = match &source.value_type {
        ContextExtensionValueType::Value => ContextValue::Text(source.value.clone().unwrap_or_default()),
        ContextExtensionValueType::ValueRef => referenced_value(cx, &path.field("valueRef"), source)?,
        ContextExtensionValueType::Other(other) => return cx.unknown(&path.field("type"), other),
    };
    Some((Arc::clone(&source.name), value))
}

fn referenced_value(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ContextExtension,
) -> Option<ContextValue> {
    let reference = cx.required(path, source.value_ref.as_ref())?;
    let bytes = cx.key_value(path, reference)?;
    if reference.kind.as_str() != Kind::Secret.as_str() {
        let text = String::from_utf8(bytes).ok().or_else(|| cx.invalid(path, "the value is not UTF-8"))?;
        return Some(ContextValue::Text(text.into()));
    }
    // Envoy Gateway decodes the value once more than Kubernetes does, so existing Secrets are written that way.
    let Some(text) =
        BASE64_STANDARD.decode(bytes.trim_ascii()).ok().and_then(|text| String::from_utf8(text).ok())
    else {
        return cx.invalid(path, "a Secret's value must itself be UTF-8 text in base64, as in Envoy Gateway");
    };
    let secret = cx.secret_origin(path, None, &reference.name);
    Some(ContextValue::Secret { secret, key: Arc::clone(&reference.key), value: SecretText::new(&text) })
}

/// Fills in the route metadata of a rule whose policy sets `includeRouteMetadata`.
pub(crate) fn describe_route(view: &View<'_>, route: &ObjectKey, rule: &mut Rule) {
    for filter in &mut rule.filters {
        let Filter::Auth(ExternalAuth { options: Some(options), .. }) = filter else { continue };
        if options.route_metadata.is_none() {
            continue;
        }
        let origin = &rule.id.route;
        let names = [("kind", &origin.kind), ("namespace", &origin.namespace), ("name", &origin.name)];
        let names = names.into_iter().chain(rule.id.name.iter().map(|name| ("sectionName", name)));
        let annotations = view.object(route).and_then(|route| route.metadata().annotations.as_ref());
        let annotations = annotations.into_iter().flatten().filter_map(|(key, value)| {
            Some((Arc::from(key.strip_prefix(ANNOTATION_PREFIX)?), Arc::from(value.as_str())))
        });
        Arc::make_mut(options).route_metadata = Some(RouteMetadata {
            fields: names.map(|(key, value)| (Arc::from(key), Arc::clone(value))).collect(),
            annotations: annotations.collect(),
        });
    }
}
