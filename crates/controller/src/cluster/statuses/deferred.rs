//! [`Unsure`]: statuses that are kept back, and until when.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::ObjectKey;
use tokio::time::Instant;

/// Objects of whom it is not known yet whether they are served.
#[derive(Debug, Default)]
pub(super) struct Unsure {
    waits: BTreeMap<ObjectKey, Wait>,
}

#[derive(Debug)]
struct Wait {
    until: Instant,
    /// What is known was said though it is not all: from then on every change is said at once.
    is_over: bool,
}

impl Unsure {
    /// Whether the status of an object is kept back now; `until` is for how long, where that begins.
    pub(super) fn keeps_back(&mut self, object: &ObjectKey, now: Instant, until: Instant) -> bool {
        let wait = self.waits.entry(object.clone()).or_insert(Wait { until, is_over: false });
        wait.is_over |= wait.until <= now;
        !wait.is_over
    }

    /// It is known of an object.
    pub(super) fn settle(&mut self, object: &ObjectKey) {
        self.waits.remove(object);
    }

    /// When the next wait ends, or has ended without a word.
    pub(super) fn next(&self) -> Option<Instant> {
        self.waits.values().filter(|wait| !wait.is_over).map(|wait| wait.until).min()
    }

    /// Those whose wait has ended by now without a word.
    pub(super) fn overdue(&self, now: Instant) -> BTreeSet<ObjectKey> {
        let overdue = self.waits.iter().filter(|(_, wait)| !wait.is_over && wait.until <= now);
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

    /// Whoever is busy when a wait ends finds it later: nobody is kept back for good.
    #[test]
    fn a_wait_that_has_ended_is_overdue_until_something_was_said() {
        let (mut unsure, start) = (Unsure::default(), Instant::now());
        let [soon, late] = [1, 2].map(|seconds| start + Duration::from_secs(seconds));
        assert!(unsure.keeps_back(&key("a"), start, soon));
        assert!(unsure.keeps_back(&key("b"), start, late));
        assert_eq!((unsure.next(), unsure.overdue(start)), (Some(soon), BTreeSet::new()));
        assert_eq!((unsure.next(), unsure.overdue(soon)), (Some(soon), BTreeSet::from([key("a")])));
        assert_eq!(unsure.overdue(late), BTreeSet::from([key("a"), key("b")]), "it was not looked at before");

        assert!(!unsure.keeps_back(&key("a"), late, late + Duration::from_secs(1)));
        assert_eq!((unsure.next(), unsure.overdue(late)), (Some(late), BTreeSet::from([key("b")])));
        unsure.settle(&key("b"));
        assert_eq!((unsure.next(), unsure.overdue(late)), (None, BTreeSet::new()));
        assert!(unsure.keeps_back(&key("b"), late, late + Duration::from_secs(1)), "it waits anew");
    }
}
