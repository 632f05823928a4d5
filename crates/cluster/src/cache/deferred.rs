//! Holds back (*defers*) a change until the objects that it depends on have been read, or a deadline passes. Only then is
//! the change *delivered* to the store, from which the proxy's configuration is computed.
//!
//! Watches of different kinds are not ordered among each other. If a new route reached the store before its Service, its
//! requests would fail. If it came before its authentication policy, it would be served unprotected. A deletion is deferred
//! too, until the objects that refer to the deleted object (its *referrers*) have been read again. A change that is still
//! not safe to deliver at its deadline is left to the module `waiting`.
//!
//! A policy is *protecting* if the object that it applies to would be served less safely without it. An edit *widens* an
//! object if the object then admits more traffic, for example by a new hostname. The *targets* of an object of any kind are
//! the objects that it refers to.

use super::exposure::EditEffect;
use super::received::ReceivedObject;
use super::state::protecting_kinds;
use super::{SyncStage, WatchCache};
use crate::kinds::is_deferrable;
use crate::limits::{MAX_DEFERRAL, MAX_DEFERRAL_AT_START, MAX_REFERRERS_TO_CONFIRM};
use crate::reads::Dependency;
use crate::resource_version::ResourceVersion;
use portcullis_api::{Kind, ObjectKey};
use serde_json::Value;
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
    /// What must still be read before the change is delivered.
    dependencies: HashSet<Dependency>,
    /// When to stop waiting for the dependencies. `None` while the initial lists are in progress, and after the deadline has
    /// passed.
    pub(super) deadline: Option<Instant>,
    /// Whether the change came from the initial lists, either of the whole cluster or of a newly watched namespace.
    pub(super) is_initial: bool,
    /// Whether the change widens the object, or tightens its protection. For an initial change both are false: it is
    /// delivered together with all other objects, so it cannot overtake a policy.
    pub(super) effect: EditEffect,
    /// Whether the change is held back because we do not know all protecting policies, for example because their watch is
    /// failing. A policy that we have not seen may be meant for this object.
    pub(super) waits_for_protections: bool,
}

impl DeferredObject {
    fn new(change: DeferredChange, is_initial: bool) -> Self {
        let effect = match &change {
            DeferredChange::Version(received) if !is_initial => received.effect,
            DeferredChange::Version(_) | DeferredChange::Deleted(_) => EditEffect::default(),
        };
        Self {
            change,
            dependencies: HashSet::new(),
            deadline: None,
            is_initial,
            effect,
            waits_for_protections: false,
        }
    }

    /// The new version, or `None` for a deletion.
    pub(super) fn received(&self) -> Option<&ReceivedObject> {
        match &self.change {
            DeferredChange::Version(received) => Some(received),
            DeferredChange::Deleted(_) => None,
        }
    }

    /// Takes the [`ReceivedObject::text_to_block`] of the new version. That is the object as written, which is kept to report
    /// an error if neither the old nor the new version is safe to serve. `None` for a deletion.
    pub(super) fn take_text_to_block(&mut self) -> Option<Value> {
        match &mut self.change {
            DeferredChange::Version(received) => received.text_to_block.take(),
            DeferredChange::Deleted(_) => None,
        }
    }

    /// Sets the resource version to the oldest possible, so that the next version received replaces this change. This is used
    /// when the kind is listed again, because the listed version must count as the newest.
    pub(super) fn forget_version(&mut self) {
        match &mut self.change {
            DeferredChange::Version(received) => received.resource_version = ResourceVersion::oldest(),
            DeferredChange::Deleted(resource_version) => *resource_version = ResourceVersion::oldest(),
        }
    }

    /// The resource version of the new version or of the deletion.
    pub(super) fn resource_version(&self) -> &ResourceVersion {
        match &self.change {
            DeferredChange::Version(received) => &received.resource_version,
            DeferredChange::Deleted(resource_version) => resource_version,
        }
    }

    /// The API version that the object was read in, or `None` for a deletion.
    pub(super) fn version(&self) -> Option<&'static str> {
        self.received().map(|received| received.observed.version)
    }
}

impl WatchCache {
    /// Delivers a new version of an object, or defers it. It replaces any change of that object that is still deferred.
    pub(super) fn receive(&mut self, received: ReceivedObject) {
        self.add_references(&received.targets);
        let key = received.key.clone();
        self.pools.insert(&key);
        let superseded = self.drop_deferred(&key);
        if !is_deferrable(key.kind) {
            return self.deliver(received);
        }

        let replaces_initial = superseded.as_ref().is_some_and(|superseded| superseded.is_initial);
        let is_initial = self.stage == SyncStage::Listing || replaces_initial;
        let change = DeferredChange::Version(Box::new(received));
        self.deferred.insert(key.clone(), DeferredObject::new(change, is_initial));

        // During the initial lists, the reads start only when all lists are complete.
        if self.stage != SyncStage::Listing {
            let deadline = self.deadline_for_change(superseded.as_ref());
            self.await_dependencies(&key, deadline);
        }
    }

    /// Delivers or defers a deletion.
    ///
    /// A user may first point a route at a new Service, and then delete the old Service. If the routes' watch lags behind, we
    /// see the deletion first, and delivering it would break the route for a moment. So the deleted object's referrers are
    /// read again first, unless there are too many.
    ///
    /// The deletion of a policy also waits for the deferred policies in its namespace, because one of those may be its
    /// replacement.
    pub(super) fn remove(&mut self, key: &ObjectKey, resource_version: ResourceVersion) {
        self.tombstones.insert(key.clone(), resource_version.clone(), self.now);

        let referrer_count = self.referrers.get(key).map_or(0, HashSet::len);
        let has_referrers_to_confirm = (1..=MAX_REFERRERS_TO_CONFIRM).contains(&referrer_count);
        let has_dependencies = has_referrers_to_confirm || !self.possible_replacements(key).is_empty();
        let must_defer = self.is_synced() && self.delivered.contains_key(key) && has_dependencies;
        if !must_defer {
            return self.forget(key);
        }

        let superseded = self.drop_deferred(key);
        let deadline = self.deadline_for_change(superseded.as_ref());
        let is_initial = false;
        let deletion = DeferredObject::new(DeferredChange::Deleted(resource_version), is_initial);
        self.deferred.insert(key.clone(), deletion);
        self.await_dependencies(key, deadline);
    }

    /// The deadline of a newly deferred change. If the change replaces an earlier one, it inherits the earlier deadline, so
    /// that frequent edits cannot postpone the delivery.
    fn deadline_for_change(&self, superseded: Option<&SupersededChange>) -> Instant {
        superseded.and_then(|superseded| superseded.deadline).unwrap_or(self.now + MAX_DEFERRAL)
    }

    /// The deferred policies that may take the place of the object `key`. Empty unless that is a protecting policy.
    fn possible_replacements(&self, key: &ObjectKey) -> Vec<Dependency> {
        if !key.kind.can_protect() {
            return Vec::new();
        }
        self.deferred_protections(|other| other != key && other.namespace == key.namespace)
    }

    /// A dependency on each protecting policy that has a deferred new version and whose key satisfies `condition`.
    pub(super) fn deferred_protections(&self, condition: impl Fn(&ObjectKey) -> bool) -> Vec<Dependency> {
        let versions = self.deferred.values().filter_map(DeferredObject::received);
        let policies =
            versions.map(|received| &received.key).filter(|key| key.kind.can_protect() && condition(key));
        policies.cloned().map(Dependency::Object).collect()
    }

    /// Works out what the deferred change of `key` depends on, starts those reads, and sets the deadline. A change without
    /// dependencies is queued for delivery.
    pub(super) fn await_dependencies(&mut self, key: &ObjectKey, deadline: Instant) {
        let Some(deferred) = self.deferred.get(key) else { return };
        let mut dependencies = match &deferred.change {
            DeferredChange::Version(received) => self.dependencies_of(received, deferred.effect),
            DeferredChange::Deleted(_) => {
                let referrers =
                    self.referrers.get(key).into_iter().flatten().cloned().map(Dependency::Object);
                referrers.chain(self.possible_replacements(key)).collect()
            }
        };
        let may_lack_policy = self.change_may_lack_policy(deferred);

        // We never read from a namespace that we do not watch, so there is no point in waiting for it.
        dependencies.retain(|dependency| self.namespaces.is_watched(dependency.namespace()));
        for dependency in &dependencies {
            self.wait_for(dependency, key);
        }

        if let Some(deferred) = self.deferred.get_mut(key) {
            deferred.deadline = Some(deadline);
            deferred.dependencies = dependencies;
            deferred.waits_for_protections = may_lack_policy;
            if deferred.dependencies.is_empty() {
                self.ready.push_back(key.clone());
            }
        }
    }

    /// Whether a deferred change is a new version that may need a protecting policy that we have not seen.
    pub(super) fn change_may_lack_policy(&self, deferred: &DeferredObject) -> bool {
        deferred.received().is_some_and(|received| self.may_lack_policy(received, deferred.effect))
    }

    /// What must be read before this version can be delivered. References that the delivered version already has are skipped.
    fn dependencies_of(&self, received: &ReceivedObject, effect: EditEffect) -> HashSet<Dependency> {
        let delivered_targets =
            self.delivered.get(&received.key).map_or_default(|delivered| &*delivered.targets);
        let mut dependencies = HashSet::new();
        for target in received.targets.iter() {
            let is_new = delivered_targets.binary_search(target).is_err();
            if is_new && self.served_version(target.kind).is_some() {
                self.require_target(&received.key, target, &mut dependencies);
            }
        }

        // The endpoints of an InferencePool are pods, so the pods of its namespace must have been listed.
        if received.key.kind == Kind::InferencePool {
            dependencies.extend(self.pod_list_dependency(&received.key.namespace));
        }

        if effect.widens {
            // A policy for the new traffic may have been created before this edit, and yet arrive later on its own watch. So the
            // policies in the namespace that can target this kind are read first.
            let key = &received.key;
            for kind in protecting_kinds().filter(|kind| kind.target_kinds().contains(&key.kind)) {
                self.require_kind_in_namespace(kind, &key.namespace, &mut dependencies);
            }
        }
        dependencies
    }

    /// Adds the reads that a new reference from `referrer` to `target` needs.
    fn require_target(
        &self,
        referrer: &ObjectKey,
        target: &ObjectKey,
        dependencies: &mut HashSet<Dependency>,
    ) {
        let is_delivered = self.delivered.contains_key(target);
        if !is_delivered {
            dependencies.insert(Dependency::Object(target.clone()));
        }
        if target.kind == Kind::Service && !self.endpoint_slice_counts.contains_key(target) {
            dependencies.insert(Dependency::EndpointsOf(target.clone()));
        }
        if matches!(target.kind, Kind::Service | Kind::InferencePool) && !is_delivered {
            // The backend is new to us, so we may not have seen its BackendTLSPolicy either. Without that policy, we would
            // connect in plaintext.
            self.require_kind_in_namespace(Kind::BackendTlsPolicy, &target.namespace, dependencies);
        }

        // A reference to another namespace needs a ReferenceGrant there. Attaching to a parent needs none.
        let crosses_namespaces = target.kind.is_namespaced() && target.namespace != referrer.namespace;
        let is_parent = matches!(target.kind, Kind::Gateway | Kind::ListenerSet);
        if crosses_namespaces && !is_parent {
            self.require_kind_in_namespace(Kind::ReferenceGrant, &target.namespace, dependencies);
        }
    }

    /// Adds a read of all objects of a kind in a namespace, if the API server serves that kind.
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

    /// Called when the policies of a namespace (`dependency`) have been read for the objects `keys`.
    ///
    /// A policy that was read may itself be deferred, and so not be in the store yet. The objects must not overtake it, so they
    /// now wait for that policy. Policies among `keys` are left out, so that policies do not wait for each other.
    pub(super) fn await_deferred_policies(&mut self, dependency: &Dependency, keys: &[ObjectKey]) {
        let Dependency::InNamespace(kind, namespace) = dependency else { return };
        let policies = self.deferred_protections(|key| key.kind == *kind && key.namespace == *namespace);
        for key in keys.iter().filter(|key| !key.kind.is_policy()) {
            self.add_dependencies(key, &policies);
        }
    }

    /// Makes a deferred object also wait for these dependencies. Does nothing if the object is not deferred.
    pub(super) fn add_dependencies(&mut self, key: &ObjectKey, dependencies: &[Dependency]) {
        for dependency in dependencies {
            let Some(deferred) = self.deferred.get_mut(key) else { continue };
            let is_new = deferred.dependencies.insert(dependency.clone());
            if is_new {
                self.wait_for(dependency, key);
            }
        }
    }

    /// Marks a dependency as resolved for these objects.
    pub(super) fn release(&mut self, dependency: &Dependency, keys: Vec<ObjectKey>) {
        for key in keys {
            let Some(deferred) = self.deferred.get_mut(&key) else { continue };
            let was_waiting = deferred.dependencies.remove(dependency);
            if was_waiting && deferred.dependencies.is_empty() {
                self.ready.push_back(key);
            }
        }
    }

    /// Delivers the objects that have no dependencies left, unless they may lack a policy.
    pub(super) fn deliver_ready(&mut self) {
        while let Some(key) = self.ready.pop_front() {
            // The object may have been delivered, or may have got new dependencies, since it was queued.
            let Some(deferred) = self.deferred.get(&key) else { continue };
            if !deferred.dependencies.is_empty() {
                continue;
            }

            let may_lack_policy = self.change_may_lack_policy(deferred);
            let Some(mut deferred) = self.deferred.remove(&key) else { continue };

            // A change that may lack a policy, now or at an earlier check, stays deferred. Once the policies can be known again,
            // `resume_waiting` starts a new read of them for it.
            if may_lack_policy || deferred.waits_for_protections {
                deferred.waits_for_protections = true;
                self.deferred.insert(key, deferred);
                continue;
            }

            self.end_waiting(&key);
            match deferred.change {
                DeferredChange::Version(received) => self.deliver(*received),
                DeferredChange::Deleted(_) => self.forget(&key),
            }
        }
    }

    /// Gives up on the dependencies of the objects whose deadline has passed, as far as that is safe.
    pub(super) fn release_overdue(&mut self) {
        let overdue = self.overdue_keys();

        // Before the first configuration, the deadlines are extended while reads are unanswered. Proxies may still be serving
        // what a previous controller sent them. An incomplete first configuration would take working routes away from them.
        if !self.is_synced() && self.has_unanswered_reads() {
            for key in &overdue {
                if let Some(deferred) = self.deferred.get_mut(key) {
                    deferred.deadline = Some(self.now + MAX_DEFERRAL_AT_START);
                }
            }
            self.deliver_ready();
            return;
        }

        for key in &overdue {
            self.give_up_dependencies(key);
        }
        self.deliver_ready();

        for key in &overdue {
            if self.deferred.contains_key(key) {
                self.begin_waiting(key);
            }
        }
    }

    /// The deferred objects whose deadline has passed. Deletions come last, so that a policy is not removed before the
    /// one that replaces it is delivered.
    fn overdue_keys(&self) -> Vec<ObjectKey> {
        let mut overdue = Vec::new();
        for (key, deferred) in &self.deferred {
            if deferred.deadline.is_some_and(|deadline| deadline <= self.now) {
                overdue.push(key.clone());
            }
        }

        overdue.sort_by_cached_key(|key| {
            let is_deletion = self.deferred.get(key).and_then(DeferredObject::received).is_none();
            (is_deletion, key.clone())
        });
        overdue
    }

    /// Clears an overdue object's deadline, drops the dependencies that it can safely do without, and queues it for delivery.
    ///
    /// `outlasts_deadline` decides which dependencies a new version keeps. A deletion and an initial change keep none.
    fn give_up_dependencies(&mut self, key: &ObjectKey) {
        let Some(deferred) = self.deferred.get(key) else { return };
        let can_wait = deferred.received().is_some() && !deferred.is_initial;
        let is_kept =
            |dependency: &Dependency| can_wait && self.outlasts_deadline(dependency, deferred.effect);
        let (kept, given_up): (HashSet<Dependency>, HashSet<Dependency>) =
            deferred.dependencies.iter().cloned().partition(is_kept);
        tracing::debug!(%key, needs = ?given_up, "no longer waiting for an object's references to be read");

        if let Some(deferred) = self.deferred.get_mut(key) {
            deferred.deadline = None;
            deferred.dependencies = kept;
        }
        for dependency in given_up {
            self.remove_waiter(&dependency, key);
        }
        self.ready.push_back(key.clone());
    }

    /// Discards a deferred change because the object was deleted or replaced.
    pub(super) fn drop_deferred(&mut self, key: &ObjectKey) -> Option<SupersededChange> {
        let DeferredObject { change, dependencies, deadline, is_initial, .. } = self.deferred.remove(key)?;
        for dependency in dependencies {
            self.remove_waiter(&dependency, key);
        }
        if let DeferredChange::Version(received) = change {
            self.drop_references(&received.targets);
        }
        Some(SupersededChange { deadline, is_initial })
    }
}

/// What a deferred change passes on to the one that replaces it.
pub(super) struct SupersededChange {
    deadline: Option<Instant>,
    is_initial: bool,
}
