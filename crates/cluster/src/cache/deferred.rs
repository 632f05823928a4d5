//! Holds back a change until the objects that it depends on have been read, or a deadline passes.
//!
//! Watches of different kinds are not ordered. A new route that reached the store before its Service would fail its
//! requests, and one that came before its policy would be served unprotected. A deletion waits likewise, until the
//! objects that refer to the deleted one have been read again.

use super::received::ReceivedObject;
use super::{SyncStage, WatchCache};
use crate::kinds::is_deferrable;
use crate::limits::{MAX_DEFERRAL, MAX_REFERRERS_TO_CONFIRM};
use crate::reads::Dependency;
use crate::resource_version::ResourceVersion;
use portcullis_api::{Kind, ObjectKey};
use std::collections::HashSet;
use std::sync::Arc;
use tokio::time::Instant;

/// A change whose delivery is deferred.
#[derive(Debug)]
pub(super) enum DeferredChange {
    /// A new version.
    Version(Box<ReceivedObject>),
    /// A deletion.
    Deleted(ResourceVersion),
}

/// An object with a deferred change.
#[derive(Debug)]
pub(super) struct DeferredObject {
    change: DeferredChange,
    dependencies: HashSet<Dependency>,
    /// The deadline. `None` while the initial lists are in progress.
    pub(super) deadline: Option<Instant>,
    /// Whether it came from the initial lists, of the cluster or of a namespace that entered the scope.
    pub(super) is_initial: bool,
}

impl DeferredObject {
    /// Its resource version.
    pub(super) fn resource_version(&self) -> &ResourceVersion {
        match &self.change {
            DeferredChange::Version(received) => &received.resource_version,
            DeferredChange::Deleted(resource_version) => resource_version,
        }
    }

    /// The API version it was read in, or `None` for a deletion.
    pub(super) fn version(&self) -> Option<&'static str> {
        match &self.change {
            DeferredChange::Version(received) => Some(received.observed.version),
            DeferredChange::Deleted(_) => None,
        }
    }
}

impl WatchCache {
    /// Delivers a new version of an object, or defers it in place of an earlier one.
    pub(super) fn receive(&mut self, received: ReceivedObject) {
        self.add_references(&received.targets);
        let key = received.key.clone();
        self.pools.insert(&key);
        let superseded = self.drop_deferred(&key);
        if !is_deferrable(key.kind) {
            return self.deliver(received);
        }
        let is_initial = self.stage == SyncStage::Listing
            || superseded.as_ref().is_some_and(|superseded| superseded.is_initial);
        let change = DeferredChange::Version(Box::new(received));
        let deferred = DeferredObject { change, dependencies: HashSet::new(), deadline: None, is_initial };
        self.deferred.insert(key.clone(), deferred);
        if self.stage != SyncStage::Listing {
            let deadline =
                superseded.and_then(|superseded| superseded.deadline).unwrap_or(self.now + MAX_DEFERRAL);
            self.await_dependencies(&key, deadline);
        }
    }

    /// Handles a deletion. Its referrers may have been updated first, with their watch lagging behind, so they are
    /// read again before the deletion is delivered.
    pub(super) fn remove(&mut self, key: &ObjectKey, resource_version: ResourceVersion) {
        self.tombstones.insert(key.clone(), resource_version.clone(), self.now);
        let referrers = self.referrers.get(key).map_or(0, HashSet::len);
        let needs_confirmation = self.stage == SyncStage::Synced
            && self.delivered.contains_key(key)
            && (1..=MAX_REFERRERS_TO_CONFIRM).contains(&referrers);
        if !needs_confirmation {
            return self.forget(key);
        }
        let deadline = self
            .drop_deferred(key)
            .and_then(|superseded| superseded.deadline)
            .unwrap_or(self.now + MAX_DEFERRAL);
        let change = DeferredChange::Deleted(resource_version);
        let deferred =
            DeferredObject { change, dependencies: HashSet::new(), deadline: None, is_initial: false };
        self.deferred.insert(key.clone(), deferred);
        self.await_dependencies(key, deadline);
    }

    /// Makes an object wait for its unknown references. If there are none, it is ready.
    pub(super) fn await_dependencies(&mut self, key: &ObjectKey, deadline: Instant) {
        let Some(deferred) = self.deferred.get(key) else { return };
        let mut dependencies = match &deferred.change {
            DeferredChange::Version(received) => self.dependencies_of(received),
            DeferredChange::Deleted(_) => {
                self.referrers.get(key).into_iter().flatten().cloned().map(Dependency::Object).collect()
            }
        };
        dependencies.retain(|dependency| self.namespaces.is_watched(dependency.namespace()));
        for dependency in &dependencies {
            self.wait_for(dependency, key);
        }
        if let Some(deferred) = self.deferred.get_mut(key) {
            deferred.deadline = Some(deadline);
            deferred.dependencies = dependencies;
            if deferred.dependencies.is_empty() {
                self.ready.push_back(key.clone());
            }
        }
    }

    /// What must be read before this version can be resolved: the references that the delivered version does not
    /// have.
    fn dependencies_of(&self, received: &ReceivedObject) -> HashSet<Dependency> {
        let delivered_targets =
            self.delivered.get(&received.key).map(|delivered| &*delivered.targets).unwrap_or_default();
        let new = received.targets.iter().filter(|target| delivered_targets.binary_search(target).is_err());
        let mut dependencies = HashSet::new();
        for target in new.filter(|target| self.served_version(target.kind).is_some()) {
            if !self.delivered.contains_key(target) {
                dependencies.insert(Dependency::Object(target.clone()));
            }
            if target.kind == Kind::Service && !self.endpoint_slice_counts.contains_key(target) {
                dependencies.insert(Dependency::EndpointsOf(target.clone()));
            }
            if matches!(target.kind, Kind::Service | Kind::InferencePool)
                && !self.delivered.contains_key(target)
            {
                // Its BackendTLSPolicy may be unknown too, and without that we would connect in plaintext.
                self.require_kind_in_namespace(Kind::BackendTlsPolicy, &target.namespace, &mut dependencies);
            }
            let needs_grant = target.kind.is_namespaced()
                && target.namespace != received.key.namespace
                && !matches!(target.kind, Kind::Gateway | Kind::ListenerSet);
            if needs_grant {
                self.require_kind_in_namespace(Kind::ReferenceGrant, &target.namespace, &mut dependencies);
            }
        }
        if received.key.kind == Kind::InferencePool {
            dependencies.extend(self.unlisted_pods(&received.key.namespace));
        }
        if self.stage == SyncStage::Synced && !self.delivered.contains_key(&received.key) {
            // A policy that was created earlier may arrive later, on another watch.
            let key = &received.key;
            let protects = |kind: &&Kind| {
                kind.is_envoy_gateway_policy()
                    && kind.can_protect()
                    && kind.target_kinds().contains(&key.kind)
            };
            for kind in Kind::ALL.iter().filter(protects) {
                self.require_kind_in_namespace(*kind, &key.namespace, &mut dependencies);
            }
        }
        dependencies
    }

    /// Adds a read of all objects of a kind in a namespace, if the kind is served.
    fn require_kind_in_namespace(
        &self,
        kind: Kind,
        namespace: &Arc<str>,
        dependencies: &mut HashSet<Dependency>,
    ) {
        if self.served_version(kind).is_some() {
            dependencies.insert(Dependency::InNamespace(kind, Arc::clone(namespace)));
        }
    }

    /// Makes the objects that waited for a namespace's policies also wait for those policies that are deferred.
    pub(super) fn await_deferred_policies(&mut self, dependency: &Dependency, keys: &[ObjectKey]) {
        let Dependency::InNamespace(kind, namespace) = dependency else { return };
        if !kind.is_policy() {
            return;
        }
        let is_policy = |key: &&ObjectKey| key.kind == *kind && key.namespace == *namespace;
        let policies: Vec<Dependency> =
            self.deferred.keys().filter(is_policy).cloned().map(Dependency::Object).collect();
        for key in keys.iter().filter(|key| !key.kind.is_policy()) {
            for policy in &policies {
                if self
                    .deferred
                    .get_mut(key)
                    .is_some_and(|deferred| deferred.dependencies.insert(policy.clone()))
                {
                    self.wait_for(policy, key);
                }
            }
        }
    }

    /// Marks a dependency as resolved for these objects.
    pub(super) fn release(&mut self, dependency: &Dependency, keys: Vec<ObjectKey>) {
        for key in keys {
            let Some(deferred) = self.deferred.get_mut(&key) else { continue };
            if deferred.dependencies.remove(dependency) && deferred.dependencies.is_empty() {
                self.ready.push_back(key);
            }
        }
    }

    /// Delivers the objects that have no dependencies left.
    pub(super) fn deliver_ready(&mut self) {
        while let Some(key) = self.ready.pop_front() {
            if self.deferred.get(&key).is_some_and(|deferred| deferred.dependencies.is_empty())
                && let Some(deferred) = self.deferred.remove(&key)
            {
                match deferred.change {
                    DeferredChange::Version(received) => self.deliver(*received),
                    DeferredChange::Deleted(_) => self.forget(&key),
                }
            }
        }
    }

    /// Delivers the objects whose deadline has passed.
    pub(super) fn release_overdue(&mut self) {
        let is_overdue =
            |deferred: &DeferredObject| deferred.deadline.is_some_and(|deadline| deadline <= self.now);
        let overdue = self.deferred.iter().filter(|(_, deferred)| is_overdue(deferred));
        let mut overdue: Vec<ObjectKey> = overdue.map(|(key, _)| key.clone()).collect();
        overdue.sort();
        for key in overdue {
            let Some(deferred) = self.deferred.get_mut(&key) else { continue };
            let dependencies = std::mem::take(&mut deferred.dependencies);
            tracing::debug!(%key, needs = ?dependencies, "delivering an object before all its references were read");
            for dependency in dependencies {
                self.remove_waiter(&dependency, &key);
            }
            self.ready.push_back(key);
        }
        self.deliver_ready();
    }

    /// Discards a deferred change because the object was deleted or replaced.
    pub(super) fn drop_deferred(&mut self, key: &ObjectKey) -> Option<SupersededChange> {
        let DeferredObject { change, dependencies, deadline, is_initial } = self.deferred.remove(key)?;
        for dependency in dependencies {
            self.remove_waiter(&dependency, key);
        }
        if let DeferredChange::Version(received) = change {
            self.drop_references(Some(&received.targets));
        }
        Some(SupersededChange { deadline, is_initial })
    }
}

/// What a deferred change passes on to the one that replaces it.
pub(super) struct SupersededChange {
    deadline: Option<Instant>,
    is_initial: bool,
}
