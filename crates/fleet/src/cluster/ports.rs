//! The ports that a Gateway's listeners need, as its Service exposes them.

use portcullis_api::listener::{Listener, Protocol};

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP, including QUIC.
    Udp,
}

/// A port on which a Gateway listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Port {
    /// The port number.
    pub number: u16,
    /// The transport protocol.
    pub transport: Transport,
}

impl Port {
    /// The ports of a listener. HTTP/3 uses both transports, and an unsupported protocol has none.
    pub fn of(listener: &Listener) -> impl Iterator<Item = Port> + use<> {
        let transports: &[Transport] = match &listener.protocol {
            Protocol::Http | Protocol::Https | Protocol::Tls | Protocol::Tcp => &[Transport::Tcp],
            Protocol::Udp => &[Transport::Udp],
            // Gateway API has no protocol name for HTTP/3. This one comes from another implementation, and we accept it too.
            other if other.as_str() == "microgateway.airlock.com/http3" => &[Transport::Tcp, Transport::Udp],
            _ => &[],
        };
        let number = listener.port.get();
        transports.iter().map(move |transport| Port { number, transport: *transport })
    }

    /// The `protocol` of a Service port.
    #[must_use]
    pub fn protocol(self) -> &'static str {
        match self.transport {
            Transport::Tcp => "TCP",
            Transport::Udp => "UDP",
        }
    }

    /// The `name` of a Service port.
    #[must_use]
    pub fn name(self) -> String {
        format!("{}-{}", self.protocol().to_ascii_lowercase(), self.number)
    }
}
