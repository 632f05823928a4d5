//! Gives browsers an HTML page as the body of the proxy's own errors, such as 502, if the rule asks for error pages.

use portcullis_filters::LocalReply;
use portcullis_http1::{Known, RequestHead};
use portcullis_model::BrowserPage;
use portcullis_routing::is_grpc;

use super::response::LocalResponse;
use crate::reason::Reason;

/// Gives one of the proxy's own error responses an HTML page as its body. Returns the response unchanged if there is no
/// page for its status, or the client is not a browser.
#[cold]
pub(super) fn apply<'a>(response: LocalResponse<'a>, request: &RequestHead) -> LocalResponse<'a> {
    let status = match &response {
        LocalResponse::Error { status, .. } => *status,
        LocalResponse::Reply(reply) if is_own_error(reply.reason) => reply.status,
        _ => return response,
    };
    let Some(page) = BrowserPage::of(status) else { return response };
    if !accepts_html(request) {
        return response;
    }
    let mut reply = match response {
        LocalResponse::Error { reason, .. } => Box::new(LocalReply::new(status, reason)),
        LocalResponse::Reply(reply) => reply,
        other => return other,
    };
    let request_id = request.fields.known_value(Known::XRequestId).and_then(|id| str::from_utf8(id).ok());
    reply.headers.set(b"content-type", BrowserPage::CONTENT_TYPE.as_bytes());
    reply.body = page.html(request_id).into();
    LocalResponse::Reply(reply)
}

/// Whether a filter's reply is an error of the proxy itself. The other replies were written by a service, a script or
/// the user, or stand in for a backend's response, and keep their bodies.
fn is_own_error(reason: Reason) -> bool {
    !matches!(
        reason,
        Reason::Ok
            | Reason::AuthDenied
            | Reason::DirectResponse
            | Reason::ExtProcResponse
            | Reason::PickerResponse
            | Reason::LuaResponse
    )
}

/// Whether the client is a browser: it accepts HTML, and the request is not a gRPC call.
fn accepts_html(request: &RequestHead) -> bool {
    let html = BrowserPage::MEDIA_TYPE.as_bytes();
    let has_html = |value: &[u8]| value.windows(html.len()).any(|part| part.eq_ignore_ascii_case(html));
    request.fields.get_all(b"accept").any(has_html)
        && !request.fields.known_value(Known::ContentType).is_some_and(is_grpc)
}
