//! Which routes attach to which listeners.

mod default_gateways;
mod ingress_classes;
mod parent;
mod route_spec;

use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::HostPattern;

use crate::attachment::gateways::ManagedGateway;
use crate::attachment::mesh;
use crate::base::causes::{Cause, ROUTE_NO_MATCHING_HOSTNAME, ROUTE_NO_MATCHING_PARENT, ROUTE_NOT_ALLOWED};
use crate::base::memo::Query;
use crate::base::origin::ancestor_reference;
use crate::base::view::View;
use crate::references::namespaces::AllowedNamespaces;

pub(crate) use default_gateways::is_default_gateway;
pub(crate) use ingress_classes::{GatewayOfClass, default_class};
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
}

impl ParentListeners {
    /// The hostname of the listener with this name.
    pub(crate) fn hostname(&self, listener: &str) -> Option<&HostPattern> {
        self.attach_points.iter().find(|point| *point.name == *listener).map(|point| &point.hostname)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct AttachPoint {
    name: Arc<str>,
    port: u16,
    hostname: HostPattern,
    kinds: Vec<Kind>,
    namespaces: AllowedNamespaces,
}

impl Query for AttachPoints {
    type Value = Option<ParentListeners>;

    fn compute(&self, view: &View<'_>) -> Option<ParentListeners> {
        if view.rejection(self.parent.key()).is_some() {
            return None;
        }
        let gateway = view.get(&ManagedGateway { key: self.parent.gateway(view)? });
        let controller = gateway.as_ref().as_ref()?.class.controller.clone();
        let listeners = self.parent.listeners(view);
        let attach_points = listeners.iter().map(|listener| AttachPoint {
            name: listener.name.shared(),
            port: listener.port,
            hostname: listener.hostname.clone(),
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
                let listeners =
                    matching_listeners(view, &found.attach_points, reference, &self.route, &hostnames);
                attachments.push(Attachment {
                    index,
                    parent: found.parent.clone(),
                    controller: found.controller.clone(),
                    listeners,
                });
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
    Some(Attachment { index, parent, controller, listeners })
}

/// An Ingress attaches to the Gateway of its class, as if it had a parentRef for it.
pub(crate) fn ingress_attachment(view: &View<'_>, key: &ObjectKey) -> Option<Attachment> {
    let ingress = view.ingress(key)?;
    let gateway = Option::clone(&view.get(&GatewayOfClass { class: ingress.class_key() }))?;
    let found = view.get(&AttachPoints { parent: RouteParent::new(gateway.clone())? });
    let ParentListeners { parent, controller, attach_points } = found.as_ref().as_ref()?;
    let hostnames: Vec<HostPattern> = ingress.hosts().iter().map(|host| HostPattern::parse(host)).collect();
    let listeners = matching_listeners(view, attach_points, &ancestor_reference(&gateway)?, key, &hostnames);
    Some(Attachment { index: 0, parent: parent.clone(), controller: controller.clone(), listeners })
}

/// Filters the listeners by section and port, then by `allowedRoutes`, then by hostname. The step that leaves none
/// gives the reason. One matching listener is enough.
///
/// Source: `RouteConditionReason` documentation, `ParentReference` field documentation.
fn matching_listeners(
    view: &View<'_>,
    attach_points: &[AttachPoint],
    reference: &ParentRef,
    route: &ObjectKey,
    hostnames: &[HostPattern],
) -> Result<Vec<Arc<str>>, &'static Cause> {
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
    Ok(matching.iter().map(|point| Arc::clone(&point.name)).collect())
}
