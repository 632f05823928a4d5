//! Layer 2: what objects refer to. A reference resolves the same wherever a route attaches.
//!
//! - What may be referred to: [`grants`], [`namespaces`], [`policy_targets`]
//! - Secrets and other data: [`ca_bundles`], [`certificates`], [`client_validation`], [`downloads`], [`object_data`]
//! - Backends: [`backend_addresses`], [`backend_tls`], [`backends`], [`cluster_settings`], [`service_ports`], [`sessions`]
//! - The parameters of a Gateway: [`envoy_proxy`], [`gateway_classes`], [`telemetry_policy`]
//! - What depends on both backends and parameters: [`endpoints`], [`metric_collectors`]
//! - Filters: [`custom_response`], [`filter_builders`], [`gateway_api_filters`], [`http_route_filter`]

pub(crate) mod backend_addresses;
pub(crate) mod backend_tls;
pub(crate) mod backends;
pub(crate) mod ca_bundles;
pub(crate) mod certificates;
pub(crate) mod client_validation;
pub(crate) mod cluster_settings;
pub(crate) mod custom_response;
pub(crate) mod downloads;
pub(crate) mod endpoints;
pub(crate) mod envoy_proxy;
pub(crate) mod filter_builders;
pub(crate) mod gateway_api_filters;
pub(crate) mod gateway_classes;
pub(crate) mod grants;
pub(crate) mod http_route_filter;
pub(crate) mod metric_collectors;
pub(crate) mod namespaces;
pub(crate) mod object_data;
pub(crate) mod policy_targets;
mod service_ports;
pub(crate) mod sessions;
pub(crate) mod telemetry_policy;
