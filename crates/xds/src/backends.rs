//! Given a cluster or endpoints of the previous model, finds their version in the current model.
//!
//! The model is the configuration that is translated for Envoy. After each change, the translator must find out which
//! backends have changed. Successive models share the `Arc` of whatever is unchanged, which makes that cheap.

use std::collections::HashSet;
use std::sync::Arc;

use portcullis_model::{Cluster, Endpoints, EndpointsKey, Model};

/// A model's clusters and endpoints. Unchanged ones are recognised by their pointer. Looking up thousands of them by name
/// would take half the time of an update.
pub(crate) struct Backends<'m> {
    pub(crate) model: &'m Model,
    /// The memory address of each of the model's clusters and endpoints.
    addresses: HashSet<usize>,
}

impl<'m> Backends<'m> {
    pub(crate) fn new(model: &'m Model) -> Backends<'m> {
        let clusters = model.clusters.values().map(address_of);
        let endpoints = model.endpoints.values().map(address_of);
        Backends { model, addresses: clusters.chain(endpoints).collect() }
    }

    /// The current version of a cluster. `None` if the model no longer has it.
    pub(crate) fn cluster<'c>(&'c self, previous: &'c Arc<Cluster>) -> Option<&'c Arc<Cluster>> {
        self.if_unchanged(previous).or_else(|| self.model.clusters.get(&previous.key))
    }

    /// The current endpoints for a key, given the previous ones.
    pub(crate) fn endpoints(
        &self,
        key: &EndpointsKey,
        previous: Option<&Arc<Endpoints>>,
    ) -> Option<Arc<Endpoints>> {
        if let Some(previous) = previous
            && let Some(unchanged) = self.if_unchanged(previous)
        {
            return Some(Arc::clone(unchanged));
        }
        self.model.endpoints.get(key).cloned()
    }

    /// Returns `part` of the previous model if the current model shares it, and otherwise `None`.
    fn if_unchanged<'p, T>(&self, part: &'p Arc<T>) -> Option<&'p Arc<T>> {
        self.addresses.contains(&address_of(part)).then_some(part)
    }
}

fn address_of<T>(part: &Arc<T>) -> usize {
    Arc::as_ptr(part).addr()
}
