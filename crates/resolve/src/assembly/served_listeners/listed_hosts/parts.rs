//! Distributes the routes and certificates of a declared listener among its parts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    Action, Age, CallMatch, Failure, FailureReason, HostPattern, HostTls, L4Routes, Listener,
    ListenerFilters, ListenerProtocol, Match, Origin, PathMatch, Route, Rule, RuleId, SharedList, Timeouts,
    TlsServer,
};

use super::layout::{Part, Parts};
use crate::assembly::attached_routes::ListenerRoutes;
use crate::assembly::served_listeners::host_certificates::{CertificatesOf, by_host};
use crate::attachment::host_owners::{HostOwners, Owner};
use crate::base::view::View;

/// Selects the HTTPRoutes or the GRPCRoutes of a listener.
type RouteList = fn(&mut Listener) -> &mut SharedList<Route>;

/// Things of a listener by the index of the part that gets them.
type ByPart<T> = BTreeMap<usize, T>;

pub(super) struct Splitter<'a> {
    pub(super) owners: &'a HostOwners,
    /// The declared listener.
    pub(super) source: &'a Arc<Listener>,
    pub(super) parts: &'a Parts,
}

impl Splitter<'_> {
    /// The parts, each with its index on the port.
    pub(super) fn split(&self, view: &View<'_>) -> Vec<(usize, Arc<Listener>)> {
        if self.is_whole() {
            return self.parts.values().map(|part| (part.index, Arc::clone(self.source))).collect();
        }
        let mut l4_routes = self.l4_routes();
        let mut host_tls = self.host_tls(view);
        let mut listeners = ByPart::new();
        for (hostname, part) in self.parts {
            let l4_routes = l4_routes.remove(&part.index).unwrap_or_default();
            let by_host = host_tls.remove(&part.index).unwrap_or_default();
            let mut listener = self.without_routes(hostname, part, l4_routes, by_host);
            if !part.misdirected.is_empty() {
                listener.routes.insert(0, misdirected(&listener, part, PathMatch::Prefix("".into())));
                listener
                    .grpc_routes
                    .insert(0, misdirected(&listener, part, PathMatch::Call(CallMatch::default())));
            }
            listeners.insert(part.index, listener);
        }
        let lists: [(_, RouteList); 2] = [
            (&self.source.routes, |one| &mut one.routes),
            (&self.source.grpc_routes, |one| &mut one.grpc_routes),
        ];
        for (routes, list) in lists {
            for (index, route) in routes.iter().flat_map(|route| self.placed(route)) {
                if let Some(listener) = listeners.get_mut(&index) {
                    set(list(listener), &route, true);
                }
            }
        }
        listeners.into_iter().map(|(index, listener)| (index, Arc::new(listener))).collect()
    }

    /// Brings the parts on a port up to date, given that only HTTPRoutes and GRPCRoutes have changed since `earlier`.
    pub(super) fn update_routes(&self, earlier: &Listener, port: &mut SharedList<Listener>) {
        if self.is_whole() {
            return self.parts.values().for_each(|part| port.replace(part.index, Arc::clone(self.source)));
        }
        let lists: [(_, RouteList); 2] = [
            (self.source.routes.since(&earlier.routes), |one| &mut one.routes),
            (self.source.grpc_routes.since(&earlier.grpc_routes), |one| &mut one.grpc_routes),
        ];
        let mut changed: ByPart<Listener> = ByPart::new();
        for (difference, list) in lists {
            for (routes, is_attached) in [(difference.gone, false), (difference.new, true)] {
                for (index, route) in routes.iter().flat_map(|route| self.placed(route)) {
                    let Some(current) = port.get(index) else { continue };
                    let listener = changed.entry(index).or_insert_with(|| Listener::clone(current));
                    set(list(listener), &route, is_attached);
                }
            }
        }
        for (index, listener) in changed {
            port.replace(index, Arc::new(listener));
        }
    }

    /// Whether attachment has left nothing to decide, because the listener has one host or none.
    fn is_whole(&self) -> bool {
        matches!(self.source.hostname, HostPattern::Exact(_))
            || matches!(self.source.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_))
    }

    /// The indexes of the parts in which a namespace may serve some of the hosts of a hostname.
    fn parts_for(&self, hostname: &HostPattern, namespace: &str) -> Vec<usize> {
        let Some(hosts) = hostname.meet(&self.source.hostname) else { return Vec::new() };
        let is_permitted = |hosts: &&HostPattern| self.owners.owner(hosts, namespace) != Owner::Others;
        let covering = Some(hosts)
            .filter(is_permitted)
            .and_then(|hosts| hosts.covering().find_map(|name| self.parts.get(&name)));
        let narrower = self.owners.within(hosts).filter(is_permitted).filter_map(|name| self.parts.get(name));
        covering.into_iter().chain(narrower).filter(|part| !part.is_closed).map(|part| part.index).collect()
    }

    fn parts_for_any(&self, hostnames: &[HostPattern], namespace: &str) -> BTreeSet<usize> {
        hostnames.iter().flat_map(|hostname| self.parts_for(hostname, namespace)).collect()
    }

    /// A route for each part that gets it, without the hostnames of which it gets no host.
    fn placed(&self, route: &Arc<Route>) -> Vec<(usize, Arc<Route>)> {
        let namespace = &*route.origin.namespace;
        let is_denied = |hostname: &HostPattern| {
            self.owners.owner(hostname, namespace) == Owner::Others
                && self.parts_for(hostname, namespace).is_empty()
        };
        let mut route = Arc::clone(route);
        if route.hostnames.iter().any(is_denied) {
            Arc::make_mut(&mut route).hostnames.retain(|hostname| !is_denied(hostname));
        }
        let indexes = self.parts_for_any(&route.hostnames, &route.origin.namespace);
        indexes.into_iter().map(|index| (index, Arc::clone(&route))).collect()
    }

    fn l4_routes(&self) -> ByPart<L4Routes> {
        let mut by_part = ByPart::<L4Routes>::new();
        for route in self.source.protocol.l4_routes() {
            for index in self.parts_for_any(&route.hostnames, &route.origin.namespace) {
                by_part.entry(index).or_default().push(Arc::clone(route));
            }
        }
        by_part
    }

    /// The TLS settings of Ingresses. They are chosen again for each part, from those of its namespaces.
    fn host_tls(&self, view: &View<'_>) -> ByPart<BTreeMap<HostPattern, HostTls>> {
        let Listener { id, hostname, protocol, .. } = &**self.source;
        // Ingresses attach only to the listeners of a Gateway.
        let Some(server) = protocol.tls().filter(|_| id.owner == id.gateway) else { return ByPart::new() };
        let owner =
            ObjectKey::new(Kind::Gateway, Arc::clone(&id.owner.namespace), Arc::clone(&id.owner.name));
        let offered = view.get(&CertificatesOf(ListenerRoutes { owner, name: Arc::clone(&id.name) }));
        let mut offers = ByPart::<Vec<_>>::new();
        for ((host, ingress), tls) in offered.iter() {
            for index in self.parts_for(host, &ingress.namespace) {
                offers.entry(index).or_default().push((host, tls));
            }
        }
        offers
            .into_iter()
            .map(|(index, offers)| (index, by_host(server, hostname, offers.into_iter())))
            .collect()
    }

    /// A part without its HTTPRoutes and GRPCRoutes.
    fn without_routes(
        &self,
        hostname: &HostPattern,
        part: &Part,
        l4_routes: L4Routes,
        by_host: BTreeMap<HostPattern, HostTls>,
    ) -> Listener {
        let mut listener = super::without_routes(self.source);
        if *hostname != listener.hostname {
            listener.id = listener.id.for_listed_host(hostname);
            listener.hostname = hostname.clone();
        }
        if part.is_closed {
            // Nothing of the other namespace may see its traffic: no certificate, and no authorization service.
            listener.filters = ListenerFilters::default();
            if listener.protocol != ListenerProtocol::Http {
                listener.protocol = ListenerProtocol::Https(None);
            }
            return listener;
        }
        let server = listener.protocol.tls().map(|server| server_for(server, hostname, by_host));
        listener.protocol = match listener.protocol {
            ListenerProtocol::Https(_) => ListenerProtocol::Https(server),
            ListenerProtocol::Http3(_) => ListenerProtocol::Http3(server),
            ListenerProtocol::TlsTerminate(..) => ListenerProtocol::TlsTerminate(server, l4_routes),
            ListenerProtocol::TlsPassthrough(_) => ListenerProtocol::TlsPassthrough(l4_routes),
            other @ (ListenerProtocol::Http | ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_)) => other,
        };
        listener
    }
}

fn set(routes: &mut SharedList<Route>, route: &Arc<Route>, is_attached: bool) {
    let position = routes.search(|other| other.key().cmp(&route.key()));
    routes.set(position, is_attached.then(|| Arc::clone(route)));
}

/// The TLS settings of a part. Engines expect those for all of a listener's hosts in `certificates` and under its hostname.
fn server_for(
    server: &Arc<TlsServer>,
    hostname: &HostPattern,
    mut by_host: BTreeMap<HostPattern, HostTls>,
) -> Arc<TlsServer> {
    if server.by_host.is_empty() {
        return Arc::clone(server);
    }
    let covering: Vec<HostTls> = hostname.covering().filter_map(|name| by_host.remove(&name)).collect();
    if let Some(clients) = covering.first().and_then(|tls| tls.clients.clone()) {
        by_host.insert(hostname.clone(), HostTls { certificate: None, clients: Some(clients) });
    }
    let certificate = covering.into_iter().find_map(|tls| tls.certificate);
    let certificates = certificate.map_or_else(|| server.certificates.clone(), |own| vec![own]);
    Arc::new(TlsServer { certificates, by_host: Arc::new(by_host), ..TlsServer::clone(server) })
}

/// The route that responds with 421 for [`Part::misdirected`], so that no broader route gets those requests.
fn misdirected(listener: &Listener, part: &Part, path: PathMatch) -> Arc<Route> {
    let kind = if matches!(path, PathMatch::Call(_)) { "ListedGRPCHosts" } else { "ListedHosts" };
    let origin = Origin { kind: kind.into(), ..listener.id.gateway.clone() };
    let message = "the host is listed, and its connections go to a TLS listener".into();
    let rule = Rule {
        id: RuleId { route: origin.clone(), index: 0, name: None },
        matches: vec![Match {
            path,
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
            cookies: Vec::new(),
        }],
        filters: Vec::new(),
        action: Action::Fail(Failure { status: 421, reason: FailureReason::RuleInvalid, message }),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    };
    Arc::new(Route {
        origin,
        age: Age::UNKNOWN,
        hostnames: part.misdirected.clone(),
        rules: vec![Arc::new(rule)],
    })
}
