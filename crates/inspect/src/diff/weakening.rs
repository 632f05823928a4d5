//! The protections that a request loses. The model decides that; this finds what a denial was an exception from.

use portcullis_model::{Action, Listener, ProtectionCategory, ProtectionComparer, ProtectionLoss, Rule};

use super::Both;
use super::treatment::Treatment;

/// Finds the categories of protection that are lost, or have become weaker.
#[derive(Default)]
pub(super) struct Weakenings {
    comparer: ProtectionComparer,
}

impl Weakenings {
    pub(super) fn loss(&mut self, Both { old, new }: &Both<Treatment<'_>>) -> ProtectionLoss {
        let mut loss = self.comparer.compare(&old.protections, &new.protections);
        loss.lost.extend(lost_while_failing(old, new));
        loss.lost.sort();
        loss.lost.dedup();
        let is_denial_replaced = new.is_allowed()
            && old.protections.has(ProtectionCategory::Denial)
            && !loss.lost.contains(&ProtectionCategory::Denial);
        if is_denial_replaced && let Some(usual) = rule_without_denial(old, new) {
            let mut denial = old.protections.clone();
            denial.set_exception_from(usual);
            return self.comparer.compare(&denial, &new.protections);
        }
        loss
    }
}

/// What policies no longer configure, if a side has no filters because its rule fails, as without a backend. The edit that
/// mends the rule would otherwise open it unnoticed.
fn lost_while_failing(old: &Treatment<'_>, new: &Treatment<'_>) -> Vec<ProtectionCategory> {
    let Some((old_rule, new_rule)) = old.rule.zip(new.rule) else { return Vec::new() };
    let may_serve = new.has_broken_rule() || !new_rule.backends().is_empty();
    if !(may_serve && (old.has_broken_rule() || new.has_broken_rule())) {
        return Vec::new();
    }
    let kept = &new_rule.configured_categories() | &new.protections.categories();
    old_rule.configured_categories().difference(&kept).copied().collect()
}

/// The old version of the rule that now gets a denied request, if the denial itself is not that version.
fn rule_without_denial<'e>(old: &Treatment<'e>, new: &Treatment<'e>) -> Option<&'e Rule> {
    let denying = old.rule?;
    let serving = new.rule?;
    if denying.matches != serving.matches {
        return earlier_version(serving, new.listener?, old.listener?);
    }
    // With `return` in its snippet, an Ingress's rule leaves out its authentication. So that may have been there.
    let is_return = denying.path_rank().is_some() && matches!(denying.action, Action::Respond(_));
    (is_return && denying.id.route == serving.id.route).then_some(serving)
}

/// The rule of the old listener for the same requests, even if its route was renamed.
fn earlier_version<'l>(rule: &Rule, new: &Listener, old: &'l Listener) -> Option<&'l Rule> {
    let new_routes = new.routes.iter().chain(&new.grpc_routes);
    let mut own_routes = new_routes.filter(|route| route.origin == rule.id.route);
    let route = own_routes.find(|route| route.rules.iter().any(|own| **own == *rule))?;
    let old_routes = old.routes.iter().chain(&old.grpc_routes);
    let same_host = old_routes.filter(|old| old.hostnames.iter().any(|host| route.hostnames.contains(host)));
    let mut rules = same_host.flat_map(|old| &old.rules).map(|old| &**old);
    rules.find(|old| !old.denies_every_request() && old.matches.iter().any(|one| rule.matches.contains(one)))
}
