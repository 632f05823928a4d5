//! The matches of an entry in both configurations, by host and path, and which of them have changed.
//!
//! A match is unchanged if its listener, its rule and all that ranks it are equal in both. So a request whose old and new rules
//! are both unchanged has the same rule, and the same effect.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{
    ClusterKey, HostPattern, Listener, ListenerProtocol, Match, Model, PathMatch, Route, Rule, SharedList,
    ValueMatch,
};
use regex_syntax::escape;

use super::{Both, Side};

/// A set of paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Paths {
    Exact(Arc<str>),
    /// Without a trailing slash.
    Prefix(Arc<str>),
    Regex(String),
}

/// A match, or what a listener does with the requests for a host that no rule matches.
pub(crate) struct Item<'m> {
    pub(crate) side: Side,
    pub(crate) listener: &'m Listener,
    pub(crate) paths: Paths,
    pub(crate) matched: Option<(&'m Rule, &'m Match)>,
    pub(crate) is_grpc: bool,
    pub(crate) has_changed: bool,
}

/// The items of one hostname, by the [stem](Paths::stem) of their paths.
#[derive(Default)]
pub(crate) struct HostItems<'m>(BTreeMap<String, Vec<Item<'m>>>);

/// An unchanged match is there once.
pub(crate) struct Matches<'m> {
    pub(crate) by_host: BTreeMap<HostPattern, HostItems<'m>>,
    /// Those of URLs that reach the entry's listeners.
    pub(crate) schemes: BTreeSet<&'static str>,
}

impl Paths {
    fn of(path: &PathMatch) -> Paths {
        let name = |name: &Option<ValueMatch>| name.as_ref().map_or_else(|| "[^/]+".to_owned(), regex_of);
        match path {
            PathMatch::Exact(path) => Paths::Exact(Arc::clone(path)),
            PathMatch::Prefix(prefix) => Paths::Prefix(prefix.strip_suffix('/').unwrap_or(prefix).into()),
            PathMatch::Regex(pattern) => Paths::Regex(pattern.as_str().to_owned()),
            PathMatch::Call(call) => match (&call.service, &call.method) {
                (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
                    Paths::Exact(format!("/{service}/{method}").into())
                }
                (None, None) => Paths::Prefix("".into()),
                (service, method) => Paths::Regex(format!("/{}/{}", name(service), name(method))),
            },
        }
    }

    /// A text that all of them start with.
    pub(crate) fn stem(&self) -> &str {
        match self {
            Paths::Exact(text) | Paths::Prefix(text) => text,
            Paths::Regex(pattern) if pattern.contains('|') => "",
            Paths::Regex(pattern) => {
                let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
                let is_plain = |char: char| char.is_ascii_alphanumeric() || "/-_".contains(char);
                let (stem, rest) =
                    pattern.split_at(pattern.find(|char| !is_plain(char)).unwrap_or(pattern.len()));
                let has_optional_end = rest.starts_with(['?', '*', '{']);
                stem.get(..stem.len().saturating_sub(usize::from(has_optional_end))).unwrap_or_default()
            }
        }
    }

    pub(crate) fn regex(&self) -> String {
        match self {
            Paths::Exact(path) => escape(path),
            Paths::Prefix(prefix) => format!("{}(?:/.*)?", escape(prefix)),
            Paths::Regex(pattern) => pattern.clone(),
        }
    }
}

pub(crate) fn regex_of(value: &ValueMatch) -> String {
    match value {
        ValueMatch::Exact(text) => escape(text),
        ValueMatch::Regex(pattern) => format!("(?:{})", pattern.as_str()),
    }
}

impl<'m> HostItems<'m> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Item<'m>> {
        self.0.values().flatten()
    }

    /// Those that may match this path.
    pub(crate) fn along<'s>(&'s self, path: &'s str) -> impl Iterator<Item = &'s Item<'m>> {
        (0..=path.len()).filter_map(|length| self.0.get(path.get(..length)?)).flatten()
    }

    /// Those that may match a path that starts with `stem`.
    pub(crate) fn overlapping<'s>(&'s self, stem: &'s str) -> impl Iterator<Item = &'s Item<'m>> {
        let after = self.0.range::<str, _>((std::ops::Bound::Excluded(stem), std::ops::Bound::Unbounded));
        self.along(stem)
            .chain(after.take_while(move |(other, _)| other.starts_with(stem)).flat_map(|(_, items)| items))
    }
}

impl<'m> Matches<'m> {
    pub(crate) fn of(models: &'m Both<Model>) -> Matches<'m> {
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
                let twin = others.get(id).copied().filter(|twin| has_same_settings(listener, twin, models));
                matches.add_listener(side, listener, twin, models);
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
        models: &Both<Model>,
    ) {
        self.schemes.insert(scheme(&listener.protocol));
        for host in listener_hosts(listener) {
            self.add(
                host,
                Item {
                    side,
                    listener,
                    paths: Paths::Prefix("".into()),
                    matched: None,
                    is_grpc: false,
                    has_changed: twin.is_none(),
                },
            );
        }
        let twin_routes = twin.iter().flat_map(|twin| twin.routes.iter().chain(&twin.grpc_routes));
        let twin_routes: HashMap<_, &Arc<Route>> = twin_routes.map(|route| (route.key(), route)).collect();
        for route in listener.routes.iter().chain(&listener.grpc_routes) {
            let twin = twin_routes
                .get(&route.key())
                .filter(|twin| (&twin.age, &twin.hostnames) == (&route.age, &route.hostnames));
            let is_grpc = *route.origin.kind == *Kind::GrpcRoute.as_str();
            for (index, rule) in route.rules.iter().enumerate() {
                let has_changed = twin.and_then(|twin| twin.rules.get(index)) != Some(rule)
                    || !has_same_backends(rule.clusters(), models);
                for host in route.hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname)) {
                    for matched in &rule.matches {
                        let (paths, matched) = (Paths::of(&matched.path), Some((&**rule, matched)));
                        self.add(host, Item { side, listener, paths, matched, is_grpc, has_changed });
                    }
                }
            }
        }
    }

    fn add(&mut self, host: &HostPattern, item: Item<'m>) {
        if item.has_changed || item.side == Side::Old {
            self.by_host
                .entry(host.clone())
                .or_default()
                .0
                .entry(item.paths.stem().to_owned())
                .or_default()
                .push(item);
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
fn has_same_settings(one: &Listener, other: &Listener, models: &Both<Model>) -> bool {
    let settings = |listener: &Listener| Listener {
        routes: SharedList::default(),
        grpc_routes: SharedList::default(),
        ..listener.clone()
    };
    settings(one) == settings(other)
        && has_same_backends(one.protocol.l4_routes().iter().flat_map(|route| route.clusters()), models)
}

fn has_same_backends<'k>(
    mut keys: impl Iterator<Item = &'k ClusterKey>,
    Both { old, new }: &Both<Model>,
) -> bool {
    keys.all(|key| {
        old.clusters.get(key) == new.clusters.get(key)
            && old.endpoints.get(&key.endpoints) == new.endpoints.get(&key.endpoints)
    })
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
