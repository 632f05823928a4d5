//! Backends: load balancing, health checks, circuit breakers and connection pools.
//!
//! As in Envoy, a *cluster* is a backend with its endpoints. Read in this order: [`cluster`] (a backend's endpoints),
//! [`pool`] (a worker's connections), [`picker`] (choosing the endpoints that one request tries), [`balancer`], [`health`]
//! (outlier detection), and [`idle`] (borrowing idle connections from other workers). A cluster with a traffic policy also
//! uses [`policy`], [`settings`] and [`monitor`] (active health checks).

mod balancer;
mod cluster;
mod connect;
mod connection;
mod cookies;
mod dns;
mod failures;
mod happy_eyeballs;
mod hash;
mod health;
mod http2;
mod idle;
mod load_report;
mod monitor;
mod picker;
mod pinned;
mod pod_network;
mod policy;
mod pool;
mod proxy_header;
mod services;
mod settings;
mod socket;
mod tls;

pub(crate) use balancer::{DefaultAlgorithm, pick_weighted};
pub(crate) use cluster::{Cluster, ClusterTargets, Target, TargetTemplate, Targets, capacity};
pub(crate) use connect::{Alternatives, DatagramSocket};
pub(crate) use connection::{Upstream, UpstreamStream};
pub(crate) use cookies::cookie_values;
pub(crate) use failures::FailureLog;
pub(crate) use happy_eyeballs::ATTEMPT_DELAY;
pub(crate) use hash::BalancerInput;
pub(crate) use health::{EndpointSet, EndpointSets, EndpointStatus};
pub(crate) use http2::ReceiveMemory;
pub(crate) use http2::{StreamSlot, UpstreamTunnel};
pub use load_report::orca_weight;
pub(crate) use monitor::Monitors;
pub(crate) use picker::{ActiveRequest, EndpointPicker};
pub(crate) use pinned::{PinnedConnections, authenticates_connection};
pub(crate) use pod_network::PodNetwork;
pub use pod_network::PodSockets;
pub(crate) use policy::{ClusterPolicy, ClusterState, PolicyRequest, RetryRefusal, RetryWindows};
pub(crate) use pool::{
    ConnectionSlot, LocalTarget, Pools, Preconnection, ProtocolRequirement, Reuse, UpstreamConnection,
};
pub(crate) use services::UpstreamServices;
pub(crate) use settings::ConnectionSettings;
pub(crate) use tls::{GatewayTls, TlsClient};
