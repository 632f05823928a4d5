//! A route and its rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType};
use portcullis_model::{ClusterKey, L4Route, Listener, Origin, Route, Rule};

use crate::body::{Reference, RouteBody};
use crate::translator::made::Made;
use crate::{cbor, names, unsupported};

/// A route of any kind.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Carried {
    Requests(Arc<Route>),
    Calls(Arc<Route>),
    Connections(Arc<L4Route>),
}

/// An encoded route and what it was built from.
pub(super) struct MadeRoute {
    carried: Carried,
    body: RouteBody,
    resource: Arc<Resource>,
    rules: BTreeMap<usize, Made<Rule, Arc<Rule>>>,
}

impl Carried {
    /// The routes attached to a listener.
    pub(super) fn by(listener: &Listener) -> impl Iterator<Item = Carried> {
        let requests = listener.routes.iter().map(|route| Carried::Requests(Arc::clone(route)));
        let calls = listener.grpc_routes.iter().map(|route| Carried::Calls(Arc::clone(route)));
        let below = listener.protocol.l4_routes().iter();
        requests.chain(calls).chain(below.map(|route| Carried::Connections(Arc::clone(route))))
    }

    pub(super) fn origin(&self) -> &Origin {
        match self {
            Carried::Requests(route) | Carried::Calls(route) => &route.origin,
            Carried::Connections(route) => &route.origin,
        }
    }

    fn rules(&self) -> &[Arc<Rule>] {
        match self {
            Carried::Requests(route) | Carried::Calls(route) => &route.rules,
            Carried::Connections(_) => &[],
        }
    }

    fn body(&self, listeners: Vec<Reference>) -> RouteBody {
        match self {
            Carried::Requests(route) => RouteBody::of_requests(route, false, listeners),
            Carried::Calls(route) => RouteBody::of_requests(route, true, listeners),
            Carried::Connections(route) => RouteBody::of_connections(route, listeners),
        }
    }

    fn is(&self, other: &Carried) -> bool {
        match (self, other) {
            (Carried::Requests(one), Carried::Requests(other))
            | (Carried::Calls(one), Carried::Calls(other)) => Arc::ptr_eq(one, other),
            (Carried::Connections(one), Carried::Connections(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

impl MadeRoute {
    /// Reuses `known` if its input is unchanged. Otherwise encodes only the changed parts.
    pub(super) fn anew(
        known: Option<MadeRoute>,
        name: &Reference,
        carried: Carried,
        listeners: Vec<Reference>,
    ) -> MadeRoute {
        let mut known = match known {
            Some(known) if known.carried.is(&carried) && known.body.listeners == listeners => return known,
            known => known,
        };
        let mut rule = |rule: &Arc<Rule>| {
            let index = rule.id.index;
            let known = known.as_mut().and_then(|known| known.rules.remove(&index));
            (index, Made::anew(known, rule, || Arc::clone(rule), |rule| encoded(name, rule)))
        };
        let rules = carried.rules().iter().map(&mut rule).collect();
        let body = carried.body(listeners);
        let resource = match known {
            Some(known) if known.body == body => known.resource,
            _ => {
                let origins = vec![carried.origin().clone()];
                cbor::resource(ResourceType::NativeRoute, Arc::clone(name), &body, origins)
            }
        };
        MadeRoute { carried, body, resource, rules }
    }

    pub(super) fn resource(&self) -> Arc<Resource> {
        Arc::clone(&self.resource)
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = Arc<Resource>> {
        self.rules.values().map(Made::resource)
    }

    /// The clusters that it uses.
    pub(super) fn clusters(&self) -> Box<dyn Iterator<Item = &ClusterKey> + '_> {
        match &self.carried {
            Carried::Requests(route) | Carried::Calls(route) => {
                Box::new(route.rules.iter().flat_map(|rule| rule.clusters()))
            }
            Carried::Connections(route) => Box::new(route.clusters()),
        }
    }
}

fn encoded(route: &Reference, rule: &Arc<Rule>) -> Arc<Resource> {
    let origins = vec![rule.id.route.clone()];
    let (kind, name) = (ResourceType::NativeRule, names::rule(route, rule.id.index));
    if rule.filter_kinds().is_empty() {
        return cbor::resource(kind, name, rule, origins);
    }
    cbor::resource_with_filters(kind, name, Arc::clone(rule), origins, unsupported::downgrade_rule)
}
