//! Chooses requests so that any request that can change has the same old and new rule as one of them.
//!
//! A request is like the most specific hostname and path that cover it. Of its method, headers and query, only what its two
//! rules require matters: without the rest it matches no further rule. So single matches and their pairs are enough.

mod classes;
mod matches;
mod sides;

use std::collections::{BTreeMap, BTreeSet};

use portcullis_model::{HostPattern, Match, ValueMatch};

use classes::{PATHS, VALUES, representatives};
pub(crate) use matches::{HostItems, Matches};
use matches::{Item, Paths, regex_of};
pub(crate) use sides::{Both, Side};

/// The most combinations of conditions on one host and path, beyond the single ones.
const MAX_COMBINATIONS: usize = 4096;

/// What a match can require besides the host and path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field<'m> {
    Method,
    Header(&'m str),
    Query(&'m str),
    Cookie(&'m str),
}

/// The fields that a request has.
pub(crate) type Fields<'m> = BTreeMap<Field<'m>, String>;

/// The samples for the requests whose most specific hostname is the same.
pub(crate) struct HostSamples<'s, 'm> {
    own: &'s HostItems<'m>,
    /// Those of the hostname and of the broader ones.
    covering: Vec<&'s HostItems<'m>>,
    /// The changed items for which samples may be missing.
    pub(crate) undecided: Vec<&'s Item<'m>>,
}

/// A host for which `pattern` is the most specific hostname.
pub(crate) fn host(pattern: &HostPattern, matches: &Matches<'_>) -> String {
    let is_taken = |host: &str| matches.by_host.contains_key(&HostPattern::parse(host));
    match pattern {
        HostPattern::Exact(name) => name.as_str().to_owned(),
        HostPattern::Suffix(suffix) => unused(|label| format!("{label}.{}", suffix.as_str()), is_taken),
        HostPattern::Any => unused(|label| format!("{label}-host"), is_taken),
    }
}

fn unused(name: impl Fn(&str) -> String, is_taken: impl Fn(&str) -> bool) -> String {
    let labels = std::iter::once("any".to_owned()).chain((2..u32::MAX).map(|number| format!("any{number}")));
    labels.map(|label| name(&label)).find(|name| !is_taken(name)).unwrap_or_default()
}

impl<'s, 'm> HostSamples<'s, 'm> {
    pub(crate) fn new(pattern: &HostPattern, own: &'s HostItems<'m>, matches: &'s Matches<'m>) -> Self {
        let covering = pattern.covering().filter_map(|pattern| matches.by_host.get(&pattern)).collect();
        HostSamples { own, covering, undecided: Vec::new() }
    }

    /// The paths of the changed items. Those that none of the hostname's own items overlaps are left to the broader hostname.
    pub(crate) fn paths(&mut self) -> BTreeSet<String> {
        let mut changed: BTreeMap<&Paths, &Item<'_>> = BTreeMap::new();
        let stems: BTreeSet<&str> = self.own.iter().map(|item| item.paths.stem()).collect();
        let stems = if stems.contains("") { [""].into() } else { stems };
        for (items, stem) in
            self.covering.iter().flat_map(|items| stems.iter().map(move |stem| (items, stem)))
        {
            changed.extend(
                items.overlapping(stem).filter(|item| item.has_changed).map(|item| (&item.paths, item)),
            );
        }
        let mut paths = BTreeSet::new();
        for item in changed.into_values() {
            paths.extend(self.paths_within(item));
        }
        paths
    }

    fn paths_within(&mut self, item: &'s Item<'m>) -> Vec<String> {
        if let Paths::Exact(path) = &item.paths {
            return vec![path.to_string()];
        }
        let stem = item.paths.stem();
        let overlapping: BTreeSet<&Paths> =
            self.covering.iter().flat_map(|items| items.overlapping(stem)).map(|it| &it.paths).collect();
        let mut paths: Vec<String> = overlapping
            .iter()
            .filter(|other| other.stem().starts_with(stem))
            .flat_map(|other| self.literal_paths(other))
            .collect();
        if overlapping.iter().any(|other| matches!(other, Paths::Regex(_))) {
            let others = overlapping.iter().map(|other| other.regex()).collect();
            match representatives(&[PATHS, &item.paths.regex()], &others).filter(|found| !found.is_empty()) {
                Some(found) => paths.extend(found),
                None => self.undecided.push(item),
            }
        }
        paths
    }

    /// A prefix has two, since an exact match may take the first, and a rewrite may show only in the second.
    fn literal_paths(&self, paths: &Paths) -> Vec<String> {
        let is_taken = |path: &str| {
            self.covering.iter().flat_map(|items| items.along(path)).any(|item| item.paths.stem() == path)
        };
        match paths {
            Paths::Exact(path) => vec![path.to_string()],
            Paths::Prefix(prefix) => {
                let itself = if prefix.is_empty() { "/" } else { prefix };
                vec![itself.to_owned(), unused(|label| format!("{prefix}/{label}"), is_taken)]
            }
            Paths::Regex(_) => Vec::new(),
        }
    }

    /// The fields of the samples for one path.
    pub(crate) fn fields(&mut self, path: &'s str) -> BTreeSet<Fields<'m>> {
        let items = self.covering.iter().flat_map(|items| items.along(path));
        let items: Vec<&Item<'_>> =
            items.filter(|item| item.matched.is_none_or(|(_, matched)| matched.path.matches(path))).collect();
        let mut combinations = Combinations::default();
        let is_complete = combinations.add_singles(&items).and(combinations.add_pairs()).is_some();
        if !is_complete {
            self.undecided.extend(items.iter().filter(|item| item.has_changed));
        }
        let methods: BTreeSet<&str> =
            items.iter().filter_map(|item| item.matched?.1.method.as_deref()).collect();
        let other_method = ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD"]
            .into_iter()
            .find(|method| !methods.contains(method));
        let with_method = |mut fields: Fields<'m>| {
            fields.entry(Field::Method).or_insert_with(|| other_method.unwrap_or("PROPFIND").to_owned());
            fields
        };
        combinations.into_fields().map(with_method).collect()
    }
}

/// The fields that satisfy single matches and pairs of them.
#[derive(Default)]
struct Combinations<'m> {
    /// By the fields that they have, and with whether a changed match requires them.
    singles: BTreeMap<Vec<Field<'m>>, BTreeMap<Fields<'m>, bool>>,
    pairs: Vec<Fields<'m>>,
}

impl<'m> Combinations<'m> {
    /// `None` if some are missing.
    fn add_singles(&mut self, items: &[&Item<'m>]) -> Option<()> {
        let all: Vec<_> = items
            .iter()
            .filter_map(|item| Some((conditions(item.matched?.1, item.is_grpc), item.has_changed)))
            .collect();
        let (mut values, mut is_complete) = (BTreeMap::new(), true);
        for (conditions, has_changed) in all.iter().filter(|(conditions, _)| !conditions.is_empty()) {
            let mut requests = vec![Fields::new()];
            for (field, condition) in conditions {
                let accepted: Vec<String> = match condition {
                    ValueMatch::Exact(value) => vec![value.to_string()],
                    ValueMatch::Regex(_) => {
                        let known: &Option<Vec<String>> =
                            values.entry(field.clone()).or_insert_with(|| value_classes(field, &all));
                        known
                            .iter()
                            .flatten()
                            .filter(|value| condition.matches(value.as_bytes()))
                            .cloned()
                            .collect()
                    }
                };
                is_complete &= (1..=MAX_COMBINATIONS).contains(&(requests.len() * accepted.len()));
                let with = |request: &Fields<'m>, value: &String| {
                    request.clone().into_iter().chain([(field.clone(), value.clone())]).collect()
                };
                let product = requests
                    .iter()
                    .flat_map(|request| accepted.iter().map(move |value| with(request, value)));
                requests = product.take(MAX_COMBINATIONS).collect();
            }
            for request in requests {
                *self
                    .singles
                    .entry(request.keys().cloned().collect())
                    .or_default()
                    .entry(request)
                    .or_default() |= has_changed;
            }
        }
        is_complete.then_some(())
    }

    /// Two requests with the same fields cannot be combined. `None` if there are too many pairs.
    fn add_pairs(&mut self) -> Option<()> {
        let mut tried = 0;
        for (fields, requests) in &self.singles {
            let others = || {
                self.singles
                    .iter()
                    .filter(|(other, _)| *other != fields)
                    .flat_map(|(_, others)| others.keys())
            };
            for one in requests.iter().filter_map(|(request, has_changed)| has_changed.then_some(request)) {
                for other in others() {
                    tried += 1;
                    (tried <= MAX_COMBINATIONS).then_some(())?;
                    if other.iter().all(|(field, value)| one.get(field).is_none_or(|own| own == value)) {
                        self.pairs.push(one.clone().into_iter().chain(other.clone()).collect());
                    }
                }
            }
        }
        Some(())
    }

    fn into_fields(self) -> impl Iterator<Item = Fields<'m>> {
        [Fields::new()]
            .into_iter()
            .chain(self.singles.into_values().flat_map(BTreeMap::into_keys))
            .chain(self.pairs)
    }
}

type Conditions<'m> = Vec<(Field<'m>, ValueMatch)>;

fn conditions(matched: &Match, is_grpc: bool) -> Conditions<'_> {
    let grpc = [(Field::Method, "POST"), (Field::Header("content-type"), "application/grpc")]
        .into_iter()
        .filter(|_| is_grpc);
    let exact = grpc.chain(matched.method.as_deref().map(|method| (Field::Method, method)));
    exact
        .map(|(field, value)| (field, ValueMatch::Exact(value.into())))
        .chain(matched.headers.iter().map(|it| (Field::Header(it.name.as_str()), it.value.clone())))
        .chain(matched.query.iter().map(|it| (Field::Query(&it.name), it.value.clone())))
        .chain(matched.cookies.iter().map(|it| (Field::Cookie(&it.name), it.value.clone())))
        .collect()
}

/// A value of the field for each combination of its conditions.
fn value_classes(field: &Field<'_>, all: &[(Conditions<'_>, bool)]) -> Option<Vec<String>> {
    let of_field = all.iter().flat_map(|(conditions, _)| conditions).filter(|(other, _)| other == field);
    representatives(&[VALUES], &of_field.map(|(_, condition)| regex_of(condition)).collect())
}
