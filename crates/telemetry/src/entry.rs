//! What the proxy reports about a finished request, connection or UDP flow. Entries are built only when something is
//! logged or traced.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Instant;

use portcullis_http1::{Known, RequestHead, Version};
use portcullis_model::{ClusterKey, Listener, Origin, Reason, RuleId, SecretParameters};

/// A finished HTTP request.
#[derive(Clone, Copy)]
pub struct RequestEntry<'r> {
    /// When the request's head was received.
    pub started: Instant,
    /// The client's address.
    pub client: SocketAddr,
    /// The client pod as `NAMESPACE/NAME`. Only in mesh mode.
    pub client_pod: Option<&'r str>,
    /// The downstream HTTP version.
    pub version: Version,
    /// The value of `x-request-id`.
    pub request_id: &'r [u8],
    /// `None` if the request could not be parsed, or if it is wanted neither by the built-in access log nor by a tap (a
    /// live view of requests).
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
    /// Method, authority, path with query, and User-Agent, in one allocation.
    text: String,
    /// The offsets in `text` at which the method, the authority and the path with query end.
    ends: [usize; 3],
}

impl RequestSummary {
    /// Copies the logged parts from `head`. Call this before filters change the head.
    #[must_use]
    pub fn of(head: &RequestHead) -> RequestSummary {
        let parts = [head.method_name(), head.authority().unwrap_or_default(), head.path()];
        let user_agent = head.fields.known_value(Known::UserAgent).unwrap_or_default();
        RequestSummary::new(parts, head.query(), user_agent)
    }

    /// Joins the parts. All but the User-Agent must be ASCII, as they are in a valid request head.
    pub(crate) fn new(
        [method, authority, path]: [&[u8]; 3],
        query: Option<&[u8]>,
        user_agent: &[u8],
    ) -> Self {
        let separator: &[u8] = if query.is_some() { b"?" } else { b"" };
        let text = [method, authority, path, separator, query.unwrap_or_default(), user_agent].concat();
        let ends = [method.len(), method.len() + authority.len(), text.len() - user_agent.len()];
        // Only the User-Agent can be invalid UTF-8. It comes last, so replacing bytes in it leaves `ends` correct.
        let text = String::from_utf8(text)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
        RequestSummary { text, ends }
    }

    /// Method, authority, path with query, and User-Agent.
    pub(crate) fn parts(&self) -> [&str; 4] {
        let [method_end, authority_end, target_end] = self.ends;
        let ranges = [
            0..method_end,
            method_end..authority_end,
            authority_end..target_end,
            target_end..self.text.len(),
        ];
        ranges.map(|range: Range<usize>| self.text.get(range).unwrap_or_default())
    }

    /// The method.
    #[must_use]
    pub fn method(&self) -> &str {
        let [method, ..] = self.parts();
        method
    }

    /// The authority, with its port if the client sent one.
    #[must_use]
    pub fn authority(&self) -> &str {
        let [_, authority, ..] = self.parts();
        authority
    }

    /// The path, without the query.
    #[must_use]
    pub fn path(&self) -> &str {
        let [.., target, _] = self.parts();
        target.split_once('?').map_or(target, |(path, _)| path)
    }

    /// Cuts the query off at the first credential, such as an API key, so that it is not logged.
    pub fn redact(&mut self, secrets: &SecretParameters) {
        let [method, authority, target, user_agent] = self.parts().map(str::as_bytes);
        if let Some((kept, cut_off)) = target.split_at_checked(secrets.loggable_length(target))
            && !cut_off.is_empty()
        {
            *self = RequestSummary::new([method, authority, kept], None, user_agent);
        }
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
    /// When the session started.
    pub started: Instant,
    /// The session's protocol.
    pub protocol: L4Protocol,
    /// The client's address.
    pub client: SocketAddr,
    /// The client pod as `NAMESPACE/NAME`. Only in mesh mode.
    pub client_pod: Option<&'r str>,
    /// The listener that accepted the session.
    pub listener: &'r Listener,
    /// The SNI name.
    pub server_name: Option<&'r str>,
    /// The connection's peer. If the peer is a load balancer that sent a PROXY header, it differs from `client`.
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
    /// Why the session ended.
    pub reason: Reason,
    /// Bytes from the client.
    pub received: u64,
    /// Bytes to the client.
    pub sent: u64,
}
