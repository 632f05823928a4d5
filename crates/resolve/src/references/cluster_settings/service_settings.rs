//! The `backendSettings` of a service that the proxy itself calls, such as a telemetry collector or an authorization
//! service.
//!
//! Others may use the same backend without these settings. So the settings go into a *variant* of the backend's cluster: a
//! copy with its own key and traffic policy.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::FixedState;
use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Cluster, ClusterKey, LoadBalancer, TrafficPolicy};
use serde_json::Value;

use super::{set_default_host, tls_for, traffic_policy};
use crate::base::json_paths::matching_values;
use crate::base::memo::Query;
use crate::base::validator::{Validator, ignored_fields};
use crate::base::view::View;
use crate::references::backends::ClusterOf;

/// The name of the cluster variant that has these settings. `owner` is the object that holds them.
///
/// The owner's name alone would not be unique, so a hash of the settings is added. An owner can have different settings for
/// each of its services, and for each parent policy that it is merged into.
pub(crate) fn variant(owner: &ObjectKey, settings: &ClusterSettings) -> Arc<str> {
    let digest = FixedState::default().hash_one(to_json(settings).to_string());
    format!("{}/{}/{}/{digest:016x}", owner.kind, owner.namespace, owner.name).into()
}

/// Returns the cluster for `key` with `settings` applied. The key must name the [`variant`] of these settings.
pub(crate) fn cluster(view: &View<'_>, key: &ClusterKey, settings: &ClusterSettings) -> Arc<Cluster> {
    Arc::clone(&view.get(&ClusterWithSettings { key: key.clone(), settings: to_json(settings) }))
}

/// Reports settings that are invalid or that the engine ignores. It also reports each of `route_fields` that is set:
/// those are the fields that have an effect only on routes.
pub(crate) fn validate(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    settings: &ClusterSettings,
    route_fields: &[&str],
) {
    // Converted only for its diagnostics.
    convert(validator, path, settings);

    let json = to_json(settings);
    for field in route_fields {
        for (field_path, _) in matching_values(&json, path, field) {
            validator.ignored(&field_path, "it applies to routes only");
        }
    }
    validator.add(ignored_fields(validator.view, Kind::BackendTrafficPolicy, &json, path));
}

/// Converts the settings. A dynamic module cannot balance a service's requests, so the default algorithm replaces it.
fn convert(validator: &mut Validator<'_>, path: &FieldPath, settings: &ClusterSettings) -> TrafficPolicy {
    let mut policy = traffic_policy(validator, path, settings);
    if matches!(policy.load_balancer, LoadBalancer::DynamicModule(_)) {
        policy.load_balancer = LoadBalancer::default();
    }
    policy
}

/// Query: a cluster with `backendSettings`. All its users share one allocation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClusterWithSettings {
    key: ClusterKey,
    /// The `ClusterSettings` as JSON, because a query must be hashable.
    settings: Value,
}

impl Query for ClusterWithSettings {
    type Value = Arc<Cluster>;

    fn compute(&self, view: &View<'_>) -> Arc<Cluster> {
        let plain = view.get(&ClusterOf { key: self.key.clone() });

        // Invalid settings leave the cluster as it is. Reporting them is the job of `validate`.
        let Ok(settings) = serde_json::from_value(self.settings.clone()) else { return Arc::clone(&plain) };
        let mut validator = Validator::new(view);
        let mut policy = convert(&mut validator, &FieldPath::ROOT, &settings);
        if validator.has_errors() {
            return Arc::clone(&plain);
        }

        // HTTP health checks that name no host use the backend's name.

        set_default_host(&mut policy, Arc::clone(&self.key.endpoints.origin.name));
        Arc::new(Cluster {
            tls: tls_for(&plain, &policy),
            policy: Arc::new(policy),
            ..Cluster::clone(&plain)
        })
    }
}

fn to_json(settings: &ClusterSettings) -> Value {
    serde_json::to_value(settings).unwrap_or_default()
}
