//! Detects redirects to the very URL that was requested. An application sends them for ever if it mistakes HTTPS
//! requests for plaintext ones.

use portcullis_http1::{Known, Method, RequestHead, ResponseHead};
use portcullis_routing::Scheme;

/// Whether a client that follows this response repeats its request, with nothing that could change the result.
#[cold]
pub(super) fn is_self_redirect(scheme: Scheme, request: &RequestHead, response: &ResponseHead) -> bool {
    // A form is often answered with its own URL, and a new cookie makes the next request differ.
    if request.method() != Method::Get || response.fields.has(Known::SetCookie) {
        return false;
    }

    let prefix: &[u8] = if scheme == Scheme::Https { b"https://" } else { b"http://" };
    let Some(location) = response.fields.known_value(Known::Location) else { return false };
    let Some(authority) = request.authority() else { return false };
    let target = location.strip_prefix(prefix).and_then(|rest| rest.strip_prefix(authority));
    target.is_some_and(|target| *target == *request.path_and_query())
}
