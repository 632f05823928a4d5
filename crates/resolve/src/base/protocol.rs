//! The protocols of listeners.

use portcullis_model::Transport;

/// A known listener protocol. [`Capabilities`](crate::Capabilities) says whether an engine supports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    /// Plaintext HTTP/1.1 and HTTP/2.
    Http,
    /// HTTP/1.1 and HTTP/2 over TLS.
    Https,
    /// TLS, terminated or passed through.
    Tls,
    /// Plain TCP.
    Tcp,
    /// Plain UDP.
    Udp,
    /// HTTPS and, on the same port, HTTP/3 over QUIC.
    Http3,
}

impl Protocol {
    /// The protocol of this name, if we know it.
    #[must_use]
    pub fn known(name: &str) -> Option<Protocol> {
        Some(match name {
            "HTTP" => Protocol::Http,
            "HTTPS" => Protocol::Https,
            "TLS" => Protocol::Tls,
            "TCP" => Protocol::Tcp,
            "UDP" => Protocol::Udp,
            "microgateway.airlock.com/http3" => Protocol::Http3,
            _ => return None,
        })
    }

    /// Whether listeners of this protocol are distinguished by hostname (`Listener.hostname`).
    pub(crate) fn has_hostname(self) -> bool {
        !matches!(self, Protocol::Tcp | Protocol::Udp)
    }

    /// The transports that the protocol binds.
    pub(crate) fn transports(self) -> &'static [Transport] {
        match self {
            Protocol::Http | Protocol::Https | Protocol::Tls | Protocol::Tcp => &[Transport::Tcp],
            Protocol::Udp => &[Transport::Udp],
            Protocol::Http3 => &[Transport::Tcp, Transport::Udp],
        }
    }

    /// The protocol used over TCP, if any.
    pub(crate) fn over_tcp(self) -> Option<OverTcp> {
        match self {
            Protocol::Http => Some(OverTcp::Http),
            Protocol::Https | Protocol::Http3 => Some(OverTcp::Https),
            Protocol::Tls => Some(OverTcp::Tls),
            Protocol::Tcp => Some(OverTcp::Raw),
            Protocol::Udp => None,
        }
    }

    /// Whether the protocol binds a UDP port.
    pub(crate) fn over_udp(self) -> bool {
        matches!(self, Protocol::Udp | Protocol::Http3)
    }
}

/// What clients send over a listener's TCP connections, which decides whether listeners can share a port.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverTcp {
    Http,
    Https,
    Tls,
    /// Any bytes, which cannot be told from the other protocols.
    Raw,
}
