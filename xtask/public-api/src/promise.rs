//! What the next release promises: the items that are offered, and the hidden ones that were released before.

use std::collections::BTreeSet;

use crate::compare::{last_segment, with_alias_targets, words};
use crate::listing::Listing;
use crate::rustdoc::Api;

/// The present items, beside those of the last release.
pub(crate) struct Promise<'a> {
    current: &'a Api,
    /// The released paths, and those to which their items have moved.
    released_paths: BTreeSet<String>,
    /// The names of the types and traits that are not promised. Facts have no paths, so this lacks a name that a promised
    /// type has too.
    internal_types: BTreeSet<&'a str>,
}

impl<'a> Promise<'a> {
    pub(crate) fn new(released: &Listing, current: &'a Api) -> Self {
        let released_paths = released.0.keys().flat_map(|path| with_alias_targets(current, path)).collect();
        let mut promise = Self { current, released_paths, internal_types: BTreeSet::new() };

        let (promised, internal): (Vec<&String>, Vec<&String>) =
            current.types.iter().partition(|path| promise.covers(path));
        promise.internal_types = internal.into_iter().map(|path| last_segment(path)).collect();
        for path in promised {
            promise.internal_types.remove(last_segment(path));
        }
        promise
    }

    /// The items to record. An implementation of a trait is left out if it names an internal type or trait.
    pub(crate) fn listing(&self) -> Listing {
        let mut items = self.current.listing.0.clone();
        items.retain(|path, _| self.covers(path));
        for facts in items.values_mut() {
            facts.retain(|fact| self.internal_type_in(fact).is_none());
        }
        Listing(items)
    }

    /// A line for each new item that could not be kept as it is promised.
    pub(crate) fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (path, facts) in &self.current.listing.0 {
            if self.released_paths.contains(path) || !self.covers(path) {
                continue;
            }
            if self.current.closed.contains(path) {
                problems.push(format!("{path} is new and closed"));
            }

            let mut signatures = facts.iter().filter(|fact| !self.current.implementations.contains(*fact));
            if let Some(name) = signatures.find_map(|fact| self.internal_type_in(fact)) {
                problems.push(format!("{path} is new and exposes the hidden {name}"));
            }
        }
        problems
    }

    fn covers(&self, path: &str) -> bool {
        if self.released_paths.contains(path) {
            return true;
        }
        // An alias of a hidden item is hidden too.
        with_alias_targets(self.current, path).all(|target| !self.current.hidden.contains(&target))
    }

    fn internal_type_in<'f>(&self, fact: &'f str) -> Option<&'f str> {
        // It lists the names of members, which are no types.
        if fact.starts_with("exactly {") {
            return None;
        }
        let mut previous = "";
        for word in words(fact) {
            // Only the types of other projects follow the name of their crate.
            if previous != "::" && self.internal_types.contains(word) {
                return Some(word);
            }
            previous = word;
        }
        None
    }
}
