//! What authorization rules decide, and whether new rules allow a request that old ones deny.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::IpNet;

use crate::AuthorizationAction::{self, Allow, Deny};
use crate::{AuthorizationRule, AuthorizationRules, ClientNetworks, JwtPrincipal};

impl AuthorizationRules {
    /// The same decisions without the rules' names, and without the rules that make no difference.
    #[must_use]
    pub fn normalized(&self) -> AuthorizationRules {
        let default_action = self.last_action();
        let normalized = |rule: &AuthorizationRule| AuthorizationRule {
            name: "".into(),
            client_networks: rule.client_networks.clone().filter(|networks| !networks.is_everyone()),
            ..rule.clone()
        };
        let mut rules: Vec<_> = self.reachable_rules().map(normalized).collect();
        let last_exception = rules.iter().rposition(|rule| rule.action != default_action);
        rules.truncate(last_exception.map_or(0, |index| index + 1));
        AuthorizationRules { rules, default_action, geo_ip: self.geo_ip.clone() }
    }

    /// The rules before the first without conditions.
    fn reachable_rules(&self) -> impl Iterator<Item = &AuthorizationRule> {
        self.rules.iter().take_while(|rule| !rule.matches_all())
    }

    /// A rule without conditions takes the place of the default action.
    fn last_action(&self) -> AuthorizationAction {
        self.rules.iter().find(|rule| rule.matches_all()).map_or(self.default_action, |rule| rule.action)
    }

    pub(super) fn denies_by_default(&self) -> bool {
        self.last_action() == Deny
    }

    /// Like [`restricts_access`](Self::restricts_access), but a rule that allows everyone ends the list.
    pub(super) fn denies_some_client(&self) -> bool {
        self.denies_by_default()
            || self.reachable_rules().any(|rule| rule.action == Deny && rule.header_pattern.is_none())
    }

    /// Like [`denies_some_client`](Self::denies_some_client), but `0.0.0.0/0` stands for everyone, as its author means it to.
    pub(super) fn keeps_clients_out(&self) -> bool {
        let is_public = |rule: &AuthorizationRule| {
            let has_all_ipv4 =
                rule.client_networks.iter().all(|networks| networks.contains_network(IpNet::default()));
            rule.action == Allow && has_all_ipv4 && rule.methods.is_empty() && !rule.has_other_conditions()
        };
        let is_denial = |rule: &AuthorizationRule| rule.action == Deny && rule.header_pattern.is_none();
        let deciding = self.rules.iter().find(|rule| is_public(rule) || is_denial(rule));
        deciding.map_or(self.default_action, |rule| rule.action) == Deny
    }

    /// Whether every request that it allows has met a condition on its sender.
    pub(super) fn allows_only_known_clients(&self) -> bool {
        let names_clients = |rule: &AuthorizationRule| {
            let mut networks = rule.client_networks.iter().flat_map(ClientNetworks::as_slice);
            let has_whole_family = networks.any(|network| network.prefix_len() == 0);
            (rule.client_networks.is_some() && !has_whole_family)
                || !rule.locations.is_empty()
                || rule.jwt.is_some()
                || !rule.headers.is_empty()
                || rule.cel.is_some()
        };
        self.denies_by_default()
            && self.reachable_rules().filter(|rule| rule.action == Allow).all(names_clients)
    }

    pub(super) fn reads_client_address(&self) -> bool {
        self.reachable_rules().any(AuthorizationRule::reads_client_address)
    }
}

impl AuthorizationRule {
    /// Its conditions other than networks and methods, as a rule that has nothing else. `None` if it has none.
    #[must_use]
    pub fn other_conditions(&self) -> Option<AuthorizationRule> {
        self.has_other_conditions().then(|| AuthorizationRule {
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

    fn has_other_conditions(&self) -> bool {
        self.path.is_some() || self.has_conditions_on_sender()
    }

    /// Whether it has any condition but networks, methods and the path.
    pub(super) fn has_conditions_on_sender(&self) -> bool {
        !self.locations.is_empty()
            || self.jwt.is_some()
            || !self.headers.is_empty()
            || self.header_pattern.is_some()
            || self.cel.is_some()
    }

    /// Whether each of its other conditions is also one of `stricter`.
    fn has_only_conditions_of(&self, stricter: &AuthorizationRule) -> bool {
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
        let is_part_of = |own: &JwtPrincipal, other: &JwtPrincipal| {
            own.provider == other.provider
                && own.claims.iter().all(|claim| other.claims.contains(claim))
                && own.scopes.iter().all(|scope| other.scopes.contains(scope))
        };
        (locations.is_empty() || *locations == stricter.locations)
            && jwt.iter().all(|own| stricter.jwt.iter().any(|other| is_part_of(own, other)))
            && headers.iter().all(|header| stricter.headers.contains(header))
            && (header_pattern.is_none() || *header_pattern == stricter.header_pattern)
            && (path.is_none() || *path == stricter.path)
            && (cel.is_none() || *cel == stricter.cel)
    }

    fn has_networks(&self) -> bool {
        self.client_networks.as_ref().is_some_and(|networks| !networks.is_everyone())
    }

    fn matches_all(&self) -> bool {
        !self.has_networks() && self.methods.is_empty() && !self.has_other_conditions()
    }

    fn reads_client_address(&self) -> bool {
        self.has_networks() || !self.locations.is_empty() || self.has_client_expression()
    }
}

/// Normalized rules, each with its [`other_conditions`](AuthorizationRule::other_conditions).
struct RuleSet {
    rules: Vec<(AuthorizationRule, Option<AuthorizationRule>)>,
    default_action: AuthorizationAction,
}

impl RuleSet {
    fn new(written: &AuthorizationRules) -> RuleSet {
        let AuthorizationRules { rules, default_action, geo_ip: _ } = written.normalized();
        let with_others = |rule: AuthorizationRule| {
            let others = rule.other_conditions();
            (rule, others)
        };
        RuleSet { rules: rules.into_iter().map(with_others).collect(), default_action }
    }
}

/// A request, as far as authorization rules can tell it from others.
struct Probe<'r> {
    client: IpAddr,
    /// `None` for one that no rule names.
    method: Option<&'r str>,
    /// The other conditions that it meets. They are not evaluated, only compared.
    meets: Option<&'r AuthorizationRule>,
    /// Those that both sides have. It meets none of them but `meets`.
    unchanged: &'r [&'r AuthorizationRule],
}

/// Whether there is a request that the old rules certainly deny, and the new ones certainly allow.
pub(super) fn allows_more(old: &[Arc<AuthorizationRules>], new: &[Arc<AuthorizationRules>]) -> bool {
    let old: Vec<_> = old.iter().map(|rules| RuleSet::new(rules)).collect();
    let new: Vec<_> = new.iter().map(|rules| RuleSet::new(rules)).collect();
    let old_conditions = other_conditions(&old);
    let new_conditions = other_conditions(&new);
    let unchanged: Vec<_> = old_conditions.iter().copied().filter(|it| new_conditions.contains(it)).collect();

    let rules = || old.iter().chain(&new).flat_map(|set| &set.rules).map(|(rule, _)| rule);
    let named_methods = rules().flat_map(|rule| &rule.methods).map(|method| Some(&**method));
    let methods: BTreeSet<_> = named_methods.chain([None]).collect();
    let clients = range_starts(rules().flat_map(|rule| &rule.client_networks));

    let is_let_in = |probe: Probe<'_>| {
        old.iter().any(|set| probe.action(set) == Some(Deny))
            && new.iter().all(|set| probe.action(set) == Some(Allow))
    };
    let conditions = old_conditions.iter().chain(&new_conditions).copied().map(Some);
    [None].into_iter().chain(conditions).any(|meets| {
        let mut requests = clients.iter().flat_map(|client| methods.iter().map(|method| (*client, *method)));
        requests.any(|(client, method)| is_let_in(Probe { client, method, meets, unchanged: &unchanged }))
    })
}

fn other_conditions(sets: &[RuleSet]) -> Vec<&AuthorizationRule> {
    sets.iter().flat_map(|set| &set.rules).filter_map(|(_, others)| others.as_ref()).collect()
}

impl Probe<'_> {
    /// `None` if it depends on a condition that has changed, and so may overlap with the one that it meets.
    fn action(&self, set: &RuleSet) -> Option<AuthorizationAction> {
        let mut possible = Vec::new();
        let mut last = set.default_action;
        for (rule, others) in &set.rules {
            if !rule.matches_client(self.client) || !self.has_method_of(rule) {
                continue;
            }
            match self.meets_conditions(others.as_ref()) {
                Some(true) => {
                    last = rule.action;
                    break;
                }
                Some(false) => {}
                None => possible.push(rule.action),
            }
        }
        possible.iter().all(|action| *action == last).then_some(last)
    }

    fn has_method_of(&self, rule: &AuthorizationRule) -> bool {
        let is_named = |method: &str| rule.methods.iter().any(|own| own.eq_ignore_ascii_case(method));
        rule.methods.is_empty() || self.method.is_some_and(is_named)
    }

    /// `None` if that is unknown.
    fn meets_conditions(&self, conditions: Option<&AuthorizationRule>) -> Option<bool> {
        let Some(conditions) = conditions else { return Some(true) };
        let Some(met) = self.meets else { return Some(false) };
        if conditions.has_only_conditions_of(met) {
            Some(true)
        } else if met.has_only_conditions_of(conditions) || self.unchanged.contains(&conditions) {
            Some(false)
        } else {
            None
        }
    }
}

/// The first address of each range within which no network begins or ends.
fn range_starts<'n>(networks: impl Iterator<Item = &'n ClientNetworks>) -> BTreeSet<IpAddr> {
    let next = |address: IpAddr| match address {
        IpAddr::V4(address) => Some(IpAddr::from(Ipv4Addr::from_bits(address.to_bits().checked_add(1)?))),
        IpAddr::V6(address) => Some(Ipv6Addr::from_bits(address.to_bits().checked_add(1)?).into()),
    };
    let bounds = networks
        .flat_map(ClientNetworks::as_slice)
        .flat_map(|network| [Some(network.network()), next(network.broadcast())]);
    bounds.flatten().chain([Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]).collect()
}
