//! [`FleetScope`]: the Gateways, routes and backends that one *fleet* (the proxy pods of a Gateway or GatewayClass) serves.
//!
//! A proxy reports its traffic as *series*, each for one route and backend. Whoever controls a pod could report made-up figures for another
//! tenant's route. So a series counts only if the fleet serves what it names. The scope also fills in what Envoy's statistics do not say,
//! such as the Gateway.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_model::{ClusterKey, Origin, Ports, Route};
use portcullis_telemetry::SeriesKey;

/// An object and its port.
pub(super) type Backend = (Origin, Option<u16>);

/// The Gateways, routes and backends of a fleet.
#[derive(Debug, Default)]
pub(super) struct FleetScope {
    /// The ports that the scope was built from.
    ports: Arc<Ports>,
    gateways: BTreeSet<Origin>,
    routes: HashMap<Origin, RouteScope>,
    /// The `RouteScope::backends` of all routes together, for a series that names a backend but no route.
    backends: HashMap<Backend, Backend>,
    /// The routes that lead to each cluster.
    clusters: HashMap<ClusterKey, BTreeSet<Origin>>,
}

#[derive(Debug, Default)]
struct RouteScope {
    gateways: BTreeSet<Origin>,
    /// The route's backends. Each value is a backend as the route's `backendRef` names it, and each key is a name under which
    /// a proxy may report that backend.
    ///
    /// Our own proxy reports the name from the `backendRef`. Envoy knows only the object that the endpoints come from, which
    /// may be a different object. So both are keys.
    backends: HashMap<Backend, Backend>,
}

impl FleetScope {
    pub(super) fn new(ports: Arc<Ports>) -> Self {
        let mut scope = Self::default();
        for listener in ports.values().flat_map(|port| &port.listeners) {
            let gateway = &listener.id.gateway;
            scope.gateways.insert(gateway.clone());
            for route in listener.routes.iter().chain(&listener.grpc_routes) {
                scope.add_route(gateway, route);
            }

            // The traffic of TCP, TLS and UDP routes is reported per route only, so their backends are not recorded.
            for route in listener.protocol.l4_routes() {
                let route_scope = scope.routes.entry(route.origin.clone()).or_default();
                route_scope.gateways.insert(gateway.clone());
                for cluster in route.clusters() {
                    scope.clusters.entry(cluster.clone()).or_default().insert(route.origin.clone());
                }
            }
        }

        let backends = scope.routes.values().flat_map(|route| route.backends.clone()).collect();
        Self { ports, backends, ..scope }
    }

    /// Adds an HTTP or gRPC route of a Gateway, with its backends and clusters.
    fn add_route(&mut self, gateway: &Origin, route: &Route) {
        let scope = self.routes.entry(route.origin.clone()).or_default();
        scope.gateways.insert(gateway.clone());
        for backend in route.rules.iter().flat_map(|rule| rule.backends()) {
            let named = (backend.origin.clone(), backend.port);
            if let Some(cluster) = backend.cluster() {
                scope.backends.entry(endpoints_owner(cluster)).or_insert_with(|| named.clone());
                self.clusters.entry(cluster.clone()).or_default().insert(route.origin.clone());
            }
            scope.backends.insert(named.clone(), named);
        }
    }

    pub(super) fn is_built_from(&self, ports: &Arc<Ports>) -> bool {
        self.ports == *ports
    }

    /// The fleet's Gateway, if it has only one.
    pub(super) fn only_gateway(&self) -> Option<&Origin> {
        only(&self.gateways)
    }

    pub(super) fn has_gateway(&self, gateway: &Origin) -> bool {
        self.gateways.contains(gateway)
    }

    /// Each cluster that a route leads to, with that route if it is the only one.
    pub(super) fn clusters(&self) -> impl Iterator<Item = (&ClusterKey, Option<&Origin>)> {
        self.clusters.iter().map(|(cluster, routes)| (cluster, only(routes)))
    }

    /// The key under which a reported series is counted. `None` if the fleet does not serve what the series names.
    ///
    /// A series without a Gateway gets one if only one is possible.
    pub(super) fn admit(&self, reported: &SeriesKey) -> Option<SeriesKey> {
        let (gateways, backend) = match (&reported.route, &reported.backend) {
            (Some(route), None) => (&self.routes.get(route)?.gateways, None),
            (Some(route), Some(backend)) => {
                let route = self.routes.get(route)?;
                (&route.gateways, Some(route.backends.get(backend)?))
            }
            (None, Some(backend)) => (&self.gateways, Some(self.backends.get(backend)?)),
            // A proxy that has reached its limit on series reports the requests of any new series under an empty key.
            (None, None) if reported.gateway.is_none() => return Some(SeriesKey::default()),
            (None, None) => (&self.gateways, None),
        };

        let gateway = match &reported.gateway {
            Some(gateway) => Some(gateways.get(gateway)?),
            None => only(gateways),
        };
        Some(SeriesKey {
            gateway: gateway.cloned(),
            route: reported.route.clone(),
            backend: backend.cloned(),
        })
    }
}

/// The object and port that a cluster's endpoints come from. In a cluster's key, the port 0 means that there is none.
pub(super) fn endpoints_owner(cluster: &ClusterKey) -> Backend {
    let port = cluster.endpoints.port;
    (cluster.endpoints.origin.clone(), (port != 0).then_some(port))
}

/// The only element of a set. `None` if it has none or several.
fn only(origins: &BTreeSet<Origin>) -> Option<&Origin> {
    if origins.len() == 1 { origins.first() } else { None }
}
