//! Works out which matches of one port differ between the old and the new configuration (the two *sides*) of a `diff`,
//! and indexes all its matches by host and path.
//!
//! A match counts as unchanged if its listener, its rule, its backends and everything that decides its precedence are
//! equal on both sides. Unchanged rules keep their order among themselves. So if a request goes to an unchanged rule
//! on each side, that is the same rule, and the request is treated the same. `diff` therefore only needs to sample the
//! requests of changed matches.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_model::{
    ClusterKey, EndpointsKey, HostPattern, Listener, ListenerFilters, ListenerProtocol, Match, Model, Route,
    Rule, SharedList,
};

use super::{Both, ByHost, Indexed, PathIndex, Side};

/// One match of a rule. Each listener also has an item without a match for each of its hosts, so that a change to the
/// listener itself is sampled even if it has no rules.
pub(crate) struct Item<'m> {
    pub(crate) side: Side,
    pub(crate) listener: &'m Listener,
    /// `None` for the listener's own item, which stands for all requests.
    pub(crate) matched: Option<(&'m Rule, &'m Match)>,
    pub(crate) has_changed: bool,
}

impl<'m> Indexed<'m> for Item<'m> {
    fn matched(&self) -> Option<(&'m Rule, &'m Match)> {
        self.matched
    }

    fn is_selected(&self) -> bool {
        self.has_changed
    }
}

/// The items of one hostname.
pub(crate) type HostItems<'m> = PathIndex<'m, Item<'m>>;

/// The items of both sides. An unchanged one is listed only once, for the old side.
pub(crate) struct Matches<'m> {
    pub(crate) by_host: ByHost<'m, Item<'m>>,
    /// The URL schemes that reach the port's listeners.
    pub(crate) schemes: BTreeSet<&'static str>,
}

impl<'m> Matches<'m> {
    /// Indexes the matches of two models. `changed_backends` have changed in a way that the models do not show.
    pub(crate) fn new(models: &'m Both<Model>, changed_backends: &BTreeSet<EndpointsKey>) -> Matches<'m> {
        let backends = Backends { models, changed: changed_backends };
        let listeners: Both<BTreeMap<_, &Listener>> = models.map(|model| {
            let listeners = model.ports.values().flat_map(|port| &port.listeners);
            listeners.map(|listener| (&listener.id, &**listener)).collect()
        });

        let mut matches = Matches { by_host: BTreeMap::new(), schemes: BTreeSet::new() };
        for (side, side_listeners) in listeners.sides() {
            let others = listeners.get(side.other());
            for (id, listener) in side_listeners {
                let twin =
                    others.get(id).copied().filter(|twin| has_same_settings(listener, twin, &backends));
                matches.add_listener(side, listener, twin, &backends);
            }
        }
        matches
    }

    pub(crate) fn has_changes(&self) -> bool {
        self.by_host.values().flat_map(HostItems::iter).any(|item| item.has_changed)
    }

    /// Adds the items of a listener. `twin` is the same listener in the other configuration, if it has the same
    /// settings there. Without a twin, all items count as changed.
    fn add_listener(
        &mut self,
        side: Side,
        listener: &'m Listener,
        twin: Option<&Listener>,
        backends: &Backends<'_>,
    ) {
        self.schemes.insert(scheme(&listener.protocol));
        for host in listener_hosts(listener) {
            self.add(host, Item { side, listener, matched: None, has_changed: twin.is_none() });
        }

        let twin_routes: HashMap<_, &Arc<Route>> = match twin {
            Some(twin) => {
                twin.routes.iter().chain(&twin.grpc_routes).map(|route| (route.key(), route)).collect()
            }
            None => HashMap::new(),
        };
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            // A route's age and hostnames decide the precedence of its rules.
            let twin_route = twin_routes
                .get(&route.key())
                .filter(|twin| twin.age == route.age && twin.hostnames == route.hostnames);
            for (index, rule) in route.rules.iter().enumerate() {
                let twin_rule = twin_route.and_then(|twin| twin.rules.get(index));
                let has_changed = twin_rule != Some(rule) || !backends.are_same(rule.clusters());
                for host in route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname)) {
                    for matched in &rule.matches {
                        self.add(
                            host,
                            Item { side, listener, matched: Some((&**rule, matched)), has_changed },
                        );
                    }
                }
            }
        }
    }

    fn add(&mut self, host: &HostPattern, item: Item<'m>) {
        if item.has_changed || item.side == Side::Old {
            self.by_host.entry(host.clone()).or_default().insert(item);
        }
    }
}

/// The hostnames for which a listener may behave differently: its own, and those of its certificates and L4 routes.
fn listener_hosts(listener: &Listener) -> BTreeSet<&HostPattern> {
    let mut names: Vec<&HostPattern> = Vec::new();
    if let Some(tls) = listener.protocol.tls() {
        names.extend(tls.certificates.iter().flat_map(|certificate| certificate.names()));
        names.extend(tls.by_host.keys());
    }
    names.extend(listener.protocol.l4_routes().iter().flat_map(|route| &route.hostnames));

    let mut hosts: BTreeSet<_> = names.into_iter().filter_map(|name| name.meet(&listener.hostname)).collect();
    hosts.insert(&listener.hostname);
    hosts
}

/// Whether two listeners are equal apart from their HTTP and gRPC routes, and the services that they call are unchanged
/// too. L4 routes are compared as part of the listener.
fn has_same_settings(one: &Listener, other: &Listener, backends: &Backends<'_>) -> bool {
    let settings = |listener: &Listener| Listener {
        routes: SharedList::default(),
        grpc_routes: SharedList::default(),
        ..listener.clone()
    };
    if settings(one) != settings(other) {
        return false;
    }

    let l4_backends = one.protocol.l4_routes().iter().flat_map(|route| route.clusters());
    let authorizers = match &one.filters {
        ListenerFilters::Ask(filters) => &filters[..],
        ListenerFilters::Fail(_) => &[],
    };
    let services =
        authorizers.iter().map(|auth| &auth.cluster).chain(one.tuning.collectors(&one.access_logs));
    backends.are_same(l4_backends.chain(services))
}

/// Looks up backends in both configurations. A rule only has the key of its backend, so an equal rule can still lead to
/// a changed backend.
struct Backends<'b> {
    models: &'b Both<Model>,
    changed: &'b BTreeSet<EndpointsKey>,
}

impl Backends<'_> {
    /// Whether each key has the same settings and endpoints on both sides.
    fn are_same<'k>(&self, mut keys: impl Iterator<Item = &'k ClusterKey>) -> bool {
        let Both { old, new } = self.models;
        keys.all(|key| {
            old.clusters.get(key) == new.clusters.get(key)
                && old.endpoints.get(&key.endpoints) == new.endpoints.get(&key.endpoints)
                && !self.changed.contains(&key.endpoints)
        })
    }
}

fn scheme(protocol: &ListenerProtocol) -> &'static str {
    match protocol {
        ListenerProtocol::Http => "http",
        ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => "https",
        ListenerProtocol::TlsTerminate(..) | ListenerProtocol::TlsPassthrough(_) => "tls",
        ListenerProtocol::Tcp(_) => "tcp",
        ListenerProtocol::Udp(_) => "udp",
    }
}
