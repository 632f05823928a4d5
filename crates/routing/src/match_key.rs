//! Tells which route matches are equivalent, that is, have the same conditions. The checks for unreachable and
//! overlapping rules use this to find duplicates with a hash map.

use std::sync::Arc;

use portcullis_model::{Match, ValueMatch};

use crate::paths::PathKey;

/// A normalised match. Equivalent matches have equal keys.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct MatchKey {
    path: PathCondition,
    method: Option<Arc<str>>,
    /// Sorted, as are `cookies` and `query`, because the order of predicates makes no difference.
    headers: Vec<Predicate>,
    cookies: Vec<Predicate>,
    query: Vec<Predicate>,
}

/// The kind of a path match, with its canonical text.
#[derive(Clone, PartialEq, Eq, Hash)]
enum PathCondition {
    Exact(String),
    Pattern(String),
    Prefix(String),
    Call(String),
}

/// A condition on a header, cookie or query parameter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Predicate {
    name: String,
    is_regex: bool,
    value: String,
}

impl MatchKey {
    pub(crate) fn new(route_match: &Match) -> MatchKey {
        let path = match PathKey::new(&route_match.path) {
            PathKey::Exact(path) => PathCondition::Exact(path.into_owned()),
            PathKey::Pattern(pattern) => PathCondition::Pattern(pattern.as_str().to_owned()),
            PathKey::Prefix(path) => PathCondition::Prefix(path.into_owned()),
            PathKey::Call(call) => {
                // The debug format quotes both names, so different pairs of service and method give different texts.
                PathCondition::Call(format!("{:?}", (call_key(&call.service), call_key(&call.method))))
            }
        };

        let headers = route_match.headers.iter().map(|header| predicate(header.name.as_str(), &header.value));
        let cookies = route_match.cookies.iter().map(|cookie| predicate(&cookie.name, &cookie.value));
        let query = route_match.query.iter().map(|query| predicate(&query.name, &query.value));
        MatchKey {
            path,
            method: route_match.method.clone(),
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

fn predicate(name: &str, value: &ValueMatch) -> Predicate {
    let is_regex = matches!(value, ValueMatch::Regex(_));
    Predicate { name: name.to_owned(), is_regex, value: value.as_str().to_owned() }
}

fn sorted<I: Ord>(items: impl Iterator<Item = I>) -> Vec<I> {
    let mut items: Vec<_> = items.collect();
    items.sort();
    items
}
