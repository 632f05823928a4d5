//! Tracks the statuses whose writing is *deferred*, each with a deadline.
//!
//! Right after a change, a status says `Programmed: Unknown`, until the proxy reports that it has applied the change. We wait for that report,
//! so that only the final status is written. If the deadline passes first, the incomplete status is written after all.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::ObjectKey;
use tokio::time::Instant;

/// The objects for which the proxy has not reported yet.
#[derive(Debug, Default)]
pub(super) struct DeferredStatuses {
    deferrals: BTreeMap<ObjectKey, Deferral>,
}

#[derive(Debug)]
struct Deferral {
    until: Instant,
    /// Whether the deadline has passed and the incomplete status was written. Later changes are then written at once.
    is_expired: bool,
}

impl DeferredStatuses {
    /// Whether to defer an object's status now. `until` is the deadline if this starts a new deferral.
    pub(super) fn defers(&mut self, object: &ObjectKey, now: Instant, until: Instant) -> bool {
        let deferral = self.deferrals.entry(object.clone()).or_insert(Deferral { until, is_expired: false });
        deferral.is_expired |= deferral.until <= now;
        !deferral.is_expired
    }

    /// Ends an object's deferral, because the proxy has reported.
    pub(super) fn finish(&mut self, object: &ObjectKey) {
        self.deferrals.remove(object);
    }

    /// The earliest deadline that has not been handled. It may be in the past.
    pub(super) fn next(&self) -> Option<Instant> {
        self.deferrals.values().filter(|deferral| !deferral.is_expired).map(|deferral| deferral.until).min()
    }

    /// The objects whose deadline has passed and has not been handled.
    pub(super) fn overdue(&self, now: Instant) -> BTreeSet<ObjectKey> {
        let overdue =
            self.deferrals.iter().filter(|(_, deferral)| !deferral.is_expired && deferral.until <= now);
        overdue.map(|(object, _)| object.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use portcullis_api::Kind;

    use super::*;

    fn key(name: &str) -> ObjectKey {
        ObjectKey::new(Kind::Gateway, "default", name)
    }

    /// A deadline that passes while the loop is busy is found later, so no status is deferred forever.
    #[test]
    fn an_expired_deferral_stays_overdue_until_it_is_handled() {
        let (mut deferred, start) = (DeferredStatuses::default(), Instant::now());
        let [soon, late] = [1, 2].map(|seconds| start + Duration::from_secs(seconds));
        assert!(deferred.defers(&key("a"), start, soon));
        assert!(deferred.defers(&key("b"), start, late));
        assert_eq!((deferred.next(), deferred.overdue(start)), (Some(soon), BTreeSet::new()));
        assert_eq!((deferred.next(), deferred.overdue(soon)), (Some(soon), BTreeSet::from([key("a")])));
        assert_eq!(
            deferred.overdue(late),
            BTreeSet::from([key("a"), key("b")]),
            "still overdue: it was not handled"
        );

        assert!(!deferred.defers(&key("a"), late, late + Duration::from_secs(1)));
        assert_eq!((deferred.next(), deferred.overdue(late)), (Some(late), BTreeSet::from([key("b")])));
        deferred.finish(&key("b"));
        assert_eq!((deferred.next(), deferred.overdue(late)), (None, BTreeSet::new()));
        assert!(deferred.defers(&key("b"), late, late + Duration::from_secs(1)), "a new deferral starts");
    }
}
