//! Finding who of several is at fault, where each answer says only whether any of those is who were asked about: by halves.
//!
//! Whoever is asked about is asked about together with all who were found innocent before, so that what was taken stays
//! taken. Finding k of n takes at most about 2 k log₂ n questions.

/// Suspects, and whom to ask about next.
#[derive(Clone, Debug)]
pub(crate) struct Bisection<T> {
    /// The last is asked about next. None of them can be known to be at fault: such a one is convicted at once.
    groups: Vec<Group<T>>,
}

#[derive(Clone, Debug)]
struct Group<T> {
    suspects: Vec<T>,
    /// Whether one of these is at fault if the next group, the other half of a whole that is, is innocent.
    completes: bool,
}

impl<T> Bisection<T> {
    /// Begins with suspects, all of whom may be innocent.
    pub(crate) fn among(suspects: Vec<T>) -> Bisection<T> {
        Bisection { groups: vec![Group { suspects, completes: false }] }
    }

    /// Begins with suspects one of whom at least is at fault, and who may be convicted at once. The others are asked about
    /// before those who are `named`.
    pub(crate) fn begin(suspects: Vec<T>, is_named: impl Fn(&T) -> bool) -> (Bisection<T>, Option<T>) {
        let (named, others): (Vec<T>, Vec<T>) = suspects.into_iter().partition(is_named);
        let mut bisection = Bisection { groups: Vec::new() };
        let convicted = if named.is_empty() || others.is_empty() {
            bisection.blame(named.into_iter().chain(others).collect())
        } else {
            bisection.split(others, named);
            None
        };
        (bisection, convicted)
    }

    /// Whether all is known.
    pub(crate) fn is_over(&self) -> bool {
        self.groups.is_empty()
    }

    /// All of whom it is not known yet.
    pub(crate) fn undecided(&self) -> impl Iterator<Item = &T> {
        self.groups.iter().rev().flat_map(|group| &group.suspects)
    }

    /// Who of them is not asked about yet.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &T> {
        self.groups.iter().rev().skip(1).flat_map(|group| &group.suspects)
    }

    /// Takes the answer about whoever was asked about; returns who is convicted by it.
    pub(crate) fn answer(&mut self, at_fault: bool) -> Option<T> {
        let asked = self.groups.pop()?;
        if at_fault {
            if let Some(other) = self.groups.last_mut() {
                other.completes = false; // the fault of the whole is explained
            }
            return self.blame(asked.suspects);
        }
        let completed = self.groups.pop_if(|other| other.completes)?;
        self.blame(completed.suspects)
    }

    /// One of these is at fault.
    fn blame(&mut self, mut suspects: Vec<T>) -> Option<T> {
        if suspects.len() < 2 {
            return suspects.pop();
        }
        let second = suspects.split_off(suspects.len() / 2);
        self.split(suspects, second);
        None
    }

    fn split(&mut self, first: Vec<T>, second: Vec<T>) {
        self.groups.push(Group { suspects: second, completes: true });
        self.groups.push(Group { suspects: first, completes: false });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Asks until all is known; returns who was convicted, who was taken in the end, and how many questions it took.
    fn find(suspects: usize, bad: &BTreeSet<usize>, named: &BTreeSet<usize>) -> (BTreeSet<usize>, usize) {
        let all: Vec<usize> = (0..suspects).collect();
        let (mut bisection, first) = Bisection::begin(all, |one| named.contains(one));
        let mut convicted: BTreeSet<usize> = first.into_iter().collect();
        let mut questions = 0;
        while !bisection.is_over() {
            questions += 1;
            let waiting: BTreeSet<usize> = bisection.waiting().copied().collect();
            let asked = (0..suspects).filter(|one| !waiting.contains(one) && !convicted.contains(one));
            let at_fault = asked.into_iter().any(|one| bad.contains(&one));
            convicted.extend(bisection.answer(at_fault));
        }
        (convicted, questions)
    }

    #[test]
    fn one_of_a_thousand_is_found_in_fifteen_questions_and_a_named_one_in_one() {
        let bad = BTreeSet::from([707]);
        let (convicted, questions) = find(1024, &bad, &BTreeSet::new());
        assert_eq!((convicted, questions), (bad.clone(), 15));
        assert_eq!(find(1024, &bad, &bad), (bad.clone(), 1));
        assert_eq!(find(1, &BTreeSet::from([0]), &BTreeSet::new()), (BTreeSet::from([0]), 0));
    }

    proptest! {
        /// Exactly those at fault are convicted, whoever is named, in no more questions than halving takes.
        #[test]
        fn exactly_the_guilty_are_convicted(
            suspects in 1..60_usize,
            bad in prop::collection::btree_set(0..60_usize, 1..6),
            named in prop::collection::btree_set(0..60_usize, 0..6),
        ) {
            let mut bad: BTreeSet<usize> = bad.into_iter().map(|one| one % suspects).collect();
            bad.retain(|one| *one < suspects);
            let (convicted, questions) = find(suspects, &bad, &named);
            prop_assert_eq!(&convicted, &bad);
            let halvings = suspects.next_power_of_two().ilog2() as usize + 1;
            prop_assert!(questions <= 2 * bad.len() * halvings, "{} questions", questions);
        }
    }
}
