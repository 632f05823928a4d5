//! Which fleet, or set of proxy pods, serves a Gateway.

use portcullis_api::{Kind, ObjectKey};

use super::ManagedGateway;
use crate::base::engine::Placement;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the fleet that serves a managed Gateway. A fleet is identified by the object that owns it: the Gateway
/// itself, or its GatewayClass if all Gateways of the class share one fleet (`mergeGateways`).
///
/// `None` if we do not manage the Gateway, or if the proxy runs on one machine and not in fleets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FleetOf {
    pub(crate) gateway: ObjectKey,
}

impl Query for FleetOf {
    type Value = Option<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Option<ObjectKey> {
        if view.engine().placement != Placement::Fleets {
            return None;
        }

        let info = view.get(&ManagedGateway { key: self.gateway.clone() });
        let class = &Option::as_ref(&info)?.class;
        if class.merges_gateways {
            Some(ObjectKey::new(Kind::GatewayClass, "", std::sync::Arc::clone(&class.name)))
        } else {
            Some(self.gateway.clone())
        }
    }
}
