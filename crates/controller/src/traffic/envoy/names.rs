//! Works out which route and which backend a name in Envoy's statistics stands for.

use std::collections::HashMap;

use portcullis_model::{ClusterKey, Origin};
use portcullis_telemetry::SeriesKey;
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

use crate::traffic::scope::{Backend, FleetScope, endpoints_owner};

/// The route in a name of the form `KIND/NAMESPACE/NAME/RULE/MATCH`. `None` for any other name.
pub(super) fn route(name: &str) -> Option<Origin> {
    let mut parts = name.split('/');
    let origin =
        Origin { kind: parts.next()?.into(), namespace: parts.next()?.into(), name: parts.next()?.into() };
    let has_rule_index = parts.next()?.parse::<usize>().is_ok();
    has_rule_index.then_some(origin)
}

/// The backend that a cluster belongs to, parsed from the cluster's name. We name a cluster after its key, sometimes followed by `?` and options.
pub(super) fn backend(cluster: &str) -> Option<Backend> {
    let key = cluster.split('?').next()?;
    let key = ClusterKey::deserialize(StrDeserializer::<Error>::new(key)).ok()?;
    Some(endpoints_owner(&key))
}

/// Finds the route and backend (the *series*) for the statistics that Envoy keeps per cluster.
///
/// In those statistics, Envoy mangles the cluster's name, so that it cannot be parsed. It replaces each `:`, and splits the name at its first dot. The first part
/// becomes the *label* `envoy_cluster_name`. The *rest* goes into the metric's name, with all punctuation replaced by `_`.
///
/// So we mangle the name of each known cluster in the same way, and look statistics up by that.
pub(super) struct ClusterSeries(HashMap<String, SeriesKey>);

impl ClusterSeries {
    pub(super) fn new(scope: &FleetScope) -> Self {
        let mut by_name = HashMap::new();
        for (cluster, only_route) in scope.clusters() {
            let key = SeriesKey {
                gateway: None,
                route: only_route.cloned(),
                backend: Some(endpoints_owner(cluster)),
            };
            by_name.insert(mangled_name(cluster), key);
        }
        Self(by_name)
    }

    /// The series of the cluster with this label, and with `rest` in its metric's name.
    ///
    /// A cluster's name may end in an option that names a client certificate, which is cut off. If the option begins in the label, it still has its `?`. If it is in
    /// `rest`, it has been mangled to `_client_Secret_`.
    pub(super) fn get(&self, label: &str, rest: &str) -> Option<&SeriesKey> {
        let name = match label.split_once('?') {
            Some((label, _)) => format!("{label}."),
            None => format!("{label}.{}", rest.split("_client_Secret_").next()?),
        };
        self.0.get(&name)
    }

    /// The series for a filter's statistics, which Envoy keeps among those of a cluster.
    pub(super) fn for_filter(&self, label: &str, rest: &str) -> Option<SeriesKey> {
        let mut key = self.get(label, rest.strip_suffix('_').unwrap_or(rest))?.clone();
        // The backend is not at fault for what a filter does, so the figures go to the route alone. If several routes use the cluster, the route is unknown, and
        // the backend has to stand in for it.
        if key.route.is_some() {
            key.backend = None;
        }
        Some(key)
    }
}

/// A cluster's name as Envoy mangles it, in the form `LABEL.REST`.
fn mangled_name(cluster: &ClusterKey) -> String {
    let name = cluster.to_string().replace(':', "_");
    let (label, rest) = name.split_once('.').unwrap_or((&name, ""));
    let rest = rest.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    format!("{label}.{rest}")
}
