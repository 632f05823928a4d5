//! EnvoyProxy: which one applies to a Gateway, the resulting settings, and its status.
//!
//! [`fields`] lists every field, and the engine's capabilities give the effect of each. A field that is set but has
//! no effect gets a diagnostic that names it.

mod access_logs;
mod arguments;
mod backend_settings;
mod bootstrap;
mod collectors;
mod effect;
mod fields;
mod filter_order;
mod log_services;
mod logging;
mod metric_sinks;
mod metrics;
mod options;
mod outcome;
mod parameters;
mod process;
mod settings;
mod tracing;
mod upstream_tls;

pub(crate) use access_logs::envoy_only_operators;
pub(crate) use backend_settings::collector_clusters;
pub use bootstrap::BootstrapValidator;
pub use effect::FieldEffect;
pub(crate) use effect::{adjust_for_fleets, adjust_for_single_process, envoy, native};
pub(crate) use metric_sinks::metric_collectors;
pub use metric_sinks::{MetricCollector, process_metric_collectors};
pub(crate) use outcome::{outcome, rejected_status};
pub(crate) use parameters::{class_parameters, gateway_parameters};
pub(crate) use process::UsesClusterIps;
pub use process::process_settings;
pub(crate) use settings::{ProxyConfigOf, SettingsOf};
pub(crate) use tracing::{custom_tag, sampling_fraction_of};
