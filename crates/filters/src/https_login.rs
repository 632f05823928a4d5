//! Keeps visitors from logging in over plaintext when there is another proxy, such as a CDN, in front.
//!
//! That proxy may accept a visitor's `http://` request and forward it to us over HTTPS. Our plaintext listener's redirect to HTTPS
//! then never sees the request, and a login challenge would reach the visitor over plaintext. So if a trusted proxy says that the
//! visitor came by `http://`, the challenge is replaced by a redirect to HTTPS.

use portcullis_http1::Known;
use portcullis_model::{FilterKind, Reason};

use crate::filter::{LocalReply, Stop};
use crate::host::Host;

/// Replaces a filter's login challenge by a redirect to HTTPS, if the visitor came by `http://`. Any other `stop` is
/// returned unchanged.
#[cold]
pub(crate) fn redirect_challenge(kind: FilterKind, stop: Stop, host: &mut impl Host) -> Stop {
    let is_challenge =
        matches!(&stop, Stop::Reply(reply) if matches!(reply.status, 401 | 301..=303 | 307 | 308));
    if !kind.may_ask_for_login() || !is_challenge || !host.connection().is_tls {
        return stop;
    }

    // On a TLS connection we set `X-Forwarded-Proto` to `https`, unless a trusted proxy has sent its own value. So `http` here
    // comes from a trusted proxy.
    let request = &*host.request();
    let mut schemes = request.fields.known_values(Known::XForwardedProto);
    let is_plaintext =
        schemes.next().is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"http")) && schemes.next().is_none();
    // Browsers send `Sec-Fetch-Site` only to secure origins (Fetch Metadata §3). If it is present, the visitor already uses HTTPS
    // whatever the proxy says, and a redirect would loop.
    let is_secure_origin = request.fields.get(b"sec-fetch-site").is_some();
    if !is_plaintext || is_secure_origin || !request.path().starts_with(b"/") {
        return stop;
    }

    // Leave out the request's port, which is that of plaintext HTTP. The redirect is temporary, because a request with valid
    // credentials would not get it.
    let location = [b"https://", request.host().unwrap_or_default(), &request.path_and_query()].concat();
    LocalReply::redirect(307, Reason::Redirect, &location).into()
}
