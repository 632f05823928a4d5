//! The routes attached to each listener. The lists are updated route by route, so that a change of one route does not
//! visit the others.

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

/// The TLS settings of Ingresses, by host and Ingress.
pub(crate) type IngressCertificates = SharedMap<(HostPattern, Origin), HostTls>;

/// The routes of a listener, by protocol. Each list is sorted by the routes' origins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AttachedRoutes {
    pub(crate) http: SharedList<Route>,
    pub(crate) grpc: SharedList<Route>,
    /// The L4 routes, and the Ingresses that have TLS passthrough.
    l4: SharedMap<Origin, ServedRoute>,
    /// The certificates and client validation that each Ingress has for its hosts.
    pub(crate) certificates: IngressCertificates,
    /// The routes that are not accepted, as a set. They are in the lists above too, where they respond with errors. This
    /// set is needed to leave them out of the count in `attachedRoutes`.
    invalid: SharedMap<Origin, ()>,
}

/// What happens to a route in a listener's lists.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edit {
    /// The route is added, or replaces its earlier version.
    Insert,
    Remove,
}

impl Edit {
    /// What to store under a route's key: `Some` new value for an insertion, or `None`, which removes the entry.
    fn entry<T>(self, make_value: impl FnOnce() -> T) -> Option<T> {
        match self {
            Edit::Insert => Some(make_value()),
            Edit::Remove => None,
        }
    }
}

impl AttachedRoutes {
    /// The L4 routes that `select` picks.
    pub(crate) fn l4(&self, select: impl Fn(&ServedRoute) -> Option<&Arc<L4Route>>) -> Vec<Arc<L4Route>> {
        self.l4.values().filter_map(select).cloned().collect()
    }

    /// Any one of the routes. `None` if there are none.
    pub(crate) fn any_origin(&self) -> Option<&Origin> {
        let http_or_grpc = self.http.first().or(self.grpc.first()).map(|route| &route.origin);
        http_or_grpc.or_else(|| self.l4.values().next().map(ServedRoute::origin))
    }

    fn len(&self) -> usize {
        self.http.len() + self.grpc.len() + self.l4.len()
    }

    /// Inserts, replaces or removes a route in the list for its kind.
    fn edit(&mut self, served: &ServedRoute, edit: Edit) {
        match served {
            ServedRoute::Http(route) => edit_list(&mut self.http, route, edit),
            ServedRoute::Grpc(route) => edit_list(&mut self.grpc, route, edit),
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => {
                self.l4.update(route.origin.clone(), |_| edit.entry(|| served.clone()));
            }
            ServedRoute::Ingress(ingress) => {
                if ingress.passthrough.is_some() {
                    self.l4.update(ingress.origin.clone(), |_| edit.entry(|| served.clone()));
                }
                for host in &ingress.hosts {
                    self.edit_ingress_host(host, edit);
                }
            }
        }
    }

    /// Inserts, replaces or removes the route for one host of an Ingress, and the host's TLS settings.
    fn edit_ingress_host(&mut self, HostRoute { route, tls, .. }: &HostRoute, edit: Edit) {
        let position = self.http.search(|other| other.key().cmp(&route.key()));
        self.http.set(position, edit.entry(|| Arc::clone(route)));

        for host in &route.hostnames {
            let certificate = tls.certificate.clone().filter(|certificate| is_valid_for(certificate, host));
            let host_tls = HostTls { certificate, clients: tls.clients.clone() };
            if host_tls != HostTls::default() {
                self.certificates.update((host.clone(), route.origin.clone()), |_| edit.entry(|| host_tls));
            }
        }
    }

    /// Records whether a route is in the lists although it is not accepted.
    fn set_invalid(&mut self, route: &Origin, is_invalid: bool) {
        if is_invalid {
            self.invalid.insert(route.clone(), ());
        } else if !self.invalid.is_empty() {
            // Returning `None` removes the entry. The test for an empty map only saves a lookup.
            self.invalid.update(route.clone(), |_| None);
        }
    }
}

/// Inserts, replaces or removes a route in a list that is sorted by origin.
fn edit_list(list: &mut SharedList<Route>, route: &Arc<Route>, edit: Edit) {
    let position = list.search(|other| other.origin.cmp(&route.origin));
    list.set(position, edit.entry(|| Arc::clone(route)));
}

/// The routes of a Gateway's or ListenerSet's own listeners, by listener name. As an `Aggregate`, it is updated by one
/// call of `replace` for each route that has changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RoutesOf {
    parent: ObjectKey,
    /// The keys under which the store's index lists this parent's routes. Routes with a `parentRef` are under the
    /// parent's own key. Ingresses are under their IngressClass. Routes that ask for a default Gateway are under one
    /// special key, which is included here if the parent is a default Gateway.
    indexed_under: SmallVec<ObjectKey, 1>,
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
        if let Some(old) = old
            && let Some(route) = old.served()
        {
            // Remove the old version only from the listeners that the route leaves. On the others, inserting the new
            // version below replaces it. An Ingress is always removed first, because it has one entry for each host, and
            // the new version may have fewer hosts.
            let is_ingress = matches!(route, ServedRoute::Ingress(_));
            for name in old.listeners(&self.parent) {
                let stays_attached =
                    new.is_some_and(|new| new.listeners(&self.parent).any(|new_name| new_name == name));
                if is_ingress || !stays_attached {
                    let routes = combined.entry(Arc::clone(name)).or_default();
                    routes.edit(self.variant(old, name).unwrap_or(route), Edit::Remove);
                    routes.set_invalid(route.origin(), false);
                }
            }
        }

        if let Some(new) = new
            && let Some(route) = new.served()
        {
            for name in new.listeners(&self.parent) {
                let routes = combined.entry(Arc::clone(name)).or_default();
                routes.edit(self.variant(new, name).unwrap_or(route), Edit::Insert);
                routes.set_invalid(route.origin(), !new.is_accepted());
            }
        }

        combined.retain(|_, routes| routes.len() > 0);
    }
}

impl RoutesOf {
    /// The route as its policies change it on one of the parent's listeners. `None` if it is served as it is.
    fn variant<'r>(&self, route: &'r AttachedRoute, listener: &str) -> Option<&'r ServedRoute> {
        route.variants.as_ref()?.on(&self.parent, listener)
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
        let mut indexed_under = SmallVec::from([self.owner.clone()]);
        if is_default_gateway(view, &self.owner) {
            indexed_under.push(any_default_gateway());
        }
        indexed_under.extend(class_keys(view, &self.owner));

        let by_listener = view.get(&AggregateOf(RoutesOf { parent: self.owner.clone(), indexed_under }));
        by_listener.combined.get(&self.name).cloned().unwrap_or_default()
    }
}

/// Query: the names of a Service's listeners in the mesh. Such a listener exists as long as it has routes.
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
