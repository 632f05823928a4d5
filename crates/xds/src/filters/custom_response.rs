//! The body and headers of direct responses and of response overrides.

use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::substitution_format_string::Format;
use envoy_types::pb::envoy::config::core::v3::{HeaderValueOption, SubstitutionFormatString};
use envoy_types::pb::envoy::config::route::v3::DirectResponseAction;
use portcullis_model::{CustomResponse, FormatString, HeaderMutations, HeaderName, ResponseBody};

use super::credential::redacting;
use super::headers::{escape_operators, literal_header};
use crate::routes::header_with_operators;
use crate::routes::proto::{Action, Route};
use crate::values::{bytes, text};

/// Makes a route respond directly. The response header changes that it already has apply after the response's own.
pub(crate) fn direct_response(response: &CustomResponse, mut route: Route) -> Route {
    let status = response.status.unwrap_or(200);
    let mut own_headers = headers(response);
    own_headers.retain(|own| !is_replaced(own, &route));
    route.response_headers_to_add.splice(..0, own_headers);
    // With these statuses Envoy would send the request's own URL as the Location.
    if matches!(status, 201 | 300..=399) {
        route.response_headers_to_remove.push("location".to_owned());
    }
    let action = DirectResponseAction { status: status.into(), body: None, body_format: body(response) };
    Route { action: Some(Action::DirectResponse(action)), ..route }
}

/// Whether a route removes or overwrites a header. Envoy does both before it appends any value.
fn is_replaced(option: &HeaderValueOption, route: &Route) -> bool {
    let Some(name) = option.header.as_ref().map(|header| &header.key) else { return false };
    let overwrites = |other: &HeaderValueOption| {
        other.append_action() == HeaderAppendAction::OverwriteIfExistsOrAdd
            && other.header.as_ref().is_some_and(|header| header.key == *name)
    };
    route.response_headers_to_remove.contains(name) || route.response_headers_to_add.iter().any(overwrites)
}

/// The body. Even bytes are a format string, because Envoy limits other bodies of direct responses to 4 KiB.
pub(super) fn body(response: &CustomResponse) -> Option<SubstitutionFormatString> {
    let source = match response.body.as_ref()? {
        ResponseBody::Text(format) if !format.as_str().is_empty() => text(redacting(format)),
        ResponseBody::Binary(content) if !content.is_empty() => bytes(escape_operators(content)),
        ResponseBody::Text(_) | ResponseBody::Binary(_) => return None,
    };
    Some(SubstitutionFormatString { format: Some(Format::TextFormatSource(source)), ..Default::default() })
}

/// The headers. The response starts without any, so the outcome of its mutations is known in advance.
pub(super) fn headers(response: &CustomResponse) -> Vec<HeaderValueOption> {
    // Only a listener has ordered mutations.
    let HeaderMutations { ordered: _, add, set, add_if_absent, remove, remove_matching } = &response.headers;
    let has =
        |list: &[(HeaderName, FormatString)], name: &HeaderName| list.iter().any(|(other, _)| other == name);
    let is_removed = |name: &HeaderName| {
        remove.contains(name)
            || remove_matching.iter().any(|condition| condition.matches(name.as_str().as_bytes()))
    };
    let added = add.iter().filter(|(name, _)| !has(set, name));
    let defaults = add_if_absent.iter().filter(|(name, _)| !has(add, name) && !has(set, name));
    let options = (added.map(|header| (header, HeaderAppendAction::AppendIfExistsOrAdd)))
        .chain(set.iter().map(|header| (header, HeaderAppendAction::OverwriteIfExistsOrAdd)))
        .chain(defaults.map(|header| (header, HeaderAppendAction::AddIfAbsent)))
        .filter(|((name, _), _)| !is_removed(name))
        .map(|((name, value), action)| HeaderValueOption {
            append_action: action.into(),
            keep_empty_value: true,
            ..header_with_operators(name.as_str(), &redacting(value))
        });
    let content_type = response.content_type.iter().map(|value| {
        literal_header("content-type", value.as_bytes(), HeaderAppendAction::OverwriteIfExistsOrAdd)
    });
    content_type.chain(options).collect()
}
