//! The status and diagnostics of a ListenerSet.
//!
//! A *finding* is one problem with the object, and becomes a diagnostic. Its [`Cause`] is the kind of problem: the
//! cause's `reason` goes into a condition, and its `rule` has the diagnostic's code, summary and hint.

use portcullis_api::listener_set::ListenerSetStatus;
use portcullis_api::status::Condition;
use portcullis_api::{FieldPath, ObjectKey};

use super::gateway::{AddressProblem, ProgrammedState};
use super::listener;
use crate::assembly::served_listeners::{ListenerState, ListenerStates, Programmed};
use crate::attachment::listener_acceptance::{SetAttachment, SetAttachmentOf};
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::restrictions;
use crate::base::aggregate::Aggregate;
use crate::base::causes::{
    Cause, LISTENER_SET_LISTENERS_NOT_VALID, LISTENER_SET_NOT_ALLOWED, LISTENER_SET_PARENT_NOT_ACCEPTED,
    LISTENER_SET_PARENT_NOT_PROGRAMMED, LISTENER_SET_PARENT_UNKNOWN,
};
use crate::base::engine_rejections;
use crate::base::finding::{Conditions, Finding, condition};
use crate::base::memo::Query;
use crate::base::origin::namespace_or;
use crate::base::outcome::{Outcome, Status};
use crate::base::unwatched::Target;
use crate::base::view::View;

/// Query: whether a ListenerSet counts in `attachedListenerSets`: it is attached and has a valid listener.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CountsAsAttached {
    pub(crate) set: ObjectKey,
}

impl Query for CountsAsAttached {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        matches!(&*view.get(&SetAttachmentOf { set: self.set.clone() }), SetAttachment::Attached(_))
            && view.get(&ListenerStates { owner: self.set.clone() }).iter().any(ListenerState::is_valid)
    }
}

/// The status and diagnostics of a ListenerSet. One whose parent is not ours gets no status, only a diagnostic.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(set) = view.listener_set(key) else { return Outcome::default() };
    let generation = set.metadata.generation.unwrap_or(1);
    let mut findings = Vec::new();

    let conditions = match &*view.get(&SetAttachmentOf { set: key.clone() }) {
        SetAttachment::NoParent => {
            let reference = &set.spec.parent_ref;
            let namespace = namespace_or(reference.namespace.as_ref(), &key.namespace);
            let parent = Target {
                kind: reference.kind.as_str(),
                namespace: &namespace,
                name: reference.name.as_str(),
            };
            let path = FieldPath::of("spec").field("parentRef");
            let finding = parent
                .unwatched_parent(view, &path)
                .unwrap_or_else(|| Finding::from_cause(&LISTENER_SET_PARENT_UNKNOWN, path));
            return Outcome::new(key, None, &[finding]);
        }
        SetAttachment::NotAllowed(_) => {
            rejected_conditions(&LISTENER_SET_NOT_ALLOWED, generation, &mut findings)
        }
        SetAttachment::ParentNotAccepted(_) => {
            rejected_conditions(&LISTENER_SET_PARENT_NOT_ACCEPTED, generation, &mut findings)
        }
        SetAttachment::Attached(gateway) => {
            attached_conditions(view, key, gateway, generation, &mut findings)
        }
    };

    findings.extend(listener::findings(view, key));
    findings.extend(restrictions::findings(view, key));
    let listeners = listener::statuses(view, key, generation);
    let status = ListenerSetStatus { conditions, listeners };
    Outcome::new(key, Some(Status::ListenerSet(status)), &findings)
}

/// The conditions of a ListenerSet that its Gateway does not accept, for this cause. Also adds the finding.
fn rejected_conditions(
    cause: &'static Cause,
    generation: i64,
    findings: &mut Vec<Finding>,
) -> Vec<Condition> {
    findings.push(Finding::from_cause(cause, FieldPath::of("spec").field("parentRef")));

    let mut conditions = Conditions::for_generation(generation);
    conditions.set_false(condition::ACCEPTED, cause.reason, cause.rule.summary);
    conditions.set_false(condition::PROGRAMMED, cause.reason, cause.rule.summary);
    conditions.finish()
}

/// The conditions of a ListenerSet that is attached to its Gateway. Also adds their findings.
///
/// One valid listener makes the set accepted and programmed (GEP-1713).
fn attached_conditions(
    view: &View<'_>,
    set: &ObjectKey,
    gateway: &ObjectKey,
    generation: i64,
    findings: &mut Vec<Finding>,
) -> Vec<Condition> {
    let declared = view.get(&DeclaredListeners { owner: set.clone() });
    let states = view.get(&ListenerStates { owner: set.clone() });
    let invalid_names: Vec<&str> = declared
        .iter()
        .zip(states.iter())
        .filter(|(_, state)| !state.is_valid())
        .map(|(listener, _)| listener.name.as_str())
        .collect();

    let invalid_listeners_cause = &LISTENER_SET_LISTENERS_NOT_VALID;
    let message = format!("listeners that cannot be served: {}", invalid_names.join(", "));
    if !invalid_names.is_empty() {
        findings.push(Finding::new(
            invalid_listeners_cause,
            FieldPath::of("spec").field("listeners"),
            message.as_str(),
        ));
    }

    let mut conditions = Conditions::for_generation(generation);
    if invalid_names.len() == states.len() {
        conditions.set_false(condition::ACCEPTED, invalid_listeners_cause.reason, message.as_str());
        conditions.set_false(condition::PROGRAMMED, invalid_listeners_cause.reason, message);
        return conditions.finish();
    }
    if invalid_names.is_empty() {
        conditions.set_true(condition::ACCEPTED, "Accepted", "the ListenerSet is accepted");
    } else {
        conditions.set_true(condition::ACCEPTED, invalid_listeners_cause.reason, message);
    }
    match programmed_state(view, gateway, &states) {
        ProgrammedState::Yes => {
            conditions.set_true(condition::PROGRAMMED, "Programmed", "the ListenerSet is served");
        }
        ProgrammedState::AwaitingConfirmation => {
            conditions.set_pending(condition::PROGRAMMED, "the engine has not confirmed the listeners yet");
        }
        ProgrammedState::AwaitingProxy(pending_message) => {
            conditions.set_false(condition::PROGRAMMED, "Pending", pending_message);
        }
        ProgrammedState::No(cause, message) => {
            findings.push(Finding::from_cause(cause, FieldPath::of("spec").field("parentRef")));
            conditions.set_false(condition::PROGRAMMED, cause.reason, message);
        }
    }

    let engine_errors = engine_rejections::findings(view, set);
    engine_rejections::add_condition(&mut conditions, &engine_errors);
    findings.extend(engine_errors);
    conditions.finish()
}

/// The state of a ListenerSet that has a valid listener. It depends on the Gateway's addresses, but not on the Gateway's
/// own listeners.
///
/// Source: GEP-1713, "ListenerSet Conditions": Programmed "only reflects the listeners in that ListenerSet".
fn programmed_state(view: &View<'_>, gateway: &ObjectKey, states: &[ListenerState]) -> ProgrammedState {
    let cause = &LISTENER_SET_PARENT_NOT_PROGRAMMED;
    // The Gateway's own message may reveal objects of other namespaces, so the ListenerSet gets a generic message.
    let parent_not_programmed = || ProgrammedState::No(cause, cause.rule.summary.into());

    match &*view.get(&AddressProblem { gateway: gateway.clone() }) {
        Some(ProgrammedState::No(..)) => parent_not_programmed(),
        Some(pending) => pending.clone(),
        // At least one listener has no address. So if no other listener is served or waiting, the reason is that the
        // Gateway's addresses cannot be bound.
        None if states.iter().any(|state| state.programmed == Programmed::NoAddress) => {
            ProgrammedState::from_listeners(states).unwrap_or_else(parent_not_programmed)
        }
        None => ProgrammedState::from_listeners(states).unwrap_or(ProgrammedState::AwaitingConfirmation),
    }
}

/// How many ListenerSets of a Gateway count as attached.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AttachedSetCount {
    pub(crate) gateway: ObjectKey,
}

impl Aggregate for AttachedSetCount {
    type Part = CountsAsAttached;
    type Combined = i32;

    fn parents(&self) -> &[ObjectKey] {
        std::slice::from_ref(&self.gateway)
    }

    fn part(set: ObjectKey) -> CountsAsAttached {
        CountsAsAttached { set }
    }

    fn object(part: &CountsAsAttached) -> &ObjectKey {
        &part.set
    }

    fn replace(&self, combined: &mut i32, old: Option<&bool>, new: Option<&bool>) {
        if old == Some(&true) {
            *combined -= 1;
        }
        if new == Some(&true) {
            *combined += 1;
        }
    }
}
