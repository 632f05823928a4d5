//! Resolution: from a store of objects and engine reports to the model, statuses and diagnostics.
//!
//! Pure: no I/O, no clock, no async. The same store always gives the same [`Resolved`], and
//! [`Resolver::update`] gives what [`resolve`] would give from scratch (checked by `tests/resolution/incremental.rs`).
//!
//! Read in this order: `resolver` (the entry points), `gateway_classes` and `gateways` (what we manage), `listeners` and
//! `listener_sets` (which listeners are accepted), `attachment` (which routes attach to them), `routes` with
//! `http_routes`, `grpc_routes` and `l4_routes` (rules), `filters` (one module per filter), `backends` (clusters and
//! endpoints), `policies` (attachment of every policy kind), `backend_tls`, `backend_traffic` with `cluster_settings`,
//! `grants`, `certificates`, `tls_options` and `envoy_proxy`.
//! `causes` is the table of all diagnostics. `memo` and `aggregate` make resolution incremental.
#![forbid(unsafe_code)]

mod acme;
mod age;
mod aggregate;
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
mod filters;
mod finding;
mod gateway_classes;
mod gateways;
mod grants;
mod grpc_routes;
mod http_routes;
mod json_paths;
mod l4_routes;
mod listener_sets;
mod listeners;
mod memo;
mod namespaces;
mod origin;
mod outcome;
mod pattern_budget;
mod policies;
mod recent;
mod rejected;
mod resolver;
mod route_filters;
mod routes;
mod security_policy;
mod sessions;
mod status_size;
mod telemetry_policy;
mod tls_options;
mod view;

pub use causes::{CAUSES, Cause};
pub use deprecated::*;
pub use engine::{
    Capabilities, ENVOY_CONTROLLER, Engine, NATIVE_CONTROLLER, Placement, RateLimitService, Source,
};
pub use envoy_proxy::{
    BootstrapValidator, FieldEffect, MetricCollector, process_metric_collectors, process_settings,
};
pub use gateways::FleetSettings;
pub use listeners::Protocol;
pub use outcome::Status;
pub use pattern_budget::PATTERN_BUDGET_BYTES;
pub use policies::IgnoredField;
pub use resolver::{Changed, Resolved, Resolver, resolve};
pub use status_size::{MAX_MESSAGE_BYTES, MAX_STATUS_MESSAGE_BYTES};
