//! The input for tracing a TCP or TLS connection or a UDP datagram, parsed from a URL such as
//! `tcp://db.example.com:5432`.

use std::net::IpAddr;

use portcullis_model::{Locality, Transport};
use portcullis_routing::Authority;

use crate::trace::query::QueryError;

/// What the client sends first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    /// A TLS handshake.
    Tls,
    /// Any TCP data.
    Tcp,
    /// A UDP datagram.
    Udp,
}

impl Scheme {
    fn parse(name: &str) -> Option<Scheme> {
        Some(match name.to_ascii_lowercase().as_str() {
            "tls" => Scheme::Tls,
            "tcp" => Scheme::Tcp,
            "udp" => Scheme::Udp,
            _ => return None,
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Scheme::Tls => "tls",
            Scheme::Tcp => "tcp",
            Scheme::Udp => "udp",
        }
    }

    pub(super) fn transport(self) -> Transport {
        match self {
            Scheme::Udp => Transport::Udp,
            Scheme::Tls | Scheme::Tcp => Transport::Tcp,
        }
    }

    pub(super) fn transport_name(self) -> &'static str {
        if self == Scheme::Udp { "UDP" } else { "TCP" }
    }
}

/// A TCP or TLS connection, or a UDP datagram, as a client would start it.
#[derive(Clone, Debug)]
pub struct ConnectionQuery {
    pub(super) scheme: Scheme,
    /// The host that the client connects to, and its SNI; in canonical form.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// A number that the proxy adds to every listener port, for example to serve port 80 on 8080.
    pub(crate) port_offset: u16,
    /// The proxy's node and zone.
    pub(super) locality: Locality,
    /// The namespace of the pod that calls a Service through the mesh.
    pub(crate) client: Option<String>,
    /// The address that the connection comes from, or that its PROXY header names.
    pub(crate) peer: Option<IpAddr>,
}

impl ConnectionQuery {
    /// Parses `tls://HOST[:PORT]`, `tcp://HOST:PORT` or `udp://HOST:PORT`. Returns `None` for other schemes.
    pub fn parse(url: &str) -> Option<Result<ConnectionQuery, QueryError>> {
        let (scheme, rest) = url.split_once("://")?;
        let scheme = Scheme::parse(scheme)?;
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        Some(ConnectionQuery::new(scheme, authority))
    }

    fn new(scheme: Scheme, authority: &str) -> Result<ConnectionQuery, QueryError> {
        // The message completes "the URL's host: ...".
        let host_error = |message: &str| QueryError::Host(message.to_owned());
        if authority.contains(['/', '?', '#', '@']) {
            return Err(host_error("a connection has only a host and a port"));
        }
        let server = Authority::parse(authority).map_err(|error| QueryError::Host(error.to_string()))?;
        if server.host.is_empty() {
            return Err(host_error("it is missing"));
        }

        let port = match server.port {
            Some(port) => port,
            None if scheme == Scheme::Tls => 443,
            None => return Err(host_error("this scheme has no default port; write HOST:PORT")),
        };
        Ok(ConnectionQuery {
            scheme,
            port,
            host: server.host.into_owned(),
            port_offset: 0,
            locality: Locality::default(),
            client: None,
            peer: None,
        })
    }

    /// Sets the proxy's port offset and locality.
    #[must_use]
    pub fn at(self, port_offset: u16, locality: Locality) -> ConnectionQuery {
        ConnectionQuery { port_offset, locality, ..self }
    }

    /// The same connection for a listener that does not look at TLS.
    pub(crate) fn without_tls(&self) -> ConnectionQuery {
        ConnectionQuery { scheme: Scheme::Tcp, ..self.clone() }
    }

    pub(crate) fn transport(&self) -> Transport {
        self.scheme.transport()
    }

    /// `TCP` or `UDP`.
    pub(crate) fn transport_name(&self) -> &'static str {
        self.scheme.transport_name()
    }

    /// The listener port that the client reaches, after removing the offset.
    pub(crate) fn listener_port(&self) -> Option<u16> {
        self.port.checked_sub(self.port_offset)
    }

    /// The SNI. An IP address is never sent as one (RFC 6066 §3).
    pub(super) fn server_name(&self) -> Option<&str> {
        if self.scheme == Scheme::Tls && self.server_address().is_none() { Some(&self.host) } else { None }
    }

    /// The URL's host, if it is an IP address.
    pub(super) fn server_address(&self) -> Option<IpAddr> {
        self.host.trim_start_matches('[').trim_end_matches(']').parse().ok()
    }
}
