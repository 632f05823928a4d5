//! Settings that the listeners of one port must agree on, because they apply before the listener is known.
//!
//! There are two *scopes*. Socket settings, such as the PROXY protocol, govern the whole port. All other settings of a
//! plaintext HTTP listener govern the port's plaintext connections. Engines take both from the port's first listener, in
//! order of precedence.
//!
//! Disagreements are settled in two steps, so that whatever came last is rejected, be it a policy or a ListenerSet:
//!
//! 1. The *oldest* listeners must agree with each other. They are the first listener and the others of its owner. If
//!    that owner is a ListenerSet, they include the ListenerSets that existed when the first listener got its settings.
//!    If they disagree, the policies that cause it are invalid, and their listeners fall back to the Gateway's settings.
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
    /// The listener's policy is invalid for it, because of its settings in this scope.
    InvalidPolicy(Scope),
    /// The listener is not served, since an older ListenerSet's policy would change its settings.
    Displaced,
    /// The listener is served, with the port's socket settings in place of those of its Gateway's policy.
    SocketIgnored,
}

/// The finding about the policy of the listener with this index, if it disagrees with others on its port.
pub(super) fn shared_port_finding(
    view: &View<'_>,
    owner: &ObjectKey,
    index: usize,
    port: u16,
) -> Option<Finding> {
    let socket_settings =
        "proxyProtocol, tcpKeepalive, the buffer limits and connectionInspectionTimeout apply to all of port";
    let (cause, message) = match disagreement(view, owner, index)? {
        Disagreement::InvalidPolicy(Scope::Socket) => (
            &POLICY_INVALID,
            format!("{socket_settings} {port}, which the ListenerSet shares with other listeners"),
        ),
        Disagreement::InvalidPolicy(Scope::Plaintext) => (
            &POLICY_INVALID,
            format!(
                "the HTTP listeners of port {port} share their connections, so they need the same settings"
            ),
        ),
        Disagreement::SocketIgnored => (
            &POLICY_FIELD_IGNORED,
            format!("{socket_settings} {port}, so those of its first listener are used"),
        ),

        // The listener's own status reports this.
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

/// What follows for the listener with this index. `None` if it agrees with its port.
fn disagreement(view: &View<'_>, owner: &ObjectKey, index: usize) -> Option<Disagreement> {
    let gateway = parent_of(view, owner)?;
    let group = view.get(&GroupOf { gateway: gateway.clone() });
    let own_index = group.members.iter().position(|member| member.gateway == gateway)?;

    // Gateways that are not merged never share a port.
    let gateways = group
        .members
        .iter()
        .enumerate()
        .filter(|(other_index, _)| {
            *other_index == own_index || group.relation(own_index, *other_index) == Relation::Merged
        })
        .map(|(_, member)| member.gateway.clone())
        .collect();
    view.get(&Disagreements { gateways }).get(&(owner.clone(), index)).copied()
}

/// The settings of a policy that can govern other listeners too.
#[derive(Default, PartialEq, Eq)]
struct SharedSettings {
    socket: SocketOptions,
    /// The options other than those for the socket and for TLS.
    plaintext: ClientOptions,
}

/// Query: the shared settings of a policy, or the defaults if there is no valid policy. All listeners under the policy use
/// one allocation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SharedSettingsOf {
    policy: Option<AttachedPolicy>,
}

impl Query for SharedSettingsOf {
    type Value = SharedSettings;

    fn compute(&self, view: &View<'_>) -> SharedSettings {
        let mut options = valid_options(view, self.policy.as_ref());

        // These settings apply only with TLS, where the handshake has already selected the listener.
        options.tls = ClientTlsOptions::default();
        options.timeouts.tls_handshake = None;
        options.http3_advertised_port = None;

        let socket = std::mem::take(&mut options.socket);
        SharedSettings { socket, plaintext: options }
    }
}

/// A listener on a TCP port, and the settings that it asks for.
#[derive(PartialEq)]
struct PortMember {
    owner: ObjectKey,
    /// When the listener's owner was created.
    age: Age,
    /// The listener's index in its owner.
    index: usize,
    port: u16,
    is_plaintext: bool,
    /// The kind of object that the listener's policy targets. `None` if it has no valid policy.
    policy_target: Option<Kind>,
    /// When that policy was created.
    policy_age: Option<Age>,
    settings: Arc<SharedSettings>,
    /// The settings of the Gateway's policy, which the listener falls back to if its own policy is invalid.
    fallback: Arc<SharedSettings>,
}

impl PortMember {
    fn key(&self) -> (ObjectKey, usize) {
        (self.owner.clone(), self.index)
    }

    /// Whether the listener's policy is valid, and targets its ListenerSet.
    fn has_set_policy(&self) -> bool {
        self.policy_target == Some(Kind::ListenerSet)
    }

    /// Whether this listener already shared the port when the port's `first` listener got its settings.
    fn is_as_old_as(&self, first: &PortMember) -> bool {
        if self.owner == first.owner {
            return true;
        }

        // A greater `Age` is a later creation.
        let configured_at = match first.policy_age {
            Some(policy_age) if first.has_set_policy() => policy_age.max(first.age),
            _ => first.age,
        };
        let both_are_sets = self.owner.kind == Kind::ListenerSet && first.owner.kind == Kind::ListenerSet;
        both_are_sets && self.age <= configured_at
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

        let mut members = Vec::new();
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            if !decision.holds_port() || listener.protocol == Some(Protocol::Udp) {
                continue;
            }
            let policies = listener_policies(view, Kind::ClientTrafficPolicy, owner, &listener.name.shared());
            let valid_policy =
                policies.first().filter(|winner| is_valid_on(view, &winner.policy, owner, listener));
            let fallback_policy = gateway_policy(&policies);

            members.push(PortMember {
                owner: owner.clone(),
                age: rank.creation_order.age,
                index,
                port: listener.port,
                is_plaintext: listener.protocol == Some(Protocol::Http),
                policy_target: valid_policy.map(|winner| winner.target.object.kind),
                policy_age: valid_policy.map(|winner| creation_order(view, &winner.policy).age),
                settings: view.get(&SharedSettingsOf { policy: valid_policy.or(fallback_policy).cloned() }),
                fallback: view.get(&SharedSettingsOf { policy: fallback_policy.cloned() }),
            });
        }
        members
    }
}

/// Query: the listeners that disagree with their port, among Gateways that share their ports. Only those listeners are
/// listed, so that most changes leave the result as it is, and invalidate nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Disagreements {
    gateways: Arc<[ObjectKey]>,
}

/// Disagreements by the listener's owner and index.
type ByListener = BTreeMap<(ObjectKey, usize), Disagreement>;

impl Query for Disagreements {
    type Value = ByListener;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PortSettings)
    }

    fn compute(&self, view: &View<'_>) -> ByListener {
        // An owner without a rank is not served.
        let sets = self.gateways.iter().flat_map(|gateway| view.attached(Kind::ListenerSet, gateway));
        let mut owners_by_rank = BTreeMap::new();
        for owner in self.gateways.iter().cloned().chain(sets) {
            if let Some(rank) = Option::clone(&view.get(&RankOf { owner: owner.clone() })) {
                owners_by_rank.insert(rank, owner);
            }
        }

        let members: Vec<_> =
            owners_by_rank.into_values().map(|owner| view.get(&PortMembersOf { owner })).collect();
        let mut by_port: BTreeMap<u16, Vec<&PortMember>> = BTreeMap::new();
        for member in members.iter().flat_map(|members| members.iter()) {
            by_port.entry(member.port).or_default().push(member);
        }

        let mut disagreements = ByListener::new();
        for members in by_port.values() {
            let plaintext: Vec<&PortMember> =
                members.iter().copied().filter(|member| member.is_plaintext).collect();
            // A policy that is invalid in one scope falls back in both, so step 1 is complete before step 2.
            Scope::Socket.settle_oldest(members, &mut disagreements);
            Scope::Plaintext.settle_oldest(&plaintext, &mut disagreements);
            Scope::Socket.settle_others(members, &mut disagreements);
            Scope::Plaintext.settle_others(&plaintext, &mut disagreements);
        }
        disagreements
    }
}

/// The connections that a setting governs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// All connections of the port.
    Socket,
    /// The connections of the port's plaintext HTTP listeners.
    Plaintext,
}

impl Scope {
    /// Whether two sets of settings are equal in this scope.
    fn agree(self, one: &SharedSettings, other: &SharedSettings) -> bool {
        if std::ptr::eq(one, other) {
            return true;
        }
        match self {
            Scope::Socket => one.socket == other.socket,
            Scope::Plaintext => one.plaintext == other.plaintext,
        }
    }

    /// Whether the settings are the defaults in this scope.
    fn is_unset(self, settings: &SharedSettings) -> bool {
        self.agree(settings, &SharedSettings::default())
    }

    /// Whether a listener has a valid policy that sets anything in this scope.
    fn has_settings(self, member: &PortMember) -> bool {
        member.policy_target.is_some() && !self.is_unset(&member.settings)
    }

    /// Whether a listener's ListenerSet has a policy that would impose other settings than the Gateway's on its port.
    fn imposes_settings(self, member: &PortMember) -> bool {
        if !member.has_set_policy() || self.agree(&member.settings, &member.fallback) {
            return false;
        }
        match self {
            // A policy without socket settings takes those that the port has.
            Scope::Socket => !self.is_unset(&member.settings),
            Scope::Plaintext => true,
        }
    }

    /// Step 1: if the oldest listeners disagree, marks the policies that cause it as invalid. `members` are in order of
    /// precedence.
    fn settle_oldest(self, members: &[&PortMember], disagreements: &mut ByListener) {
        let Some(first) = members.first() else { return };
        let oldest = members.iter().take_while(|member| member.is_as_old_as(first));
        if oldest.clone().all(|member| self.agree(&member.settings, &first.settings)) {
            return;
        }

        for member in oldest {
            let is_invalid = if member.owner.kind == Kind::ListenerSet {
                self.imposes_settings(member)
            } else {
                // Among a Gateway's own listeners, differing socket settings are only ignored, in step 2.
                self == Scope::Plaintext && self.has_settings(member)
            };
            if is_invalid {
                disagreements.insert(member.key(), Disagreement::InvalidPolicy(self));
            }
        }
    }

    /// Step 2: judges each listener that differs from the settings which the port now has. `members` are in order of
    /// precedence.
    fn settle_others(self, members: &[&PortMember], disagreements: &mut ByListener) {
        let Some((first, others)) = members.split_first() else { return };
        let first_falls_back =
            matches!(disagreements.get(&first.key()), Some(Disagreement::InvalidPolicy(_)));
        let port_settings = if first_falls_back { &first.fallback } else { &first.settings };
        let is_imposed = !first_falls_back && self.imposes_settings(first);

        for member in others.iter().filter(|member| !self.agree(&member.settings, port_settings)) {
            // The first reason that blocks a listener stands.
            let is_blocked =
                !matches!(disagreements.get(&member.key()), None | Some(Disagreement::SocketIgnored));
            if !is_blocked && let Some(disagreement) = self.judge(member, is_imposed) {
                disagreements.insert(member.key(), disagreement);
            }
        }
    }

    /// What follows for a listener that differs from its port. `None` if it silently takes the port's settings.
    ///
    /// `is_imposed` says that the port's settings are those of an older ListenerSet's policy. Otherwise they are the
    /// Gateway's, which ListenerSets must accept.
    fn judge(self, member: &PortMember, is_imposed: bool) -> Option<Disagreement> {
        let has_settings = self.has_settings(member);
        if member.has_set_policy() && (has_settings || self == Scope::Plaintext) {
            return Some(Disagreement::InvalidPolicy(self));
        }
        if is_imposed {
            return Some(Disagreement::Displaced);
        }
        if !has_settings {
            return None;
        }
        Some(match self {
            Scope::Socket => Disagreement::SocketIgnored,
            Scope::Plaintext => Disagreement::InvalidPolicy(self),
        })
    }
}
