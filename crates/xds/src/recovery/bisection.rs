//! Bisection: finds the faulty items among candidates, when each test only says whether any tested item is faulty.
//! Here the items are the changed rules of a route table that Envoy rejected, and a test sends it a table with some
//! of them and awaits the ACK or NACK.
//!
//! Each test also includes all items that have already passed a test, so that accepted rules stay in service. Finding k
//! faulty items among n takes at most about 2 k log₂ n tests.

/// The remaining candidates, in groups.
#[derive(Clone, Debug)]
pub(crate) struct Bisection<T> {
    /// A stack: the last group is tested next. Once a single item is known to be faulty, it is returned to the caller at
    /// once, so it never stays here as a group.
    groups: Vec<Group<T>>,
}

#[derive(Clone, Debug)]
struct Group<T> {
    candidates: Vec<T>,
    /// Set for the second half of a group that has failed. The first half, its *sibling*, is above it on the stack and is
    /// tested first. If the sibling passes, the fault must be in this half.
    faulty_if_sibling_passes: bool,
}

impl<T> Bisection<T> {
    /// Starts with candidates that may all be valid.
    pub(crate) fn new(candidates: Vec<T>) -> Bisection<T> {
        Bisection { groups: vec![Group { candidates, faulty_if_sibling_passes: false }] }
    }

    /// Starts with candidates of which at least one is faulty. Returns the search, and the faulty item if that is already
    /// known, because there is only one candidate.
    ///
    /// `is_named` says whether the error message names a candidate. Such candidates are likely at fault. They are tested
    /// last, so that all the others can pass in a single test.
    pub(crate) fn after_failure(
        candidates: Vec<T>,
        is_named: impl Fn(&T) -> bool,
    ) -> (Bisection<T>, Option<T>) {
        let (named, others): (Vec<T>, Vec<T>) = candidates.into_iter().partition(is_named);
        let mut bisection = Bisection { groups: Vec::new() };
        let faulty = if named.is_empty() || others.is_empty() {
            bisection.record_failure(named.into_iter().chain(others).collect())
        } else {
            bisection.split(others, named);
            None
        };
        (bisection, faulty)
    }

    /// Whether the search is finished.
    pub(crate) fn is_finished(&self) -> bool {
        self.groups.is_empty()
    }

    /// All candidates that are still undecided.
    pub(crate) fn undecided(&self) -> impl Iterator<Item = &T> {
        self.groups.iter().rev().flat_map(|group| &group.candidates)
    }

    /// The undecided candidates that are not part of the current test.
    pub(crate) fn not_under_test(&self) -> impl Iterator<Item = &T> {
        self.groups.iter().rev().skip(1).flat_map(|group| &group.candidates)
    }

    /// Records the result of the current test. Returns the item that it proves faulty, if any.
    pub(crate) fn record_result(&mut self, failed: bool) -> Option<T> {
        let tested = self.groups.pop()?;
        if failed {
            if let Some(sibling) = self.groups.last_mut() {
                // The tested half explains the earlier failure, so the other half is no longer known to hold a fault.
                sibling.faulty_if_sibling_passes = false;
            }
            return self.record_failure(tested.candidates);
        }

        // If the tested half is valid, the fault is in the other half, which then needs no test as a whole.
        let sibling = self.groups.pop_if(|group| group.faulty_if_sibling_passes)?;
        self.record_failure(sibling.candidates)
    }

    /// Splits a group that holds a fault into halves. If it has only one candidate, returns that as the faulty one.
    fn record_failure(&mut self, mut candidates: Vec<T>) -> Option<T> {
        if candidates.len() < 2 {
            return candidates.pop();
        }
        let second = candidates.split_off(candidates.len() / 2);
        self.split(candidates, second);
        None
    }

    /// Pushes two groups of which at least one holds a fault. `first` is tested first.
    fn split(&mut self, first: Vec<T>, second: Vec<T>) {
        self.groups.push(Group { candidates: second, faulty_if_sibling_passes: true });
        self.groups.push(Group { candidates: first, faulty_if_sibling_passes: false });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Runs a search to its end. Returns the faulty items and the number of tests.
    fn find(candidates: usize, bad: &BTreeSet<usize>, named: &BTreeSet<usize>) -> (BTreeSet<usize>, usize) {
        let all: Vec<usize> = (0..candidates).collect();
        let (mut bisection, first) = Bisection::after_failure(all, |one| named.contains(one));
        let mut faulty: BTreeSet<usize> = first.into_iter().collect();
        let mut tests = 0;
        while !bisection.is_finished() {
            tests += 1;
            let not_under_test: BTreeSet<usize> = bisection.not_under_test().copied().collect();
            let tested = (0..candidates).filter(|one| !not_under_test.contains(one) && !faulty.contains(one));
            let failed = tested.into_iter().any(|one| bad.contains(&one));
            faulty.extend(bisection.record_result(failed));
        }
        (faulty, tests)
    }

    #[test]
    fn one_of_1024_takes_fifteen_tests_and_a_named_one_takes_one() {
        let bad = BTreeSet::from([707]);
        let (faulty, tests) = find(1024, &bad, &BTreeSet::new());
        assert_eq!((faulty, tests), (bad.clone(), 15));
        assert_eq!(find(1024, &bad, &bad), (bad.clone(), 1));
        assert_eq!(find(1, &BTreeSet::from([0]), &BTreeSet::new()), (BTreeSet::from([0]), 0));
    }

    proptest! {
        /// Whichever items are named, the number of tests stays logarithmic.
        #[test]
        fn exactly_the_faulty_items_are_found(
            candidates in 1..60_usize,
            bad in prop::collection::btree_set(0..60_usize, 1..6),
            named in prop::collection::btree_set(0..60_usize, 0..6),
        ) {
            let mut bad: BTreeSet<usize> = bad.into_iter().map(|one| one % candidates).collect();
            bad.retain(|one| *one < candidates);
            let (faulty, tests) = find(candidates, &bad, &named);
            prop_assert_eq!(&faulty, &bad);
            let halvings = candidates.next_power_of_two().ilog2() as usize + 1;
            prop_assert!(tests <= 2 * bad.len() * halvings, "{} tests", tests);
        }
    }
}
