//! Routing rules that Envoy rejected, and what is served in their place.
//!
//! A rejected rule is *dropped* from its route table, so that the other rules can be served. But simply leaving it out
//! would send its requests to a broader rule, which may lack its access control. So it is replaced, normally by a rule with
//! the same matches that responds 500.
//!
//! Envoy may reject that replacement too, if a regular expression in a match is the cause. The matches are then *widened*:
//! their regular expressions are removed, so that they take at least the same requests. Only if that is rejected as well,
//! and the rule has no access control, is the rule left out without a replacement.

use std::sync::Arc;

use portcullis_model::{Filter, Match, PathMatch, Rule, ValueMatch};

use crate::filters::wasm;
use crate::routes::{RuleVersions, as_failing_rule, matches_all_paths, path_regex_with_query, widened};

/// A rejected rule. It is dropped on all listeners of its table, until it changes on one of them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RejectedRule {
    /// The rule as it was rejected. It may differ between the table's listeners, so it has a version for each.
    versions: RuleVersions,
    /// What is served instead.
    pub(crate) replacement: Replacement,
    /// Envoy's error message.
    pub(crate) message: Arc<str>,
}

/// The replacements for a rejected rule, in the order in which they are tried.
///
/// Source: `docs/reference/semantics.md`, on failing closed: the requests of a dropped rule should not reach a broader
/// route. So `Nothing`, which lets them, comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replacement {
    /// The rule is served without its Wasm modules that fail open. Used only if Envoy could not load one of those.
    WithoutOptionalWasm,
    /// The rule responds 500 for all its matches.
    Failing,
    /// The rule responds 500 for its matches, which are widened to have none of its regular expressions.
    Widened,
    /// The rule is left out. Never used for a rule with access control.
    Nothing,
}

impl RejectedRule {
    /// A rule that Envoy has just rejected with this message, with the first replacement to try.
    pub(crate) fn new(versions: RuleVersions, message: &Arc<str>) -> RejectedRule {
        let is_due_to_optional_wasm = versions
            .iter()
            .flat_map(|rule| &rule.filters)
            .any(|filter| is_optional_wasm(filter) && is_unloadable(filter, message));

        if is_due_to_optional_wasm {
            let message = format!("{message}; it is served without its failOpen modules").into();
            RejectedRule { versions, replacement: Replacement::WithoutOptionalWasm, message }
        } else {
            RejectedRule { versions, replacement: Replacement::Failing, message: Arc::clone(message) }
        }
    }

    /// Whether the `current` versions of the rule are the ones that were rejected, whichever listeners have them.
    pub(crate) fn is_unchanged(&self, current: &RuleVersions) -> bool {
        includes_all(&self.versions, current) && includes_all(current, &self.versions)
    }

    fn has_access_control(&self) -> bool {
        self.versions.iter().any(|rule| rule.has_access_control())
    }

    /// The replacement to try if the current one is rejected too. `None` if there is no other that is safe.
    pub(crate) fn next_replacement(&self) -> Option<Replacement> {
        match self.replacement {
            Replacement::WithoutOptionalWasm => Some(Replacement::Failing),
            Replacement::Failing => Some(Replacement::Widened),
            Replacement::Widened if !self.has_access_control() => Some(Replacement::Nothing),
            Replacement::Widened | Replacement::Nothing => None,
        }
    }

    /// The replacement rule. Its matches are not widened yet. The route table does that after it has ordered all matches, so
    /// that a widened match keeps the precedence of the original.
    pub(crate) fn replacement_rule(&self) -> RuleVersions {
        self.versions.filter_map(|rejected| self.replace(rejected))
    }

    /// The replacement for one version of the rule. `None` if it would match nothing, and so is left out.
    fn replace(&self, rejected: &Rule) -> Option<Rule> {
        // Most replacements start from a rule that responds 500. `WithoutOptionalWasm` starts from the rejected rule.
        let mut rule = as_failing_rule(rejected, Arc::clone(&self.message));
        match self.replacement {
            Replacement::WithoutOptionalWasm => {
                rule = rejected.clone();
                rule.filters.retain(|filter| !is_optional_wasm(filter));
            }
            // Once widened, a match may take every path, and would make the whole host respond 500. That is worth it only to
            // uphold access control. For other rules, such a match is left out.
            Replacement::Widened if !self.has_access_control() => {
                rule.matches.retain(|conditions| !widens_to_all(conditions));
            }
            Replacement::Failing | Replacement::Widened => {}
            Replacement::Nothing => rule.matches.clear(),
        }

        if rule.matches.is_empty() { None } else { Some(rule) }
    }
}

/// Whether each version in `subset` has an equivalent in `superset`.
fn includes_all(superset: &RuleVersions, subset: &RuleVersions) -> bool {
    subset.iter().all(|rule| superset.iter().any(|candidate| is_equivalent(rule, candidate)))
}

fn is_optional_wasm(filter: &Filter) -> bool {
    matches!(filter, Filter::Wasm(module) if module.fail_open)
}

/// Whether an error message says that the filter is a Wasm module that Envoy cannot load.
pub(crate) fn is_unloadable(filter: &Filter, error_message: &str) -> bool {
    matches!(filter, Filter::Wasm(module) if wasm::is_rejected(module, error_message))
}

/// Whether widening changes a match into one that takes every path, and has no conditions on headers or cookies.
fn widens_to_all(conditions: &Match) -> bool {
    let wide = widened(conditions);
    matches_all_paths(&wide.path) && wide.headers.is_empty() && wide.cookies.is_empty() && wide != *conditions
}

/// The regular expressions of a match, as Envoy might quote them in an error. A path's expression is listed twice: as
/// written, and as we rewrite it for the match trees of large virtual hosts.
fn expressions(conditions: &Match) -> Vec<String> {
    let mut expressions = Vec::new();
    let mut values: Vec<&ValueMatch> = Vec::new();
    match &conditions.path {
        PathMatch::Regex(pattern) => {
            expressions.push(pattern.as_str().to_owned());
            expressions.extend(path_regex_with_query(pattern.as_str()));
        }
        // This matches a gRPC service and method.
        PathMatch::Call(call) => {
            values.extend(&call.service);
            values.extend(&call.method);
        }
        PathMatch::Exact(_) | PathMatch::Prefix(_) => {}
    }

    values.extend(conditions.headers.iter().map(|header| &header.value));
    values.extend(conditions.query.iter().map(|query| &query.value));
    values.extend(conditions.cookies.iter().map(|cookie| &cookie.value));
    for value in values {
        if let ValueMatch::Regex(pattern) = value {
            expressions.push(pattern.as_str().to_owned());
        }
    }
    expressions
}

/// Whether an error message quotes one of the rule's regular expressions.
pub(crate) fn quotes_regex_of(error_message: &str, rule: &Rule) -> bool {
    rule.matches.iter().flat_map(expressions).any(|expression| error_message.contains(&expression))
}

/// Whether two rules of a route are equal apart from their position in it.
pub(crate) fn is_equivalent(first: &Arc<Rule>, second: &Arc<Rule>) -> bool {
    Arc::ptr_eq(first, second)
        || (first.id.route == second.id.route
            && first.timeouts == second.timeouts
            && first.action == second.action
            && first.matches == second.matches
            && first.filters == second.filters
            && first.retry == second.retry
            && first.options == second.options)
}
