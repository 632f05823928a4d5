//! Collects the *undecided* rules of a `diff`: changed rules that were too costly to examine with sample requests.
//!
//! Nothing is known about how their requests change. To stay on the safe side, an undecided rule counts as a possible
//! loss of protection if its paths overlap those of a rule that has a protection, such as authentication.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::Protections;

use super::{Both, Configuration, Source, UndecidedRule};
use crate::samples::{Item, Paths};

/// Collects the undecided rules of a comparison.
pub(super) struct UndecidedRules<'c> {
    configurations: Both<&'c Configuration>,
    /// For each undecided rule, whether its paths overlap those of a rule with a protection.
    overlaps_protection: BTreeMap<Source, bool>,
}

impl<'c> UndecidedRules<'c> {
    pub(super) fn new(configurations: Both<&'c Configuration>) -> UndecidedRules<'c> {
        UndecidedRules { configurations, overlaps_protection: BTreeMap::new() }
    }

    /// Records undecided items. An item is one match of a rule. `neighbours` are all the items for the same hosts,
    /// including the undecided ones. An undecided item may take requests away from any of them.
    pub(super) fn add<'i, 'm: 'i>(
        &mut self,
        undecided: impl Iterator<Item = &'i Item<'m>>,
        neighbours: impl Iterator<Item = &'i Item<'m>>,
    ) {
        let protected_prefixes: BTreeSet<String> =
            neighbours.filter(|item| has_protection(item)).map(stem).collect();

        for item in undecided {
            let configuration = self.configurations.get(item.side);
            let source = match item.matched {
                Some((rule, _)) => configuration.source(item.side, &rule.id.route, Some(rule.id.index)),
                None => configuration.source(item.side, &item.listener.id.owner, None),
            };
            *self.overlaps_protection.entry(source).or_default() |=
                overlaps(&stem(item), &protected_prefixes);
        }
    }

    pub(super) fn finish(self) -> Vec<UndecidedRule> {
        self.overlaps_protection
            .into_iter()
            .map(|(source, is_protected)| UndecidedRule { source, is_protected })
            .collect()
    }
}

fn has_protection(item: &Item<'_>) -> bool {
    item.matched
        .is_some_and(|(rule, _)| !Protections::of_request(item.listener, rule).categories().is_empty())
}

/// The prefix that all paths of an item have in common.
fn stem(item: &Item<'_>) -> String {
    item.matched.map_or_default(|(_, matched)| Paths::from_match(&matched.path).stem())
}

/// Whether any path can start both with `stem` and with one of the `others`. That is so if one of the two texts is a
/// prefix of the other.
fn overlaps(stem: &str, others: &BTreeSet<String>) -> bool {
    let mut prefixes = (0..=stem.len()).filter_map(|length| stem.get(..length));
    let has_shorter = prefixes.any(|prefix| others.contains(prefix));
    // Texts that start with `stem` sort directly after it.
    has_shorter || others.range(stem.to_owned()..).next().is_some_and(|longer| longer.starts_with(stem))
}
