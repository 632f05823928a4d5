//! EnvoyProxies: which one governs a Gateway, what it asks for, and what is said about it.
//!
//! One rule for what a field does: [`fields`] lists them all, the engine's capabilities tell what becomes of each,
//! and one that has no effect has a finding that names it.

mod access_logs;
mod arguments;
mod bootstrap;
mod collectors;
mod effect;
mod fields;
mod filter_order;
mod log_services;
mod logging;
mod metric_sinks;
mod metrics;
mod outcome;
mod parameters;
mod process;
mod settings;
mod tracing;
mod tuning;
mod upstream_tls;

pub use bootstrap::BootstrapJudge;
pub use effect::FieldEffect;
pub(crate) use effect::{envoy, in_fleets, native, of_process};
pub(crate) use metric_sinks::metric_collectors;
pub use metric_sinks::{MetricCollector, process_metric_collectors};
pub(crate) use outcome::{outcome, refused_status};
pub(crate) use parameters::{of_class, of_gateway};
pub(crate) use process::RoutesToServices;
pub use process::process_settings;
pub(crate) use settings::{Effective, SettingsOf};
