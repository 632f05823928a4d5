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

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListenerState {
    pub(crate) decision: Decision,
    /// The Gateway on the same address that won this listener's port. Not disclosed to ListenerSets
    /// (docs/reference/semantics.md §5).
    pub(crate) port_holder: Option<ObjectKey>,
    pub(crate) tls: Arc<TlsOutcome>,
    pub(crate) filters: Arc<FilterOutcome>,
    /// The policies that block its traffic, because they cannot be enforced.
    pub(crate) blocking_policies: Vec<PolicyBlock>,
    /// Whether it is blocked because an older ListenerSet's policy governs its port.
    pub(crate) is_displaced: bool,
    pub(crate) programmed: Programmed,
}

/// Whether traffic is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Programmed {
    Yes,
    /// The engine has not confirmed it yet.
    AwaitingConfirmation,
    /// No proxy is running that could serve it. Holds the status message that says why.
    AwaitingProxy(Arc<str>),
    /// Its first automatic certificate is being ordered. Holds the status message.
    AwaitingCertificate(Arc<str>),
    /// Its port cannot be bound; the engine tries again.
    PortUnavailable(String),
    /// The engine rejected its configuration.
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

    /// Whether all references of its certificates and filters resolve.
    pub(crate) fn is_resolved(&self) -> bool {
        self.tls.unresolved.is_empty() && self.filters.unresolved.is_empty()
    }

    /// Whether Accepted and Programmed are True, or would be once the engine confirms and the Gateway has an
    /// address.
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

/// Whether all of the listener's transports are bound.
fn bind_state(view: &View<'_>, gateway: &ObjectKey, listener: &DeclaredListener) -> Programmed {
    let mut programmed = Programmed::Yes;
    for transport in listener.transports() {
        let (gateway, port, transport) = (gateway.clone(), listener.port, *transport);
        match &*view.get(&BindStateOf { gateway, port, transport }) {
            BindState::Bound => {}
            BindState::Rejected(why) => return Programmed::Rejected(why.clone()),
            BindState::Unavailable(why) => return Programmed::PortUnavailable(why.clone()),
            BindState::AwaitingConfirmation => programmed = Programmed::AwaitingConfirmation,
            BindState::AwaitingProxy(pending_message) => {
                return Programmed::AwaitingProxy(Arc::clone(pending_message));
            }
            BindState::NoAddress => return Programmed::NoAddress,
        }
    }
    programmed
}

/// Whether no proxy of its fleet has the listener yet. Its port may be bound all the same, for other listeners.
fn is_unacknowledged(view: &View<'_>, owner: &ObjectKey, listener: &DeclaredListener) -> bool {
    view.fleet_pending_reason(&listener_key(owner, listener.name.as_str())).is_some()
}

/// The state of a listener that terminates TLS and has no certificate.
fn without_certificate(
    view: &View<'_>,
    gateway: &ObjectKey,
    listener: &DeclaredListener,
    tls: &TlsOutcome,
) -> Programmed {
    let Some(message) = tls.message_of(&ACME_PENDING) else {
        return Programmed::No("there is no usable certificate");
    };
    match bind_state(view, gateway, listener) {
        Programmed::Yes => Programmed::AwaitingCertificate(Arc::clone(message)),
        unbound => unbound,
    }
}

fn port_holder(view: &View<'_>, owner: &ObjectKey, decision: Decision) -> Option<ObjectKey> {
    let (Kind::Gateway, Decision::Lost(Loss::PortTakenByOlderGateway(holder))) = (owner.kind, decision)
    else {
        return None;
    };
    view.get(&GroupOf { gateway: owner.clone() }).members.get(holder).map(|member| member.gateway.clone())
}

impl Query for ListenerStates {
    type Value = Vec<ListenerState>;

    fn compute(&self, view: &View<'_>) -> Vec<ListenerState> {
        let decisions = view.get(&Decisions { owner: self.owner.clone() });
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let gateway = parent_of(view, &self.owner);
        let eligible = gateway.as_ref().filter(|gateway| is_eligible(view, gateway));
        let mut states = Vec::with_capacity(listeners.len());
        for (index, (listener, decision)) in listeners.iter().zip(decisions.iter()).enumerate() {
            let tls = view.get(&ListenerTls { owner: self.owner.clone(), index });
            let blocking_policies = listener_blocks(view, &self.owner, (index, listener));
            let is_displaced = client_traffic::is_displaced(view, &self.owner, index);
            let programmed = match (decision, eligible) {
                (Decision::Accepted, None) => Programmed::No("the Gateway is not accepted"),
                (Decision::Accepted, Some(gateway)) if listener.tls.is_some() && tls.server.is_none() => {
                    without_certificate(view, gateway, listener, &tls)
                }
                (Decision::Accepted, Some(_))
                    if blocking_policies.iter().any(PolicyBlock::fails_handshakes) =>
                {
                    Programmed::No("a ClientTrafficPolicy cannot be enforced, so every handshake fails")
                }
                (Decision::Accepted, Some(_)) if is_displaced => {
                    Programmed::No(PORT_SETTINGS_OF_OLDER_SET.rule.summary)
                }
                (Decision::Accepted, Some(gateway)) => match bind_state(view, gateway, listener) {
                    Programmed::Yes if is_unacknowledged(view, &self.owner, listener) => {
                        Programmed::AwaitingConfirmation
                    }
                    programmed => programmed,
                },
                (Decision::Lost(_) | Decision::Rejected | Decision::FailClosed, _) => {
                    Programmed::No("the listener is not accepted")
                }
                (Decision::Undecided, _) => Programmed::No("the ListenerSet is not accepted"),
            };
            let filters = view.get(&FiltersOf { owner: self.owner.clone(), index });
            let port_holder = port_holder(view, &self.owner, *decision);
            states.push(ListenerState {
                decision: *decision,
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
