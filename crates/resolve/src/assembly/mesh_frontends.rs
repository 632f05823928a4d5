//! The ports and listeners of [the mesh's fleet](crate::mesh_fleet).
//!
//! In the mesh, routes attach to a Service instead of a Gateway. A *frontend* is one address and port of such a Service.
//! When a client calls a frontend, the mesh's proxy applies the routes. Routes from different namespaces serve different
//! clients, so a frontend has one listener for each namespace that has routes for it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use foldhash::quality::FixedState;
use portcullis_api::service::cluster_ips;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    BindAddress, HostPattern, Listener, ListenerFilters, ListenerId, ListenerProtocol, Origin, Port, Ports,
    RouteOrder, SharedList,
};

use crate::assembly::attached_routes::{ListenerRoutes, RoutedListeners};
use crate::attachment::mesh::{consumer_namespace, port_of_listener};
use crate::attachment::routes::ServedRoute;
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::view::View;

/// Query: the frontends of all Services that have routes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AllFrontends;

impl Query for AllFrontends {
    type Value = Ports;

    fn compute(&self, view: &View<'_>) -> Ports {
        let mut ports = Ports::new();
        for service in view.all(Kind::Service) {
            let frontends = view.get(&FrontendsOf { service });
            ports.extend(frontends.iter().map(|(address, port)| (*address, Arc::clone(port))));
        }
        ports
    }
}

/// Query: the frontends of one Service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FrontendsOf {
    service: ObjectKey,
}

impl Query for FrontendsOf {
    type Value = Ports;

    fn compute(&self, view: &View<'_>) -> Ports {
        let mut by_port: BTreeMap<u16, Vec<Arc<Listener>>> = BTreeMap::new();
        for name in view.get(&RoutedListeners { service: self.service.clone() }).iter() {
            let routes = ListenerRoutes { owner: self.service.clone(), name: Arc::clone(name) };
            let listener = view.get(&FrontendListener(routes));
            if let Some(listener) = &*listener {
                by_port.entry(listener.port).or_default().push(Arc::clone(listener));
            }
        }

        let mut ports = Ports::new();
        for (port_number, listeners) in by_port {
            let port = Arc::new(Port { listeners: listeners.into_iter().collect() });
            for ip in self.addresses(view) {
                ports.insert(BindAddress::tcp(ip, port_number), Arc::clone(&port));
            }
        }
        ports
    }
}

impl FrontendsOf {
    /// The Service's cluster IPs. The model identifies ports by address, so a Service without a cluster IP needs a
    /// made-up address. That is derived from the Service's name, so that it differs from those of other Services.
    fn addresses(&self, view: &View<'_>) -> BTreeSet<IpAddr> {
        /// The block `100::/64`, whose packets are discarded (RFC 6666).
        const DISCARD_ONLY_PREFIX: u128 = 0x100 << 112;

        let mut addresses = BTreeSet::new();
        if let Some(service) = &view.service(&self.service) {
            addresses.extend(cluster_ips(service));
        }
        if addresses.is_empty() {
            let hash = FixedState::default().hash_one(self.service.to_string());
            addresses.insert(Ipv6Addr::from_bits(DISCARD_ONLY_PREFIX | u128::from(hash)).into());
        }
        addresses
    }
}

/// Query: one listener of a frontend. `None` if it has no routes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FrontendListener(ListenerRoutes);

impl Query for FrontendListener {
    type Value = Option<Arc<Listener>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<Listener>> {
        let FrontendListener(routes_query) = self;

        // The name of a mesh listener contains its port.
        let port = port_of_listener(&routes_query.name)?;
        let attached = view.get(routes_query);
        // All routes of one listener are in the same namespace, so any of them tells which namespace that is.
        let consumer_namespace = consumer_namespace(&routes_query.owner, &attached.any_origin()?.namespace);

        let mut protocol = ListenerProtocol::Http;
        let mut routes = SharedList::new();
        let mut grpc_routes = SharedList::new();
        match Option::as_ref(&view.get(&WinnerOf(routes_query.clone())))? {
            Winner::GrpcRoutes => grpc_routes = attached.grpc.clone(),
            Winner::HttpRoutes => routes = attached.http.clone(),
            Winner::L4Route(winning_route) => {
                protocol = ListenerProtocol::Tcp(
                    attached.l4(|route| route.l4().filter(|route| route.origin == *winning_route)),
                );
            }
        }

        let service = origin(&routes_query.owner);
        Some(Arc::new(Listener {
            id: ListenerId { gateway: service.clone(), owner: service, name: Arc::clone(&routes_query.name) },
            port,
            hostname: HostPattern::Any,
            consumer_namespace,
            copies_forwarding_headers: false,
            protocol,
            acme_challenge: None,
            filters: ListenerFilters::default(),
            client_certificate: None,
            backend_tls: None,
            route_order: RouteOrder::default(),
            // A Service has no EnvoyProxy or ClientTrafficPolicy, so there are no logs, and the options are the defaults.
            access_logs: Arc::default(),
            tuning: Arc::default(),
            client: Arc::default(),
            routes,
            grpc_routes,
        }))
    }
}

/// Which of its routes a frontend's listener serves. Routes of different kinds may attach to the same port of a Service,
/// but only one kind is served: the first of these variants that has any route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Winner {
    GrpcRoutes,
    HttpRoutes,
    /// The oldest TLSRoute, or else the oldest TCPRoute.
    L4Route(Origin),
}

impl Winner {
    /// Whether a route is among those that are served.
    pub(crate) fn includes(&self, route: &ObjectKey) -> bool {
        match self {
            Winner::GrpcRoutes => route.kind == Kind::GrpcRoute,
            Winner::HttpRoutes => route.kind == Kind::HttpRoute,
            Winner::L4Route(winning_route) => *winning_route == origin(route),
        }
    }
}

/// Query: which of its attached routes a frontend's listener serves. `None` if it has none.
///
/// Source: GEP-1294, "Route types".
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WinnerOf(pub(crate) ListenerRoutes);

impl Query for WinnerOf {
    type Value = Option<Winner>;

    fn compute(&self, view: &View<'_>) -> Option<Winner> {
        let attached = view.get(&self.0);
        if !attached.grpc.is_empty() {
            return Some(Winner::GrpcRoutes);
        }
        if !attached.http.is_empty() {
            return Some(Winner::HttpRoutes);
        }

        let l4_routes = attached.l4(ServedRoute::l4);
        let winner = l4_routes.iter().min_by_key(|route| {
            // `false` sorts first, so TLSRoutes precede TCPRoutes.
            let is_tcp_route = *route.origin.kind != *Kind::TlsRoute.as_str();
            (is_tcp_route, route.age, &route.origin)
        })?;
        Some(Winner::L4Route(winner.origin.clone()))
    }
}
