//! The changes that are applied to a store, and the resulting change set.

use crate::{Bucket, Report, ReportKey};
use hashbrown::HashSet;
use portcullis_api::{Object, ObjectKey};

/// One change to apply.
#[derive(Clone, Debug)]
pub enum Change {
    /// Adds or replaces an object.
    Put(Object),
    /// Removes an object.
    Remove(ObjectKey),
    /// Adds or replaces a report.
    Report(Report),
    /// Removes a report.
    Retract(ReportKey),
}

/// What differs between the store before and after [`Store::apply`](crate::Store::apply).
///
/// Only the net difference counts: an object that is removed and added again unchanged is not included.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeSet {
    /// Objects that were added, changed or removed.
    pub objects: HashSet<ObjectKey, foldhash::fast::RandomState>,
    /// Buckets that an object entered or left.
    pub buckets: HashSet<Bucket, foldhash::fast::RandomState>,
    /// The `(parent, child)` pairs in which the child attached to the parent or detached from it.
    pub moved: HashSet<(ObjectKey, ObjectKey), foldhash::fast::RandomState>,
    /// Reports that are new, changed or retracted.
    pub reports: HashSet<ReportKey, foldhash::fast::RandomState>,
}

impl ChangeSet {
    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        // `moved` needs no check: each of its entries comes with an entry in `buckets`.
        self.objects.is_empty() && self.buckets.is_empty() && self.reports.is_empty()
    }

    /// Merges a later change set into this one.
    pub fn merge(&mut self, later: Self) {
        // The first change set names every object. It is moved rather than copied, to keep peak memory down.
        if self.is_empty() {
            *self = later;
            return;
        }
        self.objects.extend(later.objects);
        self.buckets.extend(later.buckets);
        self.moved.extend(later.moved);
        self.reports.extend(later.reports);
    }
}
