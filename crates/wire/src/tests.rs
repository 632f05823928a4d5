//! A change encodes and sends only what it touches.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use portcullis_ads::{ResourceType, Snapshot};
use portcullis_model::{
    Action, Age, BindAddress, Cluster, ClusterKey, Endpoint, EndpointAddress, Endpoints, EndpointsKey,
    Forward, HostPattern, Listener, Match, Model, Origin, PathMatch, Port, Route, Rule, RuleId, Target,
    Timeouts, Transport, UpstreamProtocol, WeightedBackend,
};
use portcullis_testkit::ListenerBuilder;

mod backend_tls;
mod conditional_parts;
mod endpoint_picker;
mod external_auth;
mod first_release;
mod mesh;
mod proxy_protocol;
mod rule_extras;
mod security_policies;

use super::NativeTranslator;
use crate::cbor::ENCODED;

/// The number of routes, with ten rules each.
const ROUTES: usize = 100;

fn origin(kind: &str, number: usize) -> Origin {
    Origin { kind: kind.into(), namespace: "default".into(), name: format!("{kind}-{number}").into() }
}

fn cluster(number: usize) -> ClusterKey {
    let endpoints = EndpointsKey { origin: origin("Service", number), port: 80, transport: Transport::Tcp };
    ClusterKey { endpoints, protocol: UpstreamProtocol::Http1, variant: None }
}

fn rule(route: usize, index: usize, path: &str) -> Arc<Rule> {
    let target = WeightedBackend {
        origin: origin("Service", route),
        port: Some(80),
        weight: 1,
        target: Target::Cluster(cluster(route)),
        filters: Vec::new(),
        is_fallback: false,
        fallback_level: 0,
    };
    let path = PathMatch::Prefix(path.into());
    Arc::new(Rule {
        id: RuleId { route: origin("HTTPRoute", route), index, name: None },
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
    })
}

fn route(number: usize) -> Arc<Route> {
    Arc::new(Route {
        origin: origin("HTTPRoute", number),
        age: Age::UNKNOWN,
        hostnames: vec![HostPattern::Any],
        rules: (0..10).map(|index| rule(number, index, &format!("/{number}/{index}"))).collect(),
    })
}

fn listener(routes: Vec<Arc<Route>>) -> Arc<Listener> {
    ListenerBuilder::new(origin("Gateway", 0), "http").routes(routes).build()
}

fn endpoints(number: usize, port: u16) -> Arc<Endpoints> {
    let address = EndpointAddress::Socket((Ipv4Addr::LOCALHOST, port).into());
    Arc::new(Endpoints { key: cluster(number).endpoints, endpoints: vec![Endpoint::ready(address)] })
}

fn model(routes: Vec<Arc<Route>>) -> Model {
    let address = BindAddress::tcp(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 80);
    let clusters = (0..=ROUTES).map(|n| (cluster(n), Arc::new(Cluster::new(cluster(n), None))));
    let all_endpoints = (0..=ROUTES).map(|n| (cluster(n).endpoints, endpoints(n, 8080)));
    Model {
        ports: [(address, Arc::new(Port { listeners: vec![listener(routes)].into() }))].into(),
        fleets: Arc::default(),
        clusters: Arc::new(clusters.collect()),
        endpoints: Arc::new(all_endpoints.collect()),
    }
}

/// How many resources an update encodes, and how many resources and body bytes it sends.
fn cost(translator: &mut NativeTranslator, model: &Model) -> (usize, usize, usize) {
    let before = translator.snapshot.clone();
    ENCODED.with(|count| count.set(0));
    let after = translator.update(&Arc::new(model.clone())).clone();
    let (resources, bytes) = difference(&before, &after);
    (ENCODED.with(std::cell::Cell::get), resources, bytes)
}

fn difference(before: &Snapshot, after: &Snapshot) -> (usize, usize) {
    let mut sent = (0, 0);
    for kind in ResourceType::NATIVE {
        for resource in after.of(kind) {
            if !before.get(kind, &resource.name).is_some_and(|known| Arc::ptr_eq(known, resource)) {
                sent = (sent.0 + 1, sent.1 + resource.body.value.len());
            }
        }
    }
    sent
}

#[test]
fn a_rule_among_a_thousand_is_encoded_and_sent_alone() {
    let mut translator = NativeTranslator::new();
    let mut routes: Vec<_> = (0..ROUTES).map(route).collect();
    let (encoded, sent, _) = cost(&mut translator, &model(routes.clone()));
    // The port, the listener, and for each route: the route, ten rules, a cluster and its endpoints.
    assert_eq!((encoded, sent), (2 + 13 * ROUTES, 2 + 13 * ROUTES));
    assert_eq!(cost(&mut translator, &model(routes.clone())), (0, 0, 0), "an equal model");

    let changed = Route::clone(&routes[7]);
    let mut rules = changed.rules.clone();
    rules[3] = rule(7, 3, "/elsewhere");
    routes[7] = Arc::new(Route { rules, ..changed });
    let (encoded, sent, bytes) = cost(&mut translator, &model(routes.clone()));
    assert_eq!((encoded, sent), (1, 1));
    assert!(bytes < 400, "{bytes} bytes for a rule");
}

/// Along with the resources that only it uses, however many routes its listener has.
#[test]
fn a_new_route_is_sent_alone() {
    let mut translator = NativeTranslator::new();
    let mut routes: Vec<_> = (0..ROUTES).map(route).collect();
    cost(&mut translator, &model(routes.clone()));
    routes.push(route(ROUTES));
    let (encoded, sent, bytes) = cost(&mut translator, &model(routes));
    assert_eq!((encoded, sent), (13, 13), "the route, ten rules, a cluster and its endpoints");
    assert!(bytes < 4500, "{bytes} bytes for a route of ten rules");
}

#[test]
fn an_endpoint_change_sends_only_that_backends_endpoints() {
    let mut translator = NativeTranslator::new();
    let mut model = model((0..ROUTES).map(route).collect());
    cost(&mut translator, &model);
    Arc::make_mut(&mut model.endpoints).insert(cluster(5).endpoints, endpoints(5, 8081));
    let (encoded, sent, bytes) = cost(&mut translator, &model);
    assert_eq!((encoded, sent), (1, 1));
    assert!(bytes < 200, "{bytes} bytes for one endpoint");
}

/// So a fleet never receives another fleet's backends or their secrets.
#[test]
fn unreferenced_clusters_are_not_sent() {
    let mut translator = NativeTranslator::new();
    let snapshot = translator.update(&Arc::new(model(vec![route(3)]))).clone();
    let names: Vec<String> =
        snapshot.of(ResourceType::NativeCluster).map(|cluster| cluster.name.to_string()).collect();
    assert_eq!(names, ["http1:Service/default/Service-3:80"]);
    assert_eq!(snapshot.of(ResourceType::NativeEndpoints).count(), 1);
    let nothing = translator.update(&Arc::new(Model::default())).clone();
    for kind in ResourceType::NATIVE {
        assert!(nothing.all(kind).is_some_and(|all| all.is_empty()), "{kind:?}");
    }
}

/// The model then has the same listeners by allocation, so only their positions show the change.
#[test]
fn a_port_is_sent_again_when_its_listeners_only_move() {
    let [a, b, c] = ["a", "b", "c"].map(|name| ListenerBuilder::new(origin("Gateway", 0), name).build());
    let with_route = Arc::new(Listener { routes: vec![route(0)].into(), ..Listener::clone(&c) });
    let mut translator = NativeTranslator::new();
    // The listeners in order, and how many resources are encoded.
    let cases = [([&a, &b, &c], 4), ([&b, &a, &c], 1), ([&a, &b, &with_route], 14), ([&a, &b, &c], 0)];
    for (listeners, expected) in cases {
        let mut model = model(Vec::new());
        let port = Arc::new(Port { listeners: listeners.into_iter().cloned().collect() });
        model.ports.values_mut().for_each(|other| *other = Arc::clone(&port));
        assert_eq!(cost(&mut translator, &model).0, expected);
        assert_eq!(&translator.snapshot, NativeTranslator::new().update(&Arc::new(model)));
    }
}
