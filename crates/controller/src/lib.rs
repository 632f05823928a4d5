//! The control loop, which runs the same cycle in every mode:
//!
//! 1. Objects from files or from a cluster go into the *store*.
//! 2. *Resolution* computes the proxy configuration and the statuses from the store.
//! 3. The configuration goes to the *engine*: our own (*native*) proxy, or Envoy.
//! 4. What the engine reports, such as a port that it could not bind, goes back into the store and so into the statuses.
//!
//! A *fleet* is a set of proxy pods that the controller deploys for a Gateway, and configures over xDS.
//!
//! This crate neither parses a command line nor prints: callers pass plain configuration, and progress goes to `tracing`.
//!
//! Start with [`reconciler`], the step that all modes share. Then the three modes:
//!
//! - [`Standalone`]: the configuration comes from files.
//! - [`ClusterController`]: Kubernetes, with an embedded proxy or with fleets of proxy pods.
//! - [`RemoteProxy`]: one native proxy of a fleet.
//!
//! The engines are in [`native`] and [`envoy`]; [`takeover`] is the hot restart, and [`echo`] the demo backend. A
//! dashboard sees the process through a [`ProcessReader`], and the proxies outside it through [`traffic`].
#![forbid(unsafe_code)]

mod active_reports;
mod address;
mod cluster;
mod dashboard;
mod deprecated;
mod duration;
pub mod echo;
mod envoy;
mod mtls;
mod nacks;
mod native;
mod oidc_key;
mod overrides;
mod rate_limits;
mod reconciler;
mod remote_proxy;
mod signals;
mod snapshot;
mod standalone;
mod systemd;
mod takeover;
mod traffic;

pub use cluster::{
    AddressConfig, ClusterController, EmbeddedRun, FleetConfig, FleetEngine, FleetRun, NamespacedName,
    SelfSignedCertificate,
};
pub use dashboard::{DashboardFactory, PageRenderer};
pub use duration::parse_duration;
pub use envoy::log_relay::QUEUE_BYTES as ENVOY_LOG_QUEUE_BYTES;
pub use overrides::{MAX_WORKERS, ProcessOverrides};
pub use portcullis_controller_core::{
    FatalError, Installation, ProcessReader, Snapshot, Startup, bootstrap, conditions, connect, metric_sinks,
    object_key, reachable, runtime,
};
pub use portcullis_resolve::RateLimitService;
pub use rate_limits::GlobalRateLimits;
pub use remote_proxy::{ProxyRun, RemoteProxy, run_mesh_agent};
pub use standalone::{Manifests, Standalone};
#[doc(hidden)]
pub use traffic::decode_envoy_statistics;
