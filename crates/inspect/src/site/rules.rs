//! The matches and filters of an HTTPRoute's rules.

use serde_json::{Value, json};

use super::fields::Fields;
use super::manifest::RULES;
use super::settings::SitePath;

pub(super) const BACKENDS: &str = "/backendRefs";
pub(super) const FILTERS: &str = "/filters";

pub(super) enum PathMatch<'m> {
    Prefix(SitePath),
    Exact(SitePath),
    Regex(&'m str),
}

impl PathMatch<'_> {
    pub(super) fn read(one: &Value) -> PathMatch<'_> {
        let value = one.text("/path/value").unwrap_or("/");
        match one.text("/path/type") {
            Some("Exact") => PathMatch::Exact(SitePath::from_match(value)),
            Some("RegularExpression") => PathMatch::Regex(value),
            _ => PathMatch::Prefix(SitePath::from_match(value)),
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
    match PathMatch::read(one) {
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

/// A kind of filter that changes headers. A rule has at most one of each.
#[derive(Clone, Copy)]
pub(super) struct HeaderFilter {
    kind: &'static str,
    field: &'static str,
}

impl HeaderFilter {
    pub(super) const REQUEST: HeaderFilter =
        HeaderFilter { kind: "RequestHeaderModifier", field: "/requestHeaderModifier" };
    pub(super) const RESPONSE: HeaderFilter =
        HeaderFilter { kind: "ResponseHeaderModifier", field: "/responseHeaderModifier" };

    /// Its `set`, `add` and `remove` in a rule.
    pub(super) fn of(self, rule: &Value) -> &Value {
        rule.items(FILTERS).iter().find_map(|filter| filter.pointer(self.field)).unwrap_or(&Value::Null)
    }

    /// Changes those. The rule has the filter only while any is left.
    pub(super) fn update(self, rule: &mut Value, change: impl FnOnce(&mut Value)) {
        let mut modifier = self.of(rule).clone();
        change(&mut modifier);
        if modifier == *self.of(rule) {
            return;
        }
        if modifier.keys("").next().is_none() {
            return rule.remove_items(FILTERS, |filter| filter.has(self.field));
        }
        let mut filter = json!({"type": self.kind});
        filter.set(self.field, modifier);
        match rule.items(FILTERS).iter().position(|filter| filter.has(self.field)) {
            Some(index) => rule.set(&format!("{FILTERS}/{index}"), filter),
            None => rule.push(FILTERS, filter),
        }
    }
}

pub(super) fn rules_mut(route: &mut Value) -> impl Iterator<Item = &mut Value> {
    route.pointer_mut(RULES).and_then(Value::as_array_mut).into_iter().flatten()
}

/// The rules of a route that have backends.
pub(super) fn forwarding_mut(route: &mut Value) -> impl Iterator<Item = &mut Value> {
    rules_mut(route).filter(|rule| !rule.items(BACKENDS).is_empty())
}
