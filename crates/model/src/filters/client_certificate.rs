//! mTLS for one host of a listener.

use serde::{Deserialize, Serialize};

use crate::{ClientMode, Origin, Pattern, Template};

/// Checks the client's certificate for each request, and describes it to the backend in `ssl-client-*` headers. The
/// certificate was requested during the TLS handshake, because of [`HostTls::clients`](crate::HostTls::clients).
///
/// The handshake picks the host by its SNI, but a request may name another host. If the connection's certificate was
/// not validated for the request's host, the request gets 421.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientCertificateCheck {
    /// The Secret with the CAs.
    pub secret: Origin,
    /// Which clients pass. The others get 400.
    pub mode: ClientMode,
    /// The URL to which rejected clients are redirected, instead of getting 400.
    pub error_page: Option<Template>,
    /// What the certificate's subject must match, in the form of RFC 4514. Clients with another subject get 403.
    pub subject: Option<Pattern>,
    /// Whether the backend gets the certificate itself.
    pub passes_certificate: bool,
}
