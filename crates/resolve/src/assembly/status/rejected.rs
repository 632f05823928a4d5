//! The status of objects that failed admission, which is our validation of an object before it enters the store. Nothing
//! is served from such an object, and the traffic that it covers is blocked.
//!
//! A rejected object has no typed form. We only have the JSON that was written. Each function here reads just enough of
//! it to tell whether the object is ours. If it is not, or if we cannot tell, the object gets no status.

use portcullis_api::gateway::GatewayStatus;
use portcullis_api::gateway_class::GatewayClassStatus;
use portcullis_api::listener_set::ListenerSetStatus;
use portcullis_api::references::ParentRef;
use portcullis_api::status::{Condition, ControllerName, RouteParentStatus, RouteStatus};
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::AdmissionError;
use serde_json::Value;

use super::envoy_gateway_policy_outcome;
use crate::attachment::gateways::ManagedGateway;
use crate::attachment::policy_attachment;
use crate::attachment::route_attachment::{AttachPoints, RouteParent, service_attachment};
use crate::base::engine::Source;
use crate::base::finding::{Conditions, admission_message, condition};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::envoy_proxy;
use crate::references::envoy_proxy::Class;

/// The status and diagnostics of a rejected object, if enough of it can be read to tell that we manage it.
pub(crate) fn rejected_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(error) = view.admission_error(key) else { return Outcome::default() };

    // When objects are read from files, the reader has already reported these errors, with line numbers.
    let from_files = view.engine().source == Source::Files;
    let diagnostics = if from_files { &[][..] } else { &error.diagnostics };
    if key.kind.is_envoy_gateway_policy() {
        return Outcome { diagnostics: diagnostics.into(), ..envoy_gateway_policy_outcome(view, key) };
    }

    let status = match key.kind {
        // With files, a rejected object gets a status only if it is a policy.
        kind if from_files && !kind.is_policy() => None,
        Kind::GatewayClass => gateway_class_status(view, error),
        Kind::Gateway => gateway_status(view, error),
        Kind::ListenerSet => listener_set_status(view, key, error),
        Kind::XBackend => {
            let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "Invalid")]);
            Some(Status::Policy(policy_attachment::xbackend_status(view, key, &conditions)))
        }
        Kind::InferencePool => {
            let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "Invalid")]);
            Some(Status::Route(policy_attachment::pool_status(view, key, &conditions)))
        }
        Kind::BackendTlsPolicy | Kind::XBackendTrafficPolicy | Kind::XTelemetryPolicy => {
            let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "Invalid")]);
            let status = policy_attachment::enforced_status(view, key, &conditions);
            (!status.ancestors.is_empty()).then_some(Status::Policy(status))
        }
        Kind::EnvoyProxy => {
            let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "InvalidParameters")]);
            let status = envoy_proxy::rejected_status(view, key, &conditions);
            (!status.ancestors.is_empty()).then_some(Status::EnvoyProxy(status))
        }
        kind if kind.is_route() => route_status(view, key, error),
        _ => None,
    };
    Outcome { status: status.map(std::sync::Arc::new), diagnostics: diagnostics.into() }
}

fn gateway_class_status(view: &View<'_>, error: &AdmissionError) -> Option<Status> {
    let controller = error.written.pointer("/spec/controllerName")?.as_str()?;
    if !view.engine().owns(controller) {
        return None;
    }
    let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "Unsupported")]);
    Some(Status::GatewayClass(GatewayClassStatus { conditions, ..GatewayClassStatus::default() }))
}

fn gateway_status(view: &View<'_>, error: &AdmissionError) -> Option<Status> {
    let class = error.written.pointer("/spec/gatewayClassName")?.as_str()?;
    let is_managed = view.get(&Class { name: class.into() }).is_some();
    if !is_managed {
        return None;
    }
    let conditions =
        rejection_conditions(error, &[(condition::ACCEPTED, "Invalid"), (condition::PROGRAMMED, "Invalid")]);
    Some(Status::Gateway(GatewayStatus { conditions, ..GatewayStatus::default() }))
}

fn listener_set_status(view: &View<'_>, key: &ObjectKey, error: &AdmissionError) -> Option<Status> {
    let parent = serde_json::from_value(error.written.pointer("/spec/parentRef")?.clone()).ok()?;
    let gateway = RouteParent::from_reference(&parent, key)?;
    let is_managed = view.get(&ManagedGateway { key: gateway.key().clone() }).is_some();
    if !is_managed {
        return None;
    }
    let conditions =
        rejection_conditions(error, &[(condition::ACCEPTED, "Invalid"), (condition::PROGRAMMED, "Invalid")]);
    Some(Status::ListenerSet(ListenerSetStatus { conditions, ..ListenerSetStatus::default() }))
}

/// A route's status, with an entry for each readable parentRef whose parent we manage.
fn route_status(view: &View<'_>, key: &ObjectKey, error: &AdmissionError) -> Option<Status> {
    let mut parents = Vec::new();
    for written in error.written.pointer("/spec/parentRefs")?.as_array()? {
        let Ok(parent_ref) = serde_json::from_value::<ParentRef>(written.clone()) else { continue };
        let Some(controller_name) = parent_controller(view, key, &parent_ref) else { continue };
        let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "UnsupportedValue")]);
        parents.push(RouteParentStatus { parent_ref, controller_name, conditions });
    }
    Some(Status::Route(RouteStatus { parents }))
}

/// The controller name under which we manage a route's parent. `None` if we do not manage it.
fn parent_controller(view: &View<'_>, route: &ObjectKey, reference: &ParentRef) -> Option<ControllerName> {
    match RouteParent::from_reference(reference, route) {
        Some(parent) => {
            Option::as_ref(&view.get(&AttachPoints { parent })).map(|points| points.controller.clone())
        }
        None => {
            // The parent may be a Service. We need only its controller, so any index will do for the reference.
            let any_index = 0;
            service_attachment(view, any_index, reference, route).map(|attachment| attachment.controller)
        }
    }
}

/// A False condition for each type and reason, all with the message of the admission error.
fn rejection_conditions(
    error: &AdmissionError,
    types_and_reasons: &[(&'static str, &str)],
) -> Vec<Condition> {
    let generation = error.written.pointer("/metadata/generation").and_then(Value::as_i64);
    let mut conditions = Conditions::for_generation(generation.unwrap_or(1));
    for (condition_type, reason) in types_and_reasons {
        conditions.set_false(condition_type, reason, admission_message(&error.diagnostics));
    }
    conditions.finish()
}
