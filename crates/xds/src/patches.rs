//! EnvoyPatchPolicy: applies a user's JSON patches to the finished Envoy resources.
//!
//! Patches are written for the resources that Envoy Gateway generates, which differ from ours in name and shape.
//! [`targets`] finds our resources by Envoy Gateway's names. [`layout`] presents them in Envoy Gateway's shape.
//! [`rule_clusters`] gives a rule a cluster of its own, as every rule has in Envoy Gateway.
//!
//! A policy's patches are applied to a [`Draft`]. If any of them fails, the whole policy is left out.
//!
//! A policy is also left out if it produces a resource version that Envoy has rejected. A version is a digest of the
//! content, so the policy is tried again as soon as the policy or the patched resource changes.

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

/// The text with which the cause begins in Envoy's message about an invalid field.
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
    /// Envoy's error message for each patched version that it rejected.
    rejected: HashMap<Arc<str>, Arc<str>>,
    /// The last run, which is reused while its inputs stay the same.
    last: Option<PatchRun>,
    /// The patched snapshot.
    snapshot: Snapshot,
}

/// The inputs and results of applying all policies.
#[derive(Debug)]
struct PatchRun {
    /// The patches of each policy (a *patch set*), in the order in which the policies apply.
    sets: Vec<Arc<XdsPatchSet>>,
    unpatched: Snapshot,
    /// The resources that the patches changed or added.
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

        // `Snapshot::renew` keeps the last resource of each name, so a patched resource replaces the unpatched one.
        for kind in ResourceType::ENVOY {
            let changed = run
                .changed
                .iter()
                .filter(|(changed_kind, _)| *changed_kind == kind)
                .map(|(_, resource)| resource);
            self.snapshot.renew(kind, unpatched.of(kind).chain(changed).cloned());
        }
        self.last = Some(run);
        &self.snapshot
    }

    /// The policies that the last update left out.
    pub(crate) fn failures(&self) -> &[PatchFailure] {
        self.last.as_ref().map_or(&[], |last| &last.failures)
    }

    /// Records that Envoy rejected a resource. Returns whether it was patched, in which case the next update leaves out
    /// the policy that produced it.
    pub(crate) fn reject(&mut self, kind: ResourceType, resource: &Resource, message: &str) -> bool {
        if !resource.is_patched {
            return false;
        }

        // Envoy's message about a violated constraint first quotes the whole resource. Only the cause after that is kept.
        let cause = message.rfind(CONSTRAINT_ERROR).and_then(|start| message.get(start..)).unwrap_or(message);
        let description = format!("Envoy rejected {kind:?} {}: {cause}", resource.name);
        self.rejected.insert(Arc::clone(&resource.version), description.into());
        self.last = None;
        true
    }

    /// Applies the policies in order, each on top of the earlier ones. One that fails is left out as a whole.
    fn run(&mut self, sets: Vec<Arc<XdsPatchSet>>, model: &Model, unpatched: &Snapshot) -> PatchRun {
        // The record of rejections is rebuilt below, so that it keeps only the versions that some policy still produces.
        let previously_rejected = std::mem::take(&mut self.rejected);

        let mut changed = BTreeMap::new();
        let mut failures = Vec::new();
        for set in &sets {
            let failure = |kind, message| PatchFailure { policy: set.origin.clone(), kind, message };
            let resources = match Draft::new(unpatched, &changed).apply(set, model) {
                Ok(resources) => resources,
                Err(error) => {
                    failures.push(failure(error.kind(), error.to_string().into()));
                    continue;
                }
            };

            let rejection =
                resources.values().find_map(|resource| previously_rejected.get_key_value(&resource.version));
            if let Some((version, message)) = rejection {
                self.rejected.insert(Arc::clone(version), Arc::clone(message));
                failures.push(failure(PatchFailureKind::Invalid, Arc::clone(message)));
            } else {
                changed.extend(resources);
            }
        }

        let changed = changed.into_iter().map(|((kind, _), resource)| (kind, resource)).collect();
        PatchRun { sets, unpatched: unpatched.clone(), changed, failures }
    }
}

impl PatchRun {
    /// Whether this run had the same inputs, so that its results still hold.
    fn has_inputs(&self, sets: &[Arc<XdsPatchSet>], unpatched: &Snapshot) -> bool {
        if self.sets != sets {
            return false;
        }

        // Successive snapshots share the map of a type that has not changed, so comparing pointers is enough.
        let mut relevant_kinds =
            ResourceType::ENVOY.into_iter().filter(|kind| may_affect_patches(*kind, sets));
        relevant_kinds
            .all(|kind| self.unpatched.all(kind).map(Arc::as_ptr) == unpatched.all(kind).map(Arc::as_ptr))
    }
}

/// Whether a change of the resources of this type may change the result of the patches. Endpoints and Secrets change
/// often, and matter only to the few patches of their types.
fn may_affect_patches(kind: ResourceType, sets: &[Arc<XdsPatchSet>]) -> bool {
    if !matches!(kind, ResourceType::Endpoints | ResourceType::Secret) {
        return true;
    }
    sets.iter().flat_map(|set| &set.patches).any(|patch| &*patch.type_url == kind.url())
}

/// The patch sets of all listeners, each once, in the order in which they apply: by priority, then age, then name.
fn patch_sets(model: &Model) -> Vec<Arc<XdsPatchSet>> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let sets = listeners.flat_map(|listener| &listener.tuning.patches);
    let ordered: BTreeMap<_, _> =
        sets.map(|set| ((set.priority, set.age, set.origin.qualified_name()), set)).collect();
    ordered.into_values().cloned().collect()
}

#[cfg(test)]
mod tests;
