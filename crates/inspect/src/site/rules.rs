//! Helpers for reading and editing the matches and filters of an HTTPRoute's rules, which `portcullis site` keeps as
//! plain JSON.

use serde_json::{Value, json};

use super::fields::Fields;
use super::manifest::RULES;
use super::settings::SitePath;

pub(super) const BACKENDS: &str = "/backendRefs";
pub(super) const FILTERS: &str = "/filters";

/// How one of a rule's `matches` compares the path.
pub(super) enum PathMatch<'m> {
    Prefix(SitePath),
    Exact(SitePath),
    Regex(&'m str),
}

impl PathMatch<'_> {
    /// Reads one of a rule's `matches`. Without a path, it matches the prefix `/`.
    pub(super) fn read(route_match: &Value) -> PathMatch<'_> {
        let value = route_match.text("/path/value").unwrap_or("/");
        match route_match.text("/path/type") {
            Some("Exact") => PathMatch::Exact(SitePath::from_match(value)),
            Some("RegularExpression") => PathMatch::Regex(value),
            _ => PathMatch::Prefix(SitePath::from_match(value)),
        }
    }
}

/// A rule's matches. A rule without any gets one empty match, which matches everything.
pub(super) fn matches(rule: &Value) -> Vec<Value> {
    match rule.items("/matches") {
        [] => vec![json!({})],
        matches => matches.to_vec(),
    }
}

/// The path prefix of a match. `None` if the match is of another type, or has a further condition.
pub(super) fn plain_prefix(route_match: &Value) -> Option<SitePath> {
    match PathMatch::read(route_match) {
        PathMatch::Prefix(prefix) if route_match.keys("").all(|key| key == "path") => Some(prefix),
        _ => None,
    }
}

/// The path prefix of a rule. `None` unless the rule has just one match, with only a prefix.
pub(super) fn only_prefix(rule: &Value) -> Option<SitePath> {
    match matches(rule).as_slice() {
        [route_match] => plain_prefix(route_match),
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

    /// The `set`, `add` and `remove` of this filter in a rule. Null if the rule lacks the filter.
    pub(super) fn modifier(self, rule: &Value) -> &Value {
        rule.items(FILTERS).iter().find_map(|filter| filter.pointer(self.field)).unwrap_or(&Value::Null)
    }

    /// Changes the modifier of this filter in a rule. The filter is added when needed, and removed when it becomes empty.
    pub(super) fn update(self, rule: &mut Value, change: impl FnOnce(&mut Value)) {
        let mut modifier = self.modifier(rule).clone();
        change(&mut modifier);
        if modifier == *self.modifier(rule) {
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

/// The rules of a route, for changing them.
pub(super) fn rules_mut(route: &mut Value) -> impl Iterator<Item = &mut Value> {
    route.pointer_mut(RULES).and_then(Value::as_array_mut).into_iter().flatten()
}

/// The rules of a route that have backends.
pub(super) fn forwarding_mut(route: &mut Value) -> impl Iterator<Item = &mut Value> {
    rules_mut(route).filter(|rule| !rule.items(BACKENDS).is_empty())
}
