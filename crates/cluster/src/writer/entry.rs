//! [`Entry`]: the status writer's state for one object, and the API request that follows from it.
//!
//! The writer compares the *desired* status with the *observed* one, which the API server has. If the object is no longer ours, the writer
//! *withdraws* our status: it removes the parts that we wrote, and leaves those of other controllers.

use std::sync::Arc;
use std::time::Duration;

use backon::ExponentialBackoff;
use portcullis_api::{Kind, ObjectKey};
use serde_json::Value;

use super::retry;
use super::task::Task;
use crate::contention::WriteIntent;
use crate::resource_version::ResourceVersion;
use crate::statuses::{MergeContext, MergeResult, PrunedFields, lacks_controller_name, merge, withdraw};
use crate::{ObservedObject, PackedJson};

/// The desired status of an object.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) enum DesiredStatus {
    /// Not set yet.
    #[default]
    Unknown,
    /// Our part should be absent.
    Absent,
    /// This status.
    Status(PackedJson),
}

/// The writer's state for one object.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The newest known live state, or `None` if the object does not exist.
    pub(super) observed: Option<ObservedObject>,
    desired: DesiredStatus,
    /// The uid of the object that the watch last reported. The desired status was computed for that object.
    watched_uid: Option<Arc<str>>,
    /// Whether the object is in the queue.
    pub(super) queued: bool,
    /// Whether a request is in flight.
    pub(super) in_flight: bool,
    /// The backoff after consecutive failures.
    pub(super) delays: Option<ExponentialBackoff>,
    /// The resource version that the request in flight was made against.
    sent_version: Option<Arc<str>>,
    /// Whether `observed` is known to be outdated, because a write based on it met a conflict. The object must then be read again.
    needs_reread: bool,
    /// Set if the API server stored something other than the last status that we sent, for example by dropping unknown fields. Holds what we
    /// sent and what it stored. Sending the same again would change nothing, so this prevents an endless loop of writes.
    altered_write: Option<(PackedJson, Option<PackedJson>)>,
    /// The uid of the object that our status was withdrawn from.
    withdrawn_from_uid: Option<Arc<str>>,
    /// Set if we withdrew a Gateway's status but left its addresses, because its GatewayClass is missing or invalid and may yet be corrected.
    /// Holds the Gateway's generation at that time.
    kept_addresses_at_generation: Option<i64>,
}

impl Entry {
    /// Whether the entry can be dropped: the object does not exist, no status is desired, and no request is in flight.
    pub(super) fn is_obsolete(&self) -> bool {
        self.observed.is_none() && !matches!(self.desired, DesiredStatus::Status(_)) && !self.in_flight
    }

    /// Records the live state that the watch reports. If the object was deleted and created again, the desired status is
    /// dropped, because it describes the deleted object.
    pub(super) fn observe(&mut self, observed: ObservedObject) {
        let previous_uid = self.watched_uid.replace(Arc::clone(&observed.uid));
        if previous_uid.is_some_and(|uid| uid != observed.uid) {
            self.set_desired(DesiredStatus::Unknown);
        }
        self.set_observed(observed);
    }

    /// Records the live state, unless a newer one is known.
    fn set_observed(&mut self, observed: ObservedObject) {
        if self.observed.as_ref().is_some_and(|current| is_older(&observed, current)) {
            return;
        }

        // If the watch brings a new version after a conflict, that saves us from reading the object again.
        let is_same_version = self
            .observed
            .as_ref()
            .is_some_and(|current| current.resource_version == observed.resource_version);
        if !is_same_version {
            self.needs_reread = false;
        }
        self.observed = Some(observed);
    }

    /// Records that the object does not exist.
    pub(super) fn mark_deleted(&mut self) {
        self.observed = None;
        self.needs_reread = false;
    }

    /// Records the result of a write. If the API server dropped some fields because its CRD lacks them, they are added to `pruned`.
    pub(super) fn record_write(
        &mut self,
        written: &Value,
        observed: ObservedObject,
        pruned: &mut PrunedFields,
    ) {
        let returned = &observed.status();
        if returned != written {
            pruned.learn(written, returned);
            self.altered_write = Some((PackedJson::new(written), observed.status.clone()));
        } else {
            self.altered_write = None;
        }
        self.record_success(observed);
    }

    /// Records that our status was withdrawn.
    pub(super) fn record_withdrawal(&mut self, observed: ObservedObject) {
        self.withdrawn_from_uid = Some(Arc::clone(&observed.uid));
        self.record_success(observed);
    }

    /// Records that our status was withdrawn, except for the addresses.
    pub(super) fn record_kept_addresses(&mut self, observed: ObservedObject) {
        self.kept_addresses_at_generation = Some(observed.generation);
        self.record_success(observed);
    }

    /// Forgets that a Gateway's addresses were kept, so that their withdrawal is reconsidered after a class has changed.
    /// Returns whether any were kept.
    pub(super) fn reconsider_addresses(&mut self) -> bool {
        self.kept_addresses_at_generation.take().is_some()
    }

    /// Sets the desired status. Unless that is `Absent`, earlier withdrawals are forgotten, since a status that is
    /// written may have to be withdrawn again.
    pub(super) fn set_desired(&mut self, desired: DesiredStatus) {
        if desired != DesiredStatus::Absent {
            self.withdrawn_from_uid = None;
            self.kept_addresses_at_generation = None;
        }
        self.desired = desired;
    }

    /// Records the object as read after a conflict. This does not reset the backoff. Only a successful write does.
    pub(super) fn record_read(&mut self, observed: ObservedObject) {
        self.needs_reread = false;
        self.set_observed(observed);
    }

    fn record_success(&mut self, observed: ObservedObject) {
        self.delays = None;
        self.record_read(observed);
    }

    /// Records that a request was started.
    pub(super) fn start_request(&mut self) {
        self.in_flight = true;
        self.sent_version = self.observed.as_ref().map(|observed| Arc::clone(&observed.resource_version));
    }

    /// Records a conflict: the object is read again, unless a newer version arrives first.
    ///
    /// Returns the delay before the retry. For the first conflict or failure since the last successful write, that is `None`,
    /// which means to retry at once.
    pub(super) fn record_conflict(&mut self) -> Option<Duration> {
        let known_version = self.observed.as_ref().map(|observed| &observed.resource_version);

        // If the watch has brought a newer version while the request was in flight, there is no need to read the object.
        self.needs_reread = self.sent_version.as_ref() == known_version;
        match &mut self.delays {
            Some(delays) => delays.next(),
            None => {
                self.delays = Some(retry::delays());
                None
            }
        }
    }

    /// Records a failure and returns the delay before the retry.
    pub(super) fn record_failure(&mut self) -> Option<Duration> {
        self.delays.get_or_insert_with(retry::delays).next()
    }

    /// The request that is needed, if any.
    pub(super) fn task(&self, key: &ObjectKey, context: &MergeContext<'_>) -> Option<Task> {
        let observed = self.observed.as_ref()?;
        if self.needs_reread {
            return Some(Task::Get { version: observed.version });
        }

        // Our own read has found a new object of the same name. It gets a desired status once the watch has reported it.
        if self.watched_uid.as_ref() != Some(&observed.uid) {
            return None;
        }

        let status = &observed.status();
        let merged = match &self.desired {
            DesiredStatus::Unknown => return None,
            DesiredStatus::Status(desired) => {
                merge(key.kind, observed.generation, status, &desired.value(), context)
            }
            DesiredStatus::Absent if lacks_controller_name(key.kind) => {
                return self.withdrawal(key.kind, observed);
            }

            // This status names its controllers, so the withdrawal needs no `managedFields`, and gets null for them.
            DesiredStatus::Absent => withdraw(key.kind, observed.generation, status, &Value::Null, context),
        };

        match merged {
            MergeResult::Write(status) if !self.repeats_altered_write(&status, observed) => {
                Some(Task::Put { observed: observed.clone(), status })
            }
            MergeResult::Write(_) | MergeResult::Unchanged | MergeResult::Stale => None,
        }
    }

    /// Describes the next write for `Contention`, which notices when we have to make the same write again and again.
    ///
    /// It uses the desired status rather than the merged one. The merged status also has the parts of other controllers and the transition
    /// times, which would make every write look different.
    pub(super) fn intent(&self, key: &ObjectKey) -> WriteIntent {
        let uid = self.observed.as_ref().map(|observed| &observed.uid);
        WriteIntent::new(key.to_string(), &(uid, &self.desired))
    }

    /// Whether this status was already written, and the API server turned it into the one that the object has now.
    fn repeats_altered_write(&self, status: &Value, observed: &ObservedObject) -> bool {
        self.altered_write
            .as_ref()
            .is_some_and(|(written, returned)| written.value() == *status && *returned == observed.status)
    }

    /// The task that withdraws our status from a kind whose status names no controller, such as a Gateway. `None` if the
    /// object has no status, or if we have already withdrawn ours, whether or not we kept the addresses.
    ///
    /// The task has to read the object, because only its `managedFields` tell which conditions are ours.
    fn withdrawal(&self, kind: Kind, observed: &ObservedObject) -> Option<Task> {
        let is_withdrawn = observed.status.is_none()
            || self.withdrawn_from_uid.as_ref() == Some(&observed.uid)
            || self.kept_addresses_at_generation == Some(observed.generation);
        (!is_withdrawn).then(|| Task::Withdraw { kind, observed: observed.clone() })
    }
}

/// Whether `candidate` is an earlier version of the same object as `current`.
///
/// If a resource version is not a number, this is false, so the version that arrived last wins.
fn is_older(candidate: &ObservedObject, current: &ObservedObject) -> bool {
    let resource_version = |observed: &ObservedObject| ResourceVersion::new(&observed.resource_version);
    candidate.uid == current.uid
        && resource_version(current).is_provably_newer_than(&resource_version(candidate))
}
