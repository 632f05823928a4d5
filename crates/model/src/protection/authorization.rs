//! Analyses authorization rules without a request: do they keep anyone out, and does a change let more requests in?
//!
//! To compare two versions of the rules, `allows_more` tries *probes*. A probe is an imagined request. There is one for
//! each class of requests that the rules can tell apart.
//!
//! Conditions on networks and methods can be evaluated for a probe, because they divide requests into a few classes. We
//! call all remaining conditions (locations, tokens, headers, paths and expressions) *other conditions*. We cannot list
//! the requests that meet those. So a probe is simply assumed to meet the other conditions of one rule, and we compare
//! conditions to find out which other rules it then matches.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::IpNet;

use crate::AuthorizationAction::{self, Allow, Deny};
use crate::{AuthorizationRule, AuthorizationRules, ClientNetworks, JwtPrincipal};

impl AuthorizationRules {
    /// Equivalent rules in a form that can be compared: without names, and without the rules that make no difference.
    #[must_use]
    pub fn normalized(&self) -> AuthorizationRules {
        let default_action = self.effective_default();
        let mut rules: Vec<_> = self.reachable_rules().map(AuthorizationRule::normalized).collect();

        // Rules at the end that do what the default does make no difference.
        while rules.last().is_some_and(|rule| rule.action == default_action) {
            rules.pop();
        }
        AuthorizationRules { rules, default_action, geo_ip: self.geo_ip.clone() }
    }

    /// The rules before the first one that matches every request.
    fn reachable_rules(&self) -> impl Iterator<Item = &AuthorizationRule> {
        self.rules.iter().take_while(|rule| !rule.matches_every_request())
    }

    /// The action for requests that match none of the `reachable_rules`. A rule that matches every request takes the
    /// place of the default action.
    fn effective_default(&self) -> AuthorizationAction {
        let catch_all = self.rules.iter().find(|rule| rule.matches_every_request());
        catch_all.map_or(self.default_action, |rule| rule.action)
    }

    /// Whether a request is denied unless some rule's conditions allow it.
    pub(super) fn denies_by_default(&self) -> bool {
        self.effective_default() == Deny
    }

    /// Whether the rules deny some client, by default or by a Deny rule that a client cannot avoid. Unlike
    /// [`restricts_access`](Self::restricts_access), this ignores whatever follows a rule that matches everyone.
    pub(super) fn denies_some_client(&self) -> bool {
        self.denies_by_default() || self.reachable_rules().any(AuthorizationRule::is_unavoidable_denial)
    }

    /// Like [`denies_some_client`](Self::denies_some_client), but an Allow rule for `0.0.0.0/0` counts as admitting
    /// everyone. That is what its author intends, although it leaves out IPv6.
    pub(super) fn keeps_clients_out(&self) -> bool {
        for rule in &self.rules {
            if rule.allows_all_of_ipv4() {
                return false;
            }
            if rule.is_unavoidable_denial() {
                return true;
            }
        }
        self.default_action == Deny
    }

    /// Whether the rules allow a request only after checking who sends it: by its address, location, token or headers,
    /// or by an expression.
    pub(super) fn allows_only_known_clients(&self) -> bool {
        let mut allow_rules = self.reachable_rules().filter(|rule| rule.action == Allow);
        self.denies_by_default() && allow_rules.all(AuthorizationRule::selects_clients)
    }

    /// Whether any decision depends on the client's address.
    pub(super) fn reads_client_address(&self) -> bool {
        self.reachable_rules().any(AuthorizationRule::reads_client_address)
    }
}

impl AuthorizationRule {
    /// The rule's conditions other than networks and methods, as a rule that has nothing else. `None` if it has no such
    /// conditions.
    #[must_use]
    pub fn other_conditions(&self) -> Option<AuthorizationRule> {
        if !self.has_other_conditions() {
            return None;
        }
        Some(AuthorizationRule {
            locations: self.locations.clone(),
            jwt: self.jwt.clone(),
            headers: self.headers.clone(),
            header_pattern: self.header_pattern.clone(),
            path: self.path.clone(),
            cel: self.cel.clone(),
            name: "".into(),
            action: AuthorizationAction::default(),
            client_networks: None,
            methods: Vec::new(),
        })
    }

    /// The rule without its name, and without a list of networks that holds every address.
    fn normalized(&self) -> AuthorizationRule {
        AuthorizationRule {
            name: "".into(),
            client_networks: self.client_networks.clone().filter(|networks| !networks.is_everyone()),
            ..self.clone()
        }
    }

    /// Whether this is a Deny rule that a client cannot simply avoid. A client can avoid a rule with a `header_pattern`
    /// by changing the header.
    fn is_unavoidable_denial(&self) -> bool {
        self.action == Deny && self.header_pattern.is_none()
    }

    /// Whether this is an Allow rule that every request from an IPv4 address matches.
    fn allows_all_of_ipv4(&self) -> bool {
        // The default network is `0.0.0.0/0`.
        let all_of_ipv4 = IpNet::default();
        let has_all_of_ipv4 =
            self.client_networks.as_ref().is_none_or(|networks| networks.contains_network(all_of_ipv4));
        self.action == Allow && has_all_of_ipv4 && self.methods.is_empty() && !self.has_other_conditions()
    }

    /// Whether the rule matches only certain clients. Networks do not count if they hold all of IPv4 or of IPv6.
    fn selects_clients(&self) -> bool {
        let selects_networks = self
            .client_networks
            .as_ref()
            .is_some_and(|networks| networks.as_slice().iter().all(|network| network.prefix_len() != 0));
        selects_networks
            || !self.locations.is_empty()
            || self.jwt.is_some()
            || !self.headers.is_empty()
            || self.cel.is_some()
    }

    /// Whether the rule has any condition other than networks and methods.
    fn has_other_conditions(&self) -> bool {
        self.path.is_some() || self.has_conditions_on_sender()
    }

    /// Whether the rule has any condition other than networks, methods and the path.
    pub(super) fn has_conditions_on_sender(&self) -> bool {
        !self.locations.is_empty()
            || self.jwt.is_some()
            || !self.headers.is_empty()
            || self.header_pattern.is_some()
            || self.cel.is_some()
    }

    /// Whether `stricter` has every one of this rule's "other conditions", and possibly more. If so, a request that meets
    /// the other conditions of `stricter` meets those of this rule too.
    fn has_only_conditions_of(&self, stricter: &AuthorizationRule) -> bool {
        // Every field is named, so that a new kind of condition cannot be forgotten here.
        let AuthorizationRule {
            locations,
            jwt,
            headers,
            header_pattern,
            path,
            cel,
            name: _,
            action: _,
            client_networks: _,
            methods: _,
        } = self;

        let is_jwt_implied = match (jwt, &stricter.jwt) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(jwt), Some(stricter_jwt)) => jwt.has_only_conditions_of(stricter_jwt),
        };
        (locations.is_empty() || *locations == stricter.locations)
            && is_jwt_implied
            && headers.iter().all(|header| stricter.headers.contains(header))
            && (header_pattern.is_none() || *header_pattern == stricter.header_pattern)
            && (path.is_none() || *path == stricter.path)
            && (cel.is_none() || *cel == stricter.cel)
    }

    /// Whether the rule has a condition on networks that leaves out some address.
    fn restricts_networks(&self) -> bool {
        self.client_networks.as_ref().is_some_and(|networks| !networks.is_everyone())
    }

    /// Whether every request matches the rule.
    fn matches_every_request(&self) -> bool {
        !self.restricts_networks() && self.methods.is_empty() && !self.has_other_conditions()
    }

    fn reads_client_address(&self) -> bool {
        self.restricts_networks() || !self.locations.is_empty() || self.has_client_expression()
    }
}

impl JwtPrincipal {
    /// Whether `stricter` is about the same provider's token, and requires all of these claims and scopes too.
    fn has_only_conditions_of(&self, stricter: &JwtPrincipal) -> bool {
        self.provider == stricter.provider
            && self.claims.iter().all(|claim| stricter.claims.contains(claim))
            && self.scopes.iter().all(|scope| stricter.scopes.contains(scope))
    }
}

/// The normalized rules of one authorization filter, prepared for probing.
struct RuleSet {
    rules: Vec<PreparedRule>,
    default_action: AuthorizationAction,
}

/// A rule with its [`other_conditions`](AuthorizationRule::other_conditions), which are extracted only once.
struct PreparedRule {
    rule: AuthorizationRule,
    other_conditions: Option<AuthorizationRule>,
}

impl RuleSet {
    fn new(written: &AuthorizationRules) -> RuleSet {
        let AuthorizationRules { rules, default_action, geo_ip: _ } = written.normalized();
        let rules =
            rules.into_iter().map(|rule| PreparedRule { other_conditions: rule.other_conditions(), rule });
        RuleSet { rules: rules.collect(), default_action }
    }
}

/// An imagined request, with as much detail as authorization rules need to tell it from others.
struct Probe<'r> {
    client: IpAddr,
    /// The request's method. `None` stands for any method that no rule names.
    method: Option<&'r str>,
    /// The other conditions that the request is assumed to meet, if any.
    met_conditions: Option<&'r AuthorizationRule>,
    /// The other conditions that are the same in the old and the new rules. The request is assumed not to meet them,
    /// unless meeting `met_conditions` implies that it does.
    unchanged_conditions: &'r [&'r AuthorizationRule],
}

/// Whether there is a request that the old rules certainly deny, and the new ones certainly allow. Each list has the
/// rules of several filters, all of which must allow a request.
pub(super) fn allows_more(old: &[Arc<AuthorizationRules>], new: &[Arc<AuthorizationRules>]) -> bool {
    let old_sets: Vec<_> = old.iter().map(|rules| RuleSet::new(rules)).collect();
    let new_sets: Vec<_> = new.iter().map(|rules| RuleSet::new(rules)).collect();

    // The probes are all combinations of three things. First, the other conditions that the probe meets: none at all, or
    // those of one rule.
    let old_conditions = other_conditions(&old_sets);
    let new_conditions = other_conditions(&new_sets);
    let shared_by_both: Vec<_> =
        old_conditions.iter().copied().filter(|conditions| new_conditions.contains(conditions)).collect();
    let rule_conditions = old_conditions.iter().chain(&new_conditions).copied().map(Some);

    // Second, its method: each method that a rule names, and `None` for all remaining methods. Third, its address: one
    // from each range of addresses that all rules treat alike.
    let all_rules =
        old_sets.iter().chain(&new_sets).flat_map(|set| &set.rules).map(|prepared| &prepared.rule);
    let named_methods = all_rules.clone().flat_map(|rule| &rule.methods).map(|method| Some(&**method));
    let methods: BTreeSet<_> = named_methods.chain([None]).collect();
    let clients = range_starts(all_rules.filter_map(|rule| rule.client_networks.as_ref()));

    for met_conditions in [None].into_iter().chain(rule_conditions) {
        for &client in &clients {
            for &method in &methods {
                let probe = Probe { client, method, met_conditions, unchanged_conditions: &shared_by_both };
                if probe.is_denied_by(&old_sets) && probe.is_allowed_by(&new_sets) {
                    return true;
                }
            }
        }
    }
    false
}

/// The other conditions of each rule that has any.
fn other_conditions(sets: &[RuleSet]) -> Vec<&AuthorizationRule> {
    sets.iter().flat_map(|set| &set.rules).filter_map(|prepared| prepared.other_conditions.as_ref()).collect()
}

impl Probe<'_> {
    /// Whether one of the filters certainly denies the request.
    fn is_denied_by(&self, sets: &[RuleSet]) -> bool {
        sets.iter().any(|set| self.action(set) == Some(Deny))
    }

    /// Whether all of the filters certainly allow the request.
    fn is_allowed_by(&self, sets: &[RuleSet]) -> bool {
        sets.iter().all(|set| self.action(set) == Some(Allow))
    }

    /// What the rules do with the request. `None` if that depends on a rule which may or may not match it.
    fn action(&self, set: &RuleSet) -> Option<AuthorizationAction> {
        // The action of the first rule that certainly matches, and those of earlier rules that may match.
        let mut certain_action = set.default_action;
        let mut possible_actions = Vec::new();

        for PreparedRule { rule, other_conditions } in &set.rules {
            if !rule.matches_client(self.client) || !self.has_method_of(rule) {
                continue;
            }
            match self.meets(other_conditions.as_ref()) {
                Some(true) => {
                    certain_action = rule.action;
                    break;
                }
                Some(false) => {}
                None => possible_actions.push(rule.action),
            }
        }

        let all_agree = possible_actions.iter().all(|action| *action == certain_action);
        all_agree.then_some(certain_action)
    }

    /// Whether the request meets a rule's condition on the method.
    fn has_method_of(&self, rule: &AuthorizationRule) -> bool {
        if rule.methods.is_empty() {
            return true;
        }
        let Some(method) = self.method else { return false };
        rule.methods.iter().any(|listed| listed.eq_ignore_ascii_case(method))
    }

    /// Whether the request meets a rule's other conditions. `None` if that is unknown.
    fn meets(&self, conditions: Option<&AuthorizationRule>) -> Option<bool> {
        let Some(conditions) = conditions else { return Some(true) };
        let Some(met) = self.met_conditions else { return Some(false) };

        if conditions.has_only_conditions_of(met) {
            Some(true)
        } else if met.has_only_conditions_of(conditions) || self.unchanged_conditions.contains(&conditions) {
            // The probe may be any request that meets `met`. So we pick one that does not meet `conditions`. That is possible
            // if `conditions` are stricter than `met`. It is also assumed to be possible if `conditions` are the same in the
            // old and the new rules.
            Some(false)
        } else {
            // These conditions and `met` may be the old and the new version of one rule, and may overlap. We cannot tell.
            None
        }
    }
}

/// Cuts the address space wherever one of the networks begins or ends, and returns the first address of each range.
fn range_starts<'n>(networks: impl Iterator<Item = &'n ClientNetworks>) -> BTreeSet<IpAddr> {
    let mut starts: Vec<IpAddr> = vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    for network in networks.flat_map(ClientNetworks::as_slice) {
        starts.push(network.network());
        if let Some(after_network) = next_address(network.broadcast()) {
            starts.push(after_network);
        }
    }
    starts.into_iter().collect()
}

/// The address that follows this one. `None` for the last address of its family.
fn next_address(address: IpAddr) -> Option<IpAddr> {
    Some(match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits().checked_add(1)?).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits().checked_add(1)?).into(),
    })
}
