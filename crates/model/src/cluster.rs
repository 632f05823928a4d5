//! Clusters and their endpoints.
//!
//! As in Envoy, a *cluster* says how to connect to a backend, and its *endpoints* are the backend's instances. One
//! backend may have several clusters, which share its endpoints.

use std::borrow::Cow;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{Hints, Hostname, Locality, Origin, TrafficPolicy, Transport, UpstreamTls};

/// Identifies a [`Cluster`]: a backend and the protocol used to reach it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterKey {
    /// The backend's endpoints.
    pub endpoints: EndpointsKey,
    /// The upstream protocol.
    pub protocol: UpstreamProtocol,
    /// Names a *variant*: an additional cluster for the same backend and protocol. Routes need one if they reach the
    /// backend with a different traffic policy, or if their requests must be counted separately. `None` for the
    /// backend's plain cluster, which is the one that routes use otherwise.
    ///
    /// The name says where the policy comes from, and not what it contains. So the key stays the same when the policy
    /// is edited.
    pub variant: Option<Arc<str>>,
}

impl ClusterKey {
    /// The key of a backend's plain cluster.
    #[must_use]
    pub const fn new(endpoints: EndpointsKey, protocol: UpstreamProtocol) -> ClusterKey {
        ClusterKey { endpoints, protocol, variant: None }
    }
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.protocol.as_str(), self.endpoints)?;
        if let Some(variant) = &self.variant {
            write!(f, "@{variant}")?;
        }
        Ok(())
    }
}

/// Identifies a set of [`Endpoints`]: a backend object and one of its ports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndpointsKey {
    /// The Service or Backend.
    pub origin: Origin,
    /// The Service's port. It is 0 for a Backend object, because each endpoint of a Backend names its own port.
    pub port: u16,
    /// TCP or UDP: a Service may use one port number for both.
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

/// The protocol used to reach a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UpstreamProtocol {
    /// HTTP/1.1. Over TLS, HTTP/2 if the endpoint selects it by ALPN.
    Http1,
    /// HTTP/2 only: in plaintext with prior knowledge (`kubernetes.io/h2c`), or over TLS by ALPN.
    Http2,
    /// A TCP stream, forwarded unchanged.
    Tcp,
    /// TLS passthrough. The client's TLS stream is forwarded unchanged, and is never wrapped in TLS of the proxy's own.
    Tls,
    /// UDP datagrams, forwarded unchanged.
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

    /// The protocol's name, with which a cluster's name begins.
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

/// A backend, and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// The cluster's identity, from which its name is derived.
    pub key: ClusterKey,
    /// Upstream TLS settings. `None` means plaintext.
    pub tls: Option<Arc<UpstreamTls>>,
    /// Load balancing, health checks, circuit breakers and connection settings.
    #[serde(skip_serializing_if = "TrafficPolicy::is_default")]
    pub policy: Arc<TrafficPolicy>,
    /// Whether the cluster is a forward proxy: it has no endpoints, and connects to the host and port of each request.
    #[serde(skip_serializing_if = "is_default")]
    pub is_dynamic_resolver: bool,
    /// Where the proxy itself runs, which zone-aware routing compares with the zones of the endpoints. The controller
    /// fills this in when it sends the cluster to a native proxy in another process, and only if the backend has
    /// zone-aware routing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_locality: Option<Arc<Locality>>,
}

impl Cluster {
    /// A cluster with the default traffic policy.
    #[must_use]
    pub fn new(key: ClusterKey, tls: Option<Arc<UpstreamTls>>) -> Cluster {
        Cluster {
            key,
            tls,
            policy: TrafficPolicy::shared_default(),
            is_dynamic_resolver: false,
            proxy_locality: None,
        }
    }
}

/// The endpoints of a backend.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// The backend that the endpoints belong to.
    pub key: EndpointsKey,
    /// The endpoints, sorted by address and without duplicates.
    pub endpoints: Vec<Endpoint>,
}

/// An instance of a backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// Where the endpoint listens.
    pub address: EndpointAddress,
    /// Whether the endpoint is ready or draining.
    pub state: EndpointState,
    /// Topology hints.
    #[serde(default)]
    pub hints: Hints,
    /// The zone that the endpoint runs in.
    #[serde(default, skip_serializing_if = "is_default")]
    pub zone: Option<Arc<str>>,
    /// The endpoint's name for Host rewrites and health checks, if it has a name besides its address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hostname: Option<Hostname>,
}

/// The address of an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EndpointAddress {
    /// An address and port.
    Socket(SocketAddr),
    /// A DNS name. The proxy resolves it using its search domains, and resolves it again whenever the TTL expires.
    Name {
        /// The name.
        hostname: Hostname,
        /// The port.
        port: u16,
    },
    /// A Unix socket.
    Unix(Arc<str>),
    /// A DNS name like [`Self::Name`], to which search domains do not apply.
    AbsoluteName {
        /// The name.
        hostname: Hostname,
        /// The port.
        port: u16,
    },
}

impl EndpointAddress {
    /// The address for a DNS name, which is absolute if it ends with a dot. `None` if the name is empty.
    #[must_use]
    pub fn from_dns_name(name: &str, port: u16) -> Option<EndpointAddress> {
        let hostname = Hostname::new(name)?;
        Some(if name.ends_with('.') {
            Self::AbsoluteName { hostname, port }
        } else {
            Self::Name { hostname, port }
        })
    }

    /// The name to resolve, with a trailing dot if it is absolute, and the port. `None` if this is not a DNS name.
    #[must_use]
    pub fn dns_name(&self) -> Option<(Cow<'_, str>, u16)> {
        match self {
            Self::Name { hostname, port } => Some((hostname.as_str().into(), *port)),
            Self::AbsoluteName { hostname, port } => Some((format!("{}.", hostname.as_str()).into(), *port)),
            Self::Socket(_) | Self::Unix(_) => None,
        }
    }
}

/// Whether an endpoint receives requests. Draining endpoints receive requests only while no endpoint is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EndpointState {
    /// The endpoint is ready.
    Ready,
    /// The endpoint is terminating, but still serving.
    Draining,
}

impl fmt::Display for EndpointAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EndpointAddress::Socket(address) => address.fmt(f),
            EndpointAddress::Name { hostname, port } => write!(f, "{}:{port}", hostname.as_str()),
            EndpointAddress::AbsoluteName { hostname, port } => write!(f, "{}.:{port}", hostname.as_str()),
            EndpointAddress::Unix(path) => write!(f, "unix:{path}"),
        }
    }
}

impl Endpoint {
    /// A ready endpoint without topology hints.
    #[must_use]
    pub fn ready(address: EndpointAddress) -> Endpoint {
        Endpoint { address, state: EndpointState::Ready, hints: Hints::default(), zone: None, hostname: None }
    }
}
