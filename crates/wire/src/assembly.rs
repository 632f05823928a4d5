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
/// bundle are refused, and requests to a cluster fail.
///
/// A rule or listener with an unknown filter is not rejected, so its previous version does not stay. It is accepted, and
/// responds 500.
#[derive(Default)]
pub struct ModelAssembler {
    store: ResourceStore,
    /// Whether the store has changes that `complete` lacks, so that the next call of `model` has to rebuild the model.
    needs_rebuild: bool,
    complete: Option<CompleteModel>,
    /// The resource whose absence made the last rebuild fail. While this is set, `complete` is older than the store.
    missing: Option<MissingResource>,
}

/// The last model in which every reference resolved, with the indexes that are needed to update it in place.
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

    /// Applies one xDS response, and returns the resources that it rejects. A native proxy has no use for Envoy's
    /// resource types, so it rejects every resource of such a type.
    pub fn apply(
        &mut self,
        kind: ResourceType,
        changed: Vec<ReceivedResource>,
        removed: &[String],
    ) -> Vec<RejectedResource> {
        // A change can be applied in place only to a model that reflects everything received before the change. That is
        // not so if a rebuild is pending, if the last rebuild failed, or if the update of some resource was rejected.
        let is_current = !self.needs_rebuild && self.missing.is_none() && !self.store.is_partly_outdated();
        let names: Vec<String> =
            changed.iter().map(|resource| &resource.name).chain(removed).cloned().collect();
        let rejected = self.store.apply(kind, changed, removed);

        let is_applied_in_place = match &mut self.complete {
            Some(complete) if is_current => complete.apply_incrementally(kind, &names, &self.store).is_some(),
            _ => false,
        };
        self.needs_rebuild = !is_applied_in_place;
        rejected
    }

    /// The current model. `None` until every type has arrived and every reference resolves. While a later change is
    /// incomplete, the last complete model is returned, with up-to-date endpoints.
    ///
    /// Unchanged parts share their allocations with the previous model.
    pub fn model(&mut self) -> Option<Arc<Model>> {
        if std::mem::take(&mut self.needs_rebuild) {
            match Builder::new(&self.store, self.complete.as_ref()).build() {
                Ok(complete) => {
                    self.complete = Some(complete);
                    self.missing = None;
                }
                Err(missing) => {
                    self.missing = Some(missing);

                    // The old model stays in use until the missing resource arrives. Pods come and go meanwhile, so
                    // its endpoints are still kept up to date.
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
