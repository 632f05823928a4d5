//! Which fleet, or set of proxy pods, serves a Gateway.

use portcullis_api::{Kind, ObjectKey};

use super::ManagedGateway;
use crate::base::engine::Placement;
use crate::base::memo::Query;
use crate::base::view::View;

/// Query: the owner of a managed Gateway's fleet: the Gateway itself, or its class if that merges Gateways. `None`
/// if the engine runs on one machine and not in fleets.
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
