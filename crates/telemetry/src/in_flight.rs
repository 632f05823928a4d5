//! Expands Envoy's command operators, such as `%REQ(name)%`, for a request that is still in progress.
//!
//! Access logs are written after a request has ended. But configured header values and response bodies may have the same
//! operators, and need their values earlier.

use std::borrow::Cow;
use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_http1::{RequestHead, ResponseHead};
use portcullis_model::{Field, FormatString};

use crate::access_log::{ExpansionBudget, Values, format};
use crate::entry::{RequestEntry, TlsFingerprints};

/// A request that has not ended. Its request and response heads still exist, so operators read them directly.
#[derive(Clone, Copy)]
pub struct InFlightRequest<'r> {
    /// What is known about the request so far.
    pub entry: RequestEntry<'r>,
    /// The request head.
    pub request: &'r RequestHead,
    /// The response head, once there is one.
    pub response: Option<&'r ResponseHead>,
    /// `http` or `https`.
    pub scheme: &'r str,
    /// The SNI name of the client's connection.
    pub server_name: Option<&'r str>,
    /// The connection's peer, which need not be the client.
    pub peer: SocketAddr,
    /// The fingerprints of the TLS handshake.
    pub fingerprints: Option<&'r TlsFingerprints>,
}

impl InFlightRequest<'_> {
    /// Expands a format without escaping anything. Operators without a value give `absent`.
    #[must_use]
    pub fn expand(&self, format: &FormatString, absent: &str) -> String {
        self.expand_within(&ExpansionBudget::default(), format, absent)
    }

    /// Like [`expand`](InFlightRequest::expand), for one of several formats that share a limit on their total size.
    #[must_use]
    pub fn expand_within(&self, budget: &ExpansionBudget, format: &FormatString, absent: &str) -> String {
        format::expand(format, &Values::InFlight(self), budget, absent)
    }

    /// A request header or pseudo-header, or its fallback.
    pub(crate) fn request_header(&self, field: &Field) -> Option<Cow<'_, [u8]>> {
        let value = |name: &str| request_header(self.request, self.scheme, name);
        value(&field.name).or_else(|| value(field.otherwise.as_ref()?))
    }

    /// A response header, or its fallback. `None` before there is a response.
    pub(crate) fn response_header(&self, field: &Field) -> Option<&[u8]> {
        let value = |name: &str| self.response?.fields.get(name.as_bytes());
        value(&field.name).or_else(|| value(field.otherwise.as_ref()?))
    }
}

/// The user name in Basic credentials, verified or not, like nginx's `$remote_user`.
///
/// `None` without such credentials, or if the name has control characters.
#[cold]
fn basic_user(head: &RequestHead) -> Option<Vec<u8>> {
    const SCHEME: &[u8] = b"basic ";
    let (scheme, encoded) = head.fields.get(b"authorization")?.split_at_checked(SCHEME.len())?;
    if !scheme.eq_ignore_ascii_case(SCHEME) {
        return None;
    }

    // The credentials are `NAME:PASSWORD`.
    let mut name = BASE64_STANDARD.decode(encoded.trim_ascii()).ok()?;
    let colon = name.iter().position(|byte| *byte == b':')?;
    name.truncate(colon);
    if name.iter().any(u8::is_ascii_control) {
        return None;
    }
    Some(name)
}

/// A request header or pseudo-header. Besides the pseudo-headers of HTTP/2, Portcullis defines `:query` and `:user`,
/// which stand for variables of nginx.
pub(crate) fn request_header<'h>(
    head: &'h RequestHead,
    scheme: &'h str,
    name: &str,
) -> Option<Cow<'h, [u8]>> {
    Some(match name {
        ":path" => head.path_and_query(),
        ":query" => head.query()?.into(),
        ":method" => head.method_name().into(),
        ":authority" | "host" => head.authority()?.into(),
        ":user" => basic_user(head)?.into(),
        ":scheme" => scheme.as_bytes().into(),
        _ => head.fields.get(name.as_bytes())?.into(),
    })
}
