//! Compares the authorization rules that apply to a sample request in the old and the new configuration. The rules may
//! come from a policy or from annotations.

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
    /// Compares the sample's rule sets in order: the first old set with the first new set, and so on. A set that allows
    /// everyone is left out, because it is the same as having no set.
    pub(super) fn authorization(&mut self) {
        let as_written = self.treatments.map(rule_sets);
        if as_written.old == as_written.new {
            return;
        }

        let sets = as_written.map(|sets| {
            let normalized = sets.iter().map(|set| set.normalized());
            normalized.filter(|set| !allows_all(set)).collect::<Vec<_>>()
        });

        for index in 0..sets.old.len().max(sets.new.len()) {
            let pair = sets.map(|sets| sets.get(index));
            self.compare_protection(Some(ProtectionCategory::Authorization), |this| match pair.both() {
                Some(sets) => this.compare_rule_sets(sets),
                None => this.compare_described(ASPECT, &pair, |_, set| describe(set, None)),
            });
        }
    }

    /// States how a rule set that both sides have differs.
    fn compare_rule_sets(&mut self, sets: Both<&AuthorizationRules>) {
        if is_reordered(sets) {
            return;
        }

        let fields = self.field_lines(ASPECT, "", &sets);
        let words = sets.map_with_side(|side, set| describe(set, Some(sets.get(side.other()))));
        // Prefer the description in words. It leaves out the order of the rules and the GeoIP databases, so if only
        // those differ, show the raw fields instead.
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

/// The rule sets that apply to a sample. All of them must allow it.
fn rule_sets<'m>(treatment: &Treatment<'m>) -> Vec<&'m AuthorizationRules> {
    let mut sets = Vec::new();
    if let Some(listener) = treatment.listener
        && let Some(rule) = treatment.rule
    {
        for filter in listener.filter_chain(rule, None).rule {
            if let Filter::Authorization(set) | Filter::AddressFilter(set) = filter {
                sets.push(&**set);
            }
        }
    }
    if let Some(route) = treatment.l4_route
        && let Some(set) = route.authorization.as_deref()
    {
        sets.push(set);
    }
    sets
}

/// Whether the two sets differ only in the order of adjacent rules with the same action. The first matching rule
/// decides, so swapping such rules changes no decision.
fn is_reordered(sets: Both<&AuthorizationRules>) -> bool {
    // The pattern names every field, so that a new one does not compile until it is compared.
    let AuthorizationRules { rules: _, default_action, geo_ip } = sets.old;
    if *default_action != sets.new.default_action || *geo_ip != sets.new.geo_ip {
        return false;
    }

    let runs: Both<Vec<_>> =
        sets.map(|set| set.rules.chunk_by(|rule, next| rule.action == next.action).collect());
    runs.old.len() == runs.new.len()
        && runs.old.iter().zip(&runs.new).all(|(old, new)| has_same_rules(old, new))
}

/// Whether two lists have the same rules, in any order.
fn has_same_rules(one: &[AuthorizationRule], other: &[AuthorizationRule]) -> bool {
    other.iter().all(|rule| one.contains(rule)) && one.iter().all(|rule| other.contains(rule))
}

fn allows_all(set: &AuthorizationRules) -> bool {
    set.rules.is_empty() && set.default_action == AuthorizationAction::Allow
}

/// The rules in words, without the rules, networks and default action that `other` has too.
fn describe(set: &AuthorizationRules, other: Option<&AuthorizationRules>) -> String {
    let other_rules = other.map_or_default(|other| &other.rules[..]);
    let mut parts: Vec<String> =
        set.rules.iter().filter_map(|rule| describe_rule(rule, other_rules)).collect();
    if other.is_none_or(|other| other.default_action != set.default_action) {
        parts.push(format!("{} all others", verb(set.default_action)));
    }
    parts.join("; ")
}

/// Describes how a rule differs from the other side's rules (`others`). A client network is left out if the other side
/// has it in a rule that is otherwise the same. `None` if the other side has the whole rule, or all of its networks.
fn describe_rule(rule: &AuthorizationRule, others: &[AuthorizationRule]) -> Option<String> {
    if others.contains(rule) {
        return None;
    }

    let conditions = rule.other_conditions();
    let similar_rules = others.iter().filter(|other| {
        other.action == rule.action && other.methods == rule.methods && other.other_conditions() == conditions
    });
    let shared_networks: BTreeSet<_> = similar_rules
        .filter_map(|other| other.client_networks.as_ref())
        .flat_map(ClientNetworks::as_slice)
        .collect();
    let rule_networks = rule.client_networks.as_ref().map_or_default(ClientNetworks::as_slice);
    let networks: Vec<String> = rule_networks
        .iter()
        .filter(|network| !shared_networks.contains(network))
        .map(ToString::to_string)
        .collect();
    if networks.is_empty() && rule.client_networks.is_some() {
        return None;
    }

    let mut parts = vec![networks.join(", "), rule.methods.join(", ")];
    parts.extend(conditions.as_ref().and_then(conditions_json));
    parts.retain(|part| !part.is_empty());
    Some(format!("{} {}", verb(rule.action), parts.join(" with ")))
}

/// A rule's conditions as JSON, without its name and action. CEL expressions and headers may hold secrets, so they are
/// redacted.
fn conditions_json(conditions: &AuthorizationRule) -> Option<String> {
    let Value::Object(mut fields) = serde_json::to_value(conditions).ok()? else { return None };
    fields.remove("name");
    fields.remove("action");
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
