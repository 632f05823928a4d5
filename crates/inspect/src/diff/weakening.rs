//! Protections that stay, but clearly let a request pass that they used to stop. A further user or key does not count.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientMode, ClientNetworks, ExternalAuth,
    Filter, JwtAuthentication, JwtRequirement, Rule,
};

use super::Both;
use super::effect::{BACKEND_TLS, Effect, other_conditions};
use crate::trace::{AUTHENTICATION, AUTHORIZATION, protection};

/// Finds the kinds of protection that have become weaker.
#[derive(Default)]
pub(super) struct Weakenings {
    /// The last rules that were compared, and the result. One policy may cover thousands of routes.
    last: Option<(Both<Vec<AuthorizationRules>>, bool)>,
}

impl Weakenings {
    pub(super) fn of(&mut self, Both { old, new }: &Both<Effect>) -> BTreeSet<&'static str> {
        let mut kinds = BTreeSet::new();
        kinds.extend((new.has_unverified_backend && !old.has_unverified_backend).then_some(BACKEND_TLS));
        kinds.extend(self.allows_more(&old.authorization, &new.authorization).then_some(AUTHORIZATION));
        if let (Some(old), Some(new)) = (&old.rule, &new.rule) {
            kinds.extend(has_fewer_authentications(old, new).then_some(AUTHENTICATION));
            let is_weakened = |old: &&Filter| {
                let mut same_kind = new.filters.iter().filter(|new| new.kind() == old.kind()).peekable();
                same_kind.peek().is_some() && same_kind.all(|new| is_weaker(old, new))
            };
            kinds.extend(old.filters.iter().filter(is_weakened).filter_map(|filter| protection(filter, old)));
        }
        kinds.retain(|kind| old.protections.contains(kind) && new.protections.contains(kind));
        kinds
    }

    fn allows_more(&mut self, old: &[AuthorizationRules], new: &[AuthorizationRules]) -> bool {
        match &self.last {
            _ if old == new => false,
            Some((rules, result)) if rules.old == old && rules.new == new => *result,
            _ => self.last.insert((Both { old: old.to_vec(), new: new.to_vec() }, allows_more(old, new))).1,
        }
    }
}

/// A request must pass all of a rule's authentications. One that takes the place of another is not clearly weaker.
fn has_fewer_authentications(old: &Rule, new: &Rule) -> bool {
    let [old, new] = [old, new].map(|rule| {
        let filters = rule.filters.iter().filter(|filter| protection(filter, rule) == Some(AUTHENTICATION));
        filters.map(Filter::kind).collect::<Vec<_>>()
    });
    new.len() < old.len() && new.iter().all(|kind| old.contains(kind))
}

fn is_weaker(old: &Filter, new: &Filter) -> bool {
    let fails_open = |auth: &ExternalAuth| auth.options.as_ref().is_some_and(|options| options.fail_open);
    match (old, new) {
        (Filter::Jwt(old), Filter::Jwt(new)) => checks_less(old, new),
        (Filter::Auth(old), Filter::Auth(new)) => fails_open(new) && !fails_open(old),
        (Filter::ExtProc(old), Filter::ExtProc(new)) => new.fail_open && !old.fail_open,
        (Filter::Wasm(old), Filter::Wasm(new)) => new.fail_open && !old.fail_open,
        (Filter::Csrf(old), Filter::Csrf(new)) => new.shadow_share.percent() > old.shadow_share.percent(),
        (Filter::ClientCertificate(old), Filter::ClientCertificate(new)) => {
            old.mode == ClientMode::AllowValidOnly
                && (new.mode != old.mode || (old.subject.is_some() && new.subject.is_none()))
        }
        _ => false,
    }
}

fn checks_less(old: &JwtAuthentication, new: &JwtAuthentication) -> bool {
    let mut providers = old
        .providers
        .iter()
        .filter_map(|old| Some((old, new.providers.iter().find(|new| new.name == old.name)?)));
    new.requirement != JwtRequirement::Required
        || providers.any(|(old, new)| {
            (old.issuer.is_some() && new.issuer.is_none())
                || (!old.audiences.is_empty() && new.audiences.is_empty())
        })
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

/// Each rule with its [`other_conditions`], and the default action.
type RuleSet<'r> = (Vec<(&'r AuthorizationRule, Option<AuthorizationRule>)>, AuthorizationAction);

/// Whether there is a request that the old rules certainly deny, and the new ones certainly allow.
fn allows_more(old: &[AuthorizationRules], new: &[AuthorizationRules]) -> bool {
    let sets: Both<Vec<RuleSet<'_>>> = Both { old, new }.map(|sets| {
        let sets = sets.iter();
        sets.map(|set| {
            (set.rules.iter().map(|rule| (rule, other_conditions(rule))).collect(), set.default_action)
        })
        .collect()
    });
    let others: Both<Vec<&AuthorizationRule>> = sets.map(|sets| {
        sets.iter().flat_map(|(rules, _)| rules).filter_map(|(_, others)| others.as_ref()).collect()
    });
    let unchanged: Vec<_> = others.old.iter().copied().filter(|old| others.new.contains(old)).collect();
    let rules = || old.iter().chain(new).flat_map(|set| &set.rules);
    let methods: BTreeSet<_> =
        rules().flat_map(|rule| &rule.methods).map(|method| Some(&**method)).chain([None]).collect();
    let is_let_in = |probe: Probe<'_>| {
        sets.old.iter().any(|set| probe.action(set) == Some(AuthorizationAction::Deny))
            && sets.new.iter().all(|set| probe.action(set) == Some(AuthorizationAction::Allow))
    };
    let clients = range_starts(rules().flat_map(|rule| &rule.client_networks));
    let mut met = [None].into_iter().chain(others.old.iter().chain(&others.new).copied().map(Some));
    met.any(|meets| {
        let mut requests = clients.iter().flat_map(|client| methods.iter().map(|method| (*client, *method)));
        requests.any(|(client, method)| is_let_in(Probe { client, method, meets, unchanged: &unchanged }))
    })
}

impl Probe<'_> {
    /// `None` if it depends on a condition that has changed, and so may overlap with the one that it meets.
    fn action(&self, (rules, default): &RuleSet<'_>) -> Option<AuthorizationAction> {
        let has_method = |rule: &AuthorizationRule| {
            rule.methods.is_empty()
                || rule.methods.iter().any(|own| self.method.is_some_and(|it| own.eq_ignore_ascii_case(it)))
        };
        let mut possible = Vec::new();
        let mut last = *default;
        for (rule, others) in
            rules.iter().filter(|(rule, _)| rule.matches_client(self.client) && has_method(rule))
        {
            match others.as_ref().filter(|others| Some(*others) != self.meets) {
                None => {
                    last = rule.action;
                    break;
                }
                Some(others) if self.meets.is_none() || self.unchanged.contains(&others) => {}
                Some(_) => possible.push(rule.action),
            }
        }
        possible.iter().all(|action| *action == last).then_some(last)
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
