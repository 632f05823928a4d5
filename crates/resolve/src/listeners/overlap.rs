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

/// The names that somebody has, and at or below which several have one. Whoever has a name there overlaps another.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Crowded(SharedMap<HostPattern, ()>);

impl Crowded {
    /// Whether the owner of these names overlaps another.
    pub(super) fn meets(&self, names: &[HostPattern]) -> bool {
        !self.0.is_empty()
            && names.iter().flat_map(HostPattern::covering).any(|name| self.0.contains_key(&name))
    }
}

/// The names of many owners, counted, so that one owner's change costs its own names times their labels.
#[derive(Clone, Default)]
pub(super) struct Census {
    owners: SharedMap<HostPattern, Owners>,
    pub(super) crowded: Crowded,
}

/// How many owners have a name itself, and how many have it or one below it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Owners {
    at: isize,
    within: isize,
}

impl Owners {
    fn crowd(self) -> bool {
        self.at > 0 && self.within > 1
    }
}

impl Census {
    pub(super) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// Counts the names of owners that come (1) and go (-1).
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
                if old.crowd() != new.crowd() {
                    self.crowded.0.update(name, |_| new.crowd().then_some(()));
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
        fn as_comparing_all_pairs(owners in prop::collection::vec(names(), 0..6), gone in names()) {
            let mut census = Census::default();
            census.count([(&gone[..], 1)]);
            owners.iter().for_each(|names| census.count([(&names[..], 1)]));
            census.count([(&gone[..], -1)]);
            let overlapping: Vec<bool> = owners.iter().map(|names| census.crowded.meets(names)).collect();
            prop_assert_eq!(overlapping, oracle(&owners));
        }
    }
}
