//! The status and diagnostics of a Gateway.
//!
//! A *finding* is one problem with the object, and becomes a diagnostic. Its [`Cause`] is the kind of problem: the
//! cause's `reason` goes into a condition, and its `rule` has the diagnostic's code, summary and hint.
//!
//! A *fleet* is the set of proxy pods that serves a Gateway. The *plan* of a Gateway says which of its addresses are
//! requested, bound and reachable.

use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::gateway::{AddressType, Gateway, GatewayStatus, GatewayStatusAddress};
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::BindAddress;
use portcullis_store::{BindFailure, BindOutcome, PublishedAddress};

use super::listener;
use super::listener_set::AttachedSetCount;
use crate::assembly::served_listeners::{ListenerState, ListenerStates, Programmed};
use crate::attachment::gateways::{
    AddressLocation, Addresses, ClientCertificate, FleetOf, GatewayInfo, ManagedGateway, is_eligible,
};
use crate::attachment::host_owners::HostListOf;
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_attachment::UnappliedPolicies;
use crate::attachment::restrictions;
use crate::attachment::route_attachment::is_default_gateway;
use crate::base::aggregate::AggregateOf;
use crate::base::causes::{
    ADDRESS_NOT_ASSIGNED, ADDRESS_NOT_USABLE, ADDRESSES_NOT_ASSIGNED, ADDRESSES_PARTLY_ASSIGNED,
    CLASS_MISSING, CLIENT_VALIDATION_INSECURE, Cause, DEFAULT_GATEWAY, FLEET_ROLLOUT_STALLED,
    FLEET_UPDATE_FAILED, GATEWAY_CLASS_INVALID, GATEWAY_INVALID, GATEWAY_LISTENERS_NOT_RESOLVED,
    GATEWAY_LISTENERS_NOT_VALID, INVALID_NAMESPACE_SELECTOR, LOAD_BALANCER_FAILED, POLICY_ANCESTORS_FULL,
};
use crate::base::engine_rejections;
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::memo::Query;
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::client_validation::is_insecure;
use crate::references::namespaces::selector_error;

/// Whether a Gateway or ListenerSet is programmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProgrammedState {
    Yes,
    /// The engine has not reported its addresses or bound ports yet.
    AwaitingConfirmation,
    /// No proxy is running yet that could serve the object. Holds the status message that says why.
    AwaitingProxy(Arc<str>),
    /// The object is not programmed, for this cause and with this message.
    No(&'static Cause, Arc<str>),
}

impl ProgrammedState {
    /// The state of an object that has these listeners. `None` if none of them is served, or waits for a proxy or for the
    /// engine's confirmation. The caller then has to find the reason.
    pub(super) fn from_listeners(states: &[ListenerState]) -> Option<ProgrammedState> {
        for state in states {
            if let Programmed::AwaitingProxy(message) = &state.programmed {
                return Some(ProgrammedState::AwaitingProxy(Arc::clone(message)));
            }
        }

        if states.iter().any(|state| state.programmed == Programmed::Yes) {
            Some(ProgrammedState::Yes)
        } else if states.iter().any(|state| state.programmed == Programmed::AwaitingConfirmation) {
            Some(ProgrammedState::AwaitingConfirmation)
        } else {
            None
        }
    }
}

/// Query: the state of a managed Gateway whose addresses are pending, missing or unusable. `None` if its addresses are
/// fine. The Gateway's ListenerSets share the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AddressProblem {
    pub(crate) gateway: ObjectKey,
}

impl Query for AddressProblem {
    type Value = Option<ProgrammedState>;

    fn compute(&self, view: &View<'_>) -> Option<ProgrammedState> {
        state_without_address(view, &self.gateway)
            .or_else(|| state_with_unusable_addresses(view, &self.gateway))
    }
}

/// Whether a managed Gateway is programmed. Only its own listeners count, not those of its ListenerSets.
///
/// Source: GEP-1713, "Gateway Conditions".
fn programmed_state(view: &View<'_>, gateway: &ObjectKey) -> ProgrammedState {
    if let Some(state) = state_without_address(view, gateway) {
        return state;
    }

    let invalid = || ProgrammedState::No(&GATEWAY_INVALID, GATEWAY_INVALID.rule.summary.into());
    let states = view.get(&ListenerStates { owner: gateway.clone() });
    if !is_eligible(view, gateway) || !states.iter().any(ListenerState::is_accepted) {
        return invalid();
    }

    if let Some(state) = state_with_unusable_addresses(view, gateway) {
        return state;
    }
    ProgrammedState::from_listeners(&states).unwrap_or_else(invalid)
}

/// The state of a Gateway that has no reachable address. `None` if it has one. Also `None` if the reason is that it
/// requests an address that it cannot use: `state_with_unusable_addresses` or `set_accepted` reports that with a more
/// precise message.
fn state_without_address(view: &View<'_>, gateway: &ObjectKey) -> Option<ProgrammedState> {
    let plan = view.get(&Addresses { gateway: gateway.clone() });
    let has_unusable_request =
        !plan.unsupported.is_empty() || !plan.conflicting.is_empty() || !plan.missing.is_empty();
    if !plan.reachable.is_empty() || (has_unusable_request && !plan.is_pending) {
        return None;
    }

    if let Some(fleet) = &*view.get(&FleetOf { gateway: gateway.clone() }) {
        if let Some(message) = view.load_balancer_error(fleet) {
            return Some(ProgrammedState::No(&ADDRESS_NOT_ASSIGNED, Arc::clone(message)));
        }
        // If the fleet cannot be created, the Gateway gets no address either, so that is the reason to report.
        if let Some(message) = view.fleet_pending_reason(fleet) {
            return Some(ProgrammedState::AwaitingProxy(Arc::clone(message)));
        }
    }
    if plan.is_pending {
        return Some(ProgrammedState::AwaitingConfirmation);
    }

    let message = if plan.unbound_family_addresses.is_empty() {
        ADDRESS_NOT_ASSIGNED.rule.summary.into()
    } else {
        describe_addresses(UNBOUND_FAMILY_MESSAGE, &plan.unbound_family_addresses).into()
    };
    Some(ProgrammedState::No(&ADDRESS_NOT_ASSIGNED, message))
}

/// The message for the addresses in `AddressPlan::unbound_family_addresses`, such as an IPv6 address when only IPv4 is bound.
const UNBOUND_FAMILY_MESSAGE: &str = "addresses of an IP family that the listeners do not serve";

fn describe_addresses(description: &str, addresses: &[IpAddr]) -> String {
    let list: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    format!("{description}: {}", list.join(", "))
}

/// The state of a Gateway that requests addresses which cannot be used. `None` if it requests no such address.
fn state_with_unusable_addresses(view: &View<'_>, gateway: &ObjectKey) -> Option<ProgrammedState> {
    let plan = view.get(&Addresses { gateway: gateway.clone() });
    let not_local: Vec<IpAddr> =
        plan.requested.iter().copied().filter(|ip| is_not_local(view, gateway, *ip)).collect();
    let (unbound_family, missing): (Vec<IpAddr>, Vec<IpAddr>) =
        plan.missing.iter().partition(|ip| plan.unbound_family_addresses.contains(ip));
    let reasons = [
        ("addresses that this machine does not have", &not_local),
        ("addresses assigned to other Gateways", &plan.conflicting),
        ("addresses that no Service of the Gateway has", &missing),
        (UNBOUND_FAMILY_MESSAGE, &unbound_family),
    ];

    let messages: Vec<String> = reasons
        .iter()
        .filter(|(_, addresses)| !addresses.is_empty())
        .map(|(reason, addresses)| describe_addresses(reason, addresses))
        .collect();
    if messages.is_empty() {
        return None;
    }
    Some(ProgrammedState::No(&ADDRESS_NOT_USABLE, messages.join("; ").into()))
}

/// Whether the engine has failed to bind one of the Gateway's listeners to `ip`, because this machine lacks that address.
fn is_not_local(view: &View<'_>, gateway: &ObjectKey, ip: IpAddr) -> bool {
    let listeners = view.get(&DeclaredListeners { owner: gateway.clone() });
    for listener in listeners.iter() {
        for &transport in listener.transports() {
            // Ports on this machine belong to no fleet.
            let fleet = None;
            let outcome = view.bind_outcome(fleet, BindAddress { ip, port: listener.port, transport });
            if matches!(outcome, Some(BindOutcome::Failed { failure: BindFailure::NotLocal, .. })) {
                return true;
            }
        }
    }
    false
}

/// The status and diagnostics of a Gateway. A Gateway of another controller gets no status, only a diagnostic.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(gateway) = view.gateway(key) else { return Outcome::default() };
    let info = view.get(&ManagedGateway { key: key.clone() });
    let Some(info) = info.as_ref() else {
        let message = format!(
            "GatewayClass {} does not exist or belongs to another controller",
            gateway.spec.gateway_class_name
        );
        let finding = Finding::new(&CLASS_MISSING, FieldPath::of("spec").field("gatewayClassName"), message);
        return Outcome::new(key, None, &[finding]);
    };

    let generation = gateway.metadata.generation.unwrap_or(1);
    let mut builder =
        StatusBuilder { view, key, conditions: Conditions::for_generation(generation), findings: Vec::new() };
    builder.set_accepted(info);
    builder.set_programmed(info);
    builder.set_resolved_refs();
    builder.set_addresses_assigned();
    builder.set_insecure_frontend(&gateway);
    builder.set_policy_not_applied();
    builder.set_engine_rejections();
    builder.set_fleet_errors();
    builder.add_notes(&gateway);

    let StatusBuilder { conditions, mut findings, .. } = builder;
    findings.extend(listener::findings(view, key));
    let status = GatewayStatus {
        addresses: addresses(view, key),
        conditions: conditions.finish(),
        listeners: listener::statuses(view, key, generation),
        attached_listener_sets: Some(
            view.get(&AggregateOf(AttachedSetCount { gateway: key.clone() })).combined,
        ),
    };
    Outcome::new(key, Some(Status::Gateway(status)), &findings)
}

/// One entry for each address at which clients reach the Gateway, or may once it is bound.
pub(super) fn addresses(view: &View<'_>, gateway: &ObjectKey) -> Vec<GatewayStatusAddress> {
    if !is_eligible(view, gateway) {
        return Vec::new();
    }
    let plan = view.get(&Addresses { gateway: gateway.clone() });

    // A published address, such as that of a load balancer, is not one that we bind. It forwards to our bound addresses
    // of the same IP family, so it is listed only if one of those is usable.
    let serves_family_of = |ip: IpAddr| {
        plan.bind.iter().any(|bound| bound.is_ipv4() == ip.is_ipv4() && !is_not_local(view, gateway, *bound))
    };

    let mut addresses = Vec::new();
    for reachable in &plan.reachable {
        let (address_type, value) = match &reachable.location {
            AddressLocation::Local(ip) if is_not_local(view, gateway, *ip) => continue,
            AddressLocation::Published(PublishedAddress::Ip(ip)) if !serves_family_of(*ip) => continue,
            AddressLocation::Local(ip) | AddressLocation::Published(PublishedAddress::Ip(ip)) => {
                (AddressType::IpAddress, ip.to_string().into())
            }
            AddressLocation::Published(PublishedAddress::Hostname(name)) => {
                (AddressType::Hostname, Arc::clone(name))
            }
        };
        let routability = plan.requests_routability.then(|| reachable.routability.into());
        addresses.push(GatewayStatusAddress { address_type, value, routability });
    }
    addresses
}

/// Collects the conditions and findings of one managed Gateway.
struct StatusBuilder<'a> {
    view: &'a View<'a>,
    key: &'a ObjectKey,
    conditions: Conditions,
    findings: Vec<Finding>,
}

/// The names of a Gateway's own listeners, by the result of a test.
#[derive(Default)]
struct ListenerNames {
    passing: Vec<String>,
    failing: Vec<String>,
}

impl StatusBuilder<'_> {
    /// Sets a condition to False, with the reason and message of a finding, and reports the finding.
    fn reject(&mut self, condition_type: &'static str, finding: Finding) {
        self.conditions.set_false(condition_type, finding.cause.reason, finding.message.clone());
        self.findings.push(finding);
    }

    /// Sets Accepted. It is pending if the GatewayClass has invalid parameters. Otherwise its reasons, in order of
    /// precedence, are InvalidParameters, UnsupportedAddress and ListenersNotValid.
    fn set_accepted(&mut self, info: &GatewayInfo) {
        let plan = self.view.get(&Addresses { gateway: self.key.clone() });
        if info.class.has_invalid_parameters {
            let path = FieldPath::of("spec").field("gatewayClassName");
            self.findings.push(Finding::from_cause(&GATEWAY_CLASS_INVALID, path));
            self.conditions.set_pending(condition::ACCEPTED, GATEWAY_CLASS_INVALID.rule.summary);
            return;
        }

        // Invalid parameters and unsupported addresses are both reported as findings. The condition has only one reason,
        // and invalid parameters take precedence.
        self.findings.extend(plan.unsupported.iter().cloned());
        if let Some(problem) = &info.parameters_finding {
            self.findings.push(problem.clone());
            if info.has_invalid_parameters() {
                self.conditions.set_false(condition::ACCEPTED, problem.cause.reason, problem.message.clone());
                return;
            }
        }
        if let Some(first) = plan.unsupported.first() {
            self.conditions.set_false(condition::ACCEPTED, first.cause.reason, messages(&plan.unsupported));
            return;
        }

        let ListenerNames { passing, failing } = self.partition_listeners(ListenerState::is_accepted);
        if failing.is_empty() {
            self.conditions.set_true(condition::ACCEPTED, "Accepted", "the Gateway is accepted");
            return;
        }

        let accepted = if passing.is_empty() { "none".to_owned() } else { passing.join(", ") };
        let message = format!("listeners not accepted: {}; accepted: {accepted}", failing.join(", "));
        let cause = &GATEWAY_LISTENERS_NOT_VALID;
        self.findings.push(Finding::new(cause, FieldPath::of("spec").field("listeners"), message.as_str()));
        // One accepted listener makes the Gateway accepted.
        if passing.is_empty() {
            self.conditions.set_false(condition::ACCEPTED, cause.reason, message);
        } else {
            self.conditions.set_true(condition::ACCEPTED, cause.reason, message);
        }
    }

    /// Divides the Gateway's own listeners into those that pass a test, and those that do not.
    fn partition_listeners(&self, test: impl Fn(&ListenerState) -> bool) -> ListenerNames {
        let declared = self.view.get(&DeclaredListeners { owner: self.key.clone() });
        let states = self.view.get(&ListenerStates { owner: self.key.clone() });

        let mut names = ListenerNames::default();
        for (listener, state) in declared.iter().zip(states.iter()) {
            if test(state) {
                names.passing.push(listener.name.to_string());
            } else {
                names.failing.push(listener.name.to_string());
            }
        }
        names
    }

    fn set_programmed(&mut self, info: &GatewayInfo) {
        if info.class.has_invalid_parameters {
            self.conditions.set_pending(condition::PROGRAMMED, GATEWAY_CLASS_INVALID.rule.summary);
            return;
        }

        match programmed_state(self.view, self.key) {
            ProgrammedState::Yes => {
                self.conditions.set_true(condition::PROGRAMMED, "Programmed", "the Gateway is served");
            }
            ProgrammedState::AwaitingConfirmation => {
                self.conditions
                    .set_pending(condition::PROGRAMMED, "the engine has not confirmed the Gateway yet");
            }
            ProgrammedState::AwaitingProxy(pending_message) => {
                self.conditions.set_false(condition::PROGRAMMED, "Pending", pending_message);
            }
            ProgrammedState::No(cause, message) => {
                let finding = Finding::new(cause, FieldPath::of("spec"), message);
                self.reject(condition::PROGRAMMED, finding);
            }
        }
    }

    /// Sets ResolvedRefs, which is always written and does not affect Accepted or Programmed.
    fn set_resolved_refs(&mut self) {
        let mut unresolved = Vec::new();
        if let Some(host_list) = &*self.view.get(&HostListOf { gateway: self.key.clone() }) {
            for finding in &host_list.findings {
                if finding.is_error() {
                    unresolved.push(finding.clone());
                } else {
                    self.findings.push(finding.clone());
                }
            }
        }
        unresolved.extend(restrictions::findings(self.view, self.key));
        if let Some(Err(finding)) = &*self.view.get(&ClientCertificate { gateway: self.key.clone() }) {
            unresolved.push(finding.clone());
        }

        let listeners = self.unresolved_listeners();
        if !listeners.is_empty() {
            let message = format!("listeners with unresolved references: {}", listeners.join(", "));
            let path = FieldPath::of("spec").field("listeners");
            unresolved.push(Finding::new(&GATEWAY_LISTENERS_NOT_RESOLVED, path, message));
        }

        let resolved_message = "all references are resolved";
        self.conditions.set_true_unless(
            condition::RESOLVED_REFS,
            "ResolvedRefs",
            resolved_message,
            &unresolved,
        );
        self.findings.extend(unresolved);
    }

    /// The names of the listeners with a reference that does not resolve, and then of those with an invalid route kind.
    fn unresolved_listeners(&self) -> Vec<String> {
        let declared = self.view.get(&DeclaredListeners { owner: self.key.clone() });
        let mut names = self.partition_listeners(ListenerState::is_resolved).failing;
        for listener in declared.iter().filter(|listener| !listener.invalid_kinds.is_empty()) {
            let name = listener.name.to_string();
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Sets AddressesAssigned. The condition is written only if the Gateway requests a routability for an address (from
    /// where the address must be reachable), and only once all addresses are known.
    ///
    /// Source: GEP-5093.
    fn set_addresses_assigned(&mut self) {
        let plan = self.view.get(&Addresses { gateway: self.key.clone() });
        if !plan.requests_routability || plan.is_pending {
            return;
        }
        let Some(first) = plan.unassigned.first() else {
            let message = "all requested addresses are assigned";
            self.conditions.set_true(condition::ADDRESSES_ASSIGNED, "AddressesAssigned", message);
            return;
        };

        self.findings.extend(plan.unassigned.iter().cloned());
        let cause =
            if plan.reachable.is_empty() { &ADDRESSES_NOT_ASSIGNED } else { &ADDRESSES_PARTLY_ASSIGNED };
        if plan.reachable.is_empty() {
            self.findings.push(Finding::from_cause(cause, first.path.clone()));
        }
        self.conditions.set_false(condition::ADDRESSES_ASSIGNED, cause.reason, messages(&plan.unassigned));
    }

    /// Sets the condition that says that clients without a valid certificate are served. It is written only while True.
    ///
    /// Source: `GatewayConditionInsecureFrontendValidationMode`.
    fn set_insecure_frontend(&mut self, gateway: &Gateway) {
        let frontend = gateway.spec.tls.as_ref().and_then(|tls| tls.frontend.as_ref());
        if frontend.is_some_and(is_insecure) {
            let cause = &CLIENT_VALIDATION_INSECURE;
            self.conditions.set_true(
                condition::INSECURE_FRONTEND,
                "ConfigurationChanged",
                cause.rule.summary,
            );
            self.findings.push(Finding::from_cause(cause, FieldPath::of("spec").fields("tls.frontend")));
        }
    }

    /// Sets the condition that says that a policy is not applied to this Gateway. That happens when the list of Gateways
    /// in the policy's `status.ancestors` has reached its size limit. The condition is written only while True.
    ///
    /// Source: `PolicyStatus.ancestors` field documentation.
    fn set_policy_not_applied(&mut self) {
        let cause = &POLICY_ANCESTORS_FULL;
        let mut findings = Vec::new();
        for policy in self.view.get(&UnappliedPolicies { gateway: self.key.clone() }).iter() {
            let message =
                format!("{policy} is not in effect for this Gateway, because its status.ancestors is full");
            findings.push(Finding::new(cause, FieldPath::of("spec"), message));
        }
        if !findings.is_empty() {
            self.conditions.set_true(condition::POLICY_NOT_APPLIED, cause.reason, messages(&findings));
        }
        self.findings.extend(findings);
    }

    /// Reports the parts of the Gateway's configuration that the engine has rejected.
    fn set_engine_rejections(&mut self) {
        let engine_errors = engine_rejections::findings(self.view, self.key);
        engine_rejections::add_condition(&mut self.conditions, &engine_errors);
        self.findings.extend(engine_errors);
    }

    /// Sets a condition for each current error of the Gateway's fleet. These errors do not affect Programmed, because a
    /// fleet or load balancer that cannot be updated keeps serving as it was.
    fn set_fleet_errors(&mut self) {
        let fleet = self.view.get(&FleetOf { gateway: self.key.clone() });
        let Some(fleet) = fleet.as_ref() else { return };

        let errors = [
            (condition::LOAD_BALANCER_ERROR, &LOAD_BALANCER_FAILED, self.view.load_balancer_error(fleet)),
            (condition::FLEET_NOT_UPDATED, &FLEET_UPDATE_FAILED, self.view.fleet_update_error(fleet)),
        ];
        for (condition_type, cause, message) in errors {
            let Some(message) = message else { continue };
            self.conditions.set_true(condition_type, cause.reason, Arc::clone(message));
            self.findings.push(Finding::new(cause, FieldPath::of("spec"), Arc::clone(message)));
        }

        if let Some(message) = self.view.fleet_rollout_error(fleet) {
            let cause = &FLEET_ROLLOUT_STALLED;
            self.conditions.set_false(condition::FLEET_PROGRESSING, cause.reason, Arc::clone(message));
            self.findings.push(Finding::new(cause, FieldPath::of("spec"), Arc::clone(message)));
        }
    }

    /// Reports that the Gateway is a default Gateway, and an invalid selector in `allowedListeners`.
    fn add_notes(&mut self, gateway: &Gateway) {
        let spec = FieldPath::of("spec");
        if is_default_gateway(self.view, self.key) {
            self.conditions.set_true(
                condition::DEFAULT_GATEWAY,
                DEFAULT_GATEWAY.reason,
                DEFAULT_GATEWAY.rule.summary,
            );
            self.findings.push(Finding::from_cause(&DEFAULT_GATEWAY, spec.field("defaultScope")));
        }

        if let Some(allowed) = &gateway.spec.allowed_listeners
            && let Some(error) =
                selector_error(&allowed.namespaces.from, allowed.namespaces.selector.as_ref())
        {
            let path = spec.fields("allowedListeners.namespaces.selector");
            self.findings.push(Finding::new(&INVALID_NAMESPACE_SELECTOR, path, error));
        }
    }
}
