//! The state of a listener, including its certificates and the engine's reports.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_store::listener_key;

use super::listener_blocks;
use super::tls::{ListenerTls, TlsOutcome};
use crate::attachment::gateways::{BindState, BindStateOf, GroupOf, is_eligible, parent_of};
use crate::attachment::listener_acceptance::{Decision, Decisions, Loss};
use crate::attachment::listeners::{DeclaredListener, DeclaredListeners, FilterOutcome, FiltersOf};
use crate::attachment::policy_attachment::PolicyBlock;
use crate::base::causes::{ACME_PENDING, PORT_SETTINGS_OF_OLDER_SET};
use crate::base::memo::Query;
use crate::base::view::View;
use crate::policy_kinds::client_traffic;

/// Query: the states of the listeners of a Gateway or ListenerSet, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ListenerStates {
    pub(crate) owner: ObjectKey,
}

/// All that a listener's status is made from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListenerState {
    pub(crate) decision: Decision,
    /// The older Gateway on the same address that has taken this listener's port. Always `None` for a ListenerSet,
    /// whose owner must not learn of other Gateways (docs/reference/semantics.md §5).
    pub(crate) port_holder: Option<ObjectKey>,
    pub(crate) tls: Arc<TlsOutcome>,
    pub(crate) filters: Arc<FilterOutcome>,
    /// The policies that block the listener's traffic, because they cannot be enforced.
    pub(crate) blocking_policies: Vec<PolicyBlock>,
    /// Whether the listener is blocked because an older ListenerSet's policy governs its port.
    pub(crate) is_displaced: bool,
    pub(crate) programmed: Programmed,
}

/// Whether a listener serves traffic, as its `Programmed` condition reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Programmed {
    Yes,
    /// The engine has not confirmed the listener yet.
    AwaitingConfirmation,
    /// No proxy is running that could serve the listener. Holds the status message that says why.
    AwaitingProxy(Arc<str>),
    /// The listener's first automatic certificate is being ordered. Holds the status message.
    AwaitingCertificate(Arc<str>),
    /// The listener's port cannot be bound, for this reason. The engine tries again.
    PortUnavailable(String),
    /// The engine rejected the listener's configuration, for this reason.
    Rejected(String),
    /// The Gateway has no address that can be bound. This is not the listener's fault.
    NoAddress,
    /// Not programmed, for a reason that other conditions explain.
    No(&'static str),
}

impl ListenerState {
    /// Whether the listener's Accepted condition is True.
    pub(crate) fn is_accepted(&self) -> bool {
        self.decision == Decision::Accepted && !matches!(self.programmed, Programmed::PortUnavailable(_))
    }

    /// Whether all references of the listener's certificates and filters resolve.
    pub(crate) fn is_resolved(&self) -> bool {
        self.tls.unresolved.is_empty() && self.filters.unresolved.is_empty()
    }

    /// Whether Accepted and Programmed are True, or the listener is only waiting: for a proxy, for the engine's
    /// confirmation, for an automatic certificate, or for the Gateway to get an address.
    pub(crate) fn is_valid(&self) -> bool {
        self.decision == Decision::Accepted
            && matches!(
                self.programmed,
                Programmed::Yes
                    | Programmed::AwaitingConfirmation
                    | Programmed::AwaitingProxy(_)
                    | Programmed::AwaitingCertificate(_)
                    | Programmed::NoAddress
            )
    }
}

/// Whether the listener's port is bound on all of its transports, and otherwise why not.
fn programmed_by_bind_state(view: &View<'_>, gateway: &ObjectKey, listener: &DeclaredListener) -> Programmed {
    let mut programmed = Programmed::Yes;
    for transport in listener.transports() {
        let query = BindStateOf { gateway: gateway.clone(), port: listener.port, transport: *transport };
        match &*view.get(&query) {
            BindState::Bound => {}
            BindState::Rejected(why) => return Programmed::Rejected(why.clone()),
            BindState::Unavailable(why) => return Programmed::PortUnavailable(why.clone()),
            // Do not return yet. Another transport may have a worse state, which should be reported instead.
            BindState::AwaitingConfirmation => programmed = Programmed::AwaitingConfirmation,
            BindState::AwaitingProxy(pending_message) => {
                return Programmed::AwaitingProxy(Arc::clone(pending_message));
            }
            BindState::NoAddress => return Programmed::NoAddress,
        }
    }
    programmed
}

/// Whether none of the Gateway's proxy pods has confirmed this listener yet. The state of its port does not tell, because
/// the port may already be bound for other listeners.
fn is_unacknowledged(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> bool {
    view.fleet_pending_reason(&listener_key(owner, listener.name.as_str())).is_some()
}

/// The state of a listener that terminates TLS and has no certificate. It may be waiting for an automatic one.
fn programmed_without_certificate(
    view: &View<'_>,
    gateway: &ObjectKey,
    listener: &DeclaredListener,
    tls: &TlsOutcome,
) -> Programmed {
    let Some(message) = tls.message_of(&ACME_PENDING) else {
        return Programmed::No("there is no usable certificate");
    };
    match programmed_by_bind_state(view, gateway, listener) {
        Programmed::Yes => Programmed::AwaitingCertificate(Arc::clone(message)),
        unbound => unbound,
    }
}

/// The older Gateway that has taken the port of a Gateway's listener. Always `None` for a ListenerSet, which must not
/// learn of other Gateways.
fn port_holder(view: &View<'_>, owner: &ObjectKey, decision: Decision) -> Option<ObjectKey> {
    if owner.kind != Kind::Gateway {
        return None;
    }
    let Decision::Lost(Loss::PortTakenByOlderGateway(member_index)) = decision else { return None };
    let group = view.get(&GroupOf { gateway: owner.clone() });
    group.members.get(member_index).map(|member| member.gateway.clone())
}

/// The inputs for the `Programmed` condition of a listener, once both the listener and its Gateway are accepted.
struct AcceptedListener<'a> {
    gateway: &'a ObjectKey,
    owner: &'a ObjectKey,
    listener: &'a DeclaredListener,
    tls: &'a TlsOutcome,
    blocking_policies: &'a [PolicyBlock],
    is_displaced: bool,
}

impl AcceptedListener<'_> {
    /// The first reason why the listener does not serve traffic, or else `Yes`.
    fn programmed(&self, view: &View<'_>) -> Programmed {
        if self.listener.tls.is_some() && self.tls.server.is_none() {
            return programmed_without_certificate(view, self.gateway, self.listener, self.tls);
        }
        if self.blocking_policies.iter().any(PolicyBlock::fails_handshakes) {
            return Programmed::No("a ClientTrafficPolicy cannot be enforced, so every handshake fails");
        }
        if self.is_displaced {
            return Programmed::No(PORT_SETTINGS_OF_OLDER_SET.rule.summary);
        }

        match programmed_by_bind_state(view, self.gateway, self.listener) {
            Programmed::Yes if is_unacknowledged(view, self.owner, self.listener) => {
                Programmed::AwaitingConfirmation
            }
            programmed => programmed,
        }
    }
}

impl Query for ListenerStates {
    type Value = Vec<ListenerState>;

    fn compute(&self, view: &View<'_>) -> Vec<ListenerState> {
        let owner = &self.owner;
        let decisions = view.get(&Decisions { owner: owner.clone() });
        let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
        let accepted_gateway = parent_of(view, owner).filter(|gateway| is_eligible(view, gateway));

        let mut states = Vec::with_capacity(listeners.len());
        for (index, (listener, &decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            let tls = view.get(&ListenerTls { owner: owner.clone(), index });
            let blocking_policies = listener_blocks(view, owner, index, listener);
            let is_displaced = client_traffic::is_displaced(view, owner, index);

            let programmed = match (decision, &accepted_gateway) {
                (Decision::Accepted, Some(gateway)) => {
                    let accepted = AcceptedListener {
                        gateway,
                        owner,
                        listener,
                        tls: &tls,
                        blocking_policies: &blocking_policies,
                        is_displaced,
                    };
                    accepted.programmed(view)
                }
                (Decision::Accepted, None) => Programmed::No("the Gateway is not accepted"),
                (Decision::Lost(_) | Decision::Rejected | Decision::FailClosed, _) => {
                    Programmed::No("the listener is not accepted")
                }
                (Decision::Undecided, _) => Programmed::No("the ListenerSet is not accepted"),
            };

            let filters = view.get(&FiltersOf { owner: owner.clone(), index });
            let port_holder = port_holder(view, owner, decision);
            states.push(ListenerState {
                decision,
                port_holder,
                tls,
                filters,
                blocking_policies,
                is_displaced,
                programmed,
            });
        }
        states
    }
}
