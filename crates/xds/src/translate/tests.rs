//! A change encodes only what it touches.

mod growth;
mod hosts;
mod telemetry;

use std::net::{IpAddr, Ipv4Addr};

use portcullis_model::{
    Action, Age, Certificate, Cluster, ClusterKey, Endpoint, EndpointAddress, EndpointsKey, Forward,
    Hostname, Listener, ListenerId, ListenerProtocol, Match, PathMatch, Route, Rule, RuleId, Target,
    Timeouts, TlsOptions, Trust, UpstreamName, UpstreamProtocol, UpstreamTls, WeightedBackend,
};
use portcullis_testkit::{CertAndKey, ListenerBuilder};

use super::*;
use crate::values::RESOURCES_ENCODED;

const PORTS: u16 = 5;

fn origin(kind: &str, number: u16) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: format!("{kind}-{number}").into() }
}

fn backend(number: u16) -> EndpointsKey {
    EndpointsKey { origin: origin("Service", number), port: 80, transport: Transport::Tcp }
}

fn cluster(number: u16) -> ClusterKey {
    ClusterKey { endpoints: backend(number), protocol: UpstreamProtocol::Http1, variant: None }
}

fn route(number: u16, path: &str) -> Arc<Route> {
    let target = WeightedBackend {
        origin: origin("Service", number),
        port: Some(80),
        weight: 1,
        target: Target::Cluster(cluster(number)),
        filters: Vec::new(),
        is_fallback: false,
        fallback_level: 0,
    };
    let path = PathMatch::Prefix(path.into());
    let rule = Rule {
        id: RuleId { route: origin("HTTPRoute", number), index: 0, name: None },
        matches: vec![Match {
            path,
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
            cookies: Vec::new(),
        }],
        filters: Vec::new(),
        action: Action::Forward(Forward { backends: vec![target] }),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    };
    let hostnames = vec![HostPattern::Any];
    Arc::new(Route {
        origin: origin("HTTPRoute", number),
        age: Age::UNKNOWN,
        hostnames,
        rules: vec![Arc::new(rule)],
    })
}

fn listener(number: u16, path: &str) -> Arc<Listener> {
    let owner = origin("Gateway", number);
    ListenerBuilder::new(owner, "http").port(number).routes(vec![route(number, path)]).build()
}

fn address(number: u16) -> BindAddress {
    BindAddress { ip: IpAddr::V4(Ipv4Addr::LOCALHOST), port: number, transport: Transport::Tcp }
}

fn endpoints(number: u16, port: u16) -> Arc<Endpoints> {
    let address = EndpointAddress::Socket((Ipv4Addr::LOCALHOST, port).into());
    Arc::new(Endpoints { key: backend(number), endpoints: vec![Endpoint::ready(address)] })
}

/// One Gateway per port, each with a route to its own Service.
fn model() -> Model {
    let mut model = Model::default();
    for number in 1..=PORTS {
        model.ports.insert(address(number), Port { listeners: vec![listener(number, "/a")].into() }.into());
        let plain_cluster = Cluster::new(cluster(number), None);
        Arc::make_mut(&mut model.clusters).insert(cluster(number), Arc::new(plain_cluster));
        Arc::make_mut(&mut model.endpoints).insert(backend(number), endpoints(number, 8080));
    }
    model
}

/// How many resources an update encodes.
fn count_encoded(translator: &mut Translator, model: &Model) -> usize {
    let before = RESOURCES_ENCODED.get();
    translator.update(&Arc::new(model.clone()));
    RESOURCES_ENCODED.get() - before
}

#[test]
fn unchanged_resources_are_not_encoded_again() {
    let mut translator = Translator::new(Settings::default());
    let mut model = model();
    let ports = usize::from(PORTS);
    // Per port a listener, route table, cluster and endpoints, plus the cluster without endpoints.
    assert_eq!(count_encoded(&mut translator, &model), 4 * ports + 1);
    assert_eq!(count_encoded(&mut translator, &model), 0);
    Arc::make_mut(&mut model.endpoints).insert(backend(2), endpoints(2, 8081));
    assert_eq!(count_encoded(&mut translator, &model), 1, "the endpoints");
    model.ports.insert(address(3), Port { listeners: vec![listener(3, "/b")].into() }.into());
    assert_eq!(count_encoded(&mut translator, &model), 2, "the listener, and the table of its routes");
    Arc::make_mut(&mut model.clusters).insert(cluster(4), Arc::new(Cluster::new(cluster(4), None)));
    assert_eq!(count_encoded(&mut translator, &model), 1, "the cluster");
}

/// A changed listener would drain its connections.
#[test]
fn a_dynamic_resolver_changes_no_listener() {
    let (mut translator, mut model) = (Translator::new(Settings::default()), model());
    let listeners = translator.update(&Arc::new(model.clone())).all(ResourceType::Listener).cloned();
    let resolver = Cluster { is_dynamic_resolver: true, ..Cluster::new(cluster(1), None) };
    Arc::make_mut(&mut model.clusters).insert(cluster(1), Arc::new(resolver));
    assert_eq!(count_encoded(&mut translator, &model), 2, "the cluster, and the table with its filter");
    assert_eq!(translator.snapshot.all(ResourceType::Listener), listeners.as_ref());
    assert_equals_fresh_translation(&mut translator, &model);
}

/// Asserts that an incremental update equals a fresh translation.
fn assert_equals_fresh_translation(translator: &mut Translator, model: &Model) {
    let model = Arc::new(model.clone());
    let mut rebuilt = Translator::new(Settings::default());
    let (incremental, rebuilt) = (translator.update(&model), rebuilt.update(&model));
    for kind in ResourceType::ENVOY {
        let all = |snapshot: &Snapshot| snapshot.of(kind).map(|one| Resource::clone(one)).collect::<Vec<_>>();
        assert!(all(incremental) == all(rebuilt), "{kind:?}");
    }
}

#[test]
fn an_incremental_update_equals_a_fresh_translation() {
    let mut translator = Translator::new(Settings::default());
    let mut model = model();
    translator.update(&Arc::new(model.clone()));
    model.ports.insert(address(3), Port { listeners: vec![listener(3, "/b")].into() }.into());
    model.ports.remove(&address(1));
    Arc::make_mut(&mut model.endpoints).insert(backend(2), endpoints(2, 8081));
    assert_equals_fresh_translation(&mut translator, &model);
}

fn certificate(number: u16) -> Arc<Certificate> {
    CertAndKey::self_signed(&["a.test"]).to_model(origin("Secret", number))
}

fn tls(identity: Option<&Arc<Certificate>>) -> UpstreamTls {
    UpstreamTls {
        origin: origin("BackendTLSPolicy", 1),
        server_name: UpstreamName::Given(Hostname::new("a.test").expect("a valid value")),
        names: Vec::new(),
        trust: Trust::System,
        options: TlsOptions::default(),
        inherits: Default::default(),
        alpn: None,
        identity: identity.cloned(),
    }
}

/// A backend gets the Gateway's certificate once it uses TLS, and its own once it has one, although the listener is
/// unchanged.
#[test]
fn the_client_certificate_follows_a_backends_tls_settings() {
    let mut translator = Translator::new(Settings::default());
    let mut model = model();
    let with_client_certificate =
        Listener { client_certificate: Some(certificate(1)), ..Listener::clone(&listener(1, "/a")) };
    model.ports.insert(address(1), Port { listeners: vec![Arc::new(with_client_certificate)].into() }.into());
    let backend_certificate = certificate(2);
    for tls in [None, Some(tls(None)), Some(tls(Some(&backend_certificate))), Some(tls(None)), None] {
        let with_tls = Cluster::new(cluster(1), tls.map(Arc::new));
        Arc::make_mut(&mut model.clusters).insert(cluster(1), Arc::new(with_tls));
        assert_equals_fresh_translation(&mut translator, &model);
    }
}

/// A TCP listener holds the hash key, so it changes with the cluster's policy.
#[test]
fn a_tcp_listener_follows_the_load_balancer_of_its_cluster() {
    use portcullis_model::{HashKey, L4Route, LoadBalancer};
    let (mut translator, mut model) = (Translator::new(Settings::default()), model());
    let backends = route(1, "/").rules[0].backends().to_vec();
    let route = L4Route {
        origin: origin("TCPRoute", 1),
        age: Age::UNKNOWN,
        hostnames: vec![HostPattern::Any],
        backends,
        authorization: None,
        effective_policy: None,
        security_policy: None,
    };
    let tcp = Listener {
        protocol: ListenerProtocol::Tcp(vec![Arc::new(route)]),
        ..Listener::clone(&listener(1, "/"))
    };
    model.ports.insert(address(1), Port { listeners: vec![Arc::new(tcp)].into() }.into());
    for balancer in [
        LoadBalancer::EngineDefault,
        LoadBalancer::ConsistentHash(portcullis_model::ConsistentHash::by(HashKey::SourceAddress)),
        LoadBalancer::EngineDefault,
    ] {
        let mut changed = Cluster::new(cluster(1), None);
        Arc::make_mut(&mut changed.policy).load_balancer = balancer;
        Arc::make_mut(&mut model.clusters).insert(cluster(1), Arc::new(changed));
        assert_equals_fresh_translation(&mut translator, &model);
    }
}
