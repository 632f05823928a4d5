//! Which routes attach to which listeners.

mod attached;
mod reach;

use std::sync::Arc;

use portcullis_api::references::ParentRef;
use portcullis_api::status::ControllerName;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::HostPattern;

use crate::causes::{Cause, ROUTE_NO_MATCHING_HOSTNAME, ROUTE_NO_MATCHING_PARENT, ROUTE_NOT_ALLOWED};
use crate::gateways::OurGateway;
use crate::listeners::{DeclaredListeners, parent_of};
use crate::memo::Query;
use crate::namespaces::Allowed;
use crate::origin::namespace_or;
use crate::routes::Common;
use crate::view::View;
pub(crate) use attached::{ListenerRoutes, RouteCount};
pub(crate) use reach::{Reach, ReachOf};

/// What routes see of a Gateway or ListenerSet. Nothing if it is absent, rejected, of another kind or not ours.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AttachPoints {
    pub(crate) parent: ObjectKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Parent {
    /// For all its routes to share.
    key: ObjectKey,
    /// Whose entry the route's status gets.
    pub(crate) controller: ControllerName,
    points: Vec<AttachPoint>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct AttachPoint {
    name: Arc<str>,
    port: u16,
    hostname: HostPattern,
    kinds: Vec<Kind>,
    namespaces: Allowed,
}

impl Query for AttachPoints {
    type Value = Option<Parent>;

    fn compute(&self, view: &View<'_>) -> Option<Parent> {
        if view.rejection(&self.parent).is_some() {
            return None;
        }
        let gateway = view.get(&OurGateway { key: parent_of(view, &self.parent)? });
        let controller = gateway.as_ref().as_ref()?.class.controller.clone();
        let listeners = view.get(&DeclaredListeners { owner: self.parent.clone() });
        let points = listeners.iter().map(|listener| AttachPoint {
            name: listener.name.shared(),
            port: listener.port,
            hostname: listener.hostname.clone(),
            kinds: listener.kinds.clone(),
            namespaces: listener.namespaces.clone(),
        });
        Some(Parent { key: self.parent.clone(), controller, points: points.collect() })
    }
}

/// A route under each of its parents that is ours, in the order of `parentRefs`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Attachments {
    pub(crate) route: ObjectKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attachment {
    /// The place in `parentRefs`.
    pub(crate) index: usize,
    pub(crate) parent: ObjectKey,
    pub(crate) controller: ControllerName,
    /// The listeners that take the route, or what refused it first.
    pub(crate) listeners: Result<Vec<Arc<str>>, &'static Cause>,
}

impl Query for Attachments {
    type Value = Vec<Attachment>;

    fn compute(&self, view: &View<'_>) -> Vec<Attachment> {
        let Some(route) = Common::read(view, &self.route) else { return Vec::new() };
        let hostnames = route.hostnames();
        let mut attachments = Vec::with_capacity(route.parent_refs.len());
        for (index, reference) in route.parent_refs.iter().enumerate() {
            let Some(parent) = parent_key(reference, &self.route) else { continue };
            if let Some(found) = view.get(&AttachPoints { parent }).as_ref() {
                let listeners = narrow(view, &found.points, reference, &self.route, &hostnames);
                attachments.push(Attachment {
                    index,
                    parent: found.key.clone(),
                    controller: found.controller.clone(),
                    listeners,
                });
            }
        }
        attachments
    }
}

/// The object that a parentRef names, if it is of a kind that has listeners.
pub(crate) fn parent_key(reference: &ParentRef, route: &ObjectKey) -> Option<ObjectKey> {
    let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
    let namespace = namespace_or(reference.namespace.as_ref(), &route.namespace);
    matches!(kind, Kind::Gateway | Kind::ListenerSet)
        .then(|| ObjectKey::new(kind, namespace, reference.name.shared()))
}

/// Candidates narrow step by step; what leaves none is the verdict. One listener that takes the route suffices.
///
/// Source: `RouteConditionReason` documentation, `ParentReference` field documentation.
fn narrow(
    view: &View<'_>,
    points: &[AttachPoint],
    reference: &ParentRef,
    route: &ObjectKey,
    hostnames: &[HostPattern],
) -> Result<Vec<Arc<str>>, &'static Cause> {
    let section = |point: &&AttachPoint| {
        reference.section_name.as_ref().is_none_or(|name| name.as_str() == &*point.name)
            && reference.port.is_none_or(|port| port.get() == point.port)
    };
    let named: Vec<&AttachPoint> = points.iter().filter(section).collect();
    if named.is_empty() {
        return Err(&ROUTE_NO_MATCHING_PARENT);
    }
    let welcome = |point: &&AttachPoint| {
        point.kinds.contains(&route.kind) && point.namespaces.admits(view, &route.namespace)
    };
    let allowing: Vec<&AttachPoint> = named.into_iter().filter(welcome).collect();
    if allowing.is_empty() {
        return Err(&ROUTE_NOT_ALLOWED);
    }
    let meets = |point: &&AttachPoint| hostnames.iter().any(|hostname| hostname.intersects(&point.hostname));
    let taking: Vec<&AttachPoint> = allowing.into_iter().filter(meets).collect();
    if taking.is_empty() {
        return Err(&ROUTE_NO_MATCHING_HOSTNAME);
    }
    Ok(taking.iter().map(|point| Arc::clone(&point.name)).collect())
}
