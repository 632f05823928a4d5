//! Redirects a visitor to HTTPS in place of a login, if a trusted proxy says that the visitor came by `http://`. Such a proxy
//! connects by HTTPS, so the redirect of the plaintext listener never sees the request.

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

    // On a connection with TLS, the header is `https` unless it comes from a trusted proxy.
    let request = &*host.request();
    let mut schemes = request.fields.known_values(Known::XForwardedProto);
    let is_plaintext =
        schemes.next().is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"http")) && schemes.next().is_none();
    // Browsers send this header only to secure origins (Fetch Metadata §3). The proxy is then wrong, and a redirect would loop.
    let is_secure_origin = request.fields.get(b"sec-fetch-site").is_some();
    if !is_plaintext || is_secure_origin || !request.path().starts_with(b"/") {
        return stop;
    }

    // The port of a plaintext request is not that of HTTPS. The status is temporary, because it depends on the credentials.
    let location = [b"https://", request.host().unwrap_or_default(), &request.path_and_query()].concat();
    LocalReply::redirect(307, Reason::Redirect, &location).into()
}
