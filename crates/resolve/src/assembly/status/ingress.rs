//! The status and diagnostics of Ingresses and their classes.

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::gateway::{AddressType, GatewayStatusAddress};
use portcullis_api::ingress::{CONTROLLER, IngressAddress, IngressStatus, LoadBalancerStatus, class_gateway};
use portcullis_api::{Diagnostic, FieldPath, ObjectKey};

use crate::assembly::attached_routes::AttachedRouteOf;
use crate::attachment::ingress::{ClassOf, ingress_class};
use crate::base::causes::INGRESS_CLASS_UNSERVED;
use crate::base::engine::Source;
use crate::base::engine_rejections;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;

pub(super) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(ingress) = view.ingress(key) else { return Outcome::default() };
    let from_files = view.engine().source == Source::Files;
    let Some(class) = ingress_class(view, &ingress) else {
        return if from_files { unserved(key, &ingress.class) } else { Outcome::default() };
    };
    let attached = view.get(&AttachedRouteOf { route: key.clone() });
    let mut findings = engine_rejections::findings(view, key);
    findings.extend(attached.resolved_route.iter().flat_map(|resolved| resolved.findings.iter().cloned()));
    let addresses = view.get(&AddressesOf { gateway: class.gateway.clone() });
    // An empty list would have external-dns delete records while a restarted controller waits for the addresses.
    let is_written = from_files || (class.publishes_status && !addresses.is_empty());
    let status = (is_written && attached.served().is_some()).then(|| {
        Status::Ingress(IngressStatus { load_balancer: LoadBalancerStatus { ingress: addresses.to_vec() } })
    });
    Outcome::new(key, status, &findings)
}

fn unserved(key: &ObjectKey, class: &str) -> Outcome {
    let message = match class {
        "" => "it has no class, and no Gateway serves a default IngressClass".to_owned(),
        _ => format!("no Gateway serves its class {class:?}"),
    };
    let path = FieldPath::of("spec").field("ingressClassName");
    Outcome {
        status: None,
        diagnostics: [Diagnostic::new(&INGRESS_NOT_READ, path, message).about(key.clone())].into(),
    }
}

pub(super) fn class_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    if let Some(class) = view.get(&ClassOf { key: key.clone() }).as_ref() {
        return Outcome { status: None, diagnostics: class.diagnostics().collect() };
    }
    let Some(class) = view.ingress_class(key) else { return Outcome::default() };
    let message =
        match (class_gateway(&class), class.spec.as_ref().and_then(|spec| spec.controller.as_deref())) {
            (Some(gateway), _) => format!("{gateway} does not exist or belongs to another controller"),
            (None, Some(CONTROLLER)) => "its parameters name no Gateway".to_owned(),
            (None, _) => return Outcome::default(),
        };
    Outcome::new(
        key,
        None,
        &[Finding::new(&INGRESS_CLASS_UNSERVED, FieldPath::of("spec").field("parameters"), message)],
    )
}

/// Query: the addresses of a Gateway, which all of its Ingresses have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AddressesOf {
    gateway: ObjectKey,
}

impl Query for AddressesOf {
    type Value = Vec<IngressAddress>;

    fn compute(&self, view: &View<'_>) -> Vec<IngressAddress> {
        let convert = |address: GatewayStatusAddress| match address.address_type {
            AddressType::Hostname => IngressAddress::Hostname(address.value),
            _ => IngressAddress::Ip(address.value),
        };
        super::gateway::addresses(view, &self.gateway).into_iter().map(convert).collect()
    }
}
