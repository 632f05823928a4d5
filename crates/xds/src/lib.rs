//! Translates the model (Portcullis's proxy-independent configuration) into Envoy resources.
//!
//! Pure: no I/O. Equal models give equal bytes, and only what a change touches is encoded again. `portcullis-ads` sends
//! the resources.
//!
//! Read in this order: [`Translator`] (the entry point), then the modules `listeners`, `routes`, `filters` (one module
//! per filter) and `clusters`. `recovery` rebuilds the resources that Envoy rejects, and `patches` applies
//! EnvoyPatchPolicies.
#![forbid(unsafe_code)]

mod access_log;
mod ambiguous_paths;
mod backends;
mod bootstrap;
mod browser_pages;
mod clusters;
mod connection_options;
mod deprecated;
mod endpoints;
mod filters;
mod header_matcher;
mod limits;
mod listeners;
mod names;
mod over_limit;
mod patch_operation;
mod patches;
mod rate_limit_service;
mod recovery;
mod routes;
mod secrets;
mod settings;
mod telemetry;
mod tls;
pub mod traffic_stats;
mod translate;
mod values;

pub use bootstrap::{BootstrapChange, BootstrapError, changed as changed_bootstrap};
pub use clusters::process_limits::ProcessLimits;
pub use clusters::static_cluster;
pub use deprecated::*;
pub use limits::LIST_COPIES;
pub use over_limit::{RuleOverLimit, rules_over_limit};
pub use patch_operation::PatchOperation;
pub use patches::{PatchFailure, PatchFailureKind};
pub use rate_limit_service::rate_limit_config;
pub use settings::Settings;
pub use translate::Translator;
