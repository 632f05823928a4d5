//! Replaces matches that Envoy cannot evaluate: those of a rule that it rejected (NACK), and those that a match tree
//! cannot express.
//!
//! Dropping such a match would let its requests fall through to a broader route, which may lack its authentication. So it
//! is *widened*: replaced by a simpler match that takes at least the same requests, and responds 500.
//!
//! A widened match normally keeps the precedence of its original. But it may take far more requests than the original, and
//! would then fail requests that belong to other namespaces. To prevent that, its rule is *demoted*: marked as a catch-all,
//! which is tried after the rules of other namespaces. Within its own namespace, even a demoted rule keeps its precedence.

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

/// How many bytes of a path's literal prefix are kept. Envoy may have rejected the original expression for its size, so the
/// replacement must be small enough for any limit on that.
const PREFIX_BYTES: usize = 32;

/// A match that covers all requests of another, without its regular expressions or query parameters. Of a gRPC
/// match (`PathMatch::Call`), only exact service and method names are kept.
pub(crate) fn widened(original: &Match) -> Match {
    let if_exact =
        |name: &Option<ValueMatch>| name.clone().filter(|name| matches!(name, ValueMatch::Exact(_)));
    let path = match &original.path {
        PathMatch::Regex(pattern) => widened_path(pattern.as_str()),
        PathMatch::Call(call) => {
            PathMatch::Call(CallMatch { service: if_exact(&call.service), method: if_exact(&call.method) })
        }
        path @ (PathMatch::Exact(_) | PathMatch::Prefix(_)) => path.clone(),
    };

    let headers = original.headers.iter().filter_map(|header| {
        Some(HeaderMatch { name: header.name.clone(), value: widened_value(&header.value)? })
    });
    let cookies = original.cookies.iter().filter_map(|cookie| {
        Some(CookieMatch { name: Arc::clone(&cookie.name), value: widened_value(&cookie.value)? })
    });
    Match {
        path,
        method: original.method.clone(),
        headers: headers.collect(),
        query: Vec::new(),
        cookies: cookies.collect(),
    }
}

/// An exact value as it is, and a regular expression as one for any value.
fn widened_value(value: &ValueMatch) -> Option<ValueMatch> {
    match value {
        ValueMatch::Exact(_) => Some(value.clone()),
        ValueMatch::Regex(_) => Pattern::new(".*").ok().map(ValueMatch::Regex),
    }
}

/// A match for all paths that start with the literal text of an expression. If the expression ignores case, as an
/// Ingress's does, so does the result.
fn widened_path(expression: &str) -> PathMatch {
    let (flags, rest) = match expression.strip_prefix("(?i)") {
        Some(rest) => ("(?i)", rest),
        None => ("", expression),
    };
    let whole_prefix = literal_prefix(rest);
    let prefix = whole_prefix.get(..PREFIX_BYTES).unwrap_or(&whole_prefix);

    // A prefix of at most the leading slash says nothing about the path.
    if prefix.len() > 1
        && let Ok(pattern) = Pattern::new(&format!("{flags}{}.*", regex_escape(prefix)))
    {
        return PathMatch::Regex(pattern);
    }
    PathMatch::Prefix("".into())
}

/// Whether the widened match `wide` is still *confined* to about the requests that its author named in `written`, so that
/// its rule need not be demoted. That takes two things: no condition other than the path was loosened, and the path was not
/// widened to all paths.
fn is_confined(written: &Match, wide: &Match) -> bool {
    let written_with_wide_path = Match { path: wide.path.clone(), ..written.clone() };
    let is_equal_except_for_path = *wide == written_with_wide_path;
    let is_widened_to_all_paths = wide.path != written.path && matches_all_paths(&wide.path);
    is_equal_except_for_path && !is_widened_to_all_paths
}

/// A rule with the same matches and the same precedence that responds 500. `message` describes the failure. Envoy's routes
/// use only the status, so the message may be empty.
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

/// The replacements for the widened matches of a virtual host, by rule. The caller sorts the original matches first, and
/// then calls `apply` on each. So a replacement has its original's precedence, unless it is demoted, which moves it behind
/// the rules of other namespaces.
pub(super) struct WidenedMatches<'r>(HashMap<&'r RuleId, WidenedRule>);

/// What stands in for the widened matches of one rule.
struct WidenedRule {
    /// The rule's version that responds 500.
    failing: Arc<Rule>,
    /// The widened version of each of the rule's matches, by index. `None` for a match that stays as it is.
    matches: Vec<Option<Match>>,
}

impl WidenedRule {
    fn new(rule: &Rule, listener: &Listener, is_widened: impl Fn(&Rule, &Match) -> bool) -> WidenedRule {
        let matches: Vec<_> =
            rule.matches.iter().map(|matched| is_widened(rule, matched).then(|| widened(matched))).collect();
        let no_message = Arc::default();
        let mut failing = as_failing_rule(rule, no_message);

        // One match that is not confined demotes all the rule's widened matches. But a rule from the namespace that owns the
        // listener is trusted with all of that listener's requests, and so is never demoted.
        let owns_listener = rule.id.route.namespace == listener.id.owner.namespace;
        let is_too_broad = |(written, wide): (&Match, &Option<Match>)| {
            wide.as_ref().is_some_and(|wide| !is_confined(written, wide))
        };
        if !owns_listener && rule.matches.iter().zip(&matches).any(is_too_broad) {
            Arc::make_mut(failing.options.get_or_insert_default()).catch_all = Some(CatchAll::Fallback);
        }
        WidenedRule { failing: Arc::new(failing), matches }
    }
}

impl<'r> WidenedMatches<'r> {
    /// The replacements for those matches of `rules` that `is_widened` selects.
    pub(super) fn new(
        listener: &Listener,
        rules: impl Iterator<Item = &'r Arc<Rule>>,
        is_widened: impl Fn(&Rule, &Match) -> bool,
    ) -> WidenedMatches<'r> {
        let mut by_rule = HashMap::new();
        for rule in rules {
            if rule.matches.iter().any(|matched| is_widened(rule, matched)) {
                by_rule.insert(&rule.id, WidenedRule::new(rule, listener, &is_widened));
            }
        }
        WidenedMatches(by_rule)
    }

    /// A match's replacement if it is widened, and otherwise the match itself.
    pub(super) fn apply<'a>(&'a self, ranked: Ordered<'a>) -> Ordered<'a> {
        let Some(WidenedRule { failing, matches }) = self.0.get(&ranked.rule.id) else { return ranked };
        match matches.get(ranked.match_index) {
            Some(Some(matched)) => Ordered { rule: failing, matched, ..ranked },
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
