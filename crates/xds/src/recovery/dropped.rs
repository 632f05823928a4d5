//! Rules that Envoy rejected, and their replacements.

use std::sync::Arc;

use portcullis_model::{CallMatch, Match, PathMatch, Rule, ValueMatch};

use crate::routes::{as_failing_rule, path_regex_with_query, widened};

/// A rejected rule. It stays dropped until it changes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RejectedRule {
    /// The version that was rejected.
    pub(crate) rule: Arc<Rule>,
    /// What is served instead.
    pub(crate) replacement: Replacement,
    /// Envoy's error message.
    pub(crate) message: Arc<str>,
}

/// The replacements for a rejected rule, in the order in which they are tried.
///
/// Source: `docs/reference/semantics.md`, on failing closed: the requests of a dropped rule do not reach a broader route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replacement {
    /// Responds 500 for all its matches.
    Failing,
    /// Responds 500 for its matches, widened to have none of its regular expressions.
    Widened,
    /// The rule is left out. Never used for a protected rule.
    Nothing,
}

impl RejectedRule {
    pub(crate) fn new(rule: &Arc<Rule>, message: &Arc<str>) -> RejectedRule {
        RejectedRule {
            rule: Arc::clone(rule),
            replacement: Replacement::Failing,
            message: Arc::clone(message),
        }
    }

    /// The replacement to try if the current one is rejected too.
    pub(crate) fn next_replacement(&self) -> Option<Replacement> {
        match self.replacement {
            Replacement::Failing => Some(Replacement::Widened),
            Replacement::Widened if !self.rule.is_protected() => Some(Replacement::Nothing),
            Replacement::Widened | Replacement::Nothing => None,
        }
    }

    /// The replacement rule. The table widens its matches later, after ordering them.
    pub(crate) fn replacement_rule(&self) -> Option<Arc<Rule>> {
        let mut rule = as_failing_rule(&self.rule, Arc::clone(&self.message));
        match self.replacement {
            // For an unprotected rule, skip a match that would make the whole host respond 500 once widened.
            Replacement::Widened if !self.rule.is_protected() => {
                rule.matches.retain(|one| !widens_to_all(one));
            }
            Replacement::Failing | Replacement::Widened => {}
            Replacement::Nothing => rule.matches.clear(),
        }
        (!rule.matches.is_empty()).then(|| Arc::new(rule))
    }
}

/// Whether widening removes all conditions of a match. `PathMatch::Call` matches a gRPC service and method.
fn widens_to_all(conditions: &Match) -> bool {
    let wide = widened(conditions);
    let matches_all_paths = match &wide.path {
        PathMatch::Prefix(path) => matches!(&**path, "" | "/"),
        PathMatch::Call(call) => *call == CallMatch::default(),
        PathMatch::Exact(_) | PathMatch::Regex(_) => false,
    };
    matches_all_paths && wide.headers.is_empty() && wide != *conditions
}

/// The regular expressions of a match, both as written and as rewritten for match trees.
fn expressions(conditions: &Match) -> impl Iterator<Item = String> {
    let (path, grpc_names) = match &conditions.path {
        PathMatch::Regex(pattern) => (Some(pattern), [None, None]),
        PathMatch::Call(call) => (None, [call.service.as_ref(), call.method.as_ref()]),
        PathMatch::Exact(_) | PathMatch::Prefix(_) => (None, [None, None]),
    };
    let headers = conditions.headers.iter().map(|header| &header.value);
    let query = conditions.query.iter().map(|query| &query.value);
    let in_values =
        grpc_names.into_iter().flatten().chain(headers).chain(query).filter_map(|value| match value {
            ValueMatch::Regex(pattern) => Some(pattern),
            ValueMatch::Exact(_) => None,
        });
    let rewritten = path.and_then(|path| path_regex_with_query(path.as_str()));
    let original = path.into_iter().chain(in_values).map(|pattern| pattern.as_str().to_owned());
    original.chain(rewritten)
}

/// Whether an error message quotes one of the rule's regular expressions.
pub(crate) fn quotes_regex_of(error_message: &str, rule: &Rule) -> bool {
    rule.matches.iter().flat_map(expressions).any(|expression| error_message.contains(&expression))
}

/// Whether two rules of a route are equal apart from their position in it.
pub(crate) fn is_equivalent(one: &Arc<Rule>, other: &Arc<Rule>) -> bool {
    let key = |rule: &Rule| (rule.timeouts, rule.id.route.clone());
    Arc::ptr_eq(one, other)
        || (key(one) == key(other)
            && one.action == other.action
            && one.matches == other.matches
            && one.filters == other.filters
            && one.retry == other.retry)
}
