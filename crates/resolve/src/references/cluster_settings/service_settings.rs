//! The `backendSettings` of a service that the proxy itself calls, such as a telemetry collector or an authorization
//! service. They become a variant of its cluster, which is a copy with its own key and traffic policy.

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

/// The name of the variant. It includes a hash of the settings, because one object can have different ones: for each
/// of its services, and after being merged over different parents.
pub(crate) fn variant(owner: &ObjectKey, settings: &ClusterSettings) -> Arc<str> {
    let digest = FixedState::default().hash_one(to_json(settings).to_string());
    format!("{}/{}/{}/{digest:016x}", owner.kind, owner.namespace, owner.name).into()
}

/// The cluster with this key, which has the [`variant`] of these settings.
pub(crate) fn cluster(view: &View<'_>, key: &ClusterKey, settings: &ClusterSettings) -> Arc<Cluster> {
    Arc::clone(&view.get(&ClusterWithSettings { key: key.clone(), settings: to_json(settings) }))
}

/// Reports invalid settings, those that the engine ignores, and any of `route_fields`.
pub(crate) fn validate(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    settings: &ClusterSettings,
    route_fields: &[&str],
) {
    convert(validator, path, settings);
    let json = to_json(settings);
    for (path, _) in route_fields.iter().flat_map(|field| matching_values(&json, path, field)) {
        validator.ignored(&path, "it applies to routes only");
    }
    validator.add(ignored_fields(validator.view, Kind::BackendTrafficPolicy, &json, path));
}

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
    /// As JSON, which can be hashed.
    settings: Value,
}

impl Query for ClusterWithSettings {
    type Value = Arc<Cluster>;

    fn compute(&self, view: &View<'_>) -> Arc<Cluster> {
        let plain = view.get(&ClusterOf { key: self.key.clone() });
        let Ok(settings) = serde_json::from_value(self.settings.clone()) else { return Arc::clone(&plain) };
        let mut validator = Validator::new(view);
        let mut policy = convert(&mut validator, &FieldPath::ROOT, &settings);
        if validator.has_errors() {
            return Arc::clone(&plain);
        }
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
