//! Settings that the listeners of one port must agree on, because they apply before the listener is known.
//!
//! Socket settings, such as the PROXY protocol, govern the whole port. All other settings of a plaintext HTTP listener
//! govern the port's plaintext connections. Engines take both from the first listener. Where listeners disagree:
//!
//! - a ListenerSet's policy is invalid, since it must not change the listeners of its Gateway or of other sets,
//!   unless it agrees with a first listener that is a Gateway's own;
//! - a Gateway's policy is invalid if it disagrees on plaintext settings with the first listener or with one of the
//!   Gateway's own, and otherwise gets a warning for socket settings that lose.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{ClientOptions, ClientTlsOptions, SocketOptions};

use super::listener::valid_options;
use crate::causes::{POLICY_FIELD_IGNORED, POLICY_INVALID};
use crate::finding::Finding;
use crate::gateways::{GroupOf, Relation};
use crate::listener_sets::RankOf;
use crate::listeners::{Decisions, DeclaredListeners, Protocol, parent_of};
use crate::memo::Query;
use crate::policies::listener_policies;
use crate::view::View;

/// The finding about the policy of the listener with this index, if it disagrees with others on its port.
pub(super) fn shared_port_finding(view: &View<'_>, owner: &ObjectKey, index: usize) -> Option<Finding> {
    let gateway = parent_of(view, owner)?;
    let group = view.get(&GroupOf { gateway: gateway.clone() });
    let own = group.members.iter().position(|member| member.gateway == gateway)?;
    // Gateways that are not merged never share a port.
    let members = group.members.iter().enumerate();
    let merged =
        members.filter(|(other, _)| *other == own || group.relation(own, *other) == Relation::Merged);
    let gateways = merged.map(|(_, member)| member.gateway.clone()).collect();
    view.get(&Disagreements { gateways }).get(&(owner.clone(), index)).cloned()
}

/// A listener on a TCP port, and the settings that it asks for.
#[derive(PartialEq)]
struct PortMember {
    owner: ObjectKey,
    index: usize,
    port: u16,
    /// The kind of object that its policy targets.
    policy_target: Option<Kind>,
    socket: SocketOptions,
    /// For a plaintext HTTP listener, its options other than those for the socket and for TLS.
    plaintext: Option<ClientOptions>,
}

/// Query: the listeners of a Gateway or ListenerSet that hold a TCP port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PortMembersOf {
    owner: ObjectKey,
}

impl Query for PortMembersOf {
    type Value = Vec<PortMember>;

    fn compute(&self, view: &View<'_>) -> Vec<PortMember> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let decisions = view.get(&Decisions { owner: self.owner.clone() });
        let mut members = Vec::new();
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            if !decision.holds_port() || listener.protocol == Some(Protocol::Udp) {
                continue;
            }
            let policies =
                listener_policies(view, Kind::ClientTrafficPolicy, &self.owner, &listener.name.shared());
            let mut options = valid_options(view, policies.first());
            options.tls = ClientTlsOptions::default();
            options.timeouts.tls_handshake = None;
            members.push(PortMember {
                owner: self.owner.clone(),
                index,
                port: listener.port,
                policy_target: policies.first().map(|winner| winner.target.object.kind),
                socket: std::mem::take(&mut options.socket),
                plaintext: (listener.protocol == Some(Protocol::Http)).then_some(options),
            });
        }
        members
    }
}

/// Query: the findings about listeners, by owner and index, among Gateways that share their ports. Only listeners
/// with a finding are listed, so that most changes invalidate nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Disagreements {
    gateways: Arc<[ObjectKey]>,
}

impl Query for Disagreements {
    type Value = BTreeMap<(ObjectKey, usize), Finding>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let sets = self.gateways.iter().flat_map(|gateway| view.attached(Kind::ListenerSet, gateway));
        let ranked =
            |owner: ObjectKey| Some((Option::clone(&view.get(&RankOf { owner: owner.clone() }))?, owner));
        let owners: BTreeMap<_, _> = self.gateways.iter().cloned().chain(sets).filter_map(ranked).collect();
        let members: Vec<_> = owners.into_values().map(|owner| view.get(&PortMembersOf { owner })).collect();
        let mut by_port: BTreeMap<u16, Vec<&PortMember>> = BTreeMap::new();
        for member in members.iter().flat_map(|members| members.iter()) {
            by_port.entry(member.port).or_default().push(member);
        }
        let mut findings = BTreeMap::new();
        for members in by_port.values() {
            // Inserted last, so that an error replaces a warning.
            let all = socket_findings(members).into_iter().chain(plaintext_findings(members));
            findings.extend(all.map(|(member, finding)| ((member.owner.clone(), member.index), finding)));
        }
        findings
    }
}

/// The findings about one port's socket settings. `members` are in order of precedence, so the first one's apply.
fn socket_findings<'m>(members: &[&'m PortMember]) -> Vec<(&'m PortMember, Finding)> {
    let Some(first) = members.first() else { return Vec::new() };
    if members.iter().all(|member| member.socket == first.socket) {
        return Vec::new();
    }
    let fields =
        "proxyProtocol, tcpKeepalive, the buffer limits and connectionInspectionTimeout apply to all of port";
    let finding = |member: &&'m PortMember| {
        let (cause, consequence) = match member.policy_target? {
            _ if member.socket == SocketOptions::default() => return None,
            _ if member.socket == first.socket && first.owner.kind == Kind::Gateway => return None,
            Kind::ListenerSet => (&POLICY_INVALID, "which the ListenerSet shares with other listeners"),
            _ if member.socket == first.socket => return None,
            _ => (&POLICY_FIELD_IGNORED, "so those of its first listener are used"),
        };
        Some((
            *member,
            Finding::new(cause, FieldPath::of("spec"), format!("{fields} {}, {consequence}", member.port)),
        ))
    };
    members.iter().filter_map(finding).collect()
}

/// The findings about one port's plaintext HTTP listeners, if their settings differ from those of the first.
fn plaintext_findings<'m>(members: &[&'m PortMember]) -> Vec<(&'m PortMember, Finding)> {
    let members: Vec<&PortMember> =
        members.iter().copied().filter(|member| member.plaintext.is_some()).collect();
    let Some(first) = members.first() else { return Vec::new() };
    let differing: Vec<&PortMember> =
        members.iter().copied().filter(|member| member.plaintext != first.plaintext).collect();
    if differing.is_empty() {
        return Vec::new();
    }
    // Whether the first listener's settings stay in effect, so that a ListenerSet that has the same changes nothing.
    let first_prevails =
        first.owner.kind == Kind::Gateway && differing.iter().all(|other| other.owner != first.owner);
    let is_invalid = |member: &&PortMember| match member.policy_target {
        None => false,
        Some(Kind::ListenerSet) => !first_prevails || member.plaintext != first.plaintext,
        Some(_) if member.plaintext == Some(ClientOptions::default()) => false,
        // A first listener with a ListenerSet's policy is invalid, and falls back to its Gateway's options.
        Some(_) if member.plaintext != first.plaintext => first.policy_target != Some(Kind::ListenerSet),
        Some(_) => {
            member.owner.kind == Kind::Gateway && differing.iter().any(|other| other.owner == member.owner)
        }
    };
    let message = format!(
        "the HTTP listeners of port {} share their connections, so they need the same settings",
        first.port
    );
    let finding = Finding::new(&POLICY_INVALID, FieldPath::of("spec"), message);
    members.iter().copied().filter(is_invalid).map(|member| (member, finding.clone())).collect()
}
