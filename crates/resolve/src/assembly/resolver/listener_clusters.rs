//! The clusters that listeners use apart from their routes.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Cluster;

use crate::attachment::ingress::default_tracing;
use crate::attachment::listener_acceptance::Decisions;
use crate::attachment::listeners::FiltersOf;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::backends::ClusterOf;
use crate::references::envoy_proxy::collector_clusters;

/// Query: the clusters used by the listener filters of a Gateway or ListenerSet, and by a Gateway's telemetry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ListenerClusters {
    pub(crate) owner: ObjectKey,
}

impl Query for ListenerClusters {
    type Value = Vec<Arc<Cluster>>;

    fn compute(&self, view: &View<'_>) -> Vec<Arc<Cluster>> {
        let decisions = view.get(&Decisions { owner: self.owner.clone() });
        let mut keys = Vec::new();
        for (index, decision) in decisions.iter().enumerate() {
            // A listener that does not get its port is not served, and so needs no clusters.
            if !decision.holds_port() {
                continue;
            }
            let listener_filters = view.get(&FiltersOf { owner: self.owner.clone(), index });
            keys.extend(listener_filters.filters.clusters().cloned());
            if let Some(tracing) = default_tracing(view, &self.owner, index) {
                keys.push(tracing.collector);
            }
        }

        let mut clusters: Vec<_> =
            keys.into_iter().map(|key| Arc::clone(&*view.get(&ClusterOf { key }))).collect();
        if self.owner.kind == Kind::Gateway {
            clusters.extend(collector_clusters(view, &self.owner));
        }
        clusters.sort_by(|one, other| one.key.cmp(&other.key));
        clusters.dedup();
        clusters
    }
}
