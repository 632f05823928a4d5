//! Path matches whose precedence in the Gateway API is that of nginx.
//!
//! There, every regular expression precedes every prefix, and the longer expression wins. So a prefix that has to win over an
//! expression becomes one, and an expression that is too short is padded.

use std::cmp::Reverse;
use std::sync::Arc;

use portcullis_model::{PathMatch, Route, Rule};
use serde_json::{Value, json};

/// It matches the empty text.
const PADDING: &str = "(?:)";

/// The rules of a host's routes with their paths, the highest precedence first. Those that can get no request are left out.
pub(super) fn ordered<'r>(routes: &[&'r Arc<Route>]) -> Vec<(&'r Rule, Value)> {
    let with_route = routes.iter().flat_map(|route| route.rules.iter().map(move |rule| (*route, &**rule)));
    let mut all: Vec<_> =
        with_route.filter_map(|(route, rule)| Some((route, rule, &rule.matches.first()?.path))).collect();
    all.sort_by_key(|(route, rule, _)| {
        (rule.path_rank().map(|rank| (Reverse(rank.length), &rank.source)), route.age, &route.origin)
    });
    let mut locations: Vec<(&PathMatch, Vec<&Rule>)> = Vec::new();
    for (_, rule, path) in all {
        match locations.iter_mut().find(|(other, _)| *other == path) {
            Some((_, rules))
                if rules
                    .iter()
                    .all(|other| other.id.route == rule.id.route && other.matches != rule.matches) =>
            {
                rules.push(rule);
            }
            Some(_) => {}
            None => locations.push((path, vec![rule])),
        }
    }
    let (mut lower, mut result) = (Vec::new(), Vec::new());
    for (path, rules) in locations.into_iter().rev() {
        let written = above(path, &mut lower);
        result.extend(rules.into_iter().rev().map(|rule| (rule, written.clone())));
    }
    result.reverse();
    result
}

/// A match that wins over the expressions in `lower`, each of which is its literal start and its length.
fn above(path: &PathMatch, lower: &mut Vec<(String, usize)>) -> Value {
    let mut expression = match path {
        PathMatch::Exact(text) => return json!({"type": "Exact", "value": text}),
        PathMatch::Prefix(text) => text.chars().map(escaped).collect::<String>() + "(?:/.*)?",
        PathMatch::Regex(pattern) => pattern.as_str().to_owned(),
        PathMatch::Call(_) => return Value::Null,
    };
    let start = literal_start(&expression);
    let overlapping = lower.iter().filter(|(other, _)| other.starts_with(&start) || start.starts_with(other));
    match (overlapping.map(|(_, length)| *length).max(), path) {
        (None, PathMatch::Prefix(text)) => {
            return json!({"type": "PathPrefix", "value": if text.is_empty() { "/" } else { text }});
        }
        (Some(length), _) => {
            let missing = (length + 1).saturating_sub(expression.len());
            expression += &PADDING.repeat(missing.div_ceil(PADDING.len()));
        }
        (None, _) => {}
    }
    lower.push((start, expression.len()));
    json!({"type": "RegularExpression", "value": expression})
}

fn escaped(character: char) -> String {
    if r"\.+*?()|[]{}^$".contains(character) { format!(r"\{character}") } else { character.into() }
}

/// In lower case. The expressions of Ingresses that have alternatives at their top level start with `.*`.
fn literal_start(expression: &str) -> String {
    let text = expression.strip_prefix("(?i)(?:").unwrap_or(expression);
    let mut start: String =
        text.chars().take_while(|c| c.is_ascii_alphanumeric() || "/-_".contains(*c)).collect();
    if text.get(start.len()..).is_some_and(|rest| rest.starts_with(['?', '*', '{'])) {
        start.pop();
    }
    start.to_ascii_lowercase()
}
