//! EnvoyPatchPolicy: JSON patches to the finished resources.
//!
//! Patches are written for Envoy Gateway's resources. [`targets`] finds ours by its names, [`layout`] presents them in
//! its shape, and [`rule_clusters`] gives a rule the cluster of its own that it has there. A policy's patches are made
//! on a [`Draft`], which is taken over whole or not at all.
//!
//! A policy is also left out if its result is a version that Envoy has rejected. Versions are digests, so it is tried
//! again when it changes, or the resource that it patches does.

mod compressors;
mod draft;
mod encoding;
mod layout;
mod rule_clusters;
mod targets;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{Model, Origin, XdsPatchSet};

use draft::Draft;
pub(crate) use targets::needs_route_lists;

/// Where the cause starts in Envoy's message about an invalid field.
const CONSTRAINT_ERROR: &str = "Proto constraint validation failed";

/// A policy whose patches are left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PatchFailure {
    /// The policy.
    pub policy: Origin,
    /// The category of the error.
    pub kind: PatchFailureKind,
    /// The error, for conditions and logs.
    pub message: Arc<str>,
}

/// Why a policy's patches are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchFailureKind {
    /// A patch names a resource that does not exist.
    ResourceMissing,
    /// A patch does not apply, or Envoy rejected its result.
    Invalid,
}

/// Patches successive snapshots.
#[derive(Debug, Default)]
pub(crate) struct Patcher {
    /// Envoy's messages for the patched versions that it rejected.
    rejected: HashMap<Arc<str>, Arc<str>>,
    last: Option<PatchRun>,
    snapshot: Snapshot,
}

/// The inputs and results of applying all policies.
#[derive(Debug)]
struct PatchRun {
    sets: Vec<Arc<XdsPatchSet>>,
    unpatched: Snapshot,
    changed: Vec<(ResourceType, Arc<Resource>)>,
    failures: Vec<PatchFailure>,
}

impl Patcher {
    /// The snapshot with the model's patches.
    pub(crate) fn update<'s>(&'s mut self, model: &Model, unpatched: &'s Snapshot) -> &'s Snapshot {
        let sets = patch_sets(model);
        if sets.is_empty() {
            *self = Patcher::default();
            return unpatched;
        }
        let reusable = self.last.take().filter(|last| last.has_inputs(&sets, unpatched));
        let run = reusable.unwrap_or_else(|| self.run(sets, model, unpatched));
        for kind in ResourceType::ENVOY {
            let changed =
                run.changed.iter().filter(|(other, _)| *other == kind).map(|(_, resource)| resource);
            self.snapshot.renew(kind, unpatched.of(kind).chain(changed).cloned());
        }
        self.last = Some(run);
        &self.snapshot
    }

    /// The policies that the last update left out.
    pub(crate) fn failures(&self) -> &[PatchFailure] {
        self.last.as_ref().map_or(&[], |last| &last.failures)
    }

    /// Records that Envoy rejected a resource. Returns whether it was patched.
    pub(crate) fn reject(&mut self, kind: ResourceType, resource: &Resource, message: &str) -> bool {
        if resource.is_patched {
            // Such an error starts with the whole resource.
            let message = message.rfind(CONSTRAINT_ERROR).and_then(|at| message.get(at..)).unwrap_or(message);
            let message = format!("Envoy rejected {kind:?} {}: {message}", resource.name);
            self.rejected.insert(Arc::clone(&resource.version), message.into());
            self.last = None;
        }
        resource.is_patched
    }

    fn run(&mut self, sets: Vec<Arc<XdsPatchSet>>, model: &Model, unpatched: &Snapshot) -> PatchRun {
        let rejected = std::mem::take(&mut self.rejected);
        let (mut changed, mut failures) = (BTreeMap::new(), Vec::new());
        for set in &sets {
            let patched = Draft::new(unpatched, &changed).apply(set, model);
            let (kind, message) = match patched {
                Err(error) => (error.kind(), error.to_string().into()),
                Ok(resources) => {
                    match resources.values().find_map(|one| rejected.get_key_value(&one.version)) {
                        Some((version, message)) => {
                            self.rejected.insert(Arc::clone(version), Arc::clone(message));
                            (PatchFailureKind::Invalid, Arc::clone(message))
                        }
                        None => {
                            changed.extend(resources);
                            continue;
                        }
                    }
                }
            };
            failures.push(PatchFailure { policy: set.origin.clone(), kind, message });
        }
        let changed = changed.into_iter().map(|((kind, _), resource)| (kind, resource)).collect();
        PatchRun { sets, unpatched: unpatched.clone(), changed, failures }
    }
}

impl PatchRun {
    /// Endpoints and Secrets change often, and matter only to the few patches of their types.
    fn has_inputs(&self, sets: &[Arc<XdsPatchSet>], unpatched: &Snapshot) -> bool {
        let is_read = |kind: &ResourceType| {
            let mut patches = sets.iter().flat_map(|set| &set.patches);
            !matches!(kind, ResourceType::Endpoints | ResourceType::Secret)
                || patches.any(|patch| &*patch.type_url == kind.url())
        };
        let is_same =
            |kind| self.unpatched.all(kind).map(Arc::as_ptr) == unpatched.all(kind).map(Arc::as_ptr);
        self.sets == sets && ResourceType::ENVOY.into_iter().filter(is_read).all(is_same)
    }
}

/// The sets of all listeners, each once, in the order in which they apply.
fn patch_sets(model: &Model) -> Vec<Arc<XdsPatchSet>> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let sets = listeners.flat_map(|listener| &listener.tuning.patches);
    let ordered: BTreeMap<_, _> =
        sets.map(|set| ((set.priority, set.age, set.origin.qualified_name()), set)).collect();
    ordered.into_values().cloned().collect()
}

#[cfg(test)]
mod tests;
