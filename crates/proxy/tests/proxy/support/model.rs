//! Builders for test models.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    Action, Age, BindAddress, CaSet, CallMatch, Certificate, ClientOptions, Cluster, ClusterKey, Endpoint,
    EndpointAddress, Endpoints, EndpointsKey, Filter, Forward, HostPattern, Hostname, L4Route, Listener,
    ListenerFilters, ListenerProtocol, Match, Model, PathMatch, Port, Retry, Route, Rule, RuleId,
    RuleOptions, Target, Timeouts, TlsOptions, Transport, Trust, UpstreamName, UpstreamProtocol, UpstreamTls,
    ValueMatch, WeightedBackend,
};
use portcullis_testkit::ListenerBuilder;
pub(crate) use portcullis_testkit::model::origin;

use super::tls::Ca;

/// The listeners of one address, and the backends by name.
#[derive(Clone, Default)]
pub(crate) struct Gateway {
    listeners: Vec<Arc<Listener>>,
    backends: BTreeMap<String, Vec<Endpoint>>,
    tls: BTreeMap<String, Arc<UpstreamTls>>,
    /// Addresses to bind in addition to the main one, which is 127.0.0.1 unless `main_ip` is set.
    extra_ips: Vec<IpAddr>,
    main_ip: Option<IpAddr>,
}

/// The rules of a route.
#[derive(Clone, Default)]
pub(crate) struct Rules {
    rules: Vec<Rule>,
}

/// The protocol of a backend: HTTP/2 if its name ends in `-h2c`.
pub(crate) fn protocol_of(name: &str) -> UpstreamProtocol {
    if name.ends_with("-h2c") { UpstreamProtocol::Http2 } else { UpstreamProtocol::Http1 }
}

pub(crate) fn cluster_key(name: &str, protocol: UpstreamProtocol) -> ClusterKey {
    let transport = if protocol == UpstreamProtocol::Udp { Transport::Udp } else { Transport::Tcp };
    ClusterKey {
        endpoints: EndpointsKey { origin: origin("Service", name), port: 80, transport },
        protocol,
        variant: None,
    }
}

/// An L4 route to weighted backends. Routes are ordered in age by their names, oldest first.
pub(crate) fn l4_route(
    name: &str,
    hostnames: &[&str],
    protocol: UpstreamProtocol,
    backends: &[(&str, u32)],
) -> Arc<L4Route> {
    Arc::new(L4Route {
        origin: origin("L4Route", name),
        age: Age::UNKNOWN,
        hostnames: hostnames.iter().map(|name| HostPattern::parse(name)).collect(),
        backends: backends.iter().map(|backend| weighted(backend, protocol)).collect(),
        authorization: None,
        effective_policy: None,
        security_policy: None,
    })
}

/// A TCP listener's route to backends with weights.
pub(crate) fn tcp_route(backends: &[(&str, u32)]) -> Arc<L4Route> {
    l4_route("tcp", &[""], UpstreamProtocol::Tcp, backends)
}

fn weighted((name, weight): &(&str, u32), protocol: UpstreamProtocol) -> WeightedBackend {
    WeightedBackend {
        origin: origin("Service", name),
        port: Some(80),
        weight: *weight,
        target: Target::Cluster(cluster_key(name, protocol)),
        filters: Vec::new(),
        is_fallback: false,
        fallback_level: 0,
    }
}

pub(crate) fn prefix(path: &str) -> Match {
    let path = PathMatch::Prefix(path.trim_end_matches('/').into());
    Match { path, method: None, headers: Vec::new(), query: Vec::new(), cookies: Vec::new() }
}

impl Rules {
    pub(crate) fn new() -> Rules {
        Rules::default()
    }

    pub(crate) fn rule(mut self, path: &str, action: Action) -> Rules {
        self.rules.push(Rule {
            id: RuleId { route: origin("HTTPRoute", "route"), index: self.rules.len(), name: None },
            matches: vec![prefix(path)],
            filters: Vec::new(),
            action,
            timeouts: Timeouts::default(),
            retry: None,
            options: None,
        });
        self
    }

    /// A rule for gRPC calls. An empty name matches any.
    pub(crate) fn grpc_rule(mut self, service: &str, method: &str, action: Action) -> Rules {
        let name = |name: &str| (!name.is_empty()).then(|| ValueMatch::Exact(name.into()));
        let path = PathMatch::Call(CallMatch { service: name(service), method: name(method) });
        self = self.rule("/", action);
        self.rules.last_mut().unwrap().matches =
            vec![Match { path, method: None, headers: Vec::new(), query: Vec::new(), cookies: Vec::new() }];
        self
    }

    /// Adds a rule that forwards a path prefix to a backend.
    pub(crate) fn to(self, path: &str, backend: &str) -> Rules {
        self.rule(path, forward(&[(backend, 1)]))
    }

    /// Matches of the last rule.
    pub(crate) fn matching(mut self, matches: Vec<Match>) -> Rules {
        self.rules.last_mut().unwrap().matches = matches;
        self
    }

    /// Options of the last rule.
    pub(crate) fn options(mut self, options: RuleOptions) -> Rules {
        self.rules.last_mut().unwrap().options = Some(Arc::new(options));
        self
    }

    /// Filters of the last rule.
    pub(crate) fn filters(mut self, filters: Vec<Filter>) -> Rules {
        self.rules.last_mut().unwrap().filters = filters;
        self
    }

    /// Sets the last rule's request and backend request timeouts, in milliseconds.
    pub(crate) fn timeouts(mut self, request: Option<u64>, backend: Option<u64>) -> Rules {
        self.rules.last_mut().unwrap().timeouts = Timeouts {
            request: request.map(Duration::from_millis),
            backend_request: backend.map(Duration::from_millis),
        };
        self
    }

    /// Changes the last rule.
    pub(crate) fn with_last(mut self, change: impl FnOnce(&mut Rule)) -> Rules {
        change(self.rules.last_mut().unwrap());
        self
    }

    /// The retry policy of the last rule.
    pub(crate) fn retry(mut self, retry: Retry) -> Rules {
        self.rules.last_mut().unwrap().retry = Some(Box::new(retry));
        self
    }

    fn route(self) -> Arc<Route> {
        Arc::new(Route {
            origin: origin("HTTPRoute", "route"),
            age: Age::UNKNOWN,
            hostnames: vec![HostPattern::Any],
            rules: self.rules.into_iter().map(Arc::new).collect(),
        })
    }
}

pub(crate) fn forward(backends: &[(&str, u32)]) -> Action {
    let backend = |backend: &(&str, u32)| weighted(backend, protocol_of(backend.0));
    Action::Forward(Forward { backends: backends.iter().map(backend).collect() })
}

impl Gateway {
    pub(crate) fn new() -> Gateway {
        Gateway::default()
    }

    /// One HTTP listener for every host, whose one rule forwards everything to the backend `web` at this address.
    pub(crate) fn to(address: SocketAddr) -> Gateway {
        Gateway::new().http("", Rules::new().to("/", "web")).backend("web", &[address])
    }

    pub(crate) fn http(self, hostname: &str, rules: Rules) -> Gateway {
        self.listener(hostname, ListenerProtocol::Http, rules)
    }

    /// An HTTP listener with an HTTPRoute and a GRPCRoute.
    pub(crate) fn grpc(self, hostname: &str, http: Rules, grpc: Rules) -> Gateway {
        let mut gateway = self.http(hostname, http);
        let listener = gateway.listeners.pop().unwrap();
        let grpc_routes = vec![grpc.route()];
        gateway
            .listeners
            .push(Arc::new(Listener { grpc_routes: grpc_routes.into(), ..Arc::unwrap_or_clone(listener) }));
        gateway
    }

    pub(crate) fn listener(mut self, hostname: &str, protocol: ListenerProtocol, rules: Rules) -> Gateway {
        let name = format!("listener-{}", self.listeners.len());
        let listener = ListenerBuilder::new(origin("Gateway", "gateway"), &name).hostname(hostname);
        self.listeners.push(listener.protocol(protocol).routes(vec![rules.route()]).build());
        self
    }

    /// An L4 listener.
    pub(crate) fn l4_listener(self, hostname: &str, protocol: ListenerProtocol) -> Gateway {
        let mut gateway = self.listener(hostname, protocol, Rules::new());
        Arc::make_mut(gateway.listeners.last_mut().unwrap()).routes = Default::default();
        gateway
    }

    pub(crate) fn backend(self, name: &str, addresses: &[SocketAddr]) -> Gateway {
        self.endpoints(name, addresses.iter().map(|address| EndpointAddress::Socket(*address)).collect())
    }

    pub(crate) fn endpoints(self, name: &str, addresses: Vec<EndpointAddress>) -> Gateway {
        self.instances(name, addresses.into_iter().map(Endpoint::ready).collect())
    }

    /// Sets the endpoints of a backend, with their states and hints.
    pub(crate) fn instances(mut self, name: &str, mut endpoints: Vec<Endpoint>) -> Gateway {
        endpoints.sort();
        self.backends.insert(name.to_owned(), endpoints);
        self
    }

    /// Sets a backend's TLS settings.
    pub(crate) fn tls(mut self, backend: &str, tls: UpstreamTls) -> Gateway {
        self.tls.insert(backend.to_owned(), Arc::new(tls));
        self
    }

    /// Changes the last listener.
    pub(crate) fn with_last(mut self, change: impl FnOnce(&mut Listener)) -> Gateway {
        change(Arc::make_mut(self.listeners.last_mut().unwrap()));
        self
    }

    /// Sets the filters of the last listener.
    pub(crate) fn listener_filters(mut self, filters: ListenerFilters) -> Gateway {
        Arc::make_mut(self.listeners.last_mut().unwrap()).filters = filters;
        self
    }

    /// Edits the last listener's client options.
    pub(crate) fn client_options(mut self, edit: impl FnOnce(&mut ClientOptions)) -> Gateway {
        edit(Arc::make_mut(&mut Arc::make_mut(self.listeners.last_mut().unwrap()).client));
        self
    }

    /// Sets the last listener's metrics and tracing.
    pub(crate) fn listener_options(mut self, options: portcullis_model::ListenerOptions) -> Gateway {
        Arc::make_mut(self.listeners.last_mut().unwrap()).tuning = Arc::new(options);
        self
    }

    /// Makes the last listener log to a file in this text format.
    pub(crate) fn access_log(mut self, path: &std::path::Path, format: &str) -> Gateway {
        let log = portcullis_model::AccessLog {
            subject: portcullis_model::LogSubject::Requests,
            format: portcullis_model::LogFormat::text(format).unwrap(),
            conditions: Vec::new(),
            files: vec![path.to_str().unwrap().into()],
            services: Vec::new(),
        };
        Arc::make_mut(self.listeners.last_mut().unwrap()).access_logs = [log].into();
        self
    }

    /// Sets the conditions of the last listener's access log.
    pub(crate) fn log_conditions(mut self, conditions: &[&str]) -> Gateway {
        let logs = &mut Arc::make_mut(self.listeners.last_mut().unwrap()).access_logs;
        Arc::make_mut(logs)[0].conditions = conditions.iter().copied().map(Arc::from).collect();
        self
    }

    /// Sets the last listener's client certificate for backends.
    pub(crate) fn client_certificate(mut self, certificate: Arc<Certificate>) -> Gateway {
        let last = Arc::make_mut(self.listeners.last_mut().unwrap());
        last.client_certificate = Some(certificate);
        self
    }

    /// Binds another loopback address than 127.0.0.1.
    pub(crate) fn at(mut self, ip: [u8; 4]) -> Gateway {
        self.main_ip = Some(Ipv4Addr::from(ip).into());
        self
    }

    /// Binds every address of a family.
    pub(crate) fn at_any(mut self, ip: IpAddr) -> Gateway {
        self.main_ip = Some(ip);
        self
    }

    /// Binds another loopback address too.
    pub(crate) fn also_at(mut self, ip: [u8; 4]) -> Gateway {
        self.extra_ips.push(Ipv4Addr::from(ip).into());
        self
    }

    pub(crate) fn model(&self) -> Arc<Model> {
        let mut model = Model::default();
        let first = self.main_ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        for transport in [Transport::Tcp, Transport::Udp] {
            let all = Port { listeners: self.listeners.clone().into() };
            let uses_transport =
                |listener: &Arc<Listener>| listener.protocol.transports().contains(&transport);
            if !all.listeners.iter().any(uses_transport) {
                continue;
            }
            let port = if all.serves_http3() {
                Arc::new(all)
            } else {
                Arc::new(Port {
                    listeners: all
                        .listeners
                        .iter()
                        .filter(|listener| uses_transport(listener))
                        .cloned()
                        .collect(),
                })
            };
            for ip in self.extra_ips.iter().copied().chain([first]) {
                model.ports.insert(BindAddress { ip, port: 0, transport }, Arc::clone(&port));
            }
        }
        for (name, all) in &self.backends {
            use UpstreamProtocol::{Tcp, Tls, Udp};
            for protocol in [protocol_of(name), Tcp, Tls, Udp] {
                let key = cluster_key(name, protocol);
                let may_use_tls = !matches!(protocol, Tls | Udp);
                let tls = self.tls.get(name).filter(|_| may_use_tls).cloned();
                let endpoints = Endpoints { key: key.endpoints.clone(), endpoints: all.clone() };
                Arc::make_mut(&mut model.endpoints).insert(key.endpoints.clone(), Arc::new(endpoints));
                Arc::make_mut(&mut model.clusters).insert(key.clone(), Arc::new(Cluster::new(key, tls)));
            }
        }
        Arc::new(model)
    }
}

/// Backend TLS with this server name, trusting this CA.
pub(crate) fn upstream_tls(ca: &Ca, name: &str) -> UpstreamTls {
    UpstreamTls {
        origin: origin("BackendTLSPolicy", "policy"),
        server_name: UpstreamName::Given(Hostname::new(name).unwrap()),
        names: Vec::new(),
        trust: Trust::Given(Arc::new(CaSet::new(vec![ca.bundle()]).unwrap())),
        options: TlsOptions::default(),
        inherits: Default::default(),
        alpn: None,
        identity: None,
    }
}
