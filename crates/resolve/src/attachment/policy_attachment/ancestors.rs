//! Finds the *ancestors* of a policy's targets: the objects, usually Gateways, through which a target gets its traffic. A
//! policy's `status.ancestors` has one entry for each. XBackends and InferencePools have a similar status.
//!
//! Source: `PolicyAncestorStatus` field documentation.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::inference_pool::MAX_POOL_PARENTS;
use portcullis_api::names::SectionName;
use portcullis_api::references::ParentRef;
use portcullis_api::status::{
    Condition, ControllerName, MAX_ANCESTORS, PolicyAncestorStatus, PolicyStatus, RouteParentStatus,
    RouteStatus,
};
use portcullis_api::xbackend::MAX_BACKEND_ANCESTORS;
use portcullis_api::{Kind, ObjectKey};

use crate::attachment::gateways::{ManagedGateway, parent_of};
use crate::attachment::listener_acceptance::{SetAttachment, SetAttachmentOf};
use crate::attachment::route_attachment::{AttachPoints, Attachments, CommonRouteSpec, RouteParent};
use crate::base::memo::Query;
use crate::base::origin::ancestor_reference;
use crate::base::view::View;
use crate::references::envoy_proxy::Class;
use crate::references::grants::{Referrer, permits};
use crate::references::policy_targets::{Target, all_targets};

/// A managed object under which a policy reports its status.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ancestor {
    reference: ParentRef,
    controller: ControllerName,
    pub(super) object: ObjectKey,
}

impl Ancestor {
    /// `None` if the object cannot be written as a reference in a status.
    fn new(
        object: &ObjectKey,
        section_name: Option<SectionName>,
        controller: &ControllerName,
    ) -> Option<Ancestor> {
        let reference = ParentRef { section_name, ..ancestor_reference(object)? };
        Some(Ancestor { reference, controller: controller.clone(), object: object.clone() })
    }

    /// Whether this ancestor is the same as `listener`, or is the whole Gateway or ListenerSet that `listener` belongs to.
    pub(super) fn contains(&self, listener: &Ancestor) -> bool {
        self == listener || (self.object == listener.object && self.reference.section_name.is_none())
    }

    /// The ancestor's entry in a policy's status.
    pub(crate) fn status(&self, conditions: Vec<Condition>) -> PolicyAncestorStatus {
        PolicyAncestorStatus {
            ancestor_ref: self.reference.clone(),
            controller_name: self.controller.clone(),
            conditions,
        }
    }
}

/// The ancestors of a target that this controller manages:
///
/// - for a backend, the Gateways that use it,
/// - for a route, its parents, each with the section that the parentRef names,
/// - for any other target, the target itself.
pub(crate) fn ancestors_of(view: &View<'_>, Target { object, section }: &Target) -> Vec<Ancestor> {
    match object.kind {
        Kind::Service | Kind::Backend | Kind::XBackend | Kind::InferencePool => {
            let gateways = view.get(&GatewaysUsing { backend: object.clone() });
            gateways
                .iter()
                .filter_map(|(gateway, controller)| Ancestor::new(gateway, None, controller))
                .collect()
        }
        Kind::GatewayClass => {
            let class = view.get(&Class { name: Arc::clone(&object.name) });
            let Some(class) = class.as_ref() else { return Vec::new() };
            Vec::from_iter(Ancestor::new(object, None, &class.controller))
        }
        kind if kind.is_route() => route_parents(view, object),
        _ => {
            let Some(parent) = RouteParent::new(object.clone()) else { return Vec::new() };
            let attach_points = view.get(&AttachPoints { parent });
            let Some(attach_points) = attach_points.as_ref() else { return Vec::new() };
            let section = section.clone().and_then(|section| SectionName::new(section).ok());
            Vec::from_iter(Ancestor::new(object, section, &attach_points.controller))
        }
    }
}

/// The managed parents of a route, each with the section that its parentRef names.
fn route_parents(view: &View<'_>, key: &ObjectKey) -> Vec<Ancestor> {
    let Some(route) = CommonRouteSpec::read(view, key) else { return Vec::new() };
    let attachments = view.get(&Attachments { route: key.clone() });
    let parents = attachments.iter().filter_map(|attachment| {
        let section = route.parent_refs.get(attachment.index).and_then(|parent| parent.section_name.clone());
        Ancestor::new(attachment.parent.key(), section, &attachment.controller)
    });
    parents.collect()
}

/// How many entries we may write to the status of a policy or XBackend. The list has a maximum length, which we share with
/// other controllers.
pub(crate) fn capacity(view: &View<'_>, policy: &ObjectKey) -> usize {
    let other_controllers_entries =
        view.ancestors(policy).iter().filter(|entry| !view.engine().owns(&entry.controller));
    let max = if policy.kind == Kind::XBackend { MAX_BACKEND_ANCESTORS } else { MAX_ANCESTORS };
    max.saturating_sub(other_controllers_entries.count())
}

/// A status with the same conditions for each ancestor.
pub(super) fn status<'a>(
    ancestors: impl IntoIterator<Item = &'a Ancestor>,
    conditions: &[Condition],
) -> PolicyStatus {
    PolicyStatus {
        ancestors: ancestors.into_iter().map(|ancestor| ancestor.status(conditions.to_vec())).collect(),
    }
}

/// The status of an XBackend, which has the shape of a policy's: the same conditions for each Gateway that uses it.
pub(crate) fn xbackend_status(
    view: &View<'_>,
    backend: &ObjectKey,
    conditions: &[Condition],
) -> PolicyStatus {
    let ancestors = ancestors_of(view, &Target::new(backend.clone(), None));
    status(ancestors.iter().take(capacity(view, backend)), conditions)
}

/// The status of an InferencePool, which has the shape of a route's: the same conditions for each Gateway that uses it.
pub(crate) fn pool_status(view: &View<'_>, pool: &ObjectKey, conditions: &[Condition]) -> RouteStatus {
    let entry = |Ancestor { reference, controller, .. }| RouteParentStatus {
        parent_ref: reference,
        controller_name: controller,
        conditions: conditions.to_vec(),
    };
    let gateways = ancestors_of(view, &Target::new(pool.clone(), None));
    RouteStatus { parents: gateways.into_iter().take(MAX_POOL_PARENTS).map(entry).collect() }
}

/// Whether a managed Gateway uses a backend.
pub(crate) fn is_backend_used(view: &View<'_>, backend: &ObjectKey) -> bool {
    !view.get(&GatewaysUsing { backend: backend.clone() }).is_empty()
}

/// Query: the managed Gateways that use a backend, through a route, a listener filter, a policy or an InferencePool. In the
/// mesh, a Service that is the parent of a route counts like a Gateway.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GatewaysUsing {
    backend: ObjectKey,
}

impl Query for GatewaysUsing {
    type Value = BackendUsers;

    fn compute(&self, view: &View<'_>) -> BackendUsers {
        let mut users = BackendUsers::new();
        self.add_route_parents(view, &mut users);
        // Only routes can refer to a pool.
        if self.backend.kind == Kind::InferencePool {
            return users;
        }

        // A pool refers to the Service of its endpoint picker. Whoever uses the pool uses that Service too.
        for pool in view.referring(Kind::InferencePool, &self.backend) {
            users.extend(view.get(&GatewaysUsing { backend: pool }).iter().cloned());
        }
        self.add_listener_gateways(view, &mut users);
        self.add_policy_gateways(view, &mut users);
        users
    }
}

/// Gateways and parent Services, each with the controller that manages it.
type BackendUsers = BTreeSet<(ObjectKey, ControllerName)>;

impl GatewaysUsing {
    /// Adds the parents that accept a route which refers to the backend.
    fn add_route_parents(&self, view: &View<'_>, users: &mut BackendUsers) {
        let kinds = &view.engine().capabilities.route_kinds;
        for route in kinds.iter().flat_map(|kind| view.referring(*kind, &self.backend)) {
            if self.backend.kind == Kind::InferencePool && !may_use_pool(view, &route, &self.backend) {
                continue;
            }
            let attachments = view.get(&Attachments { route });
            for attachment in attachments.iter().filter(|attachment| attachment.listeners.is_ok()) {
                // The routes of a parent Service can use only Services.
                let is_usable = !attachment.parent.is_service() || self.backend.kind == Kind::Service;
                if let Some(gateway) = attachment.parent.gateway(view)
                    && is_usable
                {
                    users.insert((gateway, attachment.controller.clone()));
                }
            }
        }
    }

    /// Adds the Gateways whose listeners refer to the backend, which they do only through their filters.
    fn add_listener_gateways(&self, view: &View<'_>, users: &mut BackendUsers) {
        for kind in [Kind::Gateway, Kind::ListenerSet] {
            for owner in view.referring(kind, &self.backend) {
                if let Some(gateway) = parent_of(view, &owner)
                    && is_attached(view, &owner)
                    && let Some(info) = view.get(&ManagedGateway { key: gateway.clone() }).as_ref()
                {
                    users.insert((gateway, info.class.controller.clone()));
                }
            }
        }
    }

    /// Adds the Gateways of the policies that refer to the backend, for example as their authorization service.
    fn add_policy_gateways(&self, view: &View<'_>, users: &mut BackendUsers) {
        let kinds = [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy];
        for policy in kinds.into_iter().flat_map(|kind| view.referring(kind, &self.backend)) {
            for ancestor in all_targets(view, &policy).iter().flat_map(|target| ancestors_of(view, target)) {
                if let Some(gateway) = parent_of(view, &ancestor.object) {
                    users.insert((gateway, ancestor.controller));
                }
            }
        }
    }
}

/// Whether a route may use a pool: its kind supports pools, and no ReferenceGrant is missing. Without this check, routes
/// with no right to the pool could fill up the limited entries of its status.
fn may_use_pool(view: &View<'_>, route: &ObjectKey, pool: &ObjectKey) -> bool {
    matches!(route.kind, Kind::HttpRoute | Kind::GrpcRoute)
        && permits(
            view,
            &Referrer::from_key(route),
            pool.kind.group(),
            pool.kind.as_str(),
            &pool.namespace,
            &pool.name,
        )
}

/// Whether an object is a Gateway or an attached ListenerSet.
fn is_attached(view: &View<'_>, owner: &ObjectKey) -> bool {
    owner.kind == Kind::Gateway
        || matches!(*view.get(&SetAttachmentOf { set: owner.clone() }), SetAttachment::Attached(_))
}
