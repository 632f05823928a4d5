//! Matches that no request reaches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_model::{Port, RuleId};
use portcullis_resolve::SHADOWED_RULE;
use portcullis_routing::shadowed;

use super::rules::TAKEN_BY_NAMESPACE_CODE;

/// A match is reported only if it is shadowed on every listener that its route is attached to, and no `known`
/// warning says that another namespace takes its requests.
pub(super) fn lint(ports: &[&Arc<Port>], known: &[Diagnostic]) -> Vec<Diagnostic> {
    let mut listeners: Vec<_> = ports.iter().flat_map(|port| &port.listeners).collect();
    listeners.sort_by_key(|listener| (listener.id.clone(), listener.port));
    listeners.dedup_by(|one, other| Arc::ptr_eq(one, other));
    let mut listener_counts: BTreeMap<&RuleId, usize> = BTreeMap::new();
    // By rule and match index: the number of listeners on which the match is shadowed, and a rule that shadows it.
    let mut found: BTreeMap<(RuleId, usize), (usize, RuleId)> = BTreeMap::new();
    for listener in &listeners {
        for rule in listener.routes.iter().flat_map(|route| &route.rules) {
            *listener_counts.entry(&rule.id).or_default() += 1;
        }
        // Resolution covers the ranked rules.
        for shadow in shadowed(listener).into_iter().filter(|shadow| shadow.rule.path_rank().is_none()) {
            let entry = found.entry((shadow.rule.id.clone(), shadow.match_index));
            entry.or_insert_with(|| (0, shadow.by.id.clone())).0 += 1;
        }
    }
    let everywhere =
        found.into_iter().filter(|((rule, _), (times, _))| listener_counts.get(rule) == Some(times));
    let is_loss =
        |found: &&Diagnostic| [SHADOWED_RULE.code, TAKEN_BY_NAMESPACE_CODE].contains(&found.rule.code);
    let reported: BTreeSet<_> =
        known.iter().filter(is_loss).map(|found| (&found.object, &found.path)).collect();
    let findings = everywhere.filter_map(|((rule, index), (_, by))| finding(&rule, index, &by));
    findings.filter(|found| !reported.contains(&(&found.object, &found.path))).collect()
}

fn finding(rule: &RuleId, match_index: usize, by: &RuleId) -> Option<Diagnostic> {
    let route = &rule.route;
    let kind = Kind::ALL.iter().copied().find(|kind| kind.as_str() == &*route.kind)?;
    let path = FieldPath::of("spec").field("rules").index(rule.index).field("matches").index(match_index);
    let message = format!("rule {} of {} shadows this match", by.index, by.route);
    let key = ObjectKey::new(kind, route.namespace.clone(), route.name.clone());
    Some(Diagnostic::new(SHADOWED_RULE, path, message).about(key))
}
