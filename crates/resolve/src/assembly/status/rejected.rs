//! The status of objects that admission rejected. Nothing is served from them, and the traffic that they cover is
//! blocked.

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
    // The file source reports these errors itself, with line numbers.
    let from_files = view.engine().source == Source::Files;
    let diagnostics = if from_files { &[][..] } else { &error.diagnostics };
    if key.kind.is_envoy_gateway_policy() {
        return Outcome { diagnostics: diagnostics.into(), ..envoy_gateway_policy_outcome(view, key) };
    }
    let status = match key.kind {
        kind if from_files && !kind.is_policy() => None,
        Kind::GatewayClass => gateway_class(view, error),
        Kind::Gateway => gateway(view, error),
        Kind::ListenerSet => listener_set(view, key, error),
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
        kind if kind.is_route() => route(view, key, error),
        _ => None,
    };
    Outcome { status: status.map(std::sync::Arc::new), diagnostics: diagnostics.into() }
}

fn gateway_class(view: &View<'_>, error: &AdmissionError) -> Option<Status> {
    let controller = error.written.pointer("/spec/controllerName")?.as_str()?;
    view.engine().owns(controller).then(|| {
        Status::GatewayClass(GatewayClassStatus {
            conditions: rejection_conditions(error, &[(condition::ACCEPTED, "Unsupported")]),
            ..GatewayClassStatus::default()
        })
    })
}

fn gateway(view: &View<'_>, error: &AdmissionError) -> Option<Status> {
    let class = error.written.pointer("/spec/gatewayClassName")?.as_str()?;
    view.get(&Class { name: class.into() }).as_ref().as_ref()?;
    let conditions =
        rejection_conditions(error, &[(condition::ACCEPTED, "Invalid"), (condition::PROGRAMMED, "Invalid")]);
    Some(Status::Gateway(GatewayStatus { conditions, ..GatewayStatus::default() }))
}

fn listener_set(view: &View<'_>, key: &ObjectKey, error: &AdmissionError) -> Option<Status> {
    let parent = serde_json::from_value(error.written.pointer("/spec/parentRef")?.clone()).ok()?;
    let gateway = RouteParent::from_reference(&parent, key)?;
    view.get(&ManagedGateway { key: gateway.key().clone() }).as_ref().as_ref()?;
    let conditions =
        rejection_conditions(error, &[(condition::ACCEPTED, "Invalid"), (condition::PROGRAMMED, "Invalid")]);
    Some(Status::ListenerSet(ListenerSetStatus { conditions, ..ListenerSetStatus::default() }))
}

/// A status entry for each readable parentRef whose parent we manage.
fn route(view: &View<'_>, key: &ObjectKey, error: &AdmissionError) -> Option<Status> {
    let written = error.written.pointer("/spec/parentRefs")?.as_array()?;
    let references =
        written.iter().filter_map(|parent| serde_json::from_value::<ParentRef>(parent.clone()).ok());
    let parents = references.filter_map(|parent_ref| {
        let controller_name = match RouteParent::from_reference(&parent_ref, key) {
            Some(parent) => controller(view, parent)?,
            None => service_attachment(view, 0, &parent_ref, key)?.controller,
        };
        let conditions = rejection_conditions(error, &[(condition::ACCEPTED, "UnsupportedValue")]);
        Some(RouteParentStatus { parent_ref, controller_name, conditions })
    });
    Some(Status::Route(RouteStatus { parents: parents.collect() }))
}

fn controller(view: &View<'_>, parent: RouteParent) -> Option<ControllerName> {
    view.get(&AttachPoints { parent }).as_ref().as_ref().map(|parent| parent.controller.clone())
}

fn rejection_conditions(error: &AdmissionError, types: &[(&'static str, &str)]) -> Vec<Condition> {
    let generation = error.written.pointer("/metadata/generation").and_then(Value::as_i64);
    let mut conditions = Conditions::for_generation(generation.unwrap_or(1));
    for (condition_type, reason) in types {
        conditions.set_false(condition_type, reason, admission_message(&error.diagnostics));
    }
    conditions.finish()
}
