//! The body and headers of direct responses and of response overrides.
//!
//! A text body and the header values are format strings, which may read request headers with `%REQ(name)%`. `redacting`
//! rewrites such a format so that it never shows the client an `Authorization` header that the proxy has injected. It
//! also bounds the size of the expansion.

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

/// Makes a route respond directly with `response`. The route may already have changes to response headers, from its
/// rule's filters. Those changes apply on top of the headers of `response`.
pub(crate) fn direct_response(response: &CustomResponse, mut route: Route) -> Route {
    let status = response.status.unwrap_or(200);

    let mut response_headers = headers(response);
    response_headers.retain(|header| !is_replaced(header, &route));
    route.response_headers_to_add.splice(..0, response_headers);

    // For these statuses Envoy adds a `Location` header of its own, with the request's URL. This removes only that header. A
    // `Location` that the user configured is still sent, because Envoy removes headers before it adds the route's.
    if matches!(status, 201 | 300..=399) {
        route.response_headers_to_remove.push("location".to_owned());
    }

    let action = DirectResponseAction { status: status.into(), body: None, body_format: body(response) };
    Route { action: Some(Action::DirectResponse(action)), ..route }
}

/// Whether `route` already removes or overwrites the header that `option` adds. Envoy removes and overwrites before it
/// appends any value, whatever the order in the list. So an appended header would survive such a change, and the caller
/// has to leave it out.
fn is_replaced(option: &HeaderValueOption, route: &Route) -> bool {
    let Some(name) = option.header.as_ref().map(|header| &header.key) else { return false };
    let overwrites_header = |route_option: &HeaderValueOption| {
        route_option.append_action() == HeaderAppendAction::OverwriteIfExistsOrAdd
            && route_option.header.as_ref().is_some_and(|header| header.key == *name)
    };
    route.response_headers_to_remove.contains(name)
        || route.response_headers_to_add.iter().any(overwrites_header)
}

/// The body of a response. `None` if it is empty. Even a binary body is sent as a format string, because Envoy limits
/// other bodies of direct responses to 4 KiB.
pub(super) fn body(response: &CustomResponse) -> Option<SubstitutionFormatString> {
    let source = match response.body.as_ref()? {
        ResponseBody::Text(format) if !format.as_str().is_empty() => text(redacting(format)),
        ResponseBody::Binary(content) if !content.is_empty() => bytes(escape_operators(content)),
        ResponseBody::Text(_) | ResponseBody::Binary(_) => return None,
    };
    Some(SubstitutionFormatString { format: Some(Format::TextFormatSource(source)), ..Default::default() })
}

/// The headers of a response. A direct response starts without any headers, so the outcome of its header mutations is
/// known in advance. A mutation that another one would undo or make redundant is left out.
pub(super) fn headers(response: &CustomResponse) -> Vec<HeaderValueOption> {
    // `ordered` is always empty here: only a listener has ordered mutations.
    let HeaderMutations { ordered: _, add, set, add_if_absent, remove, remove_matching } = &response.headers;
    let is_removed = |name: &HeaderName| {
        remove.contains(name)
            || remove_matching.iter().any(|condition| condition.matches(name.as_str().as_bytes()))
    };

    let mut headers = Vec::new();
    if let Some(value) = &response.content_type {
        headers.push(literal_header(
            "content-type",
            value.as_bytes(),
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        ));
    }
    for (name, value) in add {
        if !has_header(set, name) && !is_removed(name) {
            headers.push(formatted_header(name, value, HeaderAppendAction::AppendIfExistsOrAdd));
        }
    }
    for (name, value) in set {
        if !is_removed(name) {
            headers.push(formatted_header(name, value, HeaderAppendAction::OverwriteIfExistsOrAdd));
        }
    }
    for (name, value) in add_if_absent {
        if !has_header(add, name) && !has_header(set, name) && !is_removed(name) {
            headers.push(formatted_header(name, value, HeaderAppendAction::AddIfAbsent));
        }
    }
    headers
}

fn has_header(headers: &[(HeaderName, FormatString)], name: &HeaderName) -> bool {
    headers.iter().any(|(listed, _)| listed == name)
}

/// A header whose value may have command operators, and is kept even if it expands to nothing.
fn formatted_header(
    name: &HeaderName,
    value: &FormatString,
    action: HeaderAppendAction,
) -> HeaderValueOption {
    HeaderValueOption {
        append_action: action.into(),
        keep_empty_value: true,
        ..header_with_operators(name.as_str(), &redacting(value))
    }
}
