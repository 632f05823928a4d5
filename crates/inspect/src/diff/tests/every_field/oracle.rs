//! Whether two resolutions serve the same. It uses the equality of the model's types, and nothing of `diff`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_model::{
    Action, Age, BindAddress, Cluster, ClusterKey, Endpoints, EndpointsKey, L4Route, Listener,
    ListenerFilters, ListenerProtocol, Model, Origin, Route, Rule, RuleId, RuleOptions, Target,
    WeightedBackend,
};
use portcullis_resolve::Resolver;
use portcullis_store::{AcmeKey, DownloadKey, DownloadRequest};

/// The model, and what a running process would add to it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Served {
    /// By fleet and address.
    listeners: BTreeMap<(Option<Origin>, BindAddress), Vec<Listener>>,
    clusters: BTreeMap<ClusterKey, Arc<Cluster>>,
    endpoints: BTreeMap<EndpointsKey, Arc<Endpoints>>,
    downloads: Arc<BTreeSet<DownloadKey>>,
    acme_requests: Arc<BTreeSet<AcmeKey>>,
}

/// A difference between models that no request can notice.
pub(super) struct Exemption {
    pub(super) reason: &'static str,
    erase: fn(&mut Served),
}

/// They are applied in this order. The test fails for one that no mutation needs.
pub(super) const EXEMPTIONS: &[Exemption] = &[
    Exemption { reason: "Engines ignore which policy a setting came from.", erase: erase_provenance },
    Exemption {
        reason: "A match gets no request if an earlier rule of the listener has the same match and hostnames.",
        erase: erase_repeated_matches,
    },
    Exemption {
        reason: "Only the oldest L4 route for a hostname gets connections.",
        erase: erase_younger_l4_routes,
    },
    Exemption {
        reason: "A listener without a route serves no request.",
        erase: erase_listeners_without_routes,
    },
    Exemption { reason: "The message of a failure is only for `explain`.", erase: erase_failure_messages },
    Exemption { reason: "Names and ages only order routes and label rules.", erase: erase_names_and_ages },
    Exemption {
        reason: "No request reaches a backend that nothing refers to.",
        erase: erase_unused_clusters,
    },
    Exemption {
        reason: "The login and the time of a download do not change its content.",
        erase: erase_logins,
    },
];

/// One more exemption. Keys of clusters are all over the model, so it works on the `Debug` text.
pub(super) const VARIANT_NAMES: &str =
    "The name of a cluster's variant has a digest of settings, also of those without effect.";

impl Served {
    pub(super) fn of(resolver: &Resolver) -> Served {
        let Model { ports, fleets, clusters, endpoints } = &*resolver.resolved().model;
        let fleets = fleets.iter().map(|(fleet, ports)| (Some(fleet), &**ports));
        let mut listeners = BTreeMap::new();
        for (fleet, ports) in fleets.chain([(None, ports)]) {
            for (address, port) in ports {
                let of_port = port.listeners.iter().map(|listener| Listener::clone(listener));
                listeners.insert((fleet.cloned(), *address), of_port.collect());
            }
        }
        Served {
            listeners,
            clusters: clusters.iter().map(|(key, it)| (key.clone(), Arc::clone(it))).collect(),
            endpoints: endpoints.iter().map(|(key, it)| (key.clone(), Arc::clone(it))).collect(),
            downloads: resolver.downloads(),
            acme_requests: resolver.acme_requests(),
        }
    }

    /// See [`VARIANT_NAMES`]. `Debug` hides credentials, but no mutation changes both those and a variant.
    pub(super) fn differs_only_in_variant_names(&self, other: &Served) -> bool {
        let text = |served: &Served| {
            let variants = served.clusters.keys().filter_map(|key| key.variant.as_deref());
            variants
                .fold(format!("{:?}", served.erased_except(None)), |text, variant| text.replace(variant, ""))
        };
        self.clusters.keys().ne(other.clusters.keys()) && text(self) == text(other)
    }

    /// Whether the two differ at most in what is exempt.
    pub(super) fn is_equivalent(&self, other: &Served) -> bool {
        self.erased_except(None) == other.erased_except(None)
    }

    /// The reasons of the exemptions without which two equivalent ones would differ.
    pub(super) fn needed_exemptions(&self, other: &Served) -> Vec<&'static str> {
        let is_needed = |reason: &&str| self.erased_except(Some(reason)) != other.erased_except(Some(reason));
        EXEMPTIONS.iter().map(|exemption| exemption.reason).filter(is_needed).collect()
    }

    /// For a failure's message: the first lines that differ and are not exempt.
    pub(super) fn first_difference(&self, other: &Served) -> String {
        let [own, other] = [self, other].map(|served| format!("{:#?}", served.erased_except(None)));
        let common = own.lines().zip(other.lines()).take_while(|(own, other)| own == other).count();
        let excerpt = |text: &str| {
            let lines = text.lines().skip(common.saturating_sub(3)).take(8);
            lines.map(str::trim).collect::<Vec<_>>().join(" ")
        };
        format!("    - {}\n    + {}", excerpt(&own), excerpt(&other))
    }

    fn erased_except(&self, reason: Option<&str>) -> Served {
        let mut served = self.clone();
        for exemption in EXEMPTIONS.iter().filter(|exemption| Some(exemption.reason) != reason) {
            (exemption.erase)(&mut served);
        }
        served
    }

    fn each_listener(&mut self) -> impl Iterator<Item = &mut Listener> {
        self.listeners.values_mut().flatten()
    }

    /// Edits the HTTP routes and the gRPC routes of each listener, which it gets in the order of their age and name.
    fn edit_routes(&mut self, edit: impl Fn(&mut Vec<Route>)) {
        for list in self.each_listener().flat_map(|it| [&mut it.routes, &mut it.grpc_routes]) {
            let mut routes: Vec<Route> = list.iter().map(|route| Route::clone(route)).collect();
            routes.sort_by_key(|route| (route.age, route.origin.qualified_name().to_string()));
            edit(&mut routes);
            *list = routes.into_iter().map(Arc::new).collect();
        }
    }

    fn edit_rules(&mut self, edit: impl Fn(&mut Rule)) {
        self.edit_routes(|routes| {
            routes.iter_mut().flat_map(|route| &mut route.rules).map(Arc::make_mut).for_each(&edit);
        });
    }

    fn edit_backends(&mut self, edit: impl Fn(&mut [WeightedBackend])) {
        self.edit_rules(|rule| {
            if let Action::Forward(forward) = &mut rule.action {
                edit(&mut forward.backends);
            }
        });
        for route in self.each_l4_list().flatten() {
            edit(&mut Arc::make_mut(route).backends);
        }
    }

    fn each_l4_list(&mut self) -> impl Iterator<Item = &mut Vec<Arc<L4Route>>> {
        self.each_listener().filter_map(|listener| match &mut listener.protocol {
            ListenerProtocol::Http | ListenerProtocol::Https(_) | ListenerProtocol::Http3(_) => None,
            ListenerProtocol::TlsTerminate(_, routes)
            | ListenerProtocol::TlsPassthrough(routes)
            | ListenerProtocol::Tcp(routes)
            | ListenerProtocol::Udp(routes) => Some(routes),
        })
    }
}

fn erase_provenance(served: &mut Served) {
    served.edit_rules(|rule| {
        let options = rule.options.as_deref().cloned().unwrap_or_default();
        let options = RuleOptions { effective_policy: None, filter_policies: Vec::new(), ..options };
        rule.options = Some(Arc::new(options));
    });
    for listener in served.each_listener() {
        Arc::make_mut(&mut listener.client).effective_policy = None;
    }
    for route in served.each_l4_list().flatten().map(Arc::make_mut) {
        route.effective_policy = None;
        route.security_policy = None;
    }
}

fn erase_repeated_matches(served: &mut Served) {
    served.edit_routes(|routes| {
        let mut earlier = Vec::new();
        for route in routes.iter_mut() {
            for rule in route.rules.iter_mut().map(Arc::make_mut) {
                let rank = rule.path_rank().cloned();
                rule.matches.retain(|matched| {
                    let condition = (route.hostnames.clone(), rank.clone(), matched.clone());
                    let is_first = !earlier.contains(&condition);
                    earlier.push(condition);
                    is_first
                });
            }
            route.rules.retain(|rule| !rule.matches.is_empty());
        }
        routes.retain(|route| !route.rules.is_empty());
    });
}

fn erase_younger_l4_routes(served: &mut Served) {
    for routes in served.each_l4_list() {
        routes.sort_by(|one, other| one.seniority(other));
        let mut taken = BTreeSet::new();
        for route in routes.iter_mut().map(Arc::make_mut) {
            route.hostnames.retain(|hostname| taken.insert(hostname.clone()));
        }
        routes.retain(|route| !route.hostnames.is_empty());
    }
}

/// It stays if it keeps requests from another listener.
fn erase_listeners_without_routes(served: &mut Served) {
    let has_routes = |listener: &Listener| {
        !listener.routes.is_empty()
            || !listener.grpc_routes.is_empty()
            || !listener.protocol.l4_routes().is_empty()
    };
    for listeners in served.listeners.values_mut() {
        let with_routes = listeners.iter().filter(|listener| has_routes(listener));
        let hostnames: Vec<_> = with_routes.map(|listener| listener.hostname.clone()).collect();
        listeners.retain(|listener| {
            hostnames.iter().any(|it| it.meet(&listener.hostname) == Some(&listener.hostname))
        });
    }
    served.listeners.retain(|_, listeners| !listeners.is_empty());
    let hostnames: Vec<String> =
        served.each_listener().map(|listener| listener.hostname.to_string()).collect();
    Arc::make_mut(&mut served.acme_requests)
        .retain(|request| hostnames.iter().any(|it| **it == *request.hostname));
}

fn erase_failure_messages(served: &mut Served) {
    for listener in served.each_listener() {
        if let ListenerFilters::Fail(failure) = &mut listener.filters {
            failure.message = Arc::default();
        }
    }
    served.edit_rules(|rule| {
        if let Action::Fail(failure) = &mut rule.action {
            failure.message = Arc::default();
        }
    });
    served.edit_backends(|backends| {
        for backend in backends {
            if let Target::Fail(failure) = &mut backend.target {
                failure.message = Arc::default();
            }
        }
    });
}

/// The order that they gave stays.
fn erase_names_and_ages(served: &mut Served) {
    let erase_name = |origin: &mut Origin| {
        origin.namespace = Arc::default();
        origin.name = Arc::default();
    };
    served.edit_routes(|routes| {
        for route in routes {
            route.age = Age::UNKNOWN;
            erase_name(&mut route.origin);
            for rule in route.rules.iter_mut().map(Arc::make_mut) {
                rule.id = RuleId { route: route.origin.clone(), index: 0, name: None };
            }
        }
    });
    for route in served.each_l4_list().flatten().map(Arc::make_mut) {
        route.age = Age::UNKNOWN;
        erase_name(&mut route.origin);
    }
    for listener in served.each_listener() {
        listener.id.name = Arc::default();
    }
}

fn erase_logins(served: &mut Served) {
    let erased =
        |key: &DownloadKey| DownloadRequest { login: None, revision: None, ..DownloadRequest::clone(key) };
    served.downloads = Arc::new(served.downloads.iter().map(erased).map(Arc::new).collect());
}

fn erase_unused_clusters(served: &mut Served) {
    let mut used: BTreeSet<ClusterKey> = BTreeSet::new();
    for listener in served.listeners.values().flatten() {
        let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
        used.extend(rules.flat_map(|rule| rule.clusters()).cloned());
        used.extend(listener.protocol.l4_routes().iter().flat_map(|route| route.clusters()).cloned());
        used.extend(listener.filters.clusters().cloned());
        used.extend(listener.tuning.collectors(&listener.access_logs).cloned());
    }
    served.clusters.retain(|key, _| used.contains(key));
    served.endpoints.retain(|key, _| used.iter().any(|cluster| cluster.endpoints == *key));
}
