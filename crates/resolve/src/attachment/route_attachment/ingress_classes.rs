//! The Gateway that the Ingresses of a class attach to.

use portcullis_api::ingress::{class_gateway, is_default_class};
use portcullis_api::{Kind, ObjectKey};

use crate::attachment::gateways::ManagedGateway;
use crate::base::age::CreationOrder;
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
        let gateway = class_gateway(&class)?;
        view.get(&ManagedGateway { key: gateway.clone() }).is_some().then_some(gateway)
    }
}

/// Of several default classes, the API server takes the newest.
pub(crate) fn default_class(view: &View<'_>) -> Option<ObjectKey> {
    let defaults = view.all(Kind::IngressClass).into_iter().filter_map(|key| {
        let class = view.ingress_class(&key)?;
        is_default_class(&class).then(|| CreationOrder::new(&key, &class.metadata))
    });
    defaults.max().map(|newest| newest.key)
}
