//! Replaces matches that Envoy cannot evaluate: those of a rule that it rejected (NACK), and those that a match tree
//! cannot express.
//!
//! Dropping such a match would let its requests fall through to a broader route, which may lack its protections. So
//! it is *widened* to a simpler match that covers at least the same requests, and responds 500.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::{
    Action, CallMatch, CookieMatch, Failure, FailureReason, HeaderMatch, Match, PathMatch, Pattern, Rule,
    RuleId, RuleOptions, ValueMatch,
};
use portcullis_routing::Ordered as RankedMatch;

use super::expression::literal_prefix;
use super::matching::regex_escape;

/// Bytes of a path's literal prefix that are kept: few enough for any limit on the size of regular expressions.
const PREFIX_BYTES: usize = 32;

/// A match that covers all requests of another, without its regular expressions or query parameters. Of a gRPC
/// match (`PathMatch::Call`), only exact service and method names are kept.
pub(crate) fn widened(matched: &Match) -> Match {
    let exact = |name: &Option<ValueMatch>| name.clone().filter(|name| matches!(name, ValueMatch::Exact(_)));
    let path = match &matched.path {
        PathMatch::Regex(pattern) => starting_with(&literal_prefix(pattern.as_str())),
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

fn starting_with(prefix: &str) -> PathMatch {
    let prefix = prefix.get(..PREFIX_BYTES).unwrap_or(prefix);
    let pattern = Pattern::new(&format!("{}.*", regex_escape(prefix))).ok().filter(|_| prefix.len() > 1);
    pattern.map_or_else(|| PathMatch::Prefix("".into()), PathMatch::Regex)
}

/// A rule with the same matches that responds 500.
pub(crate) fn as_failing_rule(rule: &Rule, message: Arc<str>) -> Rule {
    let failure = Failure { status: 500, reason: FailureReason::RuleInvalid, message };
    let options = rule
        .path_rank()
        .map(|rank| Arc::new(RuleOptions { path_rank: Some(rank.clone()), ..RuleOptions::default() }));
    Rule { filters: Vec::new(), action: Action::Fail(failure), options, ..rule.clone() }
}

/// The replacements for some matches of a virtual host: for each affected rule, its version that responds 500 and,
/// by match index, the widened matches. Matches are replaced after they are ordered, so each keeps its precedence.
pub(super) struct WidenedMatches<'r>(HashMap<&'r RuleId, (Arc<Rule>, Vec<Option<Match>>)>);

impl<'r> WidenedMatches<'r> {
    /// For the matches of these rules that `is_widened` selects.
    pub(super) fn new(
        rules: impl Iterator<Item = &'r Arc<Rule>>,
        is_widened: impl Fn(&Rule, &Match) -> bool,
    ) -> WidenedMatches<'r> {
        let affected = rules.filter(|rule| rule.matches.iter().any(|matched| is_widened(rule, matched)));
        let replaced = |rule: &'r Arc<Rule>| {
            let each = rule.matches.iter().map(|matched| is_widened(rule, matched).then(|| widened(matched)));
            (&rule.id, (Arc::new(as_failing_rule(rule, Arc::default())), each.collect()))
        };
        WidenedMatches(affected.map(replaced).collect())
    }

    /// A match, or its replacement.
    pub(super) fn apply<'a>(&'a self, ranked: RankedMatch<'a>) -> RankedMatch<'a> {
        let Some((rule, matches)) = self.0.get(&ranked.rule.id) else { return ranked };
        match matches.get(ranked.match_index) {
            Some(Some(matched)) => RankedMatch { rule, matched, ..ranked },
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
            ("(?i)/admin", None),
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
