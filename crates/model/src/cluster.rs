//! Backends: how they are spoken to and where their instances are.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Hints, Hostname, Origin, TrafficPolicy, Transport, UpstreamTls};

/// Names a [`Cluster`]: a backend as it is spoken to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterKey {
    /// Whose instances it leads to.
    pub endpoints: EndpointsKey,
    /// How they are spoken to.
    pub protocol: UpstreamProtocol,
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.protocol.as_str(), self.endpoints)
    }
}

/// Names a set of [`Endpoints`]: a backend object and a port of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndpointsKey {
    /// The Service or Backend.
    pub origin: Origin,
    /// The Service's port; 0 for a Backend, whose endpoints carry their own.
    pub port: u16,
    /// What carries it: a Service may have one port number for both.
    pub transport: Transport,
}

impl fmt::Display for EndpointsKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.origin)?;
        if self.port != 0 {
            write!(f, ":{}", self.port)?;
        }
        match self.transport {
            Transport::Tcp => Ok(()),
            Transport::Udp => write!(f, "/udp"),
        }
    }
}

/// A protocol spoken to backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UpstreamProtocol {
    /// HTTP/1.1 in clear; over TLS that, or HTTP/2 where the endpoint takes it (ALPN).
    Http1,
    /// HTTP/2 alone: in clear by prior knowledge (`kubernetes.io/h2c`), over TLS by ALPN.
    Http2,
    /// Whatever comes over a connection, as it is.
    Tcp,
    /// The client's own TLS, as it is: nothing is added to it.
    Tls,
    /// Datagrams, as they are.
    Udp,
}

impl UpstreamProtocol {
    /// Every protocol.
    pub(crate) const ALL: [UpstreamProtocol; 5] = [
        UpstreamProtocol::Http1,
        UpstreamProtocol::Http2,
        UpstreamProtocol::Tcp,
        UpstreamProtocol::Tls,
        UpstreamProtocol::Udp,
    ];

    /// Its name in those of clusters.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            UpstreamProtocol::Http1 => "http1",
            UpstreamProtocol::Http2 => "http2",
            UpstreamProtocol::Tcp => "tcp",
            UpstreamProtocol::Tls => "tls",
            UpstreamProtocol::Udp => "udp",
        }
    }
}

/// A backend as it is spoken to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// Its name.
    pub key: ClusterKey,
    /// How TLS is spoken to it; nothing is in clear.
    pub tls: Option<Arc<UpstreamTls>>,
    /// Connect timeout and load balancing.
    #[serde(skip_serializing_if = "TrafficPolicy::is_default")]
    pub policy: TrafficPolicy,
}

impl Cluster {
    /// A cluster with the default traffic policy.
    #[must_use]
    pub fn new(key: ClusterKey, tls: Option<Arc<UpstreamTls>>) -> Cluster {
        Cluster { key, tls, policy: TrafficPolicy::default() }
    }
}

/// The instances of a backend.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// Whose they are.
    pub key: EndpointsKey,
    /// Sorted by address, without duplicates.
    pub endpoints: Vec<Endpoint>,
}

/// An instance of a backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// Where it listens.
    pub address: EndpointAddress,
    /// Whether it takes requests.
    pub state: EndpointState,
    /// For whom it is meant.
    #[serde(default)]
    pub hints: Hints,
}

/// Where an instance listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EndpointAddress {
    /// An address and port.
    Socket(SocketAddr),
    /// A name to be resolved, again when its answer's time to live ends.
    Name {
        /// The name.
        hostname: Hostname,
        /// The port.
        port: u16,
    },
    /// A socket of this machine's file system.
    Unix(Arc<str>),
}

/// Whether an instance takes requests. While none is ready, draining ones do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EndpointState {
    /// It does.
    Ready,
    /// It is ending but still serves.
    Draining,
}

impl fmt::Display for EndpointAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EndpointAddress::Socket(address) => address.fmt(f),
            EndpointAddress::Name { hostname, port } => write!(f, "{}:{port}", hostname.as_str()),
            EndpointAddress::Unix(path) => write!(f, "unix:{path}"),
        }
    }
}

impl Endpoint {
    /// One that is ready and meant for everybody.
    #[must_use]
    pub fn ready(address: EndpointAddress) -> Endpoint {
        Endpoint { address, state: EndpointState::Ready, hints: Hints::default() }
    }
}
