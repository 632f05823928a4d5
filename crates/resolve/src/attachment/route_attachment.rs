//! Decides which routes attach to which listeners, and why not.
//!
//! Besides the Gateway API's own rules, *host ownership* can keep a route from attaching: a Gateway may reserve hostnames
//! for certain namespaces.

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
use crate::attachment::listeners::DeclaredListener;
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

/// The listeners of a Gateway or ListenerSet, reduced to the fields that decide which routes attach. An edit of any other
/// field thus does not cause the routes to be attached again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParentListeners {
    /// The Gateway or ListenerSet. All of its routes share this key, to save memory.
    parent: RouteParent,
    /// The controller named in the route's status entry.
    pub(crate) controller: ControllerName,
    attach_points: Vec<AttachPoint>,
    /// The parent's Gateway, if host ownership applies to it.
    gateway_with_host_owners: Option<ObjectKey>,
}

impl ParentListeners {
    /// The hostname of the listener with this name.
    pub(crate) fn hostname(&self, listener: &str) -> Option<&HostPattern> {
        self.attach_points.iter().find(|point| *point.name == *listener).map(|point| &point.hostname)
    }

    /// How a route with these `hostnames` attaches through one parentRef. The `index` of the result is always 0. The caller
    /// sets it to the position of the parentRef.
    fn attach(
        &self,
        view: &View<'_>,
        reference: &ParentRef,
        route: &ObjectKey,
        hostnames: &[HostPattern],
    ) -> Attachment {
        let mut matching = matching_listeners(view, &self.attach_points, reference, route, hostnames);
        let mut excluded_hosts = None;
        if let Ok(points) = &mut matching
            && let Some(gateway) = &self.gateway_with_host_owners
        {
            excluded_hosts = owned_hosts::retain_permitted(view, gateway, route, hostnames, points);
        }

        let listeners = match matching {
            // `matching_listeners` never returns an empty list, so host ownership has removed every listener.
            Ok(points) if points.is_empty() => Err(&HOST_NOT_OWNED),
            Ok(points) => Ok(points.iter().map(|point| Arc::clone(&point.name)).collect()),
            Err(cause) => Err(cause),
        };
        let controller = self.controller.clone();
        Attachment { index: 0, parent: self.parent.clone(), controller, listeners, excluded_hosts }
    }
}

/// The fields of one listener that decide which routes attach to it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct AttachPoint {
    name: Arc<str>,
    port: u16,
    hostname: HostPattern,
    /// Whether the listener's protocol tells hosts apart.
    has_hosts: bool,
    kinds: Vec<Kind>,
    namespaces: AllowedNamespaces,
}

impl AttachPoint {
    fn new(listener: &DeclaredListener) -> AttachPoint {
        let ingress_kind = listener.accepts_ingresses.then_some(Kind::Ingress);
        AttachPoint {
            name: listener.name.shared(),
            port: listener.port,
            hostname: listener.hostname.clone(),
            has_hosts: listener.protocol.is_some_and(Protocol::has_hostname),
            kinds: listener.kinds.iter().copied().chain(ingress_kind).collect(),
            namespaces: listener.namespaces.clone(),
        }
    }

    /// Whether a parentRef's `sectionName` and `port` select the listener.
    fn is_selected_by(&self, reference: &ParentRef) -> bool {
        reference.section_name.as_ref().is_none_or(|name| name.as_str() == &*self.name)
            && reference.port.is_none_or(|port| port.get() == self.port)
    }

    /// Whether the listener's `allowedRoutes` admits the route's kind and namespace.
    fn allows(&self, view: &View<'_>, route: &ObjectKey) -> bool {
        self.kinds.contains(&route.kind) && self.namespaces.admits(view, &route.namespace)
    }
}

impl Query for AttachPoints {
    type Value = Option<ParentListeners>;

    fn compute(&self, view: &View<'_>) -> Option<ParentListeners> {
        if view.rejection(self.parent.key()).is_some() {
            return None;
        }
        let gateway_key = self.parent.gateway(view)?;
        let gateway = view.get(&ManagedGateway { key: gateway_key.clone() });
        let controller = Option::as_ref(&gateway)?.class.controller.clone();

        Some(ParentListeners {
            parent: self.parent.clone(),
            controller,
            attach_points: self.parent.listeners(view).iter().map(AttachPoint::new).collect(),
            gateway_with_host_owners: has_host_owners(view, &gateway_key).then_some(gateway_key),
        })
    }
}

/// Query: a route's attachment to each parent that we manage, in the order of `parentRefs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Attachments {
    pub(crate) route: ObjectKey,
}

/// The result of attaching a route to one parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attachment {
    /// The index in the route's `parentRefs`. The default Gateways that the route uses are numbered as if they came after
    /// the last parentRef.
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
            let Some(parent) = RouteParent::from_reference(reference, &self.route) else {
                // The parent is not a Gateway or ListenerSet. It may be a Service in the mesh.
                attachments.extend(service_attachment(view, index, reference, &self.route));
                continue;
            };
            if let Some(listeners) = view.get(&AttachPoints { parent }).as_ref() {
                let attachment = listeners.attach(view, reference, &self.route, &hostnames);
                attachments.push(Attachment { index, ..attachment });
            }
        }
        attachments
    }
}

/// A route's attachment through the parentRef at `index`. `None` unless the mesh is on and the reference names a Service.
pub(crate) fn service_attachment(
    view: &View<'_>,
    index: usize,
    reference: &ParentRef,
    route: &ObjectKey,
) -> Option<Attachment> {
    let controller = mesh::controller(view)?;
    let parent = RouteParent::from_service_reference(reference, route)?;
    let listeners = mesh::listeners(view, parent.key(), reference, route);
    Some(Attachment { index, parent, controller, listeners, excluded_hosts: None })
}

/// An Ingress's attachment to the Gateway of its class, as if it had a parentRef for it. `None` if we do not manage such a
/// Gateway.
pub(crate) fn ingress_attachment(view: &View<'_>, key: &ObjectKey) -> Option<Attachment> {
    let ingress = view.ingress(key)?;
    let gateway = Option::clone(&view.get(&GatewayOfClass { class: ingress.class_key() }))?;
    let listeners = view.get(&AttachPoints { parent: RouteParent::new(gateway.clone())? });
    let listeners = Option::as_ref(&listeners)?;

    let hostnames: Vec<HostPattern> = ingress.hosts().iter().map(|host| HostPattern::parse(host)).collect();
    Some(listeners.attach(view, &ancestor_reference(&gateway)?, key, &hostnames))
}

/// The listeners to which a route attaches through one parentRef. The result is never empty.
///
/// The listeners are filtered by section and port, then by `allowedRoutes`, and then by hostname. If a step leaves no
/// listener, that step determines the reason in the route's status.
///
/// Source: `RouteConditionReason` documentation, `ParentReference` field documentation.
fn matching_listeners<'p>(
    view: &View<'_>,
    attach_points: &'p [AttachPoint],
    reference: &ParentRef,
    route: &ObjectKey,
    hostnames: &[HostPattern],
) -> Result<Vec<&'p AttachPoint>, &'static Cause> {
    let mut points: Vec<&AttachPoint> =
        attach_points.iter().filter(|point| point.is_selected_by(reference)).collect();
    if points.is_empty() {
        return Err(&ROUTE_NO_MATCHING_PARENT);
    }

    points.retain(|point| point.allows(view, route));
    if points.is_empty() {
        return Err(&ROUTE_NOT_ALLOWED);
    }

    points.retain(|point| hostnames.iter().any(|hostname| hostname.intersects(&point.hostname)));
    if points.is_empty() {
        return Err(&ROUTE_NO_MATCHING_HOSTNAME);
    }
    Ok(points)
}
