//! What happens to a request's head before any filter sees it: the listener's options are applied, and the forwarding
//! headers (`X-Forwarded-For` and the like) are set. The proxy and the offline commands `explain` and `test` all run
//! this code, so they treat a request alike.
//!
//! The order is [`prepare`], [`normalize_path`], route matching, [`apply_forwarding`], the rule's filters, and
//! [`apply_forwarded_host`].

mod client_options;
mod forwarding_headers;
mod rule_client;
mod rule_forwarding;

use std::net::IpAddr;

use portcullis_http1::{Fields, RequestHead};
use portcullis_model::{CertificateDetail, ClientOptions, FormatString};
use portcullis_routing::Scheme;

pub use client_options::normalize_path;
#[doc(hidden)]
pub use rule_client::RuleClientDetection;
pub use rule_forwarding::{apply_forwarded_host, apply_forwarding};

/// The connection that a request arrives on. It also records what preparation finds out about the request.
pub trait RequestSource {
    /// The source in the connection's PROXY header, or else its peer.
    fn peer(&self) -> IpAddr;

    /// The peer's address as an entry of `X-Forwarded-For`, if it is known.
    fn peer_text(&self) -> Option<&str>;

    /// Whether the peer is among the process's trusted proxies.
    fn is_trusted(&self) -> bool;

    /// The connection's scheme: HTTPS if it has TLS, and otherwise HTTP.
    fn scheme(&self) -> Scheme;

    /// The port that the client connected to.
    fn destination_port(&self) -> u16;

    /// Whether a PROXY header has named the addresses.
    fn has_proxy_header(&self) -> bool;

    /// Whether the forwarding headers must stay as they were received. That is so for a client pod in the mesh.
    fn keeps_forwarding_headers(&self) -> bool;

    /// Whether the client has presented a certificate that was verified.
    fn has_verified_certificate(&self) -> bool;

    /// Calls `write` with the client certificate's element of `x-forwarded-client-cert`. `None` stands for the default
    /// details.
    fn describe_certificate(&self, details: Option<&[CertificateDetail]>, write: impl FnOnce(&[u8]));

    /// Expands command operators, which are Envoy's `%NAME%` placeholders. Those without a value give `absent`.
    fn expand(&self, head: &RequestHead, format: &FormatString, absent: &str) -> String;

    /// Records the client that a trusted proxy names. `None` if its address cannot be read.
    fn set_client(&mut self, address: Option<IpAddr>);

    /// Gives `write` a new request ID.
    fn generate_request_id(&mut self, write: impl FnOnce(&[u8]));

    /// Records that the request keeps its own ID.
    fn keep_request_id(&mut self, _id: &[u8]) {}

    /// Removes the request header with which a client asks for debugging information in the response.
    fn take_debug_header(&mut self, _fields: &mut Fields) {}
}

/// Why a listener rejects a request. The response is 400, except for `ClientUnknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PreparationError {
    /// A header's name has an underscore.
    #[error("the listener rejects header names with an underscore")]
    Underscore,
    /// The host is invalid after the listener's change.
    #[error("the host is invalid")]
    InvalidHost,
    /// The path cannot be normalized.
    #[error("the path is invalid")]
    InvalidPath,
    /// The path has `%2F` or `%5C`.
    #[error("the listener rejects escaped slashes")]
    EscapedSlash,
    /// The header that must hold the client's address does not. The response is 403.
    #[error("the listener requires the client's address")]
    ClientUnknown,
}

/// Applies a listener's options, and sets the forwarding headers. Saves the forwarding headers that the request came
/// with in `received`, because the rule that is matched later may need them.
///
/// # Errors
/// If the listener rejects the request. Its head is prepared all the same, so that it can be logged.
#[inline]
pub fn prepare(
    source: &mut impl RequestSource,
    options: Option<&ClientOptions>,
    head: &mut RequestHead,
    received: &mut Fields,
) -> Result<(), PreparationError> {
    let Some(options) = options else {
        rule_forwarding::save(head, received);
        forwarding_headers::set(source, None, head);
        return Ok(());
    };

    let validity = client_options::check_head(options, head);
    client_options::apply_early_headers(source, &options.headers.early_request, head);

    // These two steps need the forwarding headers as they were received, so they must run before
    // `forwarding_headers::set` replaces those headers.
    rule_forwarding::save(head, received);
    let detection = client_options::detect_client(source, &options.client_ip.source, head);

    forwarding_headers::set(source, Some(options), head);
    client_options::restore_forwarding_headers(&options.headers.early_request, head);
    validity.and(detection)
}
