//! The ancestors of a policy's targets, and its `status.ancestors`.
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
    fn new(
        object: &ObjectKey,
        section_name: Option<SectionName>,
        controller: &ControllerName,
    ) -> Option<Ancestor> {
        let reference = ParentRef { section_name, ..ancestor_reference(object)? };
        Some(Ancestor { reference, controller: controller.clone(), object: object.clone() })
    }

    /// Whether it is this listener, or the whole object that the listener belongs to.
    pub(super) fn contains(&self, listener: &Ancestor) -> bool {
        self == listener || (self.object == listener.object && self.reference.section_name.is_none())
    }

    /// Its entry in a policy's status.
    pub(crate) fn status(&self, conditions: Vec<Condition>) -> PolicyAncestorStatus {
        PolicyAncestorStatus {
            ancestor_ref: self.reference.clone(),
            controller_name: self.controller.clone(),
            conditions,
        }
    }
}

/// The managed ancestors of a target: the Gateways that use a backend, the parents of a route (each with its
/// parentRef's section), or else the target itself.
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
            class.iter().filter_map(|class| Ancestor::new(object, None, &class.controller)).collect()
        }
        kind if kind.is_route() => route_parents(view, object),
        _ => {
            let section = section.clone().and_then(|section| SectionName::new(section).ok());
            let Some(parent) = RouteParent::new(object.clone()) else { return Vec::new() };
            let parent = view.get(&AttachPoints { parent });
            parent
                .iter()
                .filter_map(|parent| Ancestor::new(object, section.clone(), &parent.controller))
                .collect()
        }
    }
}

fn route_parents(view: &View<'_>, key: &ObjectKey) -> Vec<Ancestor> {
    let Some(route) = CommonRouteSpec::read(view, key) else { return Vec::new() };
    let attachments = view.get(&Attachments { route: key.clone() });
    let parents = attachments.iter().filter_map(|attachment| {
        let section = route.parent_refs.get(attachment.index).and_then(|parent| parent.section_name.clone());
        Ancestor::new(attachment.parent.key(), section, &attachment.controller)
    });
    parents.collect()
}

/// The number of entries that other controllers leave free in the status of a policy or XBackend.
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

/// Query: the managed Gateways and parent Services that use a backend, through a route, a listener filter, a policy or a pool.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GatewaysUsing {
    backend: ObjectKey,
}

impl Query for GatewaysUsing {
    type Value = BTreeSet<(ObjectKey, ControllerName)>;

    fn compute(&self, view: &View<'_>) -> BTreeSet<(ObjectKey, ControllerName)> {
        let mut gateways = BTreeSet::new();
        let kinds = &view.engine().capabilities.route_kinds;
        let is_pool = self.backend.kind == Kind::InferencePool;
        let routes = kinds.iter().flat_map(|kind| view.referring(*kind, &self.backend));
        for route in routes.filter(|route| !is_pool || may_use_pool(view, route, &self.backend)) {
            for attachment in view.get(&Attachments { route }).iter().filter(|found| found.listeners.is_ok())
            {
                let is_usable = !attachment.parent.is_service() || self.backend.kind == Kind::Service;
                if let Some(gateway) = attachment.parent.gateway(view).filter(|_| is_usable) {
                    gateways.insert((gateway, attachment.controller.clone()));
                }
            }
        }
        if is_pool {
            return gateways;
        }
        for pool in view.referring(Kind::InferencePool, &self.backend) {
            gateways.extend(view.get(&GatewaysUsing { backend: pool }).iter().cloned());
        }
        // Listeners refer to backends only through their filters.
        let owners = [Kind::Gateway, Kind::ListenerSet];
        for owner in owners.into_iter().flat_map(|kind| view.referring(kind, &self.backend)) {
            let gateway = parent_of(view, &owner).filter(|_| is_attached(view, &owner));
            let Some(gateway) = gateway else { continue };
            if let Some(info) = view.get(&ManagedGateway { key: gateway.clone() }).as_ref() {
                gateways.insert((gateway, info.class.controller.clone()));
            }
        }
        let kinds = [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy];
        for policy in kinds.into_iter().flat_map(|kind| view.referring(kind, &self.backend)) {
            for ancestor in all_targets(view, &policy).iter().flat_map(|target| ancestors_of(view, target)) {
                gateways
                    .extend(parent_of(view, &ancestor.object).map(|gateway| (gateway, ancestor.controller)));
            }
        }
        gateways
    }
}

/// A route that may not use a pool must not take up the entries of its status.
fn may_use_pool(view: &View<'_>, route: &ObjectKey, pool: &ObjectKey) -> bool {
    matches!(route.kind, Kind::HttpRoute | Kind::GrpcRoute)
        && permits(
            view,
            &Referrer::of(route),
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
