//! Chooses a small set of sample requests that stands for all possible requests.
//!
//! `diff` and the lints ask questions about every request, such as "does any request lose a protection?". There are
//! infinitely many requests, but only few ways in which they can be routed. The guarantee of this module is: if two
//! matches can both match some request, and one of them is *selected*, then they both match one of the samples. The
//! only exception is a match that is reported as *undecided*. Both terms are defined below.
//!
//! Why few samples are enough: routing only depends on which hostnames and path matches a request satisfies, so one
//! request for each combination will do. For methods, headers and queries, it is enough to try what each match requires
//! alone, and what each pair of matches requires together. Adding further headers could only bring in a third rule.
//!
//! Terms:
//! - An *item* is one match of a rule, in a type that the caller defines. A *group* is the items of a hostname that
//!   match the same paths.
//! - Only the requests of *selected* items are sampled. `diff` selects the items that have changed, and `check` the
//!   protected ones.
//! - The *stem* of a match is the literal text, in lower case, with which all its paths start. For `/api/v[0-9]+` it is
//!   `/api/v`.
//! - The *region* of a stem is the paths that start with that stem, and with no longer stem.
//! - A selected item is *undecided* if finding all its samples is too costly.
//!
//! Read in this order: `paths` (sets of paths and their stems), `index` (a hostname's matches by stem), this file (the
//! paths of a host), `classes` (the search in regular expressions), `fields` (methods, headers and queries), and
//! `matches` and `sides` (the two configurations that `diff` compares).

mod classes;
mod fields;
mod index;
mod matches;
mod paths;
mod sides;

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::HostPattern;

use classes::{MAX_EXPRESSIONS, PATHS, Region, representatives};
use fields::Combinations;
pub(crate) use fields::{Fields, RequestParts};
pub(crate) use index::{Indexed, PathGroup, PathIndex};
pub(crate) use matches::{HostItems, Item, Matches};
pub(crate) use paths::Paths;
pub(crate) use sides::{Both, Side};

/// Items by the hostname that they are served under.
pub(crate) type ByHost<'m, T> = BTreeMap<HostPattern, PathIndex<'m, T>>;

/// The samples for the requests whose most specific hostname is the same.
///
/// The host's paths are divided into regions. A path is in the region of the longest [stem](Paths::stem) that it starts
/// with. Only the items whose stem is that stem, or a prefix of it, can match the path. So the cost of sampling a
/// region does not depend on how many other regions there are.
pub(crate) struct HostSamples<'s, 'm, T = Item<'m>> {
    /// The items of exactly this hostname.
    own: &'s PathIndex<'m, T>,
    /// The items of this hostname and of each broader one.
    covering: Vec<&'s PathIndex<'m, T>>,
    /// The selected items for which samples may be missing.
    pub(crate) undecided: Vec<&'s T>,
    /// The groups whose selected items are in `undecided`. They are identified by pointer, which is never dereferenced.
    undecided_groups: BTreeSet<*const PathGroup<'m, T>>,
    /// The stems whose groups are all in `undecided_groups`.
    undecided_stems: BTreeSet<&'s str>,
}

/// Samples, and whether they cover all the requests in question.
pub(crate) struct Sampled<S> {
    pub(crate) samples: BTreeSet<S>,
    pub(crate) is_complete: bool,
}

/// A concrete host that matches `pattern`, and no more specific hostname of the two configurations that `diff`
/// compares.
pub(crate) fn host(pattern: &HostPattern, matches: &Matches<'_>) -> String {
    host_among(pattern, &matches.by_host)
}

/// A concrete host that matches `pattern`, and none of the more specific `hostnames`.
pub(crate) fn host_among<T>(pattern: &HostPattern, hostnames: &BTreeMap<HostPattern, T>) -> String {
    let is_taken = |host: &str| hostnames.contains_key(&HostPattern::parse(host));
    match pattern {
        HostPattern::Exact(name) => name.as_str().to_owned(),
        HostPattern::Suffix(suffix) => {
            first_unused_name(|label| format!("{label}.{}", suffix.as_str()), is_taken)
        }
        HostPattern::Any => first_unused_name(|label| format!("{label}-host"), is_taken),
    }
}

/// Makes names from the labels `any`, `any2`, `any3` and so on, and returns the first that is not taken.
fn first_unused_name(make_name: impl Fn(&str) -> String, is_taken: impl Fn(&str) -> bool) -> String {
    let labels = std::iter::once("any".to_owned()).chain((2..u32::MAX).map(|number| format!("any{number}")));
    labels.map(|label| make_name(&label)).find(|name| !is_taken(name)).unwrap_or_default()
}

impl<'s, 'm> HostSamples<'s, 'm> {
    /// The samples for one hostname of a comparison. `own` has the items of exactly that hostname.
    pub(crate) fn new(pattern: &HostPattern, own: &'s HostItems<'m>, matches: &'s Matches<'m>) -> Self {
        HostSamples::among(pattern, own, &matches.by_host)
    }
}

impl<'s, 'm, T> HostSamples<'s, 'm, T> {
    /// The samples for one of the hostnames in `by_host`. `own` is the entry of `pattern` there.
    pub(crate) fn among(
        pattern: &HostPattern,
        own: &'s PathIndex<'m, T>,
        by_host: &'s ByHost<'m, T>,
    ) -> Self {
        HostSamples {
            own,
            covering: pattern.covering().filter_map(|pattern| by_host.get(&pattern)).collect(),
            undecided: Vec::new(),
            undecided_groups: BTreeSet::new(),
            undecided_stems: BTreeSet::new(),
        }
    }

    /// The stems of the regions to sample. A region is sampled if a selected item may match its paths, and one of this
    /// hostname's own items may too. If no own item does, the requests behave as for a broader hostname, and are
    /// sampled there.
    pub(crate) fn regions(&self) -> BTreeSet<&'s str> {
        // First find the *roots*: the stems at and below which both an own item and a selected item may match. Then
        // take every stem that starts with a root.
        let mut roots = BTreeSet::new();
        for own_stem in outermost(self.own.stems_from("")) {
            if self.covering.iter().any(|index| index.has_selected_along(own_stem)) {
                roots.insert(own_stem);
            } else {
                roots.extend(self.covering.iter().flat_map(|index| index.selected_stems_from(own_stem)));
            }
        }

        let mut stems = BTreeSet::new();
        for root in outermost(roots.into_iter()) {
            for index in &self.covering {
                stems.extend(index.stems_from(root));
            }
        }
        stems
    }

    /// The groups whose stem is `text` or a prefix of it. Only those can match a path in the region that `text` is in.
    pub(crate) fn along(&self, text: &str) -> impl Iterator<Item = &'s PathGroup<'m, T>> {
        let text = text.to_ascii_lowercase();
        self.covering.iter().flat_map(move |index| index.along(&text))
    }

    /// The sample paths of all regions. The selected items of a region that cannot be searched become
    /// [`Self::undecided`].
    pub(crate) fn paths(&mut self) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        for stem in self.regions() {
            let region = self.paths_in(stem);
            paths.extend(region.samples);
            if !region.is_complete {
                self.mark_undecided_along(stem);
            }
        }

        // A selected item that no sample can match is undecided too.
        let own = self.own;
        for group in own.groups().filter(|group| group.has_selected()) {
            if !self.undecided_groups.contains(&std::ptr::from_ref(group)) && !group.is_searchable() {
                self.mark_undecided(group);
            }
        }
        paths
    }

    /// The sample paths of the region of one stem.
    pub(crate) fn paths_in(&self, stem: &str) -> Sampled<String> {
        let groups = self.covering.iter().flat_map(|index| index.groups_of(stem));
        let mut samples: BTreeSet<String> =
            groups.flat_map(|group| self.literal_paths(&group.paths)).collect();

        // Without a regular expression, the literal paths are enough. An expression with a longer stem matters too, if
        // it may match one of those paths: it could then win that sample, and the literal match would be left without a
        // sample of its own.
        if !self.has_regex_along(stem) && !samples.iter().any(|path| self.has_regex_along(path)) {
            return Sampled { samples, is_complete: true };
        }

        // The prefix match `/a` also matches the paths under `/a/`. If `/a/` is a stem, those paths are in its region,
        // so search there too.
        let with_slash = format!("{stem}/");
        let mut searched_stems = vec![stem];
        if self.is_stem(&with_slash) && !self.has_regex_along(&with_slash) {
            searched_stems.push(&with_slash);
        }

        let mut is_complete = true;
        for searched_stem in searched_stems {
            match self.search(searched_stem) {
                Some(paths) => samples.extend(paths),
                None => is_complete = false,
            }
        }
        Sampled { samples, is_complete }
    }

    /// Whether a regular expression has a stem that `text` starts with.
    fn has_regex_along(&self, text: &str) -> bool {
        self.along(text).any(|group| matches!(group.paths, Paths::Regex(_)))
    }

    /// Searches a region with regular expressions. Returns one path for each combination of groups that can match
    /// together and includes a selected item. `None` if that is too costly.
    fn search(&self, stem: &str) -> Option<Vec<String>> {
        let groups: Vec<_> = self.along(stem).take(MAX_EXPRESSIONS + 1).collect();
        if groups.len() > MAX_EXPRESSIONS {
            return None;
        }

        let expressions = groups.iter().map(|group| group.paths.regex()).collect();
        let region = Region {
            stem,
            is_stem: &|text| self.is_stem(text),
            leads_to_stem: &|text| {
                self.covering.iter().any(|index| index.stems_from(text).any(|longer| longer != text))
            },
        };
        let mut paths = representatives(&[PATHS], &expressions, Some(&region))?;

        for group in groups.iter().filter(|group| paths.iter().any(|path| group.matches(path))) {
            group.set_searchable();
        }
        paths.retain(|path| groups.iter().any(|group| group.has_selected() && group.matches(path)));
        Some(paths)
    }

    fn is_stem(&self, text: &str) -> bool {
        self.covering.iter().any(|index| index.groups_of(text).next().is_some())
    }

    /// The samples of an exact path or a prefix. A prefix needs two: the prefix itself, and a path below it. The first
    /// alone is not enough, because an exact match may win it, and a rewrite may only show on a longer path.
    fn literal_paths(&self, paths: &Paths) -> Vec<String> {
        match paths {
            Paths::Exact(path) => vec![path.to_string()],
            Paths::Prefix(prefix) => {
                let itself = if prefix.is_empty() { "/" } else { prefix };
                let is_taken = |path: &str| self.is_stem(&path.to_ascii_lowercase());
                vec![itself.to_owned(), first_unused_name(|label| format!("{prefix}/{label}"), is_taken)]
            }
            Paths::Regex(_) => Vec::new(),
        }
    }

    /// The methods, headers and queries to sample for one path. If some are missing, the selected items that match the
    /// path become [`Self::undecided`].
    pub(crate) fn fields(&mut self, path: &str) -> BTreeSet<Fields<'m>> {
        let groups: Vec<_> = self.along(path).filter(|group| group.matches(path)).collect();
        let fields = fields_of(&groups);
        if !fields.is_complete {
            for group in groups {
                self.mark_undecided(group);
            }
        }
        fields.samples
    }

    /// Records as undecided every group that may match a path in this stem's region.
    fn mark_undecided_along(&mut self, stem: &'s str) {
        for prefix in (0..=stem.len()).filter_map(|length| stem.get(..length)) {
            if self.undecided_stems.insert(prefix) {
                let groups: Vec<_> = self.covering.iter().flat_map(|index| index.groups_of(prefix)).collect();
                for group in groups {
                    self.mark_undecided(group);
                }
            }
        }
    }

    /// Records a group's selected items as undecided, once.
    fn mark_undecided(&mut self, group: &'s PathGroup<'m, T>) {
        if self.undecided_groups.insert(group) {
            self.undecided.extend(group.selected());
        }
    }
}

/// The fields of the samples for a path that these groups match.
pub(crate) fn fields_of<'m, T>(groups: &[&PathGroup<'m, T>]) -> Sampled<Fields<'m>> {
    let requirements: Vec<_> = groups.iter().flat_map(|group| group.requirements()).collect();
    Combinations::sample(&requirements)
}

/// The stems that start with no other stem. The input must be sorted, so that each stem directly precedes those that
/// extend it.
fn outermost<'s>(stems: impl Iterator<Item = &'s str>) -> Vec<&'s str> {
    let mut kept: Vec<&str> = Vec::new();
    for stem in stems {
        if kept.last().is_none_or(|last| !stem.starts_with(last)) {
            kept.push(stem);
        }
    }
    kept
}

#[cfg(test)]
mod tests;
