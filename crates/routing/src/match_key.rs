//! Tells which matches are equivalent.

use std::sync::Arc;

use portcullis_model::{Match, ValueMatch};

use crate::paths::PathKey;

/// A normalised match. Equivalent matches have equal keys.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct MatchKey {
    /// A number for the kind of path match, and its canonical text.
    path: (u8, String),
    method: Option<Arc<str>>,
    /// Sorted `(name, is_regex, value)` triples, as are `cookies` and `query`.
    headers: Vec<(String, bool, String)>,
    cookies: Vec<(String, bool, String)>,
    query: Vec<(String, bool, String)>,
}

impl MatchKey {
    pub(crate) fn new(matched: &Match) -> MatchKey {
        let path = match PathKey::new(&matched.path) {
            PathKey::Exact(path) => (0, path.into_owned()),
            PathKey::Pattern(pattern) => (1, pattern.as_str().to_owned()),
            PathKey::Prefix(path) => (2, path.into_owned()),
            PathKey::Call(call) => (3, format!("{:?}", (call_key(&call.service), call_key(&call.method)))),
        };
        let headers = matched.headers.iter().map(|header| predicate(header.name.as_str(), &header.value));
        let cookies = matched.cookies.iter().map(|cookie| predicate(&cookie.name, &cookie.value));
        let query = matched.query.iter().map(|query| predicate(&query.name, &query.value));
        MatchKey {
            path,
            method: matched.method.clone(),
            headers: sorted(headers),
            cookies: sorted(cookies),
            query: sorted(query),
        }
    }
}

/// A gRPC service or method match: whether it is a regular expression, and its value.
fn call_key(value: &Option<ValueMatch>) -> Option<(bool, &str)> {
    value.as_ref().map(|value| (matches!(value, ValueMatch::Regex(_)), value.as_str()))
}

fn predicate(name: &str, value: &ValueMatch) -> (String, bool, String) {
    match value {
        ValueMatch::Exact(text) => (name.to_owned(), false, text.as_ref().to_owned()),
        ValueMatch::Regex(pattern) => (name.to_owned(), true, pattern.as_str().to_owned()),
    }
}

fn sorted<I: Ord>(items: impl Iterator<Item = I>) -> Vec<I> {
    let mut items: Vec<_> = items.collect();
    items.sort();
    items
}
