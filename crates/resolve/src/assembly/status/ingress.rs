//! The status and diagnostics of Ingresses and their classes.

use portcullis_api::admission::rules::INGRESS_NOT_READ;
use portcullis_api::gateway::AddressType;
use portcullis_api::ingress::{
    IngressAddress, IngressStatus, LoadBalancerStatus, NGINX_CONTROLLER, class_controller,
};
use portcullis_api::{Diagnostic, FieldPath, ObjectKey};

use super::lost_traffic::LostTraffic;
use crate::assembly::attached_routes::AttachedRouteOf;
use crate::assembly::route_overlaps::Losses;
use crate::attachment::ingress::{ClassOf, ingress_class};
use crate::attachment::route_attachment::claimed_gateway;
use crate::base::causes::INGRESS_CLASS_UNSERVED;
use crate::base::engine::Source;
use crate::base::engine_rejections;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::outcome::{Outcome, Status};
use crate::base::unwatched::Target;
use crate::base::view::View;

/// The status and diagnostics of an Ingress. `losses` are those of its paths whose requests go to other routes.
pub(super) fn outcome(view: &View<'_>, key: &ObjectKey, losses: Option<&Losses>) -> Outcome {
    let Some(ingress) = view.ingress(key) else { return Outcome::default() };
    let from_files = view.engine().source == Source::Files;
    let Some(class) = ingress_class(view, &ingress) else {
        // No Gateway of ours serves the class. With files, that is a mistake. In a cluster, the Ingress probably belongs
        // to another controller, so we say nothing.
        return if from_files { unserved_class_outcome(key, &ingress.class) } else { Outcome::default() };
    };

    let attached = view.get(&AttachedRouteOf { route: key.clone() });
    let mut findings = engine_rejections::findings(view, key);
    if let Some(resolved) = &*attached.resolved_route {
        findings.extend(resolved.findings.iter().cloned());
    }
    for attachment in attached.attachments.iter() {
        findings.extend(attachment.ownership_finding(FieldPath::of("spec").field("rules")));
    }
    findings.extend(attached.restriction_findings(view, key));
    findings.extend(LostTraffic::new(view, key, losses).findings(Some(&ingress)));

    let addresses = view.get(&AddressesOf { gateway: class.gateway.clone() });
    // In a cluster, we never write an empty list of addresses. A controller that has just restarted does not know the
    // addresses yet, and external-dns would react to an empty list by deleting the Ingress's DNS records.
    let may_write_status = from_files || (class.publishes_status && !addresses.is_empty());
    let mut status = None;
    if may_write_status && attached.served().is_some() {
        let load_balancer = LoadBalancerStatus { ingress: addresses.to_vec() };
        status = Some(Status::Ingress(IngressStatus { load_balancer }));
    }
    Outcome::new(key, status, &findings)
}

/// The diagnostic of an Ingress whose class no Gateway serves.
fn unserved_class_outcome(key: &ObjectKey, class: &str) -> Outcome {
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

/// The diagnostics of an IngressClass, which has no status. If a Gateway serves the class, they come from resolving it.
/// If the class is meant for us but no Gateway serves it, a diagnostic says why.
pub(super) fn class_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    if let Some(served_class) = view.get(&ClassOf { key: key.clone() }).as_ref() {
        return Outcome { status: None, diagnostics: served_class.diagnostics().collect() };
    }
    let Some(class) = view.ingress_class(key) else { return Outcome::default() };

    let path = FieldPath::of("spec").field("parameters");
    let gateway = claimed_gateway(view, &class);
    if let Some(gateway) = &gateway
        && let Some(finding) = Target::from_key(gateway).unwatched_parent(view, &path)
    {
        return Outcome::new(key, None, &[finding]);
    }
    let controller = class_controller(&class);
    // A class that names our controller must name a Gateway too. A class that names ingress-nginx's controller need not:
    // without a Gateway, it simply belongs to ingress-nginx.
    let needs_gateway = controller != NGINX_CONTROLLER && view.engine().owns_ingress_classes(controller);
    let message = match gateway {
        Some(gateway) => format!("{gateway} does not exist or belongs to another controller"),
        None if needs_gateway => "its parameters name no Gateway".to_owned(),
        None => return Outcome::default(),
    };
    Outcome::new(key, None, &[Finding::new(&INGRESS_CLASS_UNSERVED, path, message)])
}

/// Query: the addresses of a Gateway, which all of its Ingresses have in their status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AddressesOf {
    gateway: ObjectKey,
}

impl Query for AddressesOf {
    type Value = Vec<IngressAddress>;

    fn compute(&self, view: &View<'_>) -> Vec<IngressAddress> {
        let gateway_addresses = super::gateway::addresses(view, &self.gateway);
        let addresses = gateway_addresses.into_iter().map(|address| match address.address_type {
            AddressType::Hostname => IngressAddress::Hostname(address.value),
            _ => IngressAddress::Ip(address.value),
        });
        addresses.collect()
    }
}
