//! Resolution: from a store of objects and engine reports to the model, statuses and diagnostics.
//!
//! Pure: no I/O, no clock, no async. The same store always gives the same [`Resolved`], and
//! [`Resolver::update`] gives what [`resolve`] would give from scratch (checked by `tests/resolution/incremental.rs`).
//!
//! Start with `resolver`, which has the entry points. The modules form layers, and a module imports only from its own
//! layer and lower ones (checked by `xtask/tests/layers.rs`):
//!
//! 1. Core
//!    - Inputs: `engine`, `protocol`, `route_kinds`, `view`
//!    - Incremental computation: `aggregate`, `memo`, `recent`
//!    - Diagnostics: `causes`, `engine_rejections`, `finding`, `outcome`, `status_size`, `validator`
//!    - Values: `age`, `json_paths`, `origin`, `pattern_budget`, `tls_options`
//! 2. References, which resolve the same wherever a route attaches
//!    - What may be referred to: `grants`, `namespaces`, `policy_targets`
//!    - Secrets and other data: `ca_bundles`, `certificates`, `client_validation`, `downloads`, `object_data`
//!    - Backends: `backend_tls`, `backends`, `cluster_settings`, `sessions`
//!    - The parameters of a Gateway: `envoy_proxy`, `gateway_classes`, `telemetry_policy`
//!    - Filters: `custom_response`, `filter_builders`, `filters`, `route_filters`
//! 3. Attachment
//!    - Parents: `acme`, `gateways`, `listener_sets`, `listeners`, `mesh`
//!    - Routes: `attachment`, `grpc_routes`, `http_routes`, `ingress`, `l4_routes`, `routes`
//!    - What all policy kinds share: `policies`
//! 4. Policy kinds
//!    - Traffic and patches: `backend_traffic`, `client_traffic`, `patch_policy`
//!    - Filters: `extension_policy`, `policy_context`, `security_policy`
//! 5. Assembly
//!    - The model: `attached_routes`, `filter_policy`, `mesh_frontends`, `served_listeners`
//!    - Statuses and the public API: `deprecated`, `resolver`, `status`
#![forbid(unsafe_code)]

mod acme;
mod age;
mod aggregate;
mod attached_routes;
mod attachment;
mod backend_tls;
mod backend_traffic;
mod backends;
mod ca_bundles;
mod causes;
mod certificates;
mod client_traffic;
mod client_validation;
mod cluster_settings;
mod custom_response;
mod deprecated;
mod downloads;
mod engine;
mod engine_rejections;
mod envoy_proxy;
mod extension_policy;
mod filter_builders;
mod filter_policy;
mod filters;
mod finding;
mod gateway_classes;
mod gateways;
mod grants;
mod grpc_routes;
mod http_routes;
mod ingress;
mod json_paths;
mod l4_routes;
mod listener_sets;
mod listeners;
mod memo;
mod mesh;
mod mesh_frontends;
mod namespaces;
mod object_data;
mod origin;
mod outcome;
mod patch_policy;
mod pattern_budget;
mod policies;
mod policy_context;
mod policy_targets;
mod protocol;
mod recent;
mod resolver;
mod route_filters;
mod route_kinds;
mod routes;
mod security_policy;
mod served_listeners;
mod sessions;
mod status;
mod status_size;
mod telemetry_policy;
mod tls_options;
mod validator;
mod view;

pub use causes::{CAUSES, Cause};
pub use deprecated::*;
pub use engine::{
    BootstrapValidator, Capabilities, ENVOY_CONTROLLER, Engine, FieldEffect, IgnoredField, MeshOptions,
    NATIVE_CONTROLLER, Placement, RateLimitService, Source,
};
pub use envoy_proxy::{MetricCollector, process_metric_collectors, process_settings};
pub use gateways::FleetSettings;
pub use ingress::ingress_reference;
pub use mesh::{MAX_MESH_PORTS, MESH_FEATURES, MESH_LABEL, is_enrolled, mesh_fleet};
pub use outcome::Status;
pub use pattern_budget::PATTERN_BUDGET_BYTES;
pub use protocol::Protocol;
pub use resolver::{Changed, Resolved, Resolver, resolve};
pub use status_size::{MAX_MESSAGE_BYTES, MAX_STATUS_MESSAGE_BYTES};
pub use validator::MIN_INTERVAL;
