//! Finds the TLS listeners of a port whose names overlap, as `a.example.com` and `*.example.com` do. Such listeners get a
//! warning, because a client may reuse a connection to one of them for requests that belong to the other.
//!
//! Comparing all pairs of listeners would be too slow. Instead, we keep counts by name. Each listener is counted under
//! its own names, and under every wildcard that covers one of them ([`HostPattern::covering`]). Listeners overlap at a
//! name if one of them has exactly that name, and at least one more is counted under it.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{HostPattern, SharedMap};

/// How a listener overlaps others. If both apply, `Certificates` is reported.
///
/// Source: `ListenerConditionOverlappingTLSConfig` of the Gateway API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Overlap {
    Hostnames,
    Certificates,
}

/// The set of names at which listeners overlap. A listener overlaps another if one of its own names is in this set, or
/// is covered by a wildcard in this set.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct OverlappingNames(SharedMap<HostPattern, ()>);

impl OverlappingNames {
    /// Whether a listener with these names overlaps another.
    pub(super) fn overlaps_any(&self, names: &[HostPattern]) -> bool {
        !self.0.is_empty()
            && names.iter().flat_map(HostPattern::covering).any(|name| self.0.contains_key(&name))
    }
}

/// The number of listeners under each name. Adding or removing a listener takes one step for each label of each of its
/// names, however many other listeners there are.
#[derive(Clone, Default)]
pub(super) struct NameCounts {
    listeners: SharedMap<HostPattern, ListenerCounts>,
    pub(super) overlapping: OverlappingNames,
}

/// The numbers of listeners that are counted under one name. The same type holds a change to these numbers, so they
/// are signed.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct ListenerCounts {
    /// The listeners that have exactly this name.
    exact: isize,
    /// The listeners that have this name or, if it is a wildcard, a name that it covers.
    covered: isize,
}

impl ListenerCounts {
    /// Whether listeners overlap at this name. A listener with exactly this name is in `covered` too, so a second one
    /// is needed there.
    fn overlaps(self) -> bool {
        self.exact > 0 && self.covered > 1
    }
}

impl NameCounts {
    pub(super) fn is_empty(&self) -> bool {
        self.listeners.is_empty()
    }

    /// Updates the counts. Each item has the names of one listener, with 1 if it is added or -1 if it is removed.
    pub(super) fn count<'n>(&mut self, listeners: impl IntoIterator<Item = (&'n [HostPattern], isize)>) {
        // Sum the changes first. An edited listener is removed and added again, and for the names that it keeps, the two
        // cancel out. Those entries of the shared maps then need not be copied.
        let mut changes: BTreeMap<HostPattern, ListenerCounts> = BTreeMap::new();
        for (names, delta) in listeners {
            let exact_names: BTreeSet<&HostPattern> = names.iter().collect();
            let covering_names: BTreeSet<HostPattern> =
                names.iter().flat_map(HostPattern::covering).collect();
            for name in covering_names {
                let is_exact = exact_names.contains(&name);
                let change = changes.entry(name).or_default();
                change.covered += delta;
                if is_exact {
                    change.exact += delta;
                }
            }
        }

        for (name, change) in changes {
            if change != ListenerCounts::default() {
                self.apply(name, change);
            }
        }
    }

    /// Adds a change to the counts of one name, and records whether listeners now overlap at that name.
    fn apply(&mut self, name: HostPattern, change: ListenerCounts) {
        let mut old = ListenerCounts::default();
        let mut new = ListenerCounts::default();
        self.listeners.update(name.clone(), |counts| {
            old = counts.copied().unwrap_or_default();
            new = ListenerCounts { exact: old.exact + change.exact, covered: old.covered + change.covered };
            (new.covered > 0).then_some(new)
        });

        match (old.overlaps(), new.overlaps()) {
            (false, true) => self.overlapping.0.insert(name, ()),
            (true, false) => self.overlapping.0.update(name, |_| None),
            (false, false) | (true, true) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn oracle(listeners: &[Vec<HostPattern>]) -> Vec<bool> {
        let overlaps_any =
            |a: &[HostPattern], b: &[HostPattern]| a.iter().any(|a| b.iter().any(|b| a.intersects(b)));
        let others = |index: usize| listeners.iter().enumerate().filter(move |(other, _)| *other != index);
        (0..listeners.len())
            .map(|index| others(index).any(|(_, names)| overlaps_any(&listeners[index], names)))
            .collect()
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
        fn agrees_with_comparing_all_pairs(listeners in prop::collection::vec(names(), 0..6), removed in names()) {
            let mut counts = NameCounts::default();
            counts.count([(&removed[..], 1)]);
            listeners.iter().for_each(|names| counts.count([(&names[..], 1)]));
            counts.count([(&removed[..], -1)]);
            let overlapping: Vec<bool> = listeners.iter().map(|names| counts.overlapping.overlaps_any(names)).collect();
            prop_assert_eq!(overlapping, oracle(&listeners));
        }
    }
}
