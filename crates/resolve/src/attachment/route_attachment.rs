//! Which routes attach to which listeners.

mod default_gateways;
mod ingress_classes;
mod owned_hosts;
mod parent;
mod route_spec;

use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::status::ControllerName;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::HostPattern;

use crate::attachment::gateways::ManagedGateway;
use crate::attachment::host_owners::has_host_owners;
use crate::attachment::mesh;
use crate::base::causes::{
    Cause, HOST_NOT_OWNED, HOSTS_EXCLUDED, ROUTE_NO_MATCHING_HOSTNAME, ROUTE_NO_MATCHING_PARENT,
    ROUTE_NOT_ALLOWED,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::ancestor_reference;
use crate::base::protocol::Protocol;
use crate::base::view::View;
use crate::references::namespaces::AllowedNamespaces;

pub(crate) use default_gateways::is_default_gateway;
pub(crate) use ingress_classes::{GatewayOfClass, claimed_gateway, default_class};
pub(crate) use parent::RouteParent;
pub(crate) use route_spec::CommonRouteSpec;

/// Query: the listeners that a parent offers to routes. `None` if it is missing, rejected or managed by another controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AttachPoints {
    pub(crate) parent: RouteParent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParentListeners {
    /// Shared by all of its routes, to save memory.
    parent: RouteParent,
    /// The controller named in the route's status entry.
    pub(crate) controller: ControllerName,
    attach_points: Vec<AttachPoint>,
    /// Its Gateway, if host ownership applies to that.
    gateway_with_owners: Option<ObjectKey>,
}

impl ParentListeners {
    /// The hostname of the listener with this name.
    pub(crate) fn hostname(&self, listener: &str) -> Option<&HostPattern> {
        self.attach_points.iter().find(|point| *point.name == *listener).map(|point| &point.hostname)
    }

    /// A route's attachment through one reference, as if that were its first.
    fn attach(
        &self,
        view: &View<'_>,
        reference: &ParentRef,
        route: &ObjectKey,
        hostnames: &[HostPattern],
    ) -> Attachment {
        let mut excluded_hosts = None;
        let matching = matching_listeners(view, &self.attach_points, reference, route, hostnames);
        let listeners = matching.and_then(|mut points| {
            if let Some(gateway) = &self.gateway_with_owners {
                excluded_hosts = owned_hosts::retain_permitted(view, gateway, route, hostnames, &mut points);
            }
            if points.is_empty() {
                return Err(&HOST_NOT_OWNED);
            }
            Ok(points.iter().map(|point| Arc::clone(&point.name)).collect())
        });
        let controller = self.controller.clone();
        Attachment { index: 0, parent: self.parent.clone(), controller, listeners, excluded_hosts }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct AttachPoint {
    name: Arc<str>,
    port: u16,
    hostname: HostPattern,
    /// Whether its protocol tells hosts apart.
    has_hosts: bool,
    kinds: Vec<Kind>,
    namespaces: AllowedNamespaces,
}

impl Query for AttachPoints {
    type Value = Option<ParentListeners>;

    fn compute(&self, view: &View<'_>) -> Option<ParentListeners> {
        if view.rejection(self.parent.key()).is_some() {
            return None;
        }
        let gateway_key = self.parent.gateway(view)?;
        let gateway = view.get(&ManagedGateway { key: gateway_key.clone() });
        let controller = gateway.as_ref().as_ref()?.class.controller.clone();
        let listeners = self.parent.listeners(view);
        let attach_points = listeners.iter().map(|listener| AttachPoint {
            name: listener.name.shared(),
            port: listener.port,
            hostname: listener.hostname.clone(),
            has_hosts: listener.protocol.is_some_and(Protocol::has_hostname),
            kinds: listener
                .kinds
                .iter()
                .copied()
                .chain(listener.accepts_ingresses.then_some(Kind::Ingress))
                .collect(),
            namespaces: listener.namespaces.clone(),
        });
        Some(ParentListeners {
            parent: self.parent.clone(),
            controller,
            attach_points: attach_points.collect(),
            gateway_with_owners: has_host_owners(view, &gateway_key).then_some(gateway_key),
        })
    }
}

/// Query: a route's attachment to each parent that we manage, in the order of `parentRefs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Attachments {
    pub(crate) route: ObjectKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attachment {
    /// The index in `parentRefs`, continued by any default Gateways.
    pub(crate) index: usize,
    pub(crate) parent: RouteParent,
    pub(crate) controller: ControllerName,
    /// The listeners that accept the route, or the first reason why none does.
    pub(crate) listeners: Result<Vec<Arc<str>>, &'static Cause>,
    /// Why host ownership keeps the route from some or all of its hosts.
    pub(crate) excluded_hosts: Option<Arc<str>>,
}

impl Attachment {
    /// The finding about [`Attachment::excluded_hosts`]: an error if no host is left, and a warning otherwise.
    pub(crate) fn ownership_finding(&self, path: FieldPath) -> Option<Finding> {
        let cause = if self.listeners.is_ok() { &HOSTS_EXCLUDED } else { &HOST_NOT_OWNED };
        Some(Finding::new(cause, path, self.excluded_hosts.clone()?))
    }
}

impl Query for Attachments {
    type Value = Vec<Attachment>;

    fn compute(&self, view: &View<'_>) -> Vec<Attachment> {
        if self.route.kind == Kind::Ingress {
            return Vec::from_iter(ingress_attachment(view, &self.route));
        }
        let Some(route) = CommonRouteSpec::read(view, &self.route) else { return Vec::new() };
        let hostnames = route.hostnames();
        let parent_refs = route.all_parents(view, &self.route);
        let mut attachments = Vec::with_capacity(parent_refs.len());
        for (index, reference) in parent_refs.iter().enumerate() {
            let Some(parent) = RouteParent::of(reference, &self.route) else {
                attachments.extend(service_attachment(view, index, reference, &self.route));
                continue;
            };
            if let Some(found) = view.get(&AttachPoints { parent }).as_ref() {
                attachments
                    .push(Attachment { index, ..found.attach(view, reference, &self.route, &hostnames) });
            }
        }
        attachments
    }
}

/// `None` unless the mesh is on and the reference names a Service.
pub(crate) fn service_attachment(
    view: &View<'_>,
    index: usize,
    reference: &ParentRef,
    route: &ObjectKey,
) -> Option<Attachment> {
    let controller = mesh::controller(view)?;
    let parent = RouteParent::service_of(reference, route)?;
    let listeners = mesh::listeners(view, parent.key(), reference, route);
    Some(Attachment { index, parent, controller, listeners, excluded_hosts: None })
}

/// An Ingress attaches to the Gateway of its class, as if it had a parentRef for it.
pub(crate) fn ingress_attachment(view: &View<'_>, key: &ObjectKey) -> Option<Attachment> {
    let ingress = view.ingress(key)?;
    let gateway = Option::clone(&view.get(&GatewayOfClass { class: ingress.class_key() }))?;
    let found = view.get(&AttachPoints { parent: RouteParent::new(gateway.clone())? });
    let hostnames: Vec<HostPattern> = ingress.hosts().iter().map(|host| HostPattern::parse(host)).collect();
    Some(found.as_ref().as_ref()?.attach(view, &ancestor_reference(&gateway)?, key, &hostnames))
}

/// Filters the listeners by section and port, then by `allowedRoutes`, then by hostname. The step that leaves none
/// gives the reason. One matching listener is enough.
///
/// Source: `RouteConditionReason` documentation, `ParentReference` field documentation.
fn matching_listeners<'p>(
    view: &View<'_>,
    attach_points: &'p [AttachPoint],
    reference: &ParentRef,
    route: &ObjectKey,
    hostnames: &[HostPattern],
) -> Result<Vec<&'p AttachPoint>, &'static Cause> {
    let matches_section = |point: &&AttachPoint| {
        reference.section_name.as_ref().is_none_or(|name| name.as_str() == &*point.name)
            && reference.port.is_none_or(|port| port.get() == point.port)
    };
    let named: Vec<&AttachPoint> = attach_points.iter().filter(matches_section).collect();
    if named.is_empty() {
        return Err(&ROUTE_NO_MATCHING_PARENT);
    }
    let allows = |point: &&AttachPoint| {
        point.kinds.contains(&route.kind) && point.namespaces.admits(view, &route.namespace)
    };
    let allowing: Vec<&AttachPoint> = named.into_iter().filter(allows).collect();
    if allowing.is_empty() {
        return Err(&ROUTE_NOT_ALLOWED);
    }
    let matches_host =
        |point: &&AttachPoint| hostnames.iter().any(|hostname| hostname.intersects(&point.hostname));
    let matching: Vec<&AttachPoint> = allowing.into_iter().filter(matches_host).collect();
    if matching.is_empty() {
        return Err(&ROUTE_NO_MATCHING_HOSTNAME);
    }
    Ok(matching)
}
