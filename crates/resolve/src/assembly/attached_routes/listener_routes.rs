//! The routes attached to each listener.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{HostPattern, HostTls, L4Route, Origin, Route, SharedList, SharedMap};
use portcullis_store::any_default_gateway;
use smallvec::SmallVec;

use super::{AttachedRoute, AttachedRouteOf};
use crate::attachment::ingress::{class_keys, is_valid_for};
use crate::attachment::route_attachment::is_default_gateway;
use crate::attachment::routes::{HostRoute, ServedRoute};
use crate::base::aggregate::{Aggregate, AggregateOf};
use crate::base::engine::Engine;
use crate::base::memo::Query;
use crate::base::view::View;

pub(crate) type IngressCertificates = SharedMap<(HostPattern, Origin), HostTls>;

/// The routes of a listener, by protocol and sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AttachedRoutes {
    pub(crate) http: SharedList<Route>,
    pub(crate) grpc: SharedList<Route>,
    l4: SharedMap<Origin, ServedRoute>,
    /// The certificates and client validation that each Ingress has for its hosts.
    pub(crate) certificates: IngressCertificates,
    /// Routes that are not accepted. They keep their matches and respond with an error.
    invalid: SharedMap<Origin, ()>,
}

impl AttachedRoutes {
    /// The L4 routes that `select` picks.
    pub(crate) fn l4(&self, select: impl Fn(&ServedRoute) -> Option<&Arc<L4Route>>) -> Vec<Arc<L4Route>> {
        self.l4.values().filter_map(select).cloned().collect()
    }

    /// One of the routes, if there is any.
    pub(crate) fn any_origin(&self) -> Option<&Origin> {
        let http_or_grpc = self.http.first().or(self.grpc.first()).map(|route| &route.origin);
        http_or_grpc.or_else(|| self.l4.values().next().map(ServedRoute::origin))
    }

    fn len(&self) -> usize {
        self.http.len() + self.grpc.len() + self.l4.len()
    }

    /// Inserts or replaces the route if `is_attached` is true, and removes it otherwise.
    fn set(&mut self, served: &ServedRoute, is_attached: bool) {
        let (list, route) = match served {
            ServedRoute::Http(route) => (&mut self.http, route),
            ServedRoute::Grpc(route) => (&mut self.grpc, route),
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => {
                return self.l4.update(route.origin.clone(), |_| is_attached.then(|| served.clone()));
            }
            ServedRoute::Ingress(ingress) => {
                if ingress.passthrough.is_some() {
                    self.l4.update(ingress.origin.clone(), |_| is_attached.then(|| served.clone()));
                }
                return ingress.hosts.iter().for_each(|host| self.set_host(host, is_attached));
            }
        };
        list.set(
            list.search(|other| other.origin.cmp(&route.origin)),
            is_attached.then(|| Arc::clone(route)),
        );
    }

    fn set_host(&mut self, HostRoute { route, tls, .. }: &HostRoute, is_attached: bool) {
        let position = self.http.search(|other| other.key().cmp(&route.key()));
        self.http.set(position, is_attached.then(|| Arc::clone(route)));
        for host in &route.hostnames {
            let certificate = tls.certificate.clone().filter(|certificate| is_valid_for(certificate, host));
            let tls = HostTls { certificate, clients: tls.clients.clone() };
            if tls != HostTls::default() {
                self.certificates
                    .update((host.clone(), route.origin.clone()), |_| is_attached.then_some(tls));
            }
        }
    }
}

/// The routes of a Gateway's or ListenerSet's own listeners, by listener name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RoutesOf {
    parent: ObjectKey,
    /// The keys that its routes are indexed under: its own, its IngressClasses, and that of all default Gateways if it is one.
    indexed_under: SmallVec<[ObjectKey; 1]>,
}

impl Aggregate for RoutesOf {
    type Part = AttachedRouteOf;
    type Combined = BTreeMap<Arc<str>, AttachedRoutes>;

    fn parents(&self) -> &[ObjectKey] {
        &self.indexed_under
    }

    fn part(route: ObjectKey) -> AttachedRouteOf {
        AttachedRouteOf { route }
    }

    fn object(part: &AttachedRouteOf) -> &ObjectKey {
        &part.route
    }

    fn kinds(engine: &Engine) -> Vec<Kind> {
        engine.capabilities.route_kinds.iter().copied().collect()
    }

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&AttachedRoute>,
        new: Option<&AttachedRoute>,
    ) {
        // Remove the route from the listeners that it has left, then insert or replace it on its current ones.
        let stays_attached =
            |name| new.is_some_and(|new| new.listeners(&self.parent).any(|other| other == name));
        for (attached_route, is_attached) in [(old, false), (new, true)] {
            let Some((attached_route, route)) =
                attached_route.zip(attached_route.and_then(AttachedRoute::served))
            else {
                continue;
            };
            // An Ingress may stay with fewer hosts.
            let is_replaced = |name| stays_attached(name) && !matches!(route, ServedRoute::Ingress(_));
            for name in
                attached_route.listeners(&self.parent).filter(|name| is_attached || !is_replaced(*name))
            {
                let attached = combined.entry(Arc::clone(name)).or_default();
                let variant =
                    attached_route.variants.as_ref().and_then(|variants| variants.on(&self.parent, name));
                attached.set(variant.unwrap_or(route), is_attached);
                let is_invalid = is_attached && !attached_route.is_accepted();
                if is_invalid || !attached.invalid.is_empty() {
                    attached.invalid.update(route.origin().clone(), |_| is_invalid.then_some(()));
                }
            }
        }
        combined.retain(|_, attached| attached.len() > 0);
    }
}

/// Query: the routes of one listener, whether or not the listener itself is accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ListenerRoutes {
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
}

impl Query for ListenerRoutes {
    type Value = AttachedRoutes;

    fn compute(&self, view: &View<'_>) -> AttachedRoutes {
        let as_default = is_default_gateway(view, &self.owner).then(any_default_gateway);
        let indexed_under = std::iter::once(self.owner.clone())
            .chain(as_default)
            .chain(class_keys(view, &self.owner))
            .collect();
        view.get(&AggregateOf(RoutesOf { parent: self.owner.clone(), indexed_under }))
            .combined
            .get(&self.name)
            .cloned()
            .unwrap_or_default()
    }
}

/// Query: the names of a Service's listeners, which exist as long as they have routes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RoutedListeners {
    pub(crate) service: ObjectKey,
}

impl Query for RoutedListeners {
    type Value = Vec<Arc<str>>;

    fn compute(&self, view: &View<'_>) -> Vec<Arc<str>> {
        let routes = RoutesOf { parent: self.service.clone(), indexed_under: [self.service.clone()].into() };
        view.get(&AggregateOf(routes)).combined.keys().cloned().collect()
    }
}

/// Query: the number of accepted routes in [`ListenerRoutes`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RouteCount {
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
}

impl Query for RouteCount {
    type Value = usize;

    fn compute(&self, view: &View<'_>) -> usize {
        let routes = view.get(&ListenerRoutes { owner: self.owner.clone(), name: Arc::clone(&self.name) });
        routes.len() - routes.invalid.len()
    }
}
