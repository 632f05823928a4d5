//! An index of the route matches of one hostname, by their paths. Choosing sample requests needs it to find quickly
//! which matches can apply to a path.
//!
//! An *item* is one match of a rule. Items are indexed by their *stem*: the literal text, in lower case, with which all
//! their paths start. A *selected* item is one whose requests the caller wants to have sampled.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use portcullis_model::{Match, PathMatch, Rule};

use super::Paths;
use super::classes::{PATHS, representatives};
use super::fields::{Requirement, RequirementKey};

/// What the index reads of an item.
pub(crate) trait Indexed<'m> {
    /// The item's rule and match. `None` for an item that stands for all requests.
    fn matched(&self) -> Option<(&'m Rule, &'m Match)>;

    /// Whether the item's requests are to be sampled.
    fn is_selected(&self) -> bool;
}

/// Items by the [stem](Paths::stem) of their paths. Every text that is looked up must be in lower case.
pub(crate) struct PathIndex<'m, T> {
    by_stem: BTreeMap<String, BTreeMap<Paths, PathGroup<'m, T>>>,
    selected_stems: BTreeSet<String>,
}

/// The items that match the same paths. There may be thousands, since every Ingress adds a catch-all rule for its host.
pub(crate) struct PathGroup<'m, T> {
    pub(crate) paths: Paths,
    /// The items, in the order of insertion.
    pub(crate) items: Vec<T>,
    /// The path match of the first item. `None` stands for all paths.
    matcher: Option<&'m PathMatch>,
    /// The indexes of the selected items.
    selected: Vec<usize>,
    requirements: BTreeMap<RequirementKey<'m>, Requirement<'m>>,
    is_searchable: OnceCell<bool>,
}

impl<T> Default for PathIndex<'_, T> {
    fn default() -> Self {
        PathIndex { by_stem: BTreeMap::new(), selected_stems: BTreeSet::new() }
    }
}

impl<'m, T: Indexed<'m>> PathIndex<'m, T> {
    pub(crate) fn insert(&mut self, item: T) {
        self.insert_unless(item, |_, _| false);
    }

    /// Inserts an item, unless it `repeats` the last one with the same paths.
    pub(crate) fn insert_unless(&mut self, item: T, repeats: impl Fn(&T, &T) -> bool) {
        let matcher = item.matched().map(|(_, matched)| &matched.path);
        let paths = matcher.map_or_else(Paths::all, Paths::from_match);
        let stem = paths.stem();
        let groups = self.by_stem.entry(stem.clone()).or_default();
        let group = groups.entry(paths).or_insert_with_key(|paths| PathGroup::new(paths.clone(), matcher));
        if group.items.last().is_some_and(|last| repeats(&item, last)) {
            return;
        }

        if item.is_selected() {
            self.selected_stems.insert(stem);
            group.selected.push(group.items.len());
        }
        if let Some(requirement) =
            item.matched().and_then(|(rule, matched)| Requirement::for_match(rule, matched))
        {
            let stored = group.requirements.entry(requirement.key()).or_insert(requirement);
            stored.is_selected |= item.is_selected();
        }
        group.items.push(item);
    }
}

impl<'m, T> PathIndex<'m, T> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.groups().flat_map(|group| &group.items)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &PathGroup<'m, T>> {
        self.by_stem.values().flat_map(BTreeMap::values)
    }

    /// The groups with exactly this stem.
    pub(super) fn groups_of<'s>(
        &'s self,
        stem: &str,
    ) -> impl Iterator<Item = &'s PathGroup<'m, T>> + use<'s, 'm, T> {
        self.by_stem.get(stem).into_iter().flat_map(BTreeMap::values)
    }

    /// The groups with a stem that `text` starts with.
    pub(super) fn along<'s>(
        &'s self,
        text: &str,
    ) -> impl Iterator<Item = &'s PathGroup<'m, T>> + use<'s, 'm, T> {
        let by_paths: Vec<_> = prefixes(text).filter_map(|stem| self.by_stem.get(stem)).collect();
        by_paths.into_iter().flat_map(BTreeMap::values)
    }

    /// Whether a selected item has a stem that `text` starts with.
    pub(super) fn has_selected_along(&self, text: &str) -> bool {
        prefixes(text).any(|stem| self.selected_stems.contains(stem))
    }

    /// The stems that start with `text`, in order.
    pub(super) fn stems_from<'s>(&'s self, text: &str) -> impl Iterator<Item = &'s str> {
        let following = self.by_stem.range::<str, _>((Bound::Included(text), Bound::Unbounded));
        following.map(|(stem, _)| stem.as_str()).take_while(move |stem| stem.starts_with(text))
    }

    /// The stems that start with `text` and have a selected item, in order.
    pub(super) fn selected_stems_from<'s>(&'s self, text: &str) -> impl Iterator<Item = &'s str> {
        let following = self.selected_stems.range::<str, _>((Bound::Included(text), Bound::Unbounded));
        following.map(String::as_str).take_while(move |stem| stem.starts_with(text))
    }
}

fn prefixes(text: &str) -> impl Iterator<Item = &str> {
    (0..=text.len()).filter_map(|length| text.get(..length))
}

impl<'m, T> PathGroup<'m, T> {
    fn new(paths: Paths, matcher: Option<&'m PathMatch>) -> Self {
        PathGroup {
            paths,
            items: Vec::new(),
            matcher,
            selected: Vec::new(),
            requirements: BTreeMap::new(),
            is_searchable: OnceCell::new(),
        }
    }

    pub(crate) fn matches(&self, path: &str) -> bool {
        self.matcher.is_none_or(|matcher| matcher.matches(path))
    }

    /// Whether a sample path can be found for the group. It cannot for an expression that only matches percent-encoded
    /// characters, for example.
    pub(crate) fn is_searchable(&self) -> bool {
        let Paths::Regex(pattern) = &self.paths else { return true };
        let search = || representatives(&[PATHS, pattern], &BTreeSet::new(), None);
        *self.is_searchable.get_or_init(|| search().is_some_and(|paths| !paths.is_empty()))
    }

    /// Records that a sample matches the group, which spares [`Self::is_searchable`] its search.
    pub(super) fn set_searchable(&self) {
        self.is_searchable.get_or_init(|| true);
    }

    pub(super) fn has_selected(&self) -> bool {
        !self.selected.is_empty()
    }

    pub(super) fn selected(&self) -> impl Iterator<Item = &T> {
        self.selected.iter().filter_map(|index| self.items.get(*index))
    }

    /// What the group's items require besides the path, without repetitions.
    pub(super) fn requirements(&self) -> impl Iterator<Item = &Requirement<'m>> {
        self.requirements.values()
    }
}
