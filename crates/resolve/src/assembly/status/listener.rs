//! The status and diagnostics of listeners.
//!
//! A *finding* is one problem with a listener, and becomes a diagnostic. Its [`Cause`] is the kind of problem: the cause's
//! `reason` goes into a condition, and its `rule` (not a route rule) has the diagnostic's code, summary and hint.

use std::sync::Arc;

use portcullis_api::listener::{ListenerStatus, RouteGroupKind};
use portcullis_api::names::{Group, KindName};
use portcullis_api::status::Condition;
use portcullis_api::{Kind, ObjectKey};

use crate::assembly::attached_routes::RouteCount;
use crate::assembly::served_listeners::{ListenerState, ListenerStates, Overlap, Programmed, overlap};
use crate::attachment::listener_acceptance::{Decision, Loss};
use crate::attachment::listeners::{Conflict, DeclaredListener, DeclaredListeners};
use crate::attachment::policy_attachment;
use crate::base::causes::{
    ACME_RENEWAL_FAILED, Cause, HOSTS_EXCLUDED, LISTENER_HOSTNAME_CONFLICT,
    LISTENER_OVERLAPPING_CERTIFICATES, LISTENER_OVERLAPPING_HOSTNAMES, LISTENER_PORT_IN_USE,
    LISTENER_PROTOCOL_CONFLICT, PORT_SETTINGS_OF_OLDER_SET, PORT_TAKEN_BY_OLDER_GATEWAY, TLS_OPTION_IGNORED,
};
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::view::View;

/// The statuses of the listeners of a Gateway or ListenerSet, in their order.
pub(crate) fn statuses(view: &View<'_>, owner: &ObjectKey, generation: i64) -> Vec<ListenerStatus> {
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    let states = view.get(&ListenerStates { owner: owner.clone() });

    let mut statuses = Vec::with_capacity(listeners.len());
    for (listener, state) in listeners.iter().zip(states.iter()) {
        let route_count = view.get(&RouteCount { owner: owner.clone(), name: listener.name.shared() });
        statuses.push(ListenerStatus {
            name: listener.name.clone(),
            supported_kinds: listener.kinds.iter().filter_map(|kind| route_kind(*kind)).collect(),
            attached_routes: i32::try_from(*route_count).unwrap_or(i32::MAX),
            conditions: conditions(listener, state, overlap(view, owner, listener), generation),
        });
    }
    statuses
}

/// A kind of route as `supportedKinds` lists it.
fn route_kind(kind: Kind) -> Option<RouteGroupKind> {
    Some(RouteGroupKind { group: Group::new(kind.group()).ok()?, kind: KindName::new(kind.as_str()).ok()? })
}

/// The conditions of a listener. Every listener has Accepted, Programmed and ResolvedRefs. The other conditions are
/// written only while True.
fn conditions(
    listener: &DeclaredListener,
    state: &ListenerState,
    overlap: Option<Overlap>,
    generation: i64,
) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    let acceptance = Acceptance::new(listener, state);
    match &acceptance {
        Acceptance::Accepted(message) => {
            conditions.set_true(condition::ACCEPTED, "Accepted", message.clone());
        }
        Acceptance::Rejected(cause, message) => {
            conditions.set_false(condition::ACCEPTED, cause.reason, message.clone());
        }
        Acceptance::Undecided => {
            conditions.set_pending(condition::ACCEPTED, "the ListenerSet is not accepted");
        }
    }
    set_programmed(&mut conditions, state, &acceptance);

    let unresolved = unresolved(listener, state);
    let resolved_message = "all references are resolved";
    conditions.set_true_unless(condition::RESOLVED_REFS, "ResolvedRefs", resolved_message, &unresolved);

    if let Acceptance::Rejected(cause, message) = &acceptance
        && is_conflict(cause)
    {
        conditions.set_true(condition::CONFLICTED, cause.reason, message.clone());
    }
    if let Some(note) = listener.notes.iter().find(|note| note.cause == &HOSTS_EXCLUDED) {
        conditions.set_true(condition::HOSTS_EXCLUDED, note.cause.reason, Arc::clone(&note.message));
    }
    policy_attachment::report_blocks(&mut conditions, &state.blocking_policies);
    if let Some(cause) = overlap.map(overlap_cause) {
        conditions.set_true(condition::OVERLAPPING_TLS, cause.reason, cause.rule.summary);
    }
    conditions.finish()
}

/// Sets a listener's Programmed condition.
fn set_programmed(conditions: &mut Conditions, state: &ListenerState, acceptance: &Acceptance) {
    match (&state.programmed, acceptance) {
        (Programmed::Yes, _) => {
            conditions.set_true(condition::PROGRAMMED, "Programmed", served_message(state));
        }
        (Programmed::AwaitingConfirmation, _) => {
            conditions.set_pending(condition::PROGRAMMED, "the engine has not confirmed the listener yet");
        }
        (Programmed::AwaitingProxy(message) | Programmed::AwaitingCertificate(message), _) => {
            conditions.set_false(condition::PROGRAMMED, "Pending", Arc::clone(message));
        }
        (_, Acceptance::Rejected(cause, message)) if shows_on_programmed(cause) => {
            conditions.set_false(condition::PROGRAMMED, cause.reason, message.clone());
        }
        (Programmed::PortUnavailable(why), _) => {
            conditions.set_false(condition::PROGRAMMED, LISTENER_PORT_IN_USE.reason, why.as_str());
        }
        (Programmed::Rejected(why), _) => {
            conditions.set_false(condition::PROGRAMMED, "Invalid", why.as_str());
        }
        (Programmed::NoAddress, _) => {
            let why = "the Gateway has no address that can be bound";
            conditions.set_false(condition::PROGRAMMED, "Invalid", why);
        }
        (Programmed::No(why), _) => conditions.set_false(condition::PROGRAMMED, "Invalid", *why),
    }
}

/// The message of Programmed=True, which also reports a failed renewal.
fn served_message(state: &ListenerState) -> String {
    match state.tls.message_of(&ACME_RENEWAL_FAILED) {
        Some(failure) => format!("the listener is served; {failure}"),
        None => "the listener is served".to_owned(),
    }
}

/// The content of the Accepted condition: True or False with a message, or else Unknown.
enum Acceptance {
    Accepted(String),
    Rejected(&'static Cause, String),
    Undecided,
}

impl Acceptance {
    fn new(listener: &DeclaredListener, state: &ListenerState) -> Acceptance {
        match (state.decision, &state.programmed) {
            (Decision::Accepted, Programmed::PortUnavailable(why)) => {
                Acceptance::Rejected(&LISTENER_PORT_IN_USE, why.clone())
            }
            (Decision::Accepted, _) => Acceptance::Accepted(accepted_message(listener)),
            (Decision::Lost(loss), _) => Acceptance::Rejected(loss_cause(loss), loss_message(loss, state)),
            (Decision::Rejected, _) => Acceptance::rejected_for(&listener.errors),
            (Decision::FailClosed, _) => Acceptance::rejected_for(&listener.fail_closed),
            (Decision::Undecided, _) => Acceptance::Undecided,
        }
    }

    /// A rejection with the cause of the first error, and the messages of all.
    fn rejected_for(errors: &[Finding]) -> Acceptance {
        match errors.first() {
            Some(first) => Acceptance::Rejected(first.cause, messages(errors)),
            None => Acceptance::Undecided,
        }
    }
}

/// The message of Accepted=True. If values of TLS options were ignored, it lists those.
fn accepted_message(listener: &DeclaredListener) -> String {
    let ignored: Vec<&Finding> =
        listener.notes.iter().filter(|note| note.cause == &TLS_OPTION_IGNORED).collect();
    if ignored.is_empty() { "the listener is accepted".to_owned() } else { messages(ignored) }
}

/// The cause that is reported for a listener which has lost its hostname or port to another.
fn loss_cause(loss: Loss) -> &'static Cause {
    match loss {
        Loss::Conflict(Conflict::Hostname) => &LISTENER_HOSTNAME_CONFLICT,
        Loss::Conflict(Conflict::Protocol) => &LISTENER_PROTOCOL_CONFLICT,
        Loss::PortTakenByOlderGateway(_) => &PORT_TAKEN_BY_OLDER_GATEWAY,
    }
}

/// The message for a listener that has lost its hostname or port to another. It names the Gateway that holds the port,
/// if the listener's owner may know that.
fn loss_message(loss: Loss, state: &ListenerState) -> String {
    let summary = loss_cause(loss).rule.summary;
    match &state.port_holder {
        Some(holder) => format!("{summary}: {}/{}", holder.namespace, holder.name),
        None => summary.to_owned(),
    }
}

fn overlap_cause(overlap: Overlap) -> &'static Cause {
    match overlap {
        Overlap::Hostnames => &LISTENER_OVERLAPPING_HOSTNAMES,
        Overlap::Certificates => &LISTENER_OVERLAPPING_CERTIFICATES,
    }
}

fn is_conflict(cause: &Cause) -> bool {
    cause == &LISTENER_HOSTNAME_CONFLICT || cause == &LISTENER_PROTOCOL_CONFLICT
}

/// Whether a listener that is rejected for this cause gets the same reason in its Programmed condition. For other
/// causes, the reason follows from the listener's `Programmed` state, and is usually the general `Invalid`.
fn shows_on_programmed(cause: &Cause) -> bool {
    is_conflict(cause) || cause == &PORT_TAKEN_BY_OLDER_GATEWAY
}

/// The references that do not resolve, the most severe first.
fn unresolved(listener: &DeclaredListener, state: &ListenerState) -> Vec<Finding> {
    const REASONS_BY_SEVERITY: [&str; 6] = [
        "RefNotPermitted",
        "InvalidCertificateRef",
        "InvalidCACertificateKind",
        "InvalidCACertificateRef",
        "InvalidListenerFilterRef",
        "InvalidRouteKinds",
    ];

    let mut findings = state.tls.unresolved.clone();
    findings.extend(state.filters.unresolved.iter().chain(&listener.invalid_kinds).cloned());
    // The condition takes its reason from the first finding. Reasons that are not listed come last.
    findings.sort_by_key(|finding| {
        REASONS_BY_SEVERITY
            .iter()
            .position(|reason| *reason == finding.cause.reason)
            .unwrap_or(REASONS_BY_SEVERITY.len())
    });
    findings
}

/// All findings about an object's listeners.
pub(crate) fn findings(view: &View<'_>, owner: &ObjectKey) -> Vec<Finding> {
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    let states = view.get(&ListenerStates { owner: owner.clone() });

    let mut findings = Vec::new();
    for (listener, state) in listeners.iter().zip(states.iter()) {
        if let Decision::Lost(loss) = state.decision {
            findings.push(Finding::new(loss_cause(loss), listener.path.clone(), loss_message(loss, state)));
        }
        if let Programmed::PortUnavailable(why) = &state.programmed {
            findings.push(Finding::new(&LISTENER_PORT_IN_USE, listener.path.field("port"), why.as_str()));
        }
        if state.is_displaced {
            findings.push(Finding::from_cause(&PORT_SETTINGS_OF_OLDER_SET, listener.path.field("port")));
        }

        findings.extend(listener.errors.iter().chain(&listener.fail_closed).cloned());
        findings.extend(unresolved(listener, state));
        if let Some(overlap) = overlap(view, owner, listener) {
            findings.push(Finding::from_cause(overlap_cause(overlap), listener.path.clone()));
        }
        let notes = listener.notes.iter().chain(&state.tls.warnings).chain(&state.filters.notes);
        findings.extend(notes.cloned());
    }
    findings
}
