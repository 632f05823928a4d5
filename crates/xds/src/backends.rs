//! The backends of a model, for those who hold the ones of the model before.

use std::collections::HashSet;
use std::sync::Arc;

use portcullis_model::{Cluster, Endpoints, EndpointsKey, Model};

/// A model's clusters and endpoints. What did not change is the same allocation, and is known by that: looking each of
/// thousands up by its name was half of the time that a change takes.
pub(crate) struct Backends<'m> {
    pub(crate) model: &'m Model,
    allocations: HashSet<usize>,
}

impl<'m> Backends<'m> {
    pub(crate) fn of(model: &'m Model) -> Backends<'m> {
        let allocations = model.clusters.values().map(place).chain(model.endpoints.values().map(place));
        Backends { model, allocations: allocations.collect() }
    }

    /// What has become of a cluster.
    pub(crate) fn cluster<'c>(&'c self, before: &'c Arc<Cluster>) -> Option<&'c Arc<Cluster>> {
        self.kept(before).or_else(|| self.model.clusters.get(&before.key))
    }

    /// The endpoints of a key, which were these.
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
