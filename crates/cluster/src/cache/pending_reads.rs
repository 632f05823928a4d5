//! Tracks the reads that fetch missing objects, and the objects that wait for those reads.
//!
//! Watches of different kinds are not ordered among each other, so a route may arrive before its Service. The route is then
//! *deferred* (held back from the store), and becomes a *waiter* of the Service, its *dependency*. The dependency is read
//! directly from the API server. A dependency is either one object or a list, such as the policies of a namespace.
//!
//! When the read completes, its waiters are *released*. A waiter with no other dependency is then *delivered* to the store.

use super::state::KindState;
use super::{Command, SyncStage, WatchCache};
use crate::batch::ProblemSubject;
use crate::kinds::{WatchScope, watch_scope};
use crate::limits::SHARED_CHECK_INTERVAL;
use crate::message::ReadError;
use crate::reads::{Dependency, Read};
use portcullis_api::{Kind, ObjectKey};
use std::sync::Arc;
use tokio::time::Instant;

/// A dependency that is being read, or that is itself deferred.
#[derive(Debug)]
pub(super) struct PendingRead {
    /// When the read begins or began. A waiter that arrives later needs another read: its dependency may have been created after
    /// this read began.
    starts_at: Instant,
    /// The ID of the read in flight. `None` if the dependency is awaited without a read.
    task_id: Option<u64>,
    /// Whether the object changed since the read began, in which case a "not found" may be stale.
    is_outdated: bool,
    /// Whether the last attempt of the read in flight has failed.
    has_failed: bool,
    /// The deferred objects that this read releases.
    waiters: Vec<ObjectKey>,
    /// The deferred objects that arrived after this read began, and wait for the next one.
    next_waiters: Vec<ObjectKey>,
}

impl PendingRead {
    fn new(starts_at: Instant) -> Self {
        Self {
            starts_at,
            task_id: None,
            is_outdated: false,
            has_failed: false,
            waiters: Vec::new(),
            next_waiters: Vec::new(),
        }
    }
}

impl WatchCache {
    /// Starts a read. Does nothing if the same read is in flight, the API server does not serve the kind, or we do not watch the
    /// namespace.
    pub(super) fn read(&mut self, dependency: Dependency) {
        let Some(version) = self.served_version(dependency.kind()) else { return };
        if !self.namespaces.is_watched(dependency.namespace()) {
            return;
        }

        let task_id = self.next_task_id();
        // The read starts at once, unless `delay_next_list_read` has delayed it so that several waiters can share it.
        let starts_at =
            self.next_shared_read_at.get(&dependency).map_or(self.now, |next| self.now.max(*next));
        let pending = self.pending.entry(dependency.clone()).or_insert_with(|| PendingRead::new(starts_at));
        if pending.task_id.is_none() {
            pending.task_id = Some(task_id);
            pending.starts_at = starts_at;
            self.commands.push(Command::Read(Read { dependency, version, task_id, starts_at }));
        }
    }

    /// Makes an object wait for a read that begins no earlier than now.
    pub(super) fn wait_for(&mut self, dependency: &Dependency, key: &ObjectKey) {
        if let Some(pending) = self.pending.get_mut(dependency) {
            // In the initial sync, any read since the lists began is recent enough, even one that began before now.
            let is_initial_sync = self.stage == SyncStage::Reading;
            let has_begun_earlier = pending.task_id.is_some() && pending.starts_at < self.now;
            if is_initial_sync || !has_begun_earlier {
                pending.waiters.push(key.clone());
            } else {
                pending.next_waiters.push(key.clone());
            }
            return;
        }

        // A dependency that will be delivered anyway needs no read.
        let is_on_its_way = match dependency {
            Dependency::Object(target) => self.deferred.contains_key(target),
            Dependency::InNamespace(kind, _) => *kind == Kind::Pod, // their watch lists them
            Dependency::EndpointsOf(_) => false,
        };
        if is_on_its_way {
            self.pending.insert(dependency.clone(), PendingRead::new(self.now));
        } else {
            self.read(dependency.clone());
        }
        if let Some(pending) = self.pending.get_mut(dependency) {
            pending.waiters.push(key.clone());
        }
    }

    /// Removes a waiter, and cancels the read if nothing else needs it.
    pub(super) fn remove_waiter(&mut self, dependency: &Dependency, key: &ObjectKey) {
        let Some(pending) = self.pending.get_mut(dependency) else { return };
        pending.waiters.retain(|waiter| waiter != key);
        pending.next_waiters.retain(|waiter| waiter != key);
        if pending.waiters.is_empty() && pending.next_waiters.is_empty() && !self.is_referenced(dependency) {
            self.cancel_read(dependency);
        }
    }

    /// Releases the waiters of an object that was delivered. A read of the object is no longer needed.
    pub(super) fn on_delivered(&mut self, key: &ObjectKey) {
        self.cancel_read(&Dependency::Object(key.clone()));
    }

    /// Releases the waiters of a deferred object that was deleted, since it will never be delivered. If the object is being read,
    /// the waiters stay for the result of that read.
    pub(super) fn on_forgotten(&mut self, key: &ObjectKey) {
        let dependency = Dependency::Object(key.clone());
        if self.pending.get(&dependency).is_some_and(|pending| pending.task_id.is_none()) {
            self.cancel_read(&dependency);
        }
    }

    /// Cancels a read and releases its waiters. This also works for a dependency that is awaited without a read.
    pub(super) fn cancel_read(&mut self, dependency: &Dependency) {
        let Some(pending) = self.pending.remove(dependency) else { return };
        if pending.has_failed {
            self.clear_read_problem(dependency);
        }
        self.commands.push(Command::CancelRead(dependency.clone()));
        self.release(dependency, pending.waiters);
        self.release(dependency, pending.next_waiters);
    }

    /// Cancels the reads of a kind that is no longer served, or of a namespace that is no longer watched.
    pub(super) fn cancel_reads(&mut self, is_obsolete: impl Fn(&Dependency) -> bool) {
        let obsolete: Vec<Dependency> =
            self.pending.keys().filter(|dependency| is_obsolete(dependency)).cloned().collect();
        for dependency in obsolete {
            self.cancel_read(&dependency);
        }
    }

    /// Completes a read whose results have been processed.
    pub(super) fn read_completed(&mut self, dependency: &Dependency, task_id: u64) {
        self.clear_read_problem(dependency);
        if let Dependency::Object(key) = dependency {
            self.read_if_stale(key);
        }

        let Some(pending) = self.pending.get_mut(dependency) else { return };
        if pending.task_id != Some(task_id) {
            return; // the read was cancelled or replaced
        }
        pending.task_id = None;
        pending.has_failed = false;
        let is_outdated = std::mem::take(&mut pending.is_outdated);
        let next_waiters = std::mem::take(&mut pending.next_waiters);

        let is_deferred = matches!(dependency, Dependency::Object(key) if self.deferred.contains_key(key));
        if is_deferred {
            // All waiters stay until the object that was read is delivered.
            pending.waiters.extend(next_waiters);
            return;
        }
        if is_outdated {
            // All waiters stay until the object has been read again.
            pending.waiters.extend(next_waiters);
            self.read(dependency.clone());
            return;
        }

        // Release the waiters that this read was started for. Those that arrived after it began need another read.
        let released = std::mem::replace(&mut pending.waiters, next_waiters);
        let remaining = pending.waiters.len();
        if released.len() + remaining > 1 {
            self.delay_next_list_read(dependency);
        }
        if remaining == 0 {
            self.pending.remove(dependency);
            self.commands.push(Command::CancelRead(dependency.clone()));
        } else {
            self.read(dependency.clone());
        }

        self.await_deferred_policies(dependency, &released);
        self.release(dependency, released);
    }

    /// Delays the next read of a list that several objects have just waited for.
    ///
    /// Several waiters suggest a burst of changes, such as many routes applied together. With the delay, the objects that follow
    /// share one read, instead of causing one each. After a single waiter this is not called, so a lone change is not delayed.
    fn delay_next_list_read(&mut self, dependency: &Dependency) {
        if matches!(dependency, Dependency::InNamespace(..)) && self.is_synced() {
            self.next_shared_read_at.retain(|_, next| *next > self.now);
            self.next_shared_read_at.insert(dependency.clone(), self.now + SHARED_CHECK_INTERVAL);
        }
    }

    /// Marks the read in flight as outdated. Returns whether there is one.
    pub(super) fn mark_outdated(&mut self, dependency: &Dependency) -> bool {
        let Some(pending) = self.pending.get_mut(dependency) else { return false };
        let is_in_flight = pending.task_id.is_some();
        if is_in_flight {
            pending.is_outdated = true;
        }
        is_in_flight
    }

    /// Handles a failed attempt of a read. Normally the read is retried, and its waiters keep waiting. If the API server denies
    /// the read and a retry would not help, the waiters are released.
    pub(super) fn read_failed(&mut self, dependency: &Dependency, task_id: u64, failure: ReadError) {
        // A denial alone is not final, because an API server that is starting denies everything. But if the watch of this
        // kind works, the server is up. Then the denial means that our RBAC roles allow the watch, but not this read.
        let is_kind_known = self.state(dependency.kind(), dependency.namespace()).is_known();
        let is_final_denial = failure.is_forbidden() && is_kind_known && !is_list_of_protections(dependency);
        let is_referenced = self.is_referenced(dependency);

        let Some(pending) = self.pending.get_mut(dependency) else { return };
        if pending.task_id != Some(task_id) {
            return; // the read was cancelled or replaced
        }

        if is_final_denial && !is_referenced {
            self.log_failure(&subject(dependency), &failure);
            return self.cancel_read(dependency);
        }

        pending.has_failed = !is_final_denial;
        if is_final_denial {
            // The read of a referenced Secret or ConfigMap keeps being retried, but nothing waits for it any longer.
            let mut waiters = std::mem::take(&mut pending.waiters);
            waiters.append(&mut pending.next_waiters);
            self.release(dependency, waiters);
        }

        // If the kind's objects are not known, its watch is failing too, and reports the failure itself.
        if is_kind_known {
            self.set_problem(subject(dependency), Some(failure));
        }
    }

    /// Whether a read is being retried.
    pub(super) fn has_failed(&self, dependency: &Dependency) -> bool {
        self.pending.get(dependency).is_some_and(|pending| pending.has_failed)
    }

    /// Whether some object waits for a response of the API server, rather than for another deferred object. Reads of a kind
    /// that is left out of the configuration (see `is_left_out`) do not count.
    pub(super) fn has_unanswered_reads(&self) -> bool {
        self.pending.iter().any(|(dependency, pending)| {
            let kind = dependency.kind();
            let is_awaited = pending.task_id.is_some() && !pending.waiters.is_empty();
            is_awaited && !self.is_left_out(kind, self.state(kind, dependency.namespace()))
        })
    }

    /// Retries the failed reads of a kind without further backoff, because the kind can be read again.
    pub(super) fn retry_failed_reads(&mut self, kind: Kind) {
        let mut failed = Vec::new();
        for (dependency, pending) in &mut self.pending {
            if pending.has_failed && dependency.kind() == kind {
                // Without a task ID, `read` starts a new read. That read is recent enough for all waiters.
                pending.task_id = None;
                pending.waiters.append(&mut pending.next_waiters);
                failed.push(dependency.clone());
            }
        }

        for dependency in failed {
            self.read(dependency);
        }
    }

    /// Clears the error of a read.
    ///
    /// The read of a namespace's list and the watch of that namespace report their errors under the same subject. While the watch
    /// is not up to date, the error may be the watch's, and so it is left in place.
    fn clear_read_problem(&mut self, dependency: &Dependency) {
        let subject = subject(dependency);
        let watch = self.namespaces.watch_of(dependency.kind(), dependency.namespace());
        let belongs_to_watch = subject == watch.subject()
            && self.state(watch.kind, dependency.namespace()) != KindState::Current;
        if !belongs_to_watch {
            self.set_problem(subject, None);
        }
    }

    /// Whether this is a referenced Secret or ConfigMap, which is read even when nothing waits for it.
    fn is_referenced(&self, dependency: &Dependency) -> bool {
        matches!(dependency, Dependency::Object(key)
            if watch_scope(key.kind) == WatchScope::Referenced && self.referenced.contains_key(key))
    }
}

/// The subject of a read's errors.
fn subject(dependency: &Dependency) -> ProblemSubject {
    match dependency {
        Dependency::Object(key) => ProblemSubject::Object(key.clone()),
        Dependency::EndpointsOf(_) | Dependency::InNamespace(..) => {
            ProblemSubject::InNamespace(dependency.kind(), Arc::clone(dependency.namespace()))
        }
    }
}

/// Whether a dependency is the list of a namespace's policies of a kind that protects traffic, for example by authentication.
///
/// A denial of such a read is never taken as final, because the waiters would be served without their policies. The RBAC roles
/// of every release allow these reads, so a denial means that someone is revoking the permission.
fn is_list_of_protections(dependency: &Dependency) -> bool {
    matches!(dependency, Dependency::InNamespace(kind, _) if kind.can_protect())
}
