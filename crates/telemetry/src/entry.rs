//! What the proxy reports about a finished request, connection or UDP flow. Entries are built only when something is
//! logged or traced.

use std::net::SocketAddr;
use std::time::Instant;

use portcullis_http1::{RequestHead, Version};
use portcullis_model::{ClusterKey, Listener, Origin, Reason, RuleId, SecretParameters};

/// A finished HTTP request.
#[derive(Clone, Copy)]
pub struct RequestEntry<'r> {
    /// When its head was received.
    pub started: Instant,
    /// The client's address.
    pub client: SocketAddr,
    /// The downstream HTTP version.
    pub version: Version,
    /// The value of `x-request-id`.
    pub request_id: &'r [u8],
    /// `None` if the request could not be parsed, or neither the built-in access log nor a tap wants it.
    pub summary: Option<&'r RequestSummary>,
    /// The listener that matched.
    pub listener: Option<&'r Listener>,
    /// The route that matched.
    pub route: Option<&'r Origin>,
    /// The rule that matched.
    pub rule: Option<&'r RuleId>,
    /// The selected cluster.
    pub cluster: Option<&'r ClusterKey>,
    /// The endpoint of the last attempt.
    pub endpoint: Option<&'r str>,
    /// The number of upstream attempts.
    pub attempts: u32,
    /// The response status; 0 if no response was started.
    pub status: u16,
    /// Why the request ended as it did.
    pub reason: Reason,
    /// Request body bytes.
    pub received: u64,
    /// Response body bytes.
    pub sent: u64,
}

impl RequestEntry<'_> {
    pub(crate) fn protocol(&self) -> &'static str {
        self.version.as_str()
    }
}

/// The parts of a request head that the built-in access log prints, as they were received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestSummary {
    pub(crate) method: String,
    pub(crate) authority: String,
    pub(crate) path: String,
    pub(crate) user_agent: String,
}

impl RequestSummary {
    /// Copies them from a head, before filters change it.
    #[must_use]
    pub fn of(head: &RequestHead) -> RequestSummary {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut path = text(head.path());
        if let Some(query) = head.query() {
            path.push('?');
            path.push_str(&String::from_utf8_lossy(query));
        }
        RequestSummary {
            method: text(head.method_name()),
            authority: text(head.authority().unwrap_or_default()),
            path,
            user_agent: text(head.fields.get(b"user-agent").unwrap_or_default()),
        }
    }

    /// The authority, with its port if the client sent one.
    #[must_use]
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The path, without the query.
    #[must_use]
    pub fn path(&self) -> &str {
        self.path.split_once('?').map_or(&self.path, |(path, _)| path)
    }

    /// Cuts the query off at the first credential.
    pub fn redact(&mut self, secrets: &SecretParameters) {
        self.path.truncate(secrets.loggable_length(self.path.as_bytes())); // the cut follows ASCII
    }
}

/// The fingerprints of a client's TLS handshake that its listener asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFingerprints {
    /// The JA3 hash, in hexadecimal.
    pub ja3: Option<String>,
    /// The JA4 fingerprint.
    pub ja4: Option<String>,
}

/// The protocol of an L4 session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum L4Protocol {
    /// A TCP connection.
    Tcp,
    /// A TLS connection, terminated or passed through.
    Tls,
    /// A UDP flow: the datagrams of one client.
    Udp,
}

impl L4Protocol {
    pub(crate) const ALL: [L4Protocol; 3] = [L4Protocol::Tcp, L4Protocol::Tls, L4Protocol::Udp];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            L4Protocol::Tcp => "tcp",
            L4Protocol::Tls => "tls",
            L4Protocol::Udp => "udp",
        }
    }
}

/// A finished L4 connection or UDP flow.
#[derive(Clone, Copy)]
pub struct SessionEntry<'r> {
    /// When it started.
    pub started: Instant,
    /// Its protocol.
    pub protocol: L4Protocol,
    /// The client's address.
    pub client: SocketAddr,
    /// The listener that accepted it.
    pub listener: &'r Listener,
    /// The SNI name.
    pub server_name: Option<&'r str>,
    /// The connection's peer, which is not the client if it sent a PROXY header.
    pub peer: SocketAddr,
    /// The fingerprints of the TLS handshake.
    pub fingerprints: Option<&'r TlsFingerprints>,
    /// The route that matched.
    pub route: Option<&'r Origin>,
    /// The selected cluster.
    pub cluster: Option<&'r ClusterKey>,
    /// The endpoint of the last attempt.
    pub endpoint: Option<&'r str>,
    /// The number of connection attempts.
    pub attempts: u32,
    /// Why it ended.
    pub reason: Reason,
    /// Bytes from the client.
    pub received: u64,
    /// Bytes to the client.
    pub sent: u64,
}
