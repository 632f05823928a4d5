//! TLS listeners of a port whose names overlap, so that a client may reuse a connection for the wrong one.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{HostPattern, SharedMap};

/// How a listener overlaps others; the greater is reported when both hold.
///
/// Source: `ListenerConditionOverlappingTLSConfig` of the Gateway API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Overlap {
    Hostnames,
    Certificates,
}

/// The names that one listener has and that cover a name of another. Every listener with a name at or below one of
/// these overlaps another.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct OverlappingNames(SharedMap<HostPattern, ()>);

impl OverlappingNames {
    /// Whether a listener with these names overlaps another.
    pub(super) fn meets(&self, names: &[HostPattern]) -> bool {
        !self.0.is_empty()
            && names.iter().flat_map(HostPattern::covering).any(|name| self.0.contains_key(&name))
    }
}

/// Reference counts of listeners' names. Updating one listener costs its number of names times their labels.
#[derive(Clone, Default)]
pub(super) struct NameCounts {
    owners: SharedMap<HostPattern, Owners>,
    pub(super) overlapping: OverlappingNames,
}

/// How many listeners have exactly this name, and how many have it or a name below it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Owners {
    at: isize,
    within: isize,
}

impl Owners {
    fn overlaps(self) -> bool {
        self.at > 0 && self.within > 1
    }
}

impl NameCounts {
    pub(super) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// Counts the names of listeners that are added (1) or removed (-1).
    pub(super) fn count<'n>(&mut self, owners: impl IntoIterator<Item = (&'n [HostPattern], isize)>) {
        let mut steps: BTreeMap<HostPattern, Owners> = BTreeMap::new();
        for (names, by) in owners {
            let own: BTreeSet<&HostPattern> = names.iter().collect();
            for name in names.iter().flat_map(HostPattern::covering).collect::<BTreeSet<_>>() {
                let at = if own.contains(&name) { by } else { 0 };
                let step = steps.entry(name).or_default();
                *step = Owners { at: step.at + at, within: step.within + by };
            }
        }
        for (name, step) in steps.into_iter().filter(|(_, step)| *step != Owners::default()) {
            self.owners.update(name.clone(), |old| {
                let old = old.copied().unwrap_or_default();
                let new = Owners { at: old.at + step.at, within: old.within + step.within };
                if old.overlaps() != new.overlaps() {
                    self.overlapping.0.update(name, |_| new.overlaps().then_some(()));
                }
                (new.within > 0).then_some(new)
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn oracle(owners: &[Vec<HostPattern>]) -> Vec<bool> {
        let meets =
            |a: &[HostPattern], b: &[HostPattern]| a.iter().any(|a| b.iter().any(|b| a.intersects(b)));
        let others = |index: usize| owners.iter().enumerate().filter(move |(other, _)| *other != index);
        (0..owners.len()).map(|index| others(index).any(|(_, names)| meets(&owners[index], names))).collect()
    }

    fn names() -> impl Strategy<Value = Vec<HostPattern>> {
        let name = prop::sample::select(vec![
            "",
            "*.com",
            "*.a.com",
            "*.b.com",
            "a.com",
            "x.a.com",
            "*.x.a.com",
            "y.x.a.com",
            "b.com",
            "com",
        ]);
        prop::collection::vec(name.prop_map(HostPattern::parse), 0..3)
    }

    proptest! {
        /// OverlappingTLSConfig is on exactly those listeners that share a host with another.
        #[test]
        fn agrees_with_comparing_all_pairs(owners in prop::collection::vec(names(), 0..6), gone in names()) {
            let mut counts = NameCounts::default();
            counts.count([(&gone[..], 1)]);
            owners.iter().for_each(|names| counts.count([(&names[..], 1)]));
            counts.count([(&gone[..], -1)]);
            let overlapping: Vec<bool> = owners.iter().map(|names| counts.overlapping.meets(names)).collect();
            prop_assert_eq!(overlapping, oracle(&owners));
        }
    }
}
