//! Authorization rules, whether they come from a policy or from annotations.

use std::collections::BTreeSet;

use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, Filter, ProtectionCategory,
};
use serde_json::Value;

use super::{Both, Comparison};
use crate::credentials::REDACTED;
use crate::diff::treatment::Treatment;

const ASPECT: &str = "authorization";

impl Comparison<'_, '_> {
    pub(super) fn authorization(&mut self) {
        let written = self.treatments.map(rule_sets);
        if written.old == written.new {
            return;
        }
        let sets = written.map(|sets| {
            let normalized = sets.iter().map(|set| set.normalized());
            normalized.filter(|set| !allows_all(set)).collect::<Vec<_>>()
        });
        for index in 0..sets.old.len().max(sets.new.len()) {
            let pair = sets.map(|sets| sets.get(index));
            self.of_protection(Some(ProtectionCategory::Authorization), |this| match pair.both() {
                Some(sets) => this.edited_rules(sets),
                None => this.worded(ASPECT, &pair, |_, set| describe(set, None)),
            });
        }
    }

    fn edited_rules(&mut self, sets: Both<&AuthorizationRules>) {
        if is_reordered(sets) {
            return;
        }
        let fields = self.field_lines(ASPECT, "", &sets);
        let words = sets.map_with_side(|side, set| describe(set, Some(sets.get(side.other()))));
        // Words leave out the order of rules and the GeoIP databases.
        let lines = if words.old == words.new { fields } else { words.map(|words| vec![words.clone()]) };
        for (side, lines) in lines.sides() {
            for line in lines.iter().filter(|line| !line.is_empty()) {
                self.state(side, ASPECT, line.clone());
            }
        }
    }

    /// Whether a decision on either side depends on the client's address.
    pub(super) fn has_address_conditions(&self) -> bool {
        let sets = self.treatments.map(rule_sets);
        let mut rules = sets.old.iter().chain(&sets.new).flat_map(|set| &set.rules);
        rules.any(|rule| rule.client_networks.is_some() || !rule.locations.is_empty())
    }
}

/// All of them must allow a request.
fn rule_sets<'m>(treatment: &Treatment<'m>) -> Vec<&'m AuthorizationRules> {
    let served_by = treatment.listener.zip(treatment.rule);
    let chain = served_by.map(|(listener, rule)| listener.filter_chain(rule, None).rule).unwrap_or_default();
    let of_filters = chain.into_iter().filter_map(|filter| match filter {
        Filter::Authorization(set) | Filter::AddressFilter(set) => Some(&**set),
        _ => None,
    });
    of_filters.chain(treatment.l4_route.and_then(|route| route.authorization.as_deref())).collect()
}

/// Whether only neighbours with the same action have changed places, which changes no decision.
fn is_reordered(sets: Both<&AuthorizationRules>) -> bool {
    let runs: Both<Vec<_>> =
        sets.map(|set| set.rules.chunk_by(|one, next| one.action == next.action).collect());
    let includes =
        |run: &[AuthorizationRule], other: &[AuthorizationRule]| other.iter().all(|rule| run.contains(rule));
    let AuthorizationRules { rules: _, default_action, geo_ip } = sets.old;
    (default_action, geo_ip) == (&sets.new.default_action, &sets.new.geo_ip)
        && runs.old.len() == runs.new.len()
        && runs.old.iter().zip(&runs.new).all(|(old, new)| includes(old, new) && includes(new, old))
}

fn allows_all(set: &AuthorizationRules) -> bool {
    set.rules.is_empty() && set.default_action == AuthorizationAction::Allow
}

/// The rules in words, without the rules, networks and default action that `other` has too.
fn describe(set: &AuthorizationRules, other: Option<&AuthorizationRules>) -> String {
    let other_rules = other.map(|other| &other.rules[..]).unwrap_or_default();
    let mut parts: Vec<String> =
        set.rules.iter().filter_map(|rule| describe_rule(rule, other_rules)).collect();
    if other.is_none_or(|other| other.default_action != set.default_action) {
        parts.push(format!("{} all others", verb(set.default_action)));
    }
    parts.join("; ")
}

/// `None` if the other rules have all of it.
fn describe_rule(rule: &AuthorizationRule, others: &[AuthorizationRule]) -> Option<String> {
    if others.contains(rule) {
        return None;
    }
    let conditions = rule.other_conditions();
    let alike = others.iter().filter(|other| {
        other.action == rule.action && other.methods == rule.methods && other.other_conditions() == conditions
    });
    let kept: BTreeSet<_> =
        alike.flat_map(|other| &other.client_networks).flat_map(ClientNetworks::as_slice).collect();
    let all = rule.client_networks.iter().flat_map(ClientNetworks::as_slice);
    let networks: Vec<String> =
        all.filter(|network| !kept.contains(network)).map(ToString::to_string).collect();
    if networks.is_empty() && rule.client_networks.is_some() {
        return None;
    }
    let mut parts = vec![networks.join(", "), rule.methods.join(", ")];
    parts.extend(conditions.as_ref().and_then(conditions_json));
    parts.retain(|part| !part.is_empty());
    Some(format!("{} {}", verb(rule.action), parts.join(" with ")))
}

fn conditions_json(conditions: &AuthorizationRule) -> Option<String> {
    let Value::Object(mut fields) = serde_json::to_value(conditions).ok()? else { return None };
    fields.remove("name");
    fields.remove("action");
    // These may hold secrets.
    for name in ["cel", "headers"] {
        fields.entry(name).and_modify(|value| *value = REDACTED.into());
    }
    serde_json::to_string(&fields).ok()
}

fn verb(action: AuthorizationAction) -> &'static str {
    match action {
        AuthorizationAction::Allow => "allows",
        AuthorizationAction::Deny => "denies",
    }
}
