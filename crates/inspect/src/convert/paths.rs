//! Writes path matches so that their precedence in an HTTPRoute is the one that they have in nginx.
//!
//! nginx tries the longest path first, whether it is a prefix or a regular expression. In an HTTPRoute, every regular
//! expression precedes every prefix, and the longer expression wins. So a prefix that has to win over an expression is
//! written as an expression, and an expression that is too short to win is padded.
//!
//! Among the rules for one path, precedence is raised in a second way: by an extra header match (`OrderedRule::padding`).

use std::cmp::Reverse;
use std::sync::Arc;

use portcullis_model::{PathMatch, Route, Rule};
use serde_json::{Value, json};

/// An expression that matches the empty text. Appending it makes an expression longer without changing its meaning.
const PADDING: &str = "(?:)";

/// A rule of an Ingress, with the matches that give the rule the same precedence in an HTTPRoute.
pub(super) struct OrderedRule<'r> {
    pub(super) rule: &'r Rule,
    /// The `path` of each of the converted rule's matches.
    pub(super) path: Value,
    /// Header matches that only raise the rule's precedence: all of its requests meet them anyway.
    pub(super) padding: Vec<Value>,
}

/// The rules for one path.
struct Location<'r> {
    path: &'r PathMatch,
    rules: Vec<&'r Rule>,
}

/// What decides the precedence of a regular expression.
struct Expression {
    /// The literal text with which the expression starts. If neither of two such texts is a prefix of the other, the two
    /// expressions never match the same path, and their precedence does not matter.
    start: String,
    /// The length of the expression as written, including any padding.
    length: usize,
}

impl Location<'_> {
    /// Whether `rule` can still get requests if it comes after the rules that this location already has.
    ///
    /// A path belongs to the first Ingress that has it, so `rule` must be of the same Ingress as the earlier rules. Its
    /// conditions must also differ from those of each earlier rule, as they do for a canary.
    fn can_be_reached(&self, rule: &Rule) -> bool {
        self.rules.iter().all(|other| other.id.route == rule.id.route && other.matches != rule.matches)
    }
}

/// The rules of a host's routes with their path matches, the highest precedence first.
///
/// Rules that can get no request are left out.
pub(super) fn ordered<'r>(routes: &[&'r Arc<Route>]) -> Vec<OrderedRule<'r>> {
    // Work upwards from the lowest precedence, because each path is padded to win over the paths below it.
    // `lower_expressions` holds the regular expressions written so far.
    let mut lower_expressions = Vec::new();
    let mut result = Vec::new();
    for Location { path, rules } in locations(routes).into_iter().rev() {
        let path_match = match_above(path, &mut lower_expressions);
        let mut most_headers_below = 0;
        for rule in rules.into_iter().rev() {
            let header_count = rule.matches.first().map_or(0, |first_match| first_match.headers.len());
            let has_cookies = rule.matches.iter().all(|route_match| !route_match.cookies.is_empty());
            let mut padding = Vec::new();
            // In an HTTPRoute, the number of header matches counts before cookie matches do. But the rule for a canary's
            // session cookie must win over the rule for the canary's header. So the cookie rule gets an extra header
            // match, which every request with a cookie meets.
            if has_cookies && header_count < most_headers_below {
                padding.push(json!({"name": "cookie", "type": "RegularExpression", "value": ".+"}));
            }

            most_headers_below = most_headers_below.max(header_count);
            result.push(OrderedRule { rule, path: path_match.clone(), padding });
        }
    }

    result.reverse();
    result
}

/// Groups the rules of `routes` by path, the highest precedence first. Rules that can get no request are left out.
fn locations<'r>(routes: &[&'r Arc<Route>]) -> Vec<Location<'r>> {
    let mut rules: Vec<(&Arc<Route>, &Rule)> = Vec::new();
    for &route in routes {
        rules.extend(route.rules.iter().map(|rule| (route, &**rule)));
    }

    // The longest path wins, and for equal paths the oldest Ingress.
    rules.sort_by_key(|&(route, rule)| {
        let rank = rule.path_rank().map(|rank| (Reverse(rank.length), &rank.source));
        (rank, route.age, &route.origin)
    });
    let mut locations: Vec<Location<'r>> = Vec::new();
    for (_, rule) in rules {
        let Some(path) = rule.matches.first().map(|first| &first.path) else { continue };
        match locations.iter_mut().find(|location| location.path == path) {
            Some(location) if location.can_be_reached(rule) => location.rules.push(rule),
            Some(_) => {}
            None => locations.push(Location { path, rules: vec![rule] }),
        }
    }
    locations
}

/// Writes `path` as a match that wins over the expressions in `lower_expressions`.
///
/// If the result is a regular expression, it is added to `lower_expressions`.
fn match_above(path: &PathMatch, lower_expressions: &mut Vec<Expression>) -> Value {
    let mut expression = match path {
        PathMatch::Exact(text) => return json!({"type": "Exact", "value": text}),
        PathMatch::Prefix(text) => text.chars().map(escaped).collect::<String>() + "(?:/.*)?",
        PathMatch::Regex(pattern) => pattern.as_str().to_owned(),
        // Only GRPCRoutes match on a gRPC call, so an Ingress never has this.
        PathMatch::Call(_) => return Value::Null,
    };

    let start = literal_start(&expression);
    let overlapping = lower_expressions
        .iter()
        .filter(|other| other.start.starts_with(&start) || start.starts_with(&other.start));

    // If a lower expression may match the same requests, pad this one until it is the longest. Otherwise a prefix has no
    // expression to win over, and stays a prefix.
    if let Some(longest) = overlapping.map(|other| other.length).max() {
        let missing_length = (longest + 1).saturating_sub(expression.len());
        expression += &PADDING.repeat(missing_length.div_ceil(PADDING.len()));
    } else if let PathMatch::Prefix(text) = path {
        return json!({"type": "PathPrefix", "value": if text.is_empty() { "/" } else { text }});
    }

    lower_expressions.push(Expression { start, length: expression.len() });
    json!({"type": "RegularExpression", "value": expression})
}

/// The regular expression that matches just this character.
fn escaped(character: char) -> String {
    if r"\.+*?()|[]{}^$".contains(character) { format!(r"\{character}") } else { character.into() }
}

/// The literal text, in lower case, with which every match of `expression` starts.
///
/// Top-level alternatives, as in `/a|/b`, need no handling here. If an Ingress's path has them, its resolved expression
/// starts with `.*`, so the result is empty.
fn literal_start(expression: &str) -> String {
    // A case-insensitive path is wrapped in `(?i)(?:...)`.
    let text = expression.strip_prefix("(?i)(?:").unwrap_or(expression);
    let mut start: String =
        text.chars().take_while(|c| c.is_ascii_alphanumeric() || "/-_".contains(*c)).collect();

    // These quantifiers make the last character optional.
    if text.get(start.len()..).is_some_and(|rest| rest.starts_with(['?', '*', '{'])) {
        start.pop();
    }
    start.to_ascii_lowercase()
}
