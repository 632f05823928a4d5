//! Rules that Envoy rejected, and their replacements.

use std::sync::Arc;

use portcullis_model::{Filter, Match, PathMatch, Rule, ValueMatch};

use crate::filters::wasm;
use crate::routes::{RuleVersions, as_failing_rule, matches_all_paths, path_regex_with_query, widened};

/// A rejected rule. It is dropped on all listeners of its table, until it changes on one of them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RejectedRule {
    /// The versions that were rejected.
    versions: RuleVersions,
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
    /// Serves without its Wasm modules that fail open. Only if Envoy could not load one of those.
    WithoutOptionalWasm,
    /// Responds 500 for all its matches.
    Failing,
    /// Responds 500 for its matches, widened to have none of its regular expressions.
    Widened,
    /// The rule is left out. Never used for a rule with access control.
    Nothing,
}

impl RejectedRule {
    pub(crate) fn new(versions: RuleVersions, message: &Arc<str>) -> RejectedRule {
        let is_cause = |filter: &Filter| is_optional_wasm(filter) && is_unloadable(filter, message);
        let (replacement, message) = match versions.iter().flat_map(|rule| &rule.filters).any(is_cause) {
            true => (
                Replacement::WithoutOptionalWasm,
                format!("{message}; it is served without its failOpen modules").into(),
            ),
            false => (Replacement::Failing, Arc::clone(message)),
        };
        RejectedRule { versions, replacement, message }
    }

    /// Whether these are the versions that were rejected, whichever listeners have them.
    pub(crate) fn is_unchanged(&self, current: &RuleVersions) -> bool {
        let includes = |all: &RuleVersions, part: &RuleVersions| {
            part.iter().all(|rule| all.iter().any(|other| is_equivalent(rule, other)))
        };
        includes(&self.versions, current) && includes(current, &self.versions)
    }

    fn has_access_control(&self) -> bool {
        self.versions.iter().any(|rule| rule.has_access_control())
    }

    /// The replacement to try if the current one is rejected too.
    pub(crate) fn next_replacement(&self) -> Option<Replacement> {
        match self.replacement {
            Replacement::WithoutOptionalWasm => Some(Replacement::Failing),
            Replacement::Failing => Some(Replacement::Widened),
            Replacement::Widened if !self.has_access_control() => Some(Replacement::Nothing),
            Replacement::Widened | Replacement::Nothing => None,
        }
    }

    /// The replacement rule. The table widens its matches later, after ordering them.
    pub(crate) fn replacement_rule(&self) -> RuleVersions {
        self.versions.filter_map(|rejected| self.replace(rejected))
    }

    fn replace(&self, rejected: &Rule) -> Option<Rule> {
        let mut rule = as_failing_rule(rejected, Arc::clone(&self.message));
        match self.replacement {
            Replacement::WithoutOptionalWasm => {
                rule = rejected.clone();
                rule.filters.retain(|filter| !is_optional_wasm(filter));
            }
            // Without access control, skip a match that would make the whole host respond 500 once widened.
            Replacement::Widened if !self.has_access_control() => {
                rule.matches.retain(|one| !widens_to_all(one));
            }
            Replacement::Failing | Replacement::Widened => {}
            Replacement::Nothing => rule.matches.clear(),
        }
        (!rule.matches.is_empty()).then_some(rule)
    }
}

fn is_optional_wasm(filter: &Filter) -> bool {
    matches!(filter, Filter::Wasm(module) if module.fail_open)
}

/// Whether an error message says that the filter is a Wasm module that Envoy cannot load.
pub(crate) fn is_unloadable(filter: &Filter, error_message: &str) -> bool {
    matches!(filter, Filter::Wasm(module) if wasm::is_rejected(module, error_message))
}

/// Whether widening removes all conditions of a match. `PathMatch::Call` matches a gRPC service and method.
fn widens_to_all(conditions: &Match) -> bool {
    let wide = widened(conditions);
    matches_all_paths(&wide.path) && wide.headers.is_empty() && wide.cookies.is_empty() && wide != *conditions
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
    let cookies = conditions.cookies.iter().map(|cookie| &cookie.value);
    let in_values =
        grpc_names.into_iter().flatten().chain(headers).chain(query).chain(cookies).filter_map(|value| {
            match value {
                ValueMatch::Regex(pattern) => Some(pattern),
                ValueMatch::Exact(_) => None,
            }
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
            && one.retry == other.retry
            && one.options == other.options)
}
