//! The matches of an entry in both configurations, by host and path, and which of them have changed.
//!
//! A match is unchanged if its listener, its rule and all that ranks it are equal in both. So a request whose old and new rules
//! are both unchanged has the same rule, and the same effect.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_model::{
    ClusterKey, EndpointsKey, HostPattern, Listener, ListenerFilters, ListenerProtocol, Match, Model, Route,
    Rule, SharedList,
};

use super::{Both, ByHost, Indexed, PathIndex, Side};

/// A match, or what a listener does with the requests for a host that no rule matches.
pub(crate) struct Item<'m> {
    pub(crate) side: Side,
    pub(crate) listener: &'m Listener,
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

/// An unchanged match is there once.
pub(crate) struct Matches<'m> {
    pub(crate) by_host: ByHost<'m, Item<'m>>,
    /// Those of URLs that reach the entry's listeners.
    pub(crate) schemes: BTreeSet<&'static str>,
}

impl<'m> Matches<'m> {
    /// `changed_backends` have changed in a way that the models do not show.
    pub(crate) fn of(models: &'m Both<Model>, changed_backends: &BTreeSet<EndpointsKey>) -> Matches<'m> {
        let backends = Backends { models, changed: changed_backends };
        let listeners: Both<BTreeMap<_, &Listener>> = models.map(|model| {
            model
                .ports
                .values()
                .flat_map(|port| &port.listeners)
                .map(|listener| (&listener.id, &**listener))
                .collect()
        });
        let mut matches = Matches { by_host: BTreeMap::new(), schemes: BTreeSet::new() };
        for (side, own) in listeners.sides() {
            let others = listeners.get(side.other());
            for (id, listener) in own {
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

    /// `twin` is the listener in the other configuration, if it has the same settings there.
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
        let twin_routes = twin.iter().flat_map(|twin| twin.routes.iter().chain(&twin.grpc_routes));
        let twin_routes: HashMap<_, &Arc<Route>> = twin_routes.map(|route| (route.key(), route)).collect();
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            let twin = twin_routes
                .get(&route.key())
                .filter(|twin| (&twin.age, &twin.hostnames) == (&route.age, &route.hostnames));
            for (index, rule) in route.rules.iter().enumerate() {
                let has_changed = twin.and_then(|twin| twin.rules.get(index)) != Some(rule)
                    || !backends.are_same(rule.clusters());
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

/// Its own hostname, and those at which its certificate or its L4 route may differ.
fn listener_hosts(listener: &Listener) -> BTreeSet<&HostPattern> {
    let tls = listener.protocol.tls().into_iter();
    let of_tls =
        tls.flat_map(|tls| tls.certificates.iter().flat_map(|it| it.names()).chain(tls.by_host.keys()));
    let of_routes = listener.protocol.l4_routes().iter().flat_map(|route| &route.hostnames);
    of_tls
        .chain(of_routes)
        .filter_map(|host| host.meet(&listener.hostname))
        .chain([&listener.hostname])
        .collect()
}

/// L4 routes count as settings.
fn has_same_settings(one: &Listener, other: &Listener, backends: &Backends<'_>) -> bool {
    let settings = |listener: &Listener| Listener {
        routes: SharedList::default(),
        grpc_routes: SharedList::default(),
        ..listener.clone()
    };
    let of_routes = one.protocol.l4_routes().iter().flat_map(|route| route.clusters());
    let authorizers = match &one.filters {
        ListenerFilters::Ask(filters) => &filters[..],
        ListenerFilters::Fail(_) => &[],
    };
    let services =
        authorizers.iter().map(|auth| &auth.cluster).chain(one.tuning.collectors(&one.access_logs));
    settings(one) == settings(other) && backends.are_same(of_routes.chain(services))
}

/// What the cluster keys of both configurations stand for.
struct Backends<'b> {
    models: &'b Both<Model>,
    changed: &'b BTreeSet<EndpointsKey>,
}

impl Backends<'_> {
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
