//! Builds a model from resources, on the proxy's side.
//!
//! The resources arrive from the controller over xDS. The model is the whole configuration that a native proxy serves.

mod build;
mod incremental;
mod routes;
mod store;
mod upstreams;

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_ads::{ReceivedResource, RejectedResource, ResourceType};
use portcullis_model::{Listener, Model};

use super::body::Reference;
use build::Builder;
use incremental::UpstreamUses;
use routes::AttachedRoute;
use store::{MissingResource, ResourceStore};
use upstreams::LookedUp;

/// Builds a model from resources that arrive in any order and any batches.
///
/// A resource that cannot be decoded is rejected alone, and its previous version stays in use. Without a previous
/// version, only its own traffic is affected: a rule, route, listener or certificate is absent, clients of a CA
/// bundle are refused, and requests to a cluster fail. A rule or listener with an unknown filter never keeps its
/// previous version: it responds 500.
#[derive(Default)]
pub struct ModelAssembler {
    store: ResourceStore,
    /// Whether the model has to be rebuilt.
    changed: bool,
    complete: Option<CompleteModel>,
    /// What the last rebuild lacked. While this is set, `complete` is older than the store.
    missing: Option<MissingResource>,
}

/// The last complete model, and its parts.
#[derive(Default)]
struct CompleteModel {
    model: Arc<Model>,
    listeners: HashMap<Reference, Arc<Listener>>,
    routes: HashMap<Reference, AttachedRoute>,
    /// The clusters and endpoints that the model depends on, by resource name.
    looked_up: LookedUp,
    uses: UpstreamUses,
}

impl ModelAssembler {
    /// An assembler without resources.
    #[must_use]
    pub fn new() -> ModelAssembler {
        ModelAssembler::default()
    }

    /// Applies one response and returns the rejected resources. All resources of Envoy's types are rejected.
    pub fn apply(
        &mut self,
        kind: ResourceType,
        changed: Vec<ReceivedResource>,
        removed: &[String],
    ) -> Vec<RejectedResource> {
        // A change can be applied in place only to a model that reflects everything received before it.
        let is_current = !self.changed && self.missing.is_none() && !self.store.is_partly_outdated();
        let names: Vec<String> =
            changed.iter().map(|resource| &resource.name).chain(removed).cloned().collect();
        let rejected = self.store.apply(kind, changed, removed);

        let is_applied_in_place = match &mut self.complete {
            Some(complete) if is_current => complete.apply_incrementally(kind, &names, &self.store).is_some(),
            _ => false,
        };
        self.changed = !is_applied_in_place;
        rejected
    }

    /// The current model. `None` until every type has arrived and every reference resolves. While a later change is
    /// incomplete, the last complete model is returned, with up-to-date endpoints.
    ///
    /// Unchanged parts share their allocations with the previous model.
    pub fn model(&mut self) -> Option<Arc<Model>> {
        if std::mem::take(&mut self.changed) {
            match Builder::new(&self.store, self.complete.as_ref()).build() {
                Ok(complete) => {
                    self.complete = Some(complete);
                    self.missing = None;
                }
                Err(missing) => {
                    self.missing = Some(missing);
                    if let Some(complete) = &mut self.complete {
                        upstreams::update_endpoints(&mut complete.model, &self.store);
                    }
                }
            }
        }
        self.complete.as_ref().map(|complete| Arc::clone(&complete.model))
    }

    /// Describes the missing resource that kept the last [`ModelAssembler::model`] call from returning a newer model.
    #[must_use]
    pub fn awaits(&self) -> Option<String> {
        self.missing.as_ref().map(ToString::to_string)
    }
}
