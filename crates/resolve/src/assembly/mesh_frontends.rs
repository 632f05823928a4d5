//! The ports and listeners of [the mesh's fleet](crate::mesh_fleet).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use foldhash::quality::FixedState;
use portcullis_api::service::cluster_ips;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    BindAddress, HostPattern, L4Route, Listener, ListenerFilters, ListenerId, ListenerProtocol, Origin, Port,
    Ports, RouteOrder, SharedList,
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
            let listener = view.get(&FrontendListener(ListenerRoutes {
                owner: self.service.clone(),
                name: Arc::clone(name),
            }));
            if let Some(listener) = &*listener {
                by_port.entry(listener.port).or_default().push(Arc::clone(listener));
            }
        }
        let mut ports = Ports::new();
        for (number, listeners) in by_port {
            let port = Arc::new(Port { listeners: listeners.into_iter().collect() });
            ports.extend(
                self.addresses(view).into_iter().map(|ip| (BindAddress::tcp(ip, number), Arc::clone(&port))),
            );
        }
        ports
    }
}

impl FrontendsOf {
    /// Its cluster IPs, or else one of the discard-only block (RFC 6666), which tells it from other Services.
    fn addresses(&self, view: &View<'_>) -> BTreeSet<IpAddr> {
        let service = view.service(&self.service);
        let addresses: BTreeSet<IpAddr> = service.iter().flat_map(|service| cluster_ips(service)).collect();
        if !addresses.is_empty() {
            return addresses;
        }
        let hash = FixedState::default().hash_one(self.service.to_string());
        [Ipv6Addr::from_bits(0x100 << 112 | u128::from(hash)).into()].into()
    }
}

/// Query: one listener of a frontend.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FrontendListener(ListenerRoutes);

impl Query for FrontendListener {
    type Value = Option<Arc<Listener>>;

    fn compute(&self, view: &View<'_>) -> Option<Arc<Listener>> {
        let port = port_of_listener(&self.0.name)?;
        let (attached, service) = (view.get(&self.0), origin(&self.0.owner));
        // The routes of one listener are all of one namespace.
        let consumer_namespace = consumer_namespace(&self.0.owner, &attached.any_origin()?.namespace);
        let none = SharedList::default;
        let (protocol, routes, grpc_routes) = match Option::as_ref(&view.get(&WinnerOf(self.0.clone())))? {
            Winner::GrpcRoutes => (ListenerProtocol::Http, none(), attached.grpc.clone()),
            Winner::HttpRoutes => (ListenerProtocol::Http, attached.http.clone(), none()),
            Winner::L4Route(winner) => {
                let routes = attached.l4(|route| route.l4().filter(|route| route.origin == *winner));
                (ListenerProtocol::Tcp(routes), none(), none())
            }
        };
        Some(Arc::new(Listener {
            id: ListenerId { gateway: service.clone(), owner: service, name: Arc::clone(&self.0.name) },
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
            access_logs: Arc::default(),
            tuning: Arc::default(),
            client: Arc::default(),
            routes,
            grpc_routes,
        }))
    }
}

/// The routes that a frontend's listener serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Winner {
    GrpcRoutes,
    HttpRoutes,
    /// The oldest TLSRoute, or else the oldest TCPRoute.
    L4Route(Origin),
}

impl Winner {
    pub(crate) fn includes(&self, route: &ObjectKey) -> bool {
        match self {
            Winner::GrpcRoutes => route.kind == Kind::GrpcRoute,
            Winner::HttpRoutes => route.kind == Kind::HttpRoute,
            Winner::L4Route(winner) => *winner == origin(route),
        }
    }
}

/// Query: which of a listener's routes it serves. `None` if it has none.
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
        let rank = |route: &Arc<L4Route>| {
            (*route.origin.kind != *Kind::TlsRoute.as_str(), route.age, route.origin.clone())
        };
        attached.l4(ServedRoute::l4).iter().map(rank).min().map(|(_, _, winner)| Winner::L4Route(winner))
    }
}
