//! Detects a backend's redirect to the very URL that was requested, so that the loop can be reported. The usual cause is an
//! application that redirects to HTTPS, and mistakes the proxy's HTTPS requests for plaintext ones.

use portcullis_http1::{Known, Method, RequestHead, ResponseHead};
use portcullis_routing::Scheme;

/// Whether a client that follows this response repeats its request, with nothing that could change the result.
#[cold]
pub(super) fn is_self_redirect(scheme: Scheme, request: &RequestHead, response: &ResponseHead) -> bool {
    // In two cases a redirect to the same URL is no loop. A form's POST is often redirected to a GET of that URL. And
    // a new cookie makes the next request differ from this one.
    if request.method() != Method::Get || response.fields.has(Known::SetCookie) {
        return false;
    }

    let prefix: &[u8] = if scheme == Scheme::Https { b"https://" } else { b"http://" };
    let Some(location) = response.fields.known_value(Known::Location) else { return false };
    let Some(authority) = request.authority() else { return false };
    let target = location.strip_prefix(prefix).and_then(|rest| rest.strip_prefix(authority));
    target.is_some_and(|target| *target == *request.path_and_query())
}
