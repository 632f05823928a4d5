//! [`Entry`]: the status writer's state for one object, and the API request that follows from it.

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
    /// Whether the object is in the queue.
    pub(super) queued: bool,
    /// Whether a request is in flight.
    pub(super) in_flight: bool,
    /// The backoff after consecutive failures.
    pub(super) delays: Option<ExponentialBackoff>,
    /// The resource version that the request in flight was made against.
    sent_version: Option<Arc<str>>,
    /// Whether a write conflicted with a version newer than `observed`.
    stale: bool,
    /// The last status that the API server altered, as sent and as stored. Writing it again would change nothing.
    altered_write: Option<(PackedJson, Option<PackedJson>)>,
    /// The uid of the object that our status was withdrawn from.
    withdrawn: Option<Arc<str>>,
    /// The generation at which a Gateway kept its addresses for want of a usable class.
    kept_addresses: Option<i64>,
}

impl Entry {
    /// Whether the entry can be dropped: the object does not exist, no status is desired, and no request is in flight.
    pub(super) fn is_obsolete(&self) -> bool {
        self.observed.is_none() && !matches!(self.desired, DesiredStatus::Status(_)) && !self.in_flight
    }

    /// Records the live state, unless a newer one is known.
    pub(super) fn observe(&mut self, observed: ObservedObject) {
        if self.observed.as_ref().is_some_and(|current| is_older(&observed, current)) {
            return;
        }

        // Another version may be the one that a write conflicted with, so the object need not be read again.
        let is_same_version = self
            .observed
            .as_ref()
            .is_some_and(|current| current.resource_version == observed.resource_version);
        if !is_same_version {
            self.stale = false;
        }
        self.observed = Some(observed);
    }

    /// Records that the object does not exist.
    pub(super) fn mark_deleted(&mut self) {
        self.observed = None;
        self.stale = false;
    }

    /// Records the result of a write, and learns which fields the schema prunes.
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
        self.withdrawn = Some(Arc::clone(&observed.uid));
        self.record_success(observed);
    }

    /// Records that our status was withdrawn, except for the addresses.
    pub(super) fn record_kept_addresses(&mut self, observed: ObservedObject) {
        self.kept_addresses = Some(observed.generation);
        self.record_success(observed);
    }

    /// Forgets that a Gateway's addresses were kept, so that their withdrawal is reconsidered after a class has changed.
    /// Returns whether any were kept.
    pub(super) fn reconsider_addresses(&mut self) -> bool {
        self.kept_addresses.take().is_some()
    }

    /// Sets the desired status. Unless that is `Absent`, earlier withdrawals are forgotten, since a status that is
    /// written may have to be withdrawn again.
    pub(super) fn set_desired(&mut self, desired: DesiredStatus) {
        if desired != DesiredStatus::Absent {
            self.withdrawn = None;
            self.kept_addresses = None;
        }
        self.desired = desired;
    }

    /// Records the object as read after a conflict. The conflict counts towards the backoff until a write succeeds.
    pub(super) fn record_read(&mut self, observed: ObservedObject) {
        self.stale = false;
        self.observe(observed);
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
    /// Returns the delay before the retry, or `None` to retry at once. Only consecutive conflicts back off.
    pub(super) fn record_conflict(&mut self) -> Option<Duration> {
        let known_version = self.observed.as_ref().map(|observed| &observed.resource_version);
        self.stale = self.sent_version.as_ref() == known_version;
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
        if self.stale {
            return Some(Task::Get { version: observed.version });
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
            DesiredStatus::Absent => withdraw(key.kind, observed.generation, status, &Value::Null, context),
        };

        match merged {
            MergeResult::Write(status) if !self.repeats_altered_write(&status, observed) => {
                Some(Task::Put { observed: observed.clone(), status })
            }
            MergeResult::Write(_) | MergeResult::Unchanged | MergeResult::Stale => None,
        }
    }

    /// What a write would be for, to notice writes that are undone. It leaves out the parts of other controllers, and
    /// the times of transitions.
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

    /// The task that withdraws a status without controller names, unless that is done already. The task has to read the
    /// object, because only its `managedFields` tell which conditions are ours.
    fn withdrawal(&self, kind: Kind, observed: &ObservedObject) -> Option<Task> {
        let is_withdrawn = observed.status.is_none()
            || self.withdrawn.as_ref() == Some(&observed.uid)
            || self.kept_addresses == Some(observed.generation);
        (!is_withdrawn).then(|| Task::Withdraw { kind, observed: observed.clone() })
    }
}

/// Whether `one` is an earlier version of the same object as `other`.
///
/// Non-numeric versions are ordered by arrival.
fn is_older(one: &ObservedObject, other: &ObservedObject) -> bool {
    let resource_version = |observed: &ObservedObject| ResourceVersion::new(&observed.resource_version);
    one.uid == other.uid && resource_version(other).is_provably_newer_than(&resource_version(one))
}
