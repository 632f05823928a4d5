//! The `backendSettings` of an EnvoyProxy's telemetry collectors: load balancing, health checks, connection settings
//! and so on.

use std::sync::Arc;

use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Cluster, ClusterKey};

use super::collectors::all_backend_settings;
use super::settings::{ProxyConfig, ProxyConfigOf, SettingsOf};
use crate::base::causes::{POLICY_FIELD_IGNORED, POLICY_INVALID};
use crate::base::finding::Finding;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::backends::ClusterOf;
use crate::references::cluster_settings::service_settings;

/// The fields of `backendSettings` that have no effect on a collector, because they apply only to routed requests. The
/// exporters of telemetry have their own timeouts and retries.
const REQUEST_FIELDS: [&str; 5] = [
    "retry",
    "timeout.http.requestTimeout",
    "timeout.http.streamIdleTimeout",
    "timeout.http.maxStreamDuration",
    "loadBalancer.dynamicModule",
];

/// The clusters that a Gateway's telemetry goes to.
pub(crate) fn collector_clusters(view: &View<'_>, gateway: &ObjectKey) -> Vec<Arc<Cluster>> {
    let config = view.get(&ProxyConfigOf { gateway: gateway.clone() });
    let cluster = |key: &ClusterKey| match config.as_ref() {
        Ok(Some(config)) => collector_cluster(view, config, key),
        // A Gateway without an EnvoyProxy can still have collectors, from an XTelemetryPolicy. They have no `backendSettings`.
        _ => Arc::clone(&*view.get(&ClusterOf { key: key.clone() })),
    };
    view.get(&SettingsOf { gateway: gateway.clone() }).collectors().map(cluster).collect()
}

/// The cluster of a collector of `config`. If the collector has `backendSettings`, the `variant` in its key is derived from
/// them. So this finds the settings that give the same variant, and applies them.
pub(super) fn collector_cluster(view: &View<'_>, config: &ProxyConfig, key: &ClusterKey) -> Arc<Cluster> {
    let settings_of_variant = all_backend_settings(&config.spec)
        .find(|settings| key.variant == Some(service_settings::variant(&config.proxy, settings)));
    match settings_of_variant {
        Some(settings) => service_settings::cluster(view, key, settings),
        None => Arc::clone(&view.get(&ClusterOf { key: key.clone() })),
    }
}

/// Reports the settings that are invalid or have no effect. All of these are only warnings: a mistake here affects nothing
/// but telemetry, and should not make the whole EnvoyProxy invalid.
pub(super) fn findings(view: &View<'_>, path: &FieldPath, settings: &ClusterSettings) -> Vec<Finding> {
    let mut validator = Validator::new(view);
    service_settings::validate(&mut validator, path, settings, &REQUEST_FIELDS);
    validator.finish().into_iter().map(downgrade_to_warning).collect()
}

/// Turns a finding about an invalid setting into a warning, and leaves any other as it is.
fn downgrade_to_warning(finding: Finding) -> Finding {
    if *finding.cause != POLICY_INVALID {
        return finding;
    }
    let message = format!("{}, so no backendSettings apply", finding.message);
    Finding::new(&POLICY_FIELD_IGNORED, finding.path, message)
}
