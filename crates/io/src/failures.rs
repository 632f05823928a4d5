//! The list of operations that are currently failing. There is one list for the whole process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use crate::Operation;

type FailuresById = BTreeMap<u64, Failure>;

static FAILURES: LazyLock<watch::Sender<FailuresById>> = LazyLock::new(watch::Sender::default);

/// An operation whose last attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Failure {
    /// What failed.
    pub operation: Operation,
    /// What the operation was done to, usually a path. Empty if the operation needs no subject.
    pub subject: String,
    /// The error of the last attempt.
    pub cause: String,
    /// Whether that error means that descriptors or memory have run out. See [`is_exhaustion`](crate::is_exhaustion).
    pub is_exhaustion: bool,
}

/// The current failures, in the order of their operations.
#[must_use]
pub fn failures() -> BTreeSet<Failure> {
    FAILURES.borrow().values().cloned().collect()
}

/// Notices when [`failures()`] changes.
pub struct FailureChanges(watch::Receiver<FailuresById>);

impl FailureChanges {
    /// Notices the changes from now on.
    #[must_use]
    pub fn subscribe() -> FailureChanges {
        FailureChanges(FAILURES.subscribe())
    }

    /// Waits for a change since the last call. Cancel safe.
    pub async fn next(&mut self) {
        let _ = self.0.changed().await; // the sender is never dropped
    }
}

/// An entry in the list of failures. Dropping it removes its failure from the list.
#[derive(Debug)]
pub(crate) struct FailureEntry(u64);

impl FailureEntry {
    pub(crate) fn new() -> FailureEntry {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        FailureEntry(NEXT_ID.fetch_add(1, Ordering::Relaxed))
    }

    /// Stores the failure in this entry. Subscribers are notified only if it differs from the previous one.
    pub(crate) fn set(&self, failure: Failure) {
        FAILURES.send_if_modified(|failures| {
            let is_new = failures.get(&self.0) != Some(&failure);
            failures.insert(self.0, failure);
            is_new
        });
    }
}

impl Drop for FailureEntry {
    fn drop(&mut self) {
        FAILURES.send_if_modified(|failures| failures.remove(&self.0).is_some());
    }
}
