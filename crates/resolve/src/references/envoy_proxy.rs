//! Envoy Gateway's EnvoyProxy resource, which GatewayClasses and Gateways name as their parameters: which one applies to a
//! Gateway, the resulting settings, and its status.
//!
//! It configures our own proxy as well as Envoy. The capabilities of each engine say which fields it supports. A field that
//! is set but has no effect gets a diagnostic that names it.

mod access_logs;
mod arguments;
mod backend_settings;
mod bootstrap;
mod class;
mod collectors;
mod fields;
mod filter_order;
mod geo_ip;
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

pub(crate) use backend_settings::collector_clusters;
pub(crate) use class::{Class, ManagedClass, is_for_other_controller};
pub(crate) use geo_ip::geo_ip_databases;
pub(crate) use metric_sinks::metric_sinks_with_clusters;
pub(crate) use outcome::{outcome, rejected_status};
pub(crate) use parameters::{class_parameters, gateway_parameters};
pub use process::process_settings;
pub(crate) use process::{ProcessConfig, UsesClusterIps};
pub(crate) use settings::{ProxyConfig, ProxyConfigOf, SettingsOf};
pub(crate) use tracing::{custom_tag, sampling_fraction_of};
