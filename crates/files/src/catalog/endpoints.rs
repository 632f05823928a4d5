//! Lets changes to endpoints take effect while other changes to the manifests have to wait.
//!
//! When a file may be half-written, its changes are deferred (they are *waiting*), so that no route is served without
//! its authentication or other protection. If changes to endpoints waited too, requests would meanwhile go to backends
//! that are gone.
//!
//! A change to endpoints is safe to apply at once unless a deferred change affects a route that uses those endpoints.
//! This module decides that from the references between objects, and defers when in doubt.

use std::collections::{HashMap, HashSet};

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_store::{each_reference, each_target};

use super::{Catalog, Impact, PendingChange};

/// Directed edges between objects, by the object at which they start.
#[derive(Default)]
struct Graph(HashMap<ObjectKey, Vec<ObjectKey>>);

impl Graph {
    fn add(&mut self, from: &ObjectKey, to: &ObjectKey) {
        self.0.entry(from.clone()).or_default().push(to.clone());
    }

    /// The objects in `start`, and all that can be reached from them along the edges.
    fn reachable_from<'g>(
        &'g self,
        start: impl IntoIterator<Item = &'g ObjectKey>,
    ) -> HashSet<&'g ObjectKey> {
        let mut reached = HashSet::new();
        let mut unvisited: Vec<&ObjectKey> = start.into_iter().collect();
        while let Some(key) = unvisited.pop() {
            if reached.insert(key) {
                unvisited.extend(self.0.get(key).into_iter().flatten());
            }
        }
        reached
    }
}

/// How all objects depend on each other. Both the version being served and the waiting version of an object contribute
/// edges.
#[derive(Default)]
struct Dependencies {
    /// Edges from an object to those that behave differently when it changes.
    affects: Graph,
    /// Edges from an object to those that it may send requests to.
    uses: Graph,
    /// The policies that select their targets by labels.
    selector_policies: HashSet<ObjectKey>,
}

impl Dependencies {
    /// Adds the edges that follow from the references and targets of one version of an object.
    fn add(&mut self, object: &Object) {
        let key = object.key();
        let mut references = HashSet::new();
        each_reference(object, &mut |reference| {
            self.affects.add(&reference, &key);
            self.uses.add(&key, &reference);
            references.insert(reference);
        });

        let is_policy = object.policy().is_some() || key.kind == Kind::BackendTlsPolicy;
        // `each_target` visits the references too. A policy affects only the objects that it attaches to.
        each_target(object, &mut |target| {
            if key.kind == Kind::EndpointSlice {
                // The target of an EndpointSlice is its Service.
                self.uses.add(&target, &key);
            } else if is_policy && !references.contains(&target) {
                self.affects.add(&key, &target);
            }
        });
        if object.policy().is_some_and(|policy| !policy.target_selectors.is_empty()) {
            self.selector_policies.insert(key.clone());
        }

        // Some annotations of one Ingress apply to all Ingresses of its host. So link those Ingresses in both
        // directions through an artificial node for the host. Its key has an empty namespace, so it cannot collide with
        // a real Ingress.
        if let Object::Ingress(ingress) = object {
            for host in ingress.hosts() {
                let host = ObjectKey::new(Kind::Ingress, "", host);
                self.affects.add(&key, &host);
                self.affects.add(&host, &key);
            }
        }
    }

    /// Whether an object can affect routes in ways that the graph does not show. Then any route has to be assumed
    /// affected.
    fn may_affect_any_rule(&self, key: &ObjectKey) -> bool {
        let is_shared = matches!(key.kind, Kind::Gateway | Kind::ListenerSet | Kind::ReferenceGrant);
        is_shared || !key.kind.is_namespaced() || self.selector_policies.contains(key)
    }
}

impl PendingChange {
    /// Whether this change concerns only endpoints. That excludes a change that may remove a protection, such as a
    /// Backend's TLS settings.
    fn is_endpoint_change(&self) -> bool {
        matches!(self.key.kind, Kind::EndpointSlice | Kind::Backend)
            && matches!(self.impact, Impact::Other | Impact::Supports)
    }
}

impl Catalog {
    /// Whether the object of `change` is invalid, either in the version that the store has or in the waiting one.
    fn involves_rejection(&self, change: &PendingChange) -> bool {
        let is_newly_rejected = self.defined_in.contains_key(&change.key) && change.object.is_none();
        self.rejections.get(&change.key).is_some() || is_newly_rejected
    }

    /// The keys of the `waiting` changes to endpoints that can be applied now, because no other waiting change affects
    /// a route that uses those endpoints.
    pub(crate) fn unrelated_endpoints(&self, waiting: &[PendingChange]) -> HashSet<ObjectKey> {
        let (endpoint_changes, other_changes): (Vec<_>, Vec<_>) =
            waiting.iter().partition(|change| change.is_endpoint_change());
        // The references of an invalid object are not known, so it may be related to any endpoints.
        if endpoint_changes.is_empty() || other_changes.iter().any(|change| self.involves_rejection(change)) {
            return HashSet::new();
        }

        let mut dependencies = Dependencies::default();
        let waiting_versions = waiting.iter().filter_map(|change| change.object.as_ref());
        for object in self.served.values().chain(waiting_versions) {
            dependencies.add(object);
        }
        let affected = dependencies.affects.reachable_from(other_changes.iter().map(|change| &change.key));
        if affected.iter().any(|key| dependencies.may_affect_any_rule(key)) {
            return HashSet::new();
        }

        let used = dependencies.uses.reachable_from(affected);
        // If endpoints have vanished from a file that has other waiting changes, the file may just be half-written.
        // They may come back, so their removal waits too.
        let unsettled_files: HashSet<_> = other_changes.iter().flat_map(|change| &change.files).collect();
        let may_return = |change: &PendingChange| {
            change.object.is_none() && change.files.iter().any(|file| unsettled_files.contains(file))
        };
        let unrelated =
            endpoint_changes.into_iter().filter(|change| !used.contains(&change.key) && !may_return(change));
        unrelated.map(|change| change.key.clone()).collect()
    }
}
