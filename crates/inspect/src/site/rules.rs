//! The matches of an HTTPRoute's rules.

use serde_json::{Value, json};

use super::fields::Fields;
use super::settings::SitePath;

pub(super) const BACKENDS: &str = "/backendRefs";

pub(super) enum PathMatch<'m> {
    Prefix(SitePath),
    Exact(SitePath),
    Regex(&'m str),
}

impl PathMatch<'_> {
    pub(super) fn of(one: &Value) -> PathMatch<'_> {
        let value = one.text("/path/value").unwrap_or("/");
        match one.text("/path/type") {
            Some("Exact") => PathMatch::Exact(SitePath::of_match(value)),
            Some("RegularExpression") => PathMatch::Regex(value),
            _ => PathMatch::Prefix(SitePath::of_match(value)),
        }
    }
}

/// A rule's matches. One without any matches everything.
pub(super) fn matches(rule: &Value) -> Vec<Value> {
    match rule.items("/matches") {
        [] => vec![json!({})],
        matches => matches.to_vec(),
    }
}

/// The prefix of a match that has no other condition.
pub(super) fn plain_prefix(one: &Value) -> Option<SitePath> {
    match PathMatch::of(one) {
        PathMatch::Prefix(prefix) if one.keys("").all(|key| key == "path") => Some(prefix),
        _ => None,
    }
}

/// The prefix of a rule that matches nothing else.
pub(super) fn only_prefix(rule: &Value) -> Option<SitePath> {
    match matches(rule).as_slice() {
        [one] => plain_prefix(one),
        _ => None,
    }
}
