//! Builds the index for the overview by host: which hosts a configuration has, and which listeners and rules each host
//! gets.
//!
//! A *group* is the rules for one hostname on one listener. The index also records which hosts share each traffic
//! source, since proxies count requests by route and backend, and not by host.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener, ListenerId, ListenerProtocol, Origin, Port, Transport};
use portcullis_resolve::Status;

use super::rules::{self, RuleGroup, RuleTable};
use super::{GroupRole, Host, HostCertificate, HostListener, HostName};
use crate::overview::{BackendId, Health, ListenerSummary, Mode, Overview, gateways};

/// The code of the note that a route is attached to a listener which is not served.
const SOME_LISTENERS_UNSERVED: &str = "PC0406";
/// How many hosts are kept for each traffic source. That is enough to tell whether a host shares it with no other host,
/// with one, or with several.
const HOSTS_PER_SOURCE: usize = 3;

/// The hosts of one configuration.
#[derive(Debug, Default)]
pub(in crate::overview) struct HostIndex {
    pub(super) hosts: BTreeMap<HostName, Host>,
    /// The groups of rules. Many hosts may fall through to one group, so they refer to it by its position.
    pub(super) groups: Vec<RuleGroup>,
    /// The hosts whose requests are counted under each source, at most [`HOSTS_PER_SOURCE`] of them.
    pub(super) hosts_by_source: HashMap<TrafficSource, BTreeSet<HostName>>,
    /// The address of each backend that has only one. Empty unless the gateway runs from files.
    pub(super) addresses: HashMap<BackendId, String>,
}

/// A route and a backend: the unit by which proxies count requests. The hosts of one Ingress share a route, so their
/// requests can only be told apart if they have different backends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TrafficSource {
    pub(super) route: Origin,
    /// `None` for the requests that have not got as far as a backend.
    pub(super) backend: Option<BackendId>,
}

/// The listeners that Gateways and ListenerSets declare, each with its index in its owner.
type DeclaredListeners<'o> = BTreeMap<&'o ListenerId, (usize, &'o ListenerSummary)>;

impl HostIndex {
    pub(super) fn new(overview: &Overview) -> HostIndex {
        let model = &overview.resolved().model;
        let declared = declared_listeners(overview);
        let mut index = HostIndex::default();

        // The same listener appears once for each address and transport, so `seen` ensures that it is added only once.
        // `served_listeners` has the declared listeners that take traffic.
        let mut seen = BTreeSet::new();
        let mut served_listeners = BTreeSet::new();
        for port in model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values())) {
            let hostnames = listener_hostnames(port);
            for listener in &port.listeners {
                let Some((spec_index, summary)) = declared.get(&listener.id.declared()) else { continue };
                if is_served(listener) {
                    served_listeners.insert(&summary.id);
                }
                if seen.insert(&listener.id) {
                    let host_listener =
                        HostListener::new(*spec_index, summary, is_served(listener), overview);
                    index.add_listener(listener, &host_listener, &hostnames, overview);
                }
            }
        }

        for (spec_index, summary) in
            declared.values().filter(|(_, summary)| !served_listeners.contains(&summary.id))
        {
            index.add_unserved_listener(*spec_index, summary, overview);
        }
        index.add_unserved_routes(overview);
        index.find_hosts_of_sources();
        if overview.mode == Mode::Files {
            index.addresses = single_addresses(overview);
        }
        index
    }

    /// The source under which to look up the requests of a route and a backend. The statistics may still name a backend
    /// that the route no longer has. That backend could have served any of the route's hosts, so its requests count for
    /// the route as a whole.
    pub(super) fn source(&self, route: &Origin, backend: Option<&BackendId>) -> TrafficSource {
        let source = TrafficSource { route: route.clone(), backend: backend.cloned() };
        if self.hosts_by_source.contains_key(&source) {
            source
        } else {
            TrafficSource { backend: None, ..source }
        }
    }

    /// Adds a listener's groups of rules, and adds the listener to each host that it serves.
    fn add_listener(
        &mut self,
        listener: &Arc<Listener>,
        host_listener: &HostListener,
        hostnames_of_port: &BTreeSet<(ListenerClass, HostPattern)>,
        overview: &Overview,
    ) {
        let mut positions = BTreeMap::new();
        for (key, group) in rules::groups(listener, overview) {
            positions.insert(key, self.groups.len());
            self.groups.push(group);
        }

        let route_hostnames = positions.keys().filter_map(|(_, hostname)| hostname.meet(&listener.hostname));
        let mut patterns: BTreeSet<&HostPattern> = route_hostnames.collect();

        // A listener with an exact hostname, or a TCP or UDP port, is shown as a host even if it has no route. A
        // wildcard listener is not, because it is only a place for routes to attach to.
        let class = ListenerClass::new(&listener.protocol);
        let declares_exact_host =
            matches!(listener.hostname, HostPattern::Exact(_)) && listener.id.listed_host().is_none();
        if class == ListenerClass::WithoutHosts || declares_exact_host {
            patterns.insert(&listener.hostname);
        }

        for pattern in patterns {
            // Listener isolation (GatewayHTTPListenerIsolation): if a more specific listener covers the host, that one
            // takes all of the host's requests.
            let mut more_specific = pattern.covering().take_while(|hostname| *hostname != listener.hostname);
            if more_specific.any(|hostname| hostnames_of_port.contains(&(class, hostname))) {
                continue;
            }

            let host = self.hosts.entry(host_listener.host_name(pattern)).or_default();
            host.add_listener(host_listener);
            host.add_certificate(HostCertificate::new(listener, pattern, overview.taken_at));
            host.add_groups(pattern, &positions, &self.groups);
        }
    }

    /// Adds a listener that is declared but not served to the hosts that it should have served, so that they show the
    /// fault.
    ///
    /// The proxy's configuration has no routes for such a listener. So for a wildcard listener, its hosts are guessed
    /// from the routes on the Gateway's other listeners. If that finds none, the listener is shown as a host of its
    /// own.
    fn add_unserved_listener(&mut self, spec_index: usize, summary: &ListenerSummary, overview: &Overview) {
        let is_served = false;
        let entry = HostListener::new(spec_index, summary, is_served, overview);
        let hostname = HostPattern::parse(summary.hostname.as_deref().unwrap_or_default());
        let own_name = entry.host_name(&hostname);
        let has_one_host =
            matches!(hostname, HostPattern::Exact(_)) || matches!(own_name, HostName::Port { .. });

        let mut found_host = false;
        if !has_one_host {
            for (name, host) in &mut self.hosts {
                let is_in_gateway = host.listeners.iter().any(|other| other.id.gateway == entry.id.gateway);
                let is_covered = name.pattern().covering().any(|covering| covering == hostname);
                if !is_in_gateway || !is_covered {
                    continue;
                }

                let groups = host.groups.keys().filter_map(|position| self.groups.get(*position));
                let mut routes = groups.flat_map(|group| &group.routes);
                if routes.any(|route| may_be_attached_to(route, &entry, overview)) {
                    host.add_listener(&entry);
                    found_host = true;
                }
            }
        }
        if !found_host {
            self.hosts.entry(own_name).or_default().add_listener(&entry);
        }
    }

    /// Adds each route that has no listener to the hosts that it names. A route with neither a listener nor a problem
    /// is attached to a Service of the mesh, and is left out.
    fn add_unserved_routes(&mut self, overview: &Overview) {
        let problems = overview.configuration.problems.iter();
        let with_problems: BTreeSet<&Origin> =
            problems.filter_map(|problem| problem.object.as_ref()).collect();

        for route in overview.routes.iter() {
            if !route.listeners.is_empty() || !with_problems.contains(&route.object) {
                continue;
            }
            for hostname in &route.hostnames {
                if HostPattern::Any.to_string() != *hostname {
                    let host = self.hosts.entry(HostName::Name(hostname.clone())).or_default();
                    host.unserved_routes.push(route.object.clone());
                }
            }
        }
    }

    /// Fills `hosts_by_source`.
    fn find_hosts_of_sources(&mut self) {
        let mut hosts_by_group: BTreeMap<usize, Vec<&HostName>> = BTreeMap::new();
        for (name, host) in &self.hosts {
            for position in host.groups.keys() {
                hosts_by_group.entry(*position).or_default().push(name);
            }
        }

        for (position, names) in hosts_by_group {
            let Some(group) = self.groups.get(position) else { continue };
            for source in &group.sources {
                let hosts = self.hosts_by_source.entry(source.clone()).or_default();
                for name in names.iter().take(HOSTS_PER_SOURCE) {
                    if hosts.len() < HOSTS_PER_SOURCE {
                        hosts.insert((*name).clone());
                    }
                }
            }
        }
    }
}

impl Host {
    fn add_listener(&mut self, listener: &HostListener) {
        if !self.listeners.iter().any(|existing| existing.id == listener.id) {
            self.listeners.push(listener.clone());
        }
    }

    /// Keeps the more urgent of the host's certificate and this one.
    fn add_certificate(&mut self, certificate: HostCertificate) {
        if certificate.urgency() > self.certificate.urgency() {
            self.certificate = certificate;
        }
    }

    /// Adds the listener's groups that can get this host's requests. They are tried from the most specific hostname to
    /// the broadest, and a group that matches every request ends the search.
    fn add_groups(
        &mut self,
        pattern: &HostPattern,
        positions: &BTreeMap<(RuleTable, HostPattern), usize>,
        groups: &[RuleGroup],
    ) {
        for table in [RuleTable::Calls, RuleTable::Main] {
            let mut role = GroupRole::First;
            for hostname in pattern.covering() {
                let Some(position) = positions.get(&(table, hostname)) else { continue };
                self.groups.insert(*position, role);
                role = GroupRole::Fallback;
                if groups.get(*position).is_some_and(|group| group.matches_everything) {
                    break;
                }
            }
        }
    }
}

impl HostListener {
    fn new(index: usize, summary: &ListenerSummary, is_served: bool, overview: &Overview) -> HostListener {
        HostListener {
            id: summary.id.clone(),
            protocol: summary.protocol.clone(),
            port: summary.port,
            is_served,
            index,
            health: health_by_conditions(&summary.id, overview),
        }
    }

    fn host_name(&self, pattern: &HostPattern) -> HostName {
        let transport = match self.protocol.as_str() {
            "TCP" => Transport::Tcp,
            "UDP" => Transport::Udp,
            _ => return HostName::new(pattern, &self.id.gateway),
        };
        HostName::Port { gateway: self.id.gateway.clone(), transport, port: self.port }
    }
}

/// The kinds of listener that can compete for a hostname. A more specific listener only takes a host from one of the
/// same class.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ListenerClass {
    Http,
    Https,
    Tls,
    WithoutHosts,
}

impl ListenerClass {
    fn new(protocol: &ListenerProtocol) -> ListenerClass {
        match protocol {
            ListenerProtocol::Http => ListenerClass::Http,
            ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => ListenerClass::Https,
            ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_) => ListenerClass::Tls,
            ListenerProtocol::Tcp(_) | ListenerProtocol::Udp(_) => ListenerClass::WithoutHosts,
        }
    }
}

fn listener_hostnames(port: &Port) -> BTreeSet<(ListenerClass, HostPattern)> {
    let listeners = port.listeners.iter();
    listeners.map(|listener| (ListenerClass::new(&listener.protocol), listener.hostname.clone())).collect()
}

/// Whether a listener takes traffic. A TLS listener without a usable certificate does not. It is in the proxy's
/// configuration only so that its hosts are not served by a broader listener instead.
fn is_served(listener: &Listener) -> bool {
    !matches!(
        listener.protocol,
        ListenerProtocol::Https(None)
            | ListenerProtocol::Http3(None)
            | ListenerProtocol::TlsTerminate(None, _)
    )
}

/// A listener's health by its status conditions alone. The health in its `ListenerSummary` cannot be used, because that
/// includes all the listener's certificates, while a host gets only one of them.
fn health_by_conditions(id: &ListenerId, overview: &Overview) -> Health {
    let status = object_key(&id.owner).and_then(|key| overview.resolved().statuses.get(&key));
    let listeners = match status.map(|status| &**status) {
        Some(Status::Gateway(status)) => &status.listeners,
        Some(Status::ListenerSet(status)) => &status.listeners,
        _ => return Health::Failing,
    };
    let status = listeners.iter().find(|status| status.name.as_str() == &*id.name);
    status.map_or(Health::Failing, |status| gateways::health(&status.conditions))
}

fn declared_listeners(overview: &Overview) -> DeclaredListeners<'_> {
    let mut declared = DeclaredListeners::new();
    for gateway in overview.configuration.gateways.iter() {
        // The listeners of one owner are adjacent and in the order of its spec, so the index within a chunk is the
        // index in the spec.
        for same_owner in gateway.listeners.chunk_by(|listener, next| listener.id.owner == next.id.owner) {
            for (index, listener) in same_owner.iter().enumerate() {
                declared.insert(&listener.id, (index, listener));
            }
        }
    }
    declared
}

/// Whether a route may be attached to an unserved listener. An Ingress is attached to all HTTP and HTTPS listeners.
fn may_be_attached_to(route: &Origin, listener: &HostListener, overview: &Overview) -> bool {
    if *route.kind == *Kind::Ingress.as_str() {
        return matches!(listener.protocol.as_str(), "HTTP" | "HTTPS");
    }
    let Some(diagnostics) = object_key(route).and_then(|key| overview.resolved().diagnostics.get(&key))
    else {
        return false;
    };
    diagnostics.iter().any(|diagnostic| diagnostic.rule.code == SOME_LISTENERS_UNSERVED)
}

fn single_addresses(overview: &Overview) -> HashMap<BackendId, String> {
    let mut addresses = HashMap::new();
    for endpoints in overview.resolved().model.endpoints.values() {
        if let [only] = &endpoints.endpoints[..] {
            addresses.insert(BackendId::from(&endpoints.key), only.address.to_string());
        }
    }
    addresses
}
