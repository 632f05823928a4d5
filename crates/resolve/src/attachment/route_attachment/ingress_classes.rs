//! Finds the Gateway to which the Ingresses of an IngressClass attach. An Ingress has no parentRef, so its class names the
//! Gateway.

use portcullis_api::ingress::{IngressClass, class_controller, is_default_class, named_gateway};
use portcullis_api::{Kind, ObjectKey};

use crate::attachment::gateways::ManagedGateway;
use crate::base::age::CreationOrder;
use crate::base::engine::Source;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the Gateway of an IngressClass, if we manage it. The empty name stands for the default class.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct GatewayOfClass {
    pub(crate) class: ObjectKey,
}

impl Query for GatewayOfClass {
    type Value = Option<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Option<ObjectKey> {
        let key = if self.class.name.is_empty() { default_class(view)? } else { self.class.clone() };
        let class = view.ingress_class(&key)?;
        let gateway = claimed_gateway(view, &class)?;
        let is_managed = view.get(&ManagedGateway { key: gateway.clone() }).is_some();
        is_managed.then_some(gateway)
    }
}

/// The Gateway that a class names, if the class is meant for us.
pub(crate) fn claimed_gateway(view: &View<'_>, class: &IngressClass) -> Option<ObjectKey> {
    let gateway = named_gateway(class)?;
    let controller = class_controller(class);
    let is_ours = view.engine().owns_ingress_classes(controller)
        || (view.engine().source == Source::Files && has_gateway_class(view, controller));
    is_ours.then_some(gateway)
}

/// Whether a GatewayClass has this controller name.
///
/// An installation with a custom controller name has that name in both its GatewayClasses and its IngressClasses. When we
/// read its objects from files, a match with a GatewayClass is how we recognize its IngressClasses.
fn has_gateway_class(view: &View<'_>, controller: &str) -> bool {
    let mut classes = view.all(Kind::GatewayClass).into_iter().filter_map(|key| view.gateway_class(&key));
    classes.any(|class| class.spec.controller_name.as_str() == controller)
}

/// The default IngressClass. If several are marked as the default, the newest counts, as it does for the API server.
pub(crate) fn default_class(view: &View<'_>) -> Option<ObjectKey> {
    let defaults = view.all(Kind::IngressClass).into_iter().filter_map(|key| {
        let class = view.ingress_class(&key)?;
        is_default_class(&class).then(|| CreationOrder::new(&key, &class.metadata))
    });
    defaults.max().map(|newest| newest.key)
}
