//! Distributes the routes and certificates of a listener among its parts.
//!
//! A *listed name* is a hostname that is reserved for certain namespaces, its owners. To enforce that, a *declared*
//! listener (one that a Gateway or ListenerSet defines) is split into *parts*. There is one part for each listed name,
//! which gets only the owners' routes and certificates. One more part keeps the listener's own hostname, and serves the
//! remaining hosts. A part is *closed* if it serves nothing, and only keeps its name's traffic from other listeners.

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
use crate::assembly::served_listeners::host_certificates::{CertificatesOf, choose_host_settings};
use crate::attachment::host_owners::{HostOwners, Owner};
use crate::base::view::View;

/// One of a listener's two lists of routes.
#[derive(Clone, Copy)]
enum RouteList {
    Http,
    Grpc,
}

impl RouteList {
    const BOTH: [RouteList; 2] = [RouteList::Http, RouteList::Grpc];

    fn get(self, listener: &Listener) -> &SharedList<Route> {
        match self {
            RouteList::Http => &listener.routes,
            RouteList::Grpc => &listener.grpc_routes,
        }
    }

    /// Replaces `route` with `entry` in this list of a listener, or inserts it if it is new. `None` removes the route.
    fn set(self, listener: &mut Listener, route: &Route, entry: Option<Arc<Route>>) {
        let routes = match self {
            RouteList::Http => &mut listener.routes,
            RouteList::Grpc => &mut listener.grpc_routes,
        };
        let position = routes.search(|other| other.key().cmp(&route.key()));
        routes.set(position, entry);
    }
}

/// A map whose key is a part's index among the port's listeners.
type ByPart<T> = BTreeMap<usize, T>;

/// Splits one declared listener into its parts.
pub(super) struct Splitter<'a> {
    pub(super) owners: &'a HostOwners,
    /// The declared listener.
    pub(super) source: &'a Arc<Listener>,
    pub(super) parts: &'a Parts,
}

impl Splitter<'_> {
    /// Builds the parts, each with its index on the port.
    pub(super) fn split(&self, view: &View<'_>) -> Vec<(usize, Arc<Listener>)> {
        if self.stays_whole() {
            return self.parts.values().map(|part| (part.index, Arc::clone(self.source))).collect();
        }

        let mut l4_routes = self.l4_routes();
        let mut host_tls = self.host_tls(view);
        let mut listeners = ByPart::new();
        for (hostname, part) in self.parts {
            let part_l4_routes = l4_routes.remove(&part.index).unwrap_or_default();
            let by_host = host_tls.remove(&part.index).unwrap_or_default();
            let mut listener = self.empty_part(hostname, part, part_l4_routes, by_host);
            if !part.misdirected.is_empty() {
                let http_route = misdirected_route(&listener, part, PathMatch::Prefix("".into()));
                let grpc_route = misdirected_route(&listener, part, PathMatch::Call(CallMatch::default()));
                listener.routes.insert(0, http_route);
                listener.grpc_routes.insert(0, grpc_route);
            }
            listeners.insert(part.index, listener);
        }

        for list in RouteList::BOTH {
            for (index, route) in list.get(self.source).iter().flat_map(|route| self.placements(route)) {
                if let Some(listener) = listeners.get_mut(&index) {
                    list.set(listener, &route, Some(Arc::clone(&route)));
                }
            }
        }
        listeners.into_iter().map(|(index, listener)| (index, Arc::new(listener))).collect()
    }

    /// Brings the parts on a port up to date, given that only HTTPRoutes and GRPCRoutes have changed since `earlier`.
    pub(super) fn update_routes(&self, earlier: &Listener, port: &mut SharedList<Listener>) {
        if self.stays_whole() {
            for part in self.parts.values() {
                port.replace(part.index, Arc::clone(self.source));
            }
            return;
        }

        // An edited route is both gone and new, so removals come first.
        let mut edited: ByPart<Listener> = ByPart::new();
        for list in RouteList::BOTH {
            let difference = list.get(self.source).since(list.get(earlier));
            for (index, route) in difference.gone.iter().flat_map(|route| self.placements(route)) {
                if let Some(listener) = copy_for_editing(&mut edited, port, index) {
                    list.set(listener, &route, None);
                }
            }
            for (index, route) in difference.new.iter().flat_map(|route| self.placements(route)) {
                if let Some(listener) = copy_for_editing(&mut edited, port, index) {
                    list.set(listener, &route, Some(Arc::clone(&route)));
                }
            }
        }

        for (index, listener) in edited {
            port.replace(index, Arc::new(listener));
        }
    }

    /// Whether the listener needs no splitting, because it has an exact hostname, or is a TCP or UDP listener and so has no
    /// hostname. Host ownership has then already been enforced when routes were attached to it.
    fn stays_whole(&self) -> bool {
        matches!(self.source.hostname, HostPattern::Exact(_))
            || matches!(self.source.protocol, ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_))
    }

    /// The indexes of the parts that get a route of `namespace` with this `hostname`. Closed parts get no routes.
    fn parts_for(&self, hostname: &HostPattern, namespace: &str) -> Vec<usize> {
        let Some(hosts) = hostname.meet(&self.source.hostname) else { return Vec::new() };
        let mut indexes = Vec::new();

        // The most specific part that covers all of these hosts. If another listener serves the hosts, that part can be for
        // a wider name of other owners. The route must stay out of it, because its other hostnames would match there.
        if self.may_serve(namespace, hosts)
            && let Some((name, part)) = hosts.covering().find_map(|name| self.parts.get_key_value(&name))
            && self.may_serve(namespace, name)
            && !part.is_closed
        {
            indexes.push(part.index);
        }

        // A wildcard also covers the listed names below it. The route goes into the parts of those that its namespace owns.
        for name in self.owners.within(hosts) {
            if self.may_serve(namespace, name)
                && let Some(part) = self.parts.get(name)
                && !part.is_closed
            {
                indexes.push(part.index);
            }
        }
        indexes
    }

    /// Whether these hosts are not reserved for other namespaces.
    fn may_serve(&self, namespace: &str, hosts: &HostPattern) -> bool {
        self.owners.owner(hosts, namespace) != Owner::Others
    }

    /// The union of `parts_for` over all of a route's hostnames.
    fn parts_for_any(&self, hostnames: &[HostPattern], namespace: &str) -> BTreeSet<usize> {
        hostnames.iter().flat_map(|hostname| self.parts_for(hostname, namespace)).collect()
    }

    /// Where a route goes: the index of each part that gets it, together with the route to put there.
    ///
    /// A hostname that is reserved for other namespaces stays in the route only for the parts of the listed names below
    /// it. In any other part, the hostname could outrank the route that responds with 421 for the same name.
    fn placements(&self, route: &Arc<Route>) -> Vec<(usize, Arc<Route>)> {
        let namespace = &*route.origin.namespace;
        let mut hostnames_by_part = ByPart::<Vec<&HostPattern>>::new();
        for hostname in &route.hostnames {
            for index in self.parts_for(hostname, namespace) {
                hostnames_by_part.entry(index).or_default().push(hostname);
            }
        }

        let mut placements = Vec::new();
        for (index, part_hostnames) in hostnames_by_part {
            let is_permitted = |hostname: &HostPattern| {
                part_hostnames.contains(&hostname) || self.may_serve(namespace, hostname)
            };
            let mut permitted = Arc::clone(route);
            if !route.hostnames.iter().all(is_permitted) {
                Arc::make_mut(&mut permitted).hostnames.retain(is_permitted);
            }
            placements.push((index, permitted));
        }
        placements
    }

    /// The L4 routes of each part.
    fn l4_routes(&self) -> ByPart<L4Routes> {
        let mut by_part = ByPart::<L4Routes>::new();
        for route in self.source.protocol.l4_routes() {
            for index in self.parts_for_any(&route.hostnames, &route.origin.namespace) {
                by_part.entry(index).or_default().push(Arc::clone(route));
            }
        }
        by_part
    }

    /// The certificates and client validation from Ingresses, for each part. The choice that was made for the whole
    /// listener cannot be reused, because each part may only use the Ingresses of the namespaces that own its name.
    fn host_tls(&self, view: &View<'_>) -> ByPart<BTreeMap<HostPattern, HostTls>> {
        let Listener { id, hostname, protocol, .. } = &**self.source;
        // Ingresses attach only to the listeners of a Gateway.
        if id.owner != id.gateway {
            return ByPart::new();
        }
        let Some(server) = protocol.tls() else { return ByPart::new() };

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
            .map(|(index, offers)| (index, choose_host_settings(server, hostname, offers.into_iter())))
            .collect()
    }

    /// Builds a part with its TLS settings and L4 routes, but without any HTTPRoute or GRPCRoute.
    fn empty_part(
        &self,
        hostname: &HostPattern,
        part: &Part,
        l4_routes: L4Routes,
        by_host: BTreeMap<HostPattern, HostTls>,
    ) -> Listener {
        let mut listener = super::without_http_routes(self.source);
        if *hostname != listener.hostname {
            listener.id = listener.id.for_listed_host(hostname);
            listener.hostname = hostname.clone();
        }

        if part.is_closed {
            // The part is copied from a listener whose namespace does not own the name. Nothing that this namespace controls
            // may see the name's traffic. So the part gets neither the listener's authorization service nor its certificate.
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

/// The copy in `edited` of the port's listener at `index`, which is made on first use.
fn copy_for_editing<'e>(
    edited: &'e mut ByPart<Listener>,
    port: &SharedList<Listener>,
    index: usize,
) -> Option<&'e mut Listener> {
    let current = port.get(index)?;
    Some(edited.entry(index).or_insert_with(|| Listener::clone(current)))
}

/// The TLS settings of a part with this `hostname`. `by_host` has the settings that Ingresses offer for its hosts.
///
/// An Ingress's settings may cover the whole part, if its host is the part's hostname or a wider wildcard. Such settings
/// are moved to where engines look for them: the certificate to `certificates`, and the client validation to the entry
/// for the part's own hostname.
fn server_for(
    server: &Arc<TlsServer>,
    hostname: &HostPattern,
    mut by_host: BTreeMap<HostPattern, HostTls>,
) -> Arc<TlsServer> {
    if server.by_host.is_empty() {
        return Arc::clone(server);
    }

    // The settings that cover the whole part, the most specific first.
    let mut covering: Vec<HostTls> = Vec::new();
    for name in hostname.covering() {
        covering.extend(by_host.remove(&name));
    }

    if let Some(clients) = covering.first().and_then(|tls| tls.clients.clone()) {
        by_host.insert(hostname.clone(), HostTls { certificate: None, clients: Some(clients) });
    }
    let certificates = match covering.into_iter().find_map(|tls| tls.certificate) {
        Some(certificate) => vec![certificate],
        None => server.certificates.clone(),
    };
    Arc::new(TlsServer { certificates, by_host: Arc::new(by_host), ..TlsServer::clone(server) })
}

/// The route that responds with 421 for [`Part::misdirected`], so that no broader route gets those requests.
fn misdirected_route(listener: &Listener, part: &Part, path: PathMatch) -> Arc<Route> {
    // No object defines this route, so it gets a made-up kind.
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
