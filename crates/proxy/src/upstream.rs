//! Backends: load balancing, outlier detection and connection pools.

mod cluster;
mod connect;
mod connection;
mod dns;
mod failures;
mod happy_eyeballs;
mod hash;
mod health;
mod http2;
mod picker;
mod pinned;
mod pool;
mod socket;
mod tls;

pub(crate) use cluster::{Cluster, ClusterTargets, Target, Targets};
pub(crate) use connect::{AddressPolicy, Alternatives, DatagramSocket};
pub(crate) use connection::{Upstream, UpstreamStream};
pub(crate) use dns::Dns;
pub(crate) use happy_eyeballs::ATTEMPT_DELAY;
pub(crate) use hash::BalancerInput;
pub(crate) use health::{EndpointSet, EndpointSets, EndpointStatus};
pub(crate) use http2::{StreamSlot, UpstreamTunnel, stream_error};
pub(crate) use picker::EndpointPicker;
pub(crate) use pinned::{PinnedConnections, authenticates_connection};
pub(crate) use pool::{Connected, LocalTarget, Pools, ProtocolRequirement};
pub(crate) use tls::{GatewayTls, TlsClient};
