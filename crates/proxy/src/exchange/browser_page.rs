//! Gives browsers a page for the proxy's own errors, on rules that have error pages.

use portcullis_filters::LocalReply;
use portcullis_http1::{Known, RequestHead};
use portcullis_model::BrowserPage;
use portcullis_routing::is_grpc;

use super::response::LocalResponse;
use crate::reason::Reason;

/// The response with a page as its body, or unchanged if there is none for it or for this client.
#[cold]
pub(super) fn apply<'a>(local: LocalResponse<'a>, request: &RequestHead) -> LocalResponse<'a> {
    let status = match &local {
        LocalResponse::Error { status, .. } => *status,
        LocalResponse::Reply(reply) if is_own_error(reply.reason) => reply.status,
        _ => return local,
    };
    let Some(page) = BrowserPage::of(status).filter(|_| accepts_html(request)) else { return local };
    let mut reply = match local {
        LocalResponse::Error { reason, .. } => Box::new(LocalReply::new(status, reason)),
        LocalResponse::Reply(reply) => reply,
        other => return other,
    };
    let request_id = request.fields.known_value(Known::XRequestId).and_then(|id| str::from_utf8(id).ok());
    reply.headers.set(b"content-type", BrowserPage::CONTENT_TYPE.as_bytes());
    reply.body = page.html(request_id).into();
    LocalResponse::Reply(reply)
}

/// Filters also reply with what a service or a script has written, and in place of a backend's response.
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

fn accepts_html(request: &RequestHead) -> bool {
    let html = BrowserPage::MEDIA_TYPE.as_bytes();
    let has_html = |value: &[u8]| value.windows(html.len()).any(|part| part.eq_ignore_ascii_case(html));
    request.fields.get_all(b"accept").any(has_html)
        && !request.fields.known_value(Known::ContentType).is_some_and(is_grpc)
}
