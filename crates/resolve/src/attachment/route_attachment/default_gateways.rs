//! Default Gateways, which take routes that do not name them.
//!
//! Source: GEP-3793. A route with `useDefaultGateways: All` attaches to each Gateway with `defaultScope: All` as if it
//! had a parentRef for it.

use portcullis_api::gateway::DefaultScope;
use portcullis_api::references::ParentRef;
use portcullis_api::route::MAX_PARENTS;
use portcullis_api::{Kind, ObjectKey};

use super::RouteParent;
use crate::attachment::gateways::ManagedGateway;
use crate::base::memo::Query;
use crate::base::origin::ancestor_reference;
use crate::base::view::View;

/// Whether an object is a default Gateway.
pub(crate) fn is_default_gateway(view: &View<'_>, key: &ObjectKey) -> bool {
    view.gateway(key).is_some_and(|gateway| gateway.spec.default_scope == Some(DefaultScope::All))
}

/// The parentRefs of a route that uses default Gateways: its `written` ones, followed by one for each default Gateway that
/// they do not already name as a whole. The list is cut off at the number of parents that fit into the route's status.
pub(crate) fn with_default_gateways(
    view: &View<'_>,
    route: &ObjectKey,
    written: &[ParentRef],
) -> Vec<ParentRef> {
    let defaults = view.get(&DefaultGateways);
    let added = defaults
        .iter()
        .filter(|gateway| !names_whole_gateway(written, route, gateway))
        .filter_map(ancestor_reference);
    written.iter().cloned().chain(added).take(MAX_PARENTS).collect()
}

/// Whether one of a route's parentRefs names `gateway` without a section or a port.
fn names_whole_gateway(references: &[ParentRef], route: &ObjectKey, gateway: &ObjectKey) -> bool {
    let whole_object_references =
        references.iter().filter(|reference| reference.section_name.is_none() && reference.port.is_none());
    let mut parents =
        whole_object_references.filter_map(|reference| RouteParent::from_reference(reference, route));
    parents.any(|parent| parent.key() == gateway)
}

/// Query: the default Gateways that we manage, sorted by name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct DefaultGateways;

impl Query for DefaultGateways {
    type Value = Vec<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Vec<ObjectKey> {
        let mut gateways = view.all(Kind::Gateway);
        gateways.retain(|key| {
            is_default_gateway(view, key) && view.get(&ManagedGateway { key: key.clone() }).is_some()
        });
        gateways
    }
}
