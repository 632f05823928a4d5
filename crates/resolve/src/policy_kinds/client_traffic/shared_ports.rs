//! Settings that the listeners of one port must agree on, because they apply before the listener is known.
//!
//! Socket settings, such as the PROXY protocol, govern the whole port. All other settings of a plaintext HTTP listener
//! govern the port's plaintext connections. Engines take both from the first listener, in order of precedence.
//! Disagreements are settled in two steps, so that whatever came last is rejected, be it a policy or a ListenerSet:
//!
//! 1. The *oldest* listeners are those of the first listener's Gateway, or of all ListenerSets that are as old as its own
//!    or as its policy. If they disagree, the policies that cause it are invalid, and their listeners fall back to the
//!    Gateway's settings.
//! 2. That fixes the port's settings. Each listener that differs from them is judged alone ([`Scope::judge`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Age, ClientOptions, ClientTlsOptions, SocketOptions};

use super::listener::{gateway_policy, is_valid_on, valid_options};
use crate::attachment::gateways::{GroupOf, Relation, parent_of};
use crate::attachment::listener_acceptance::{Decisions, RankOf};
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_hierarchy::{AttachedPolicy, any_exists, listener_policies};
use crate::base::causes::{POLICY_FIELD_IGNORED, POLICY_INVALID};
use crate::base::finding::Finding;
use crate::base::memo::{Barrier, Query};
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::references::policy_targets::creation_order;

/// What follows when a listener's settings differ from those of its port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disagreement {
    /// Its policy is invalid for it.
    InvalidPolicy(Scope),
    /// It is not served, since an older ListenerSet's policy would change it.
    Displaced,
    /// It is served, with the port's socket settings in place of those of its Gateway's policy.
    SocketIgnored,
}

/// The finding about the policy of the listener with this index, if it disagrees with others on its port.
pub(super) fn shared_port_finding(
    view: &View<'_>,
    owner: &ObjectKey,
    index: usize,
    port: u16,
) -> Option<Finding> {
    let socket =
        "proxyProtocol, tcpKeepalive, the buffer limits and connectionInspectionTimeout apply to all of port";
    let (cause, message) = match disagreement(view, owner, index)? {
        Disagreement::InvalidPolicy(Scope::Socket) => {
            (&POLICY_INVALID, format!("{socket} {port}, which the ListenerSet shares with other listeners"))
        }
        Disagreement::InvalidPolicy(Scope::Plaintext) => (
            &POLICY_INVALID,
            format!(
                "the HTTP listeners of port {port} share their connections, so they need the same settings"
            ),
        ),
        Disagreement::SocketIgnored => {
            (&POLICY_FIELD_IGNORED, format!("{socket} {port}, so those of its first listener are used"))
        }
        Disagreement::Displaced => return None,
    };
    Some(Finding::new(cause, FieldPath::of("spec"), message))
}

/// Whether the listener with this index is not served, because an older ListenerSet's policy governs its port.
pub(crate) fn is_displaced(view: &View<'_>, owner: &ObjectKey, index: usize) -> bool {
    owner.kind == Kind::ListenerSet
        && any_exists(view, Kind::ClientTrafficPolicy)
        && disagreement(view, owner, index) == Some(Disagreement::Displaced)
}

fn disagreement(view: &View<'_>, owner: &ObjectKey, index: usize) -> Option<Disagreement> {
    let gateway = parent_of(view, owner)?;
    let group = view.get(&GroupOf { gateway: gateway.clone() });
    let own = group.members.iter().position(|member| member.gateway == gateway)?;
    // Gateways that are not merged never share a port.
    let members = group.members.iter().enumerate();
    let merged =
        members.filter(|(other, _)| *other == own || group.relation(own, *other) == Relation::Merged);
    let gateways = merged.map(|(_, member)| member.gateway.clone()).collect();
    view.get(&Disagreements { gateways }).get(&(owner.clone(), index)).copied()
}

/// The settings of a policy that can govern other listeners too.
#[derive(Default, PartialEq, Eq)]
struct SharedSettings {
    socket: SocketOptions,
    /// The options other than those for the socket and for TLS.
    plaintext: ClientOptions,
}

/// Query: the shared settings of a policy, or the defaults. All of its listeners use one allocation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SharedSettingsOf {
    policy: Option<AttachedPolicy>,
}

impl Query for SharedSettingsOf {
    type Value = SharedSettings;

    fn compute(&self, view: &View<'_>) -> SharedSettings {
        let mut options = valid_options(view, self.policy.as_ref());
        options.tls = ClientTlsOptions::default();
        options.timeouts.tls_handshake = None;
        options.http3_advertised_port = None;
        SharedSettings { socket: std::mem::take(&mut options.socket), plaintext: options }
    }
}

/// A listener on a TCP port, and the settings that it asks for.
#[derive(PartialEq)]
struct PortMember {
    owner: ObjectKey,
    age: Age,
    index: usize,
    port: u16,
    is_plaintext: bool,
    /// The kind of object that its policy targets. `None` if it has no valid policy.
    policy_target: Option<Kind>,
    policy_age: Option<Age>,
    settings: Arc<SharedSettings>,
    /// The settings of its Gateway's policy, which it falls back to if its own policy is invalid.
    fallback: Arc<SharedSettings>,
}

impl PortMember {
    fn has_set_policy(&self) -> bool {
        self.policy_target == Some(Kind::ListenerSet)
    }

    /// Whether it already shared the port when the port's `first` listener got its settings.
    fn is_as_old_as(&self, first: &PortMember) -> bool {
        let are_sets = self.owner.kind == Kind::ListenerSet && first.owner.kind == Kind::ListenerSet;
        let policy_age = first.policy_age.filter(|_| first.has_set_policy());
        let configured = policy_age.map_or(first.age, |policy_age| policy_age.max(first.age));
        self.owner == first.owner || (are_sets && self.age <= configured)
    }
}

/// Query: the listeners of a Gateway or ListenerSet that hold a TCP port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PortMembersOf {
    owner: ObjectKey,
}

impl Query for PortMembersOf {
    type Value = Vec<PortMember>;

    fn compute(&self, view: &View<'_>) -> Vec<PortMember> {
        let owner = &self.owner;
        let rank = view.get(&RankOf { owner: owner.clone() });
        let Some(rank) = rank.as_ref() else { return Vec::new() };
        let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
        let decisions = view.get(&Decisions { owner: owner.clone() });
        let settings =
            |policy: Option<&AttachedPolicy>| view.get(&SharedSettingsOf { policy: policy.cloned() });
        let mut members = Vec::new();
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            if !decision.holds_port() || listener.protocol == Some(Protocol::Udp) {
                continue;
            }
            let policies = listener_policies(view, Kind::ClientTrafficPolicy, owner, &listener.name.shared());
            let valid = policies.first().filter(|winner| is_valid_on(view, &winner.policy, owner, listener));
            members.push(PortMember {
                owner: owner.clone(),
                age: rank.creation_order.age,
                index,
                port: listener.port,
                is_plaintext: listener.protocol == Some(Protocol::Http),
                policy_target: valid.map(|winner| winner.target.object.kind),
                policy_age: valid.map(|winner| creation_order(view, &winner.policy).age),
                settings: settings(valid.or(gateway_policy(&policies))),
                fallback: settings(gateway_policy(&policies)),
            });
        }
        members
    }
}

/// Query: the listeners that disagree with their port, by owner and index, among Gateways that share their ports. Only
/// those are listed, so that most changes invalidate nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Disagreements {
    gateways: Arc<[ObjectKey]>,
}

type ByListener = BTreeMap<(ObjectKey, usize), Disagreement>;

impl Query for Disagreements {
    type Value = ByListener;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PortSettings)
    }

    fn compute(&self, view: &View<'_>) -> ByListener {
        let sets = self.gateways.iter().flat_map(|gateway| view.attached(Kind::ListenerSet, gateway));
        let ranked =
            |owner: ObjectKey| Some((Option::clone(&view.get(&RankOf { owner: owner.clone() }))?, owner));
        let owners: BTreeMap<_, _> = self.gateways.iter().cloned().chain(sets).filter_map(ranked).collect();
        let members: Vec<_> = owners.into_values().map(|owner| view.get(&PortMembersOf { owner })).collect();
        let mut by_port: BTreeMap<u16, Vec<&PortMember>> = BTreeMap::new();
        for member in members.iter().flat_map(|members| members.iter()) {
            by_port.entry(member.port).or_default().push(member);
        }
        let mut found = ByListener::new();
        for members in by_port.values() {
            let plaintext: Vec<&PortMember> =
                members.iter().copied().filter(|member| member.is_plaintext).collect();
            // A policy that is invalid in one scope falls back in both, so step 1 is complete before step 2.
            Scope::Socket.settle_oldest(members, &mut found);
            Scope::Plaintext.settle_oldest(&plaintext, &mut found);
            Scope::Socket.settle_others(members, &mut found);
            Scope::Plaintext.settle_others(&plaintext, &mut found);
        }
        found
    }
}

/// The connections that a setting governs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// All of the port's.
    Socket,
    /// Those of its plaintext HTTP listeners.
    Plaintext,
}

impl Scope {
    fn agree(self, one: &SharedSettings, other: &SharedSettings) -> bool {
        std::ptr::eq(one, other)
            || match self {
                Scope::Socket => one.socket == other.socket,
                Scope::Plaintext => one.plaintext == other.plaintext,
            }
    }

    fn is_unset(self, settings: &SharedSettings) -> bool {
        self.agree(settings, &SharedSettings::default())
    }

    /// Whether a listener's ListenerSet has a policy that would impose its own settings on other listeners. A policy
    /// without socket settings takes those that the port has.
    fn imposes_settings(self, member: &PortMember) -> bool {
        member.has_set_policy()
            && !self.agree(&member.settings, &member.fallback)
            && (self == Scope::Plaintext || !self.is_unset(&member.settings))
    }

    /// Step 1. `members` are in order of precedence.
    fn settle_oldest(self, members: &[&PortMember], found: &mut ByListener) {
        let Some(first) = members.first() else { return };
        let oldest = || members.iter().take_while(|member| member.is_as_old_as(first));
        if oldest().all(|member| self.agree(&member.settings, &first.settings)) {
            return;
        }
        for member in oldest() {
            let is_invalid = match member.owner.kind {
                Kind::ListenerSet => self.imposes_settings(member),
                _ => {
                    self == Scope::Plaintext
                        && member.policy_target.is_some()
                        && !self.is_unset(&member.settings)
                }
            };
            if is_invalid {
                found.insert((member.owner.clone(), member.index), Disagreement::InvalidPolicy(self));
            }
        }
    }

    /// Step 2. `members` are in order of precedence.
    fn settle_others(self, members: &[&PortMember], found: &mut ByListener) {
        let Some((first, others)) = members.split_first() else { return };
        let key = |member: &PortMember| (member.owner.clone(), member.index);
        let falls_back = matches!(found.get(&key(first)), Some(Disagreement::InvalidPolicy(_)));
        let of_port = if falls_back { &first.fallback } else { &first.settings };
        let is_imposed = !falls_back && self.imposes_settings(first);
        for member in others.iter().filter(|member| !self.agree(&member.settings, of_port)) {
            // The first reason that blocks a listener stands.
            if matches!(found.get(&key(member)), None | Some(Disagreement::SocketIgnored)) {
                found.extend(self.judge(member, is_imposed).map(|disagreement| (key(member), disagreement)));
            }
        }
    }

    /// What follows for a listener that differs from its port. `is_imposed` says that the port's settings are those of an
    /// older ListenerSet's policy. Otherwise they are the Gateway's, which ListenerSets must accept.
    fn judge(self, member: &PortMember, is_imposed: bool) -> Option<Disagreement> {
        let has_settings = member.policy_target.is_some() && !self.is_unset(&member.settings);
        match self {
            _ if member.has_set_policy() && (has_settings || self == Scope::Plaintext) => {
                Some(Disagreement::InvalidPolicy(self))
            }
            _ if is_imposed => Some(Disagreement::Displaced),
            Scope::Socket => has_settings.then_some(Disagreement::SocketIgnored),
            Scope::Plaintext => has_settings.then_some(Disagreement::InvalidPolicy(self)),
        }
    }
}
