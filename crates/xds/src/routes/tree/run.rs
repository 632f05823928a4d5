//! Groups consecutive routes into *runs*, each of which a match tree can search with one lookup.
//!
//! Routes arrive in order of precedence. Consecutive routes with exact paths, or with path prefixes, become one prefix map
//! of Envoy's match tree. The map picks the longest matching path and ignores the routes' order. So a run ends before a
//! route that would then win over an earlier route.

use std::collections::BTreeMap;

use super::predicate::{self, PathKind};
use super::{Entry, Step, first_of, header};
use crate::routes::proto::{MatchMap, Matcher, MatcherTree, MatcherType, OnMatch};

/// Consecutive entries with one kind of path.
pub(super) enum Run {
    /// Exact paths. Different exact paths never match the same request, so their order does not matter.
    Exact(BTreeMap<String, Vec<Entry>>),
    /// Path prefixes. The longest match wins.
    Prefix(BTreeMap<String, Vec<Entry>>),
    /// Regular expressions, and entries without any condition on the path. They are tried in order.
    Linear(Vec<Entry>),
}

impl Run {
    /// A run that begins with this entry.
    pub(super) fn new(entry: Entry) -> Run {
        let mut run = match &entry.conditions.path_kind {
            PathKind::Exact(_) => Run::Exact(BTreeMap::new()),
            PathKind::Prefix(_) => Run::Prefix(BTreeMap::new()),
            PathKind::Pattern(_) | PathKind::Any => return Run::Linear(vec![entry]),
        };
        run.push(entry);
        run
    }

    /// Whether the next entry can join the run without overtaking an earlier one.
    pub(super) fn can_append(&self, entry: &Entry) -> bool {
        match (self, &entry.conditions.path_kind) {
            (Run::Exact(_), PathKind::Exact(_)) | (Run::Linear(_), PathKind::Pattern(_) | PathKind::Any) => {
                true
            }

            // The lookup prefers the longer prefix. So if the run already has a shorter prefix of this path, this entry would
            // wrongly win over that earlier one.
            (Run::Prefix(run), PathKind::Prefix(path)) => {
                !ancestors(path).any(|ancestor| run.contains_key(ancestor))
            }
            _ => false,
        }
    }

    /// Adds an entry that can join the run.
    pub(super) fn push(&mut self, entry: Entry) {
        let entries = match (self, &entry.conditions.path_kind) {
            (Run::Exact(run), PathKind::Exact(path)) | (Run::Prefix(run), PathKind::Prefix(path)) => {
                run.entry(path.clone()).or_default()
            }
            (Run::Linear(run), _) => run,
            // `can_append` rules this out.
            (Run::Exact(_) | Run::Prefix(_), _) => return,
        };
        entries.push(entry);
    }

    /// The run as steps, which fall through if no entry matches.
    pub(super) fn steps(self) -> Vec<Step> {
        match self {
            Run::Exact(run) if run.len() > 1 => vec![Step::always(prefix_map(run, predicate::path_equals))],
            Run::Prefix(run) if run.len() > 1 => {
                vec![Step::always(prefix_map(run, predicate::path_has_prefix))]
            }
            Run::Exact(run) | Run::Prefix(run) => run.into_values().flatten().map(Entry::step).collect(),
            Run::Linear(entries) => entries.into_iter().map(Entry::step).collect(),
        }
    }
}

/// The ancestors of a path, from its parent to the root, which is empty.
pub(super) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(path.rsplit_once('/'), |(parent, _)| parent.rsplit_once('/'))
        .map(|(parent, _)| parent)
}

/// A run as a prefix map over `:path`. Envoy's map matches any string prefix, so `/a` would also match `/ab`. Therefore each
/// branch also tests `path_predicate`, which requires the path, or a segment of it, to end there.
fn prefix_map(
    run: BTreeMap<String, Vec<Entry>>,
    path_predicate: impl Fn(&str) -> predicate::Predicate,
) -> OnMatch {
    let mut branches = BTreeMap::new();
    for (path, entries) in run {
        let Some(then) = first_of(entries.into_iter().map(|entry| entry.without_path().step())) else {
            continue;
        };
        if path.is_empty() {
            // The root prefix matches every path, and needs no further test.
            branches.insert("/".to_owned(), then);
        } else if let Some(guarded) = first_of([Step { when: Some(path_predicate(&path)), then }]) {
            branches.insert(path, guarded);
        }
    }
    let tree =
        MatcherTree { input: Some(header(":path")), prefix_match_map: Some(MatchMap { map: branches }) };
    Matcher { on_no_match: None, matcher_type: Some(MatcherType::Tree(tree)) }.into()
}

impl Entry {
    /// The entry without its path condition.
    fn without_path(mut self) -> Entry {
        self.conditions.path_kind = PathKind::Any;
        self
    }
}
