//! Replaces matches that Envoy cannot evaluate: those of a rule that it rejected (NACK), and those that a match tree
//! cannot express.
//!
//! Dropping such a match would let its requests fall through to a broader route, which may lack its protections. So
//! it is *widened* to a simpler match that covers at least the same requests, and responds 500. One that is no longer
//! confined to the path that it named is a catch-all, so that it closes no rule of another namespace.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::{
    Action, CallMatch, CatchAll, CookieMatch, Failure, FailureReason, HeaderMatch, Listener, Match,
    PathMatch, Pattern, Rule, RuleId, RuleOptions, ValueMatch,
};
use portcullis_routing::Ordered;

use super::expression::literal_prefix;
use super::matching::regex_escape;
use super::ranked::matches_all_paths;

/// Bytes of a path's literal prefix that are kept: few enough for any limit on the size of regular expressions.
const PREFIX_BYTES: usize = 32;

/// A match that covers all requests of another, without its regular expressions or query parameters. Of a gRPC
/// match (`PathMatch::Call`), only exact service and method names are kept.
pub(crate) fn widened(matched: &Match) -> Match {
    let exact = |name: &Option<ValueMatch>| name.clone().filter(|name| matches!(name, ValueMatch::Exact(_)));
    let path = match &matched.path {
        PathMatch::Regex(pattern) => widened_path(pattern.as_str()),
        PathMatch::Call(call) => {
            PathMatch::Call(CallMatch { service: exact(&call.service), method: exact(&call.method) })
        }
        path @ (PathMatch::Exact(_) | PathMatch::Prefix(_)) => path.clone(),
    };
    let value = |value: &ValueMatch| match value {
        ValueMatch::Exact(_) => Some(value.clone()),
        ValueMatch::Regex(_) => Pattern::new(".*").ok().map(ValueMatch::Regex),
    };
    let header =
        |header: &HeaderMatch| Some(HeaderMatch { name: header.name.clone(), value: value(&header.value)? });
    let cookie = |cookie: &CookieMatch| {
        Some(CookieMatch { name: Arc::clone(&cookie.name), value: value(&cookie.value)? })
    };
    let headers = matched.headers.iter().filter_map(header).collect();
    let cookies = matched.cookies.iter().filter_map(cookie).collect();
    Match { path, method: matched.method.clone(), headers, query: Vec::new(), cookies }
}

/// All paths that start with the literal text of an expression. Those of an Ingress ignore case.
fn widened_path(expression: &str) -> PathMatch {
    let (flags, rest) = expression.strip_prefix("(?i)").map_or(("", expression), |rest| ("(?i)", rest));
    let prefix = literal_prefix(rest);
    let prefix = prefix.get(..PREFIX_BYTES).unwrap_or(&prefix);
    let pattern =
        Pattern::new(&format!("{flags}{}.*", regex_escape(prefix))).ok().filter(|_| prefix.len() > 1);
    pattern.map_or_else(|| PathMatch::Prefix("".into()), PathMatch::Regex)
}

/// Whether a widened match still names the beginning of its path, and has lost nothing else.
fn stays_within_path(written: &Match, wide: &Match) -> bool {
    let keeps_conditions = *wide == Match { path: wide.path.clone(), ..written.clone() };
    keeps_conditions && (wide.path == written.path || !matches_all_paths(&wide.path))
}

/// A rule with the same matches that responds 500.
pub(crate) fn as_failing_rule(rule: &Rule, message: Arc<str>) -> Rule {
    let failure = Failure { status: 500, reason: FailureReason::RuleInvalid, message };
    let precedence = RuleOptions {
        path_rank: rule.path_rank().cloned(),
        catch_all: rule.catch_all(),
        ..RuleOptions::default()
    };
    let options = (precedence != RuleOptions::default()).then(|| Arc::new(precedence));
    Rule { filters: Vec::new(), action: Action::Fail(failure), options, ..rule.clone() }
}

/// The replacements for some matches of a virtual host: for each affected rule, its version that responds 500 and,
/// by match index, the widened matches. Matches are replaced after they are ordered, so each keeps its precedence.
pub(super) struct WidenedMatches<'r>(HashMap<&'r RuleId, (Arc<Rule>, Vec<Option<Match>>)>);

impl<'r> WidenedMatches<'r> {
    /// For the matches of these rules that `is_widened` selects.
    pub(super) fn new(
        listener: &Listener,
        rules: impl Iterator<Item = &'r Arc<Rule>>,
        is_widened: impl Fn(&Rule, &Match) -> bool,
    ) -> WidenedMatches<'r> {
        let affected = rules.filter(|rule| rule.matches.iter().any(|matched| is_widened(rule, matched)));
        let replaced = |rule: &'r Arc<Rule>| {
            let each = rule.matches.iter().map(|matched| is_widened(rule, matched).then(|| widened(matched)));
            let each: Vec<_> = each.collect();
            let mut failing = as_failing_rule(rule, Arc::default());
            let mut pairs =
                rule.matches.iter().zip(&each).filter_map(|(written, wide)| Some((written, wide.as_ref()?)));
            let owns_listener = rule.id.route.namespace == listener.id.owner.namespace;
            if !owns_listener && !pairs.all(|(written, wide)| stays_within_path(written, wide)) {
                Arc::make_mut(failing.options.get_or_insert_default()).catch_all = Some(CatchAll::Fallback);
            }
            (&rule.id, (Arc::new(failing), each))
        };
        WidenedMatches(affected.map(replaced).collect())
    }

    /// A match, or its replacement.
    pub(super) fn apply<'a>(&'a self, ranked: Ordered<'a>) -> Ordered<'a> {
        let Some((rule, matches)) = self.0.get(&ranked.rule.id) else { return ranked };
        match matches.get(ranked.match_index) {
            Some(Some(matched)) => Ordered { rule, matched, ..ranked },
            _ => ranked,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_widened_to_its_literal_prefix() {
        for (pattern, expected) in [
            ("/admin/[a-z]+", Some("/admin/.*")),
            ("^/a\\.b(x|y){40}$", Some("/a\\.b.*")),
            ("/admin|/api", Some("/a.*")),
            ("/admins?", Some("/admin.*")),
            ("(?i)/admin", Some("(?i)/admin.*")),
            ("(?i)(?:/team/.*+).*", Some("(?i)/team/.*")),
            ("(?i)(?:/[a-z]+).*", None),
            (".*\\.php", None),
        ] {
            let path = PathMatch::Regex(Pattern::new(pattern).unwrap());
            let path = widened(&Match {
                path,
                method: None,
                headers: Vec::new(),
                query: Vec::new(),
                cookies: Vec::new(),
            })
            .path;
            let regex = |text| PathMatch::Regex(Pattern::new(text).unwrap());
            assert_eq!(path, expected.map_or(PathMatch::Prefix("".into()), regex), "{pattern}");
        }
    }
}
