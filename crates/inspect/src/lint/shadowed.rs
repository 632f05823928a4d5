//! Warns of route matches that no request can reach, because a rule with higher precedence matches all their requests.
//! Such a match is *shadowed*.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{Port, RuleId};
use portcullis_resolve::SHADOWED_RULE;
use portcullis_routing::shadowed;

use super::rules::TAKEN_BY_NAMESPACE_CODE;

/// How a match is shadowed.
struct Shadowing {
    /// The number of listeners on which the match is shadowed.
    listener_count: usize,
    /// The rule that shadows the match on the first of them.
    by: RuleId,
}

/// Reports each match that is shadowed on every listener that its route is attached to, unless one of the `existing`
/// diagnostics already says that it loses its requests.
pub(super) fn lint(ports: &[&Arc<Port>], existing: &[Diagnostic]) -> Vec<Diagnostic> {
    let mut listeners: Vec<_> = ports.iter().flat_map(|port| &port.listeners).collect();
    listeners.sort_by_key(|listener| (listener.id.clone(), listener.port));
    listeners.dedup_by(|one, other| Arc::ptr_eq(one, other));

    // For each rule, the number of listeners that it is attached to.
    let mut listener_counts: BTreeMap<&RuleId, usize> = BTreeMap::new();
    // The key is a rule and the index of its match.
    let mut shadowings: BTreeMap<(RuleId, usize), Shadowing> = BTreeMap::new();
    for listener in &listeners {
        for rule in listener.routes.iter().flat_map(|route| &route.rules) {
            *listener_counts.entry(&rule.id).or_default() += 1;
        }
        // Skip the rules of Ingresses (those with a `path_rank`). Their shadowing is reported when they are translated.
        for shadow in shadowed(listener).into_iter().filter(|shadow| shadow.rule.path_rank().is_none()) {
            let entry = shadowings.entry((shadow.rule.id.clone(), shadow.match_index));
            entry
                .or_insert_with(|| Shadowing { listener_count: 0, by: shadow.by.id.clone() })
                .listener_count += 1;
        }
    }

    let losses = existing
        .iter()
        .filter(|diagnostic| [SHADOWED_RULE.code, TAKEN_BY_NAMESPACE_CODE].contains(&diagnostic.rule.code));
    let reported: BTreeSet<_> = losses.map(|diagnostic| (&diagnostic.object, &diagnostic.path)).collect();

    let mut warnings = Vec::new();
    for ((rule, match_index), shadowing) in shadowings {
        let is_shadowed_everywhere = listener_counts.get(&rule) == Some(&shadowing.listener_count);
        if is_shadowed_everywhere
            && let Some(warning) = finding(&rule, match_index, &shadowing.by)
            && !reported.contains(&(&warning.object, &warning.path))
        {
            warnings.push(warning);
        }
    }
    warnings
}

fn finding(rule: &RuleId, match_index: usize, shadowing_rule: &RuleId) -> Option<Diagnostic> {
    let route = &rule.route;
    let kind = Kind::ALL.iter().copied().find(|kind| kind.as_str() == &*route.kind)?;
    let path = FieldPath::of("spec").field("rules").index(rule.index).field("matches").index(match_index);
    let message = format!("rule {} of {} shadows this match", shadowing_rule.index, shadowing_rule.route);
    let key = ObjectKey::new(kind, route.namespace.clone(), route.name.clone());
    Some(Diagnostic::new(SHADOWED_RULE, path, message).about(key))
}
