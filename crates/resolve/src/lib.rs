//! Resolution: works out what Gateway API objects mean.
//!
//! The input is a store that holds the objects, and reports from the *engine* (the proxy that serves them: our own, or
//! Envoy). The output is the *model* (the engine's configuration), the status of each object, and diagnostics.
//!
//! Pure: no I/O, no clock, no async. The same store always gives the same [`Resolved`], and
//! [`Resolver::update`] gives what [`resolve`] would give from scratch (checked by `tests/resolution/incremental.rs`).
//!
//! Start with `assembly::resolver`, which has the entry points. Each folder is a layer, and imports only from lower
//! ones (checked by `xtask/tests/layers.rs`):
//!
//! 1. `base`: inputs, incremental computation, diagnostics and values
//! 2. `references`: Secrets, backends, parameters and filters, which resolve the same wherever a route attaches
//! 3. `attachment`: listeners, routes, and what attaches where
//! 4. `policy_kinds`: the settings of each kind of policy
//! 5. `assembly`: the model, the statuses and the public API
#![forbid(unsafe_code)]

mod assembly;
mod attachment;
mod base;
mod policy_kinds;
mod references;

pub use assembly::deprecated::*;
pub use assembly::resolver::{Changed, Resolved, Resolver, resolve};
pub use assembly::status::ingress_path_field;
pub use attachment::gateways::FleetSettings;
pub use attachment::host_owners::{HostOwners, MAX_LISTED_HOSTS};
pub use attachment::ingress::ingress_reference;
pub use attachment::mesh::{MAX_MESH_PORTS, MESH_FEATURES, MESH_LABEL, is_enrolled, mesh_fleet};
pub use attachment::restrictions::{ParentRequirements, Restrictions};
pub use base::causes::{CAUSES, Cause, SHADOWED_RULE};
pub use base::engine::{
    BootstrapValidator, Capabilities, Capability, ENVOY_CONTROLLER, Engine, FieldEffect, IgnoredField,
    MeshOptions, NATIVE_CONTROLLER, Placement, RateLimitService, Source,
};
pub use base::outcome::Status;
pub use base::pattern_budget::PATTERN_BUDGET_BYTES;
pub use base::protocol::Protocol;
pub use base::status_size::{MAX_MESSAGE_BYTES, MAX_STATUS_MESSAGE_BYTES};
pub use base::validator::MIN_INTERVAL;
pub use references::envoy_proxy::process_settings;
pub use references::filter_builders::basic_auth::htpasswd::{HtpasswdError, check_htpasswd};
pub use references::metric_collectors::{MetricCollector, process_metric_collectors};
