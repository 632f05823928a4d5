//! Looks up the current version of clusters and endpoints from the previous model.

use std::collections::HashSet;
use std::sync::Arc;

use portcullis_model::{Cluster, Endpoints, EndpointsKey, Model};

/// A model's clusters and endpoints. Unchanged ones are recognised by their address, because looking up thousands
/// by name took half the time of an update.
pub(crate) struct Backends<'m> {
    pub(crate) model: &'m Model,
    allocations: HashSet<usize>,
}

impl<'m> Backends<'m> {
    pub(crate) fn of(model: &'m Model) -> Backends<'m> {
        let allocations = model.clusters.values().map(place).chain(model.endpoints.values().map(place));
        Backends { model, allocations: allocations.collect() }
    }

    /// The current version of a cluster.
    pub(crate) fn cluster<'c>(&'c self, before: &'c Arc<Cluster>) -> Option<&'c Arc<Cluster>> {
        self.kept(before).or_else(|| self.model.clusters.get(&before.key))
    }

    /// The current endpoints for a key, given the previous ones.
    pub(crate) fn endpoints(
        &self,
        key: &EndpointsKey,
        before: Option<&Arc<Endpoints>>,
    ) -> Option<Arc<Endpoints>> {
        before.and_then(|before| self.kept(before)).or_else(|| self.model.endpoints.get(key)).cloned()
    }

    fn kept<'p, T>(&self, part: &'p Arc<T>) -> Option<&'p Arc<T>> {
        self.allocations.contains(&place(part)).then_some(part)
    }
}

fn place<T>(part: &Arc<T>) -> usize {
    Arc::as_ptr(part).addr()
}
