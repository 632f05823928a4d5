//! Small models for a real Envoy.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use portcullis_model::{
    Action, Age, BindAddress, Cluster, ClusterKey, Endpoint, EndpointAddress, Endpoints, EndpointsKey,
    Filter, Forward, HostPattern, Listener, Match, Model, PathMatch, Port, Route, Rule, RuleId, Target,
    Timeouts, Transport, UpstreamProtocol, WeightedBackend,
};
use portcullis_testkit::model::origin;

pub(crate) fn key(service: &str, protocol: UpstreamProtocol) -> ClusterKey {
    let transport = if protocol == UpstreamProtocol::Udp { Transport::Udp } else { Transport::Tcp };
    ClusterKey {
        endpoints: EndpointsKey { origin: origin("Service", service), port: 80, transport },
        protocol,
        variant: None,
    }
}

pub(crate) fn backend(key: &ClusterKey) -> WeightedBackend {
    let (origin, target) = (key.endpoints.origin.clone(), Target::Cluster(key.clone()));
    WeightedBackend {
        origin,
        port: Some(80),
        weight: 1,
        target,
        filters: Vec::new(),
        is_fallback: false,
        fallback_level: 0,
    }
}

/// A route with one rule, which forwards a path prefix.
pub(crate) fn route(prefix: &str, filters: Vec<Filter>, to: &ClusterKey) -> Arc<Route> {
    let origin = origin("HTTPRoute", &format!("route{}", prefix.replace('/', "-")));
    let path = PathMatch::Prefix(prefix.into());
    let rule = Rule {
        id: RuleId { route: origin.clone(), index: 0, name: None },
        matches: vec![Match {
            path,
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
            cookies: Vec::new(),
        }],
        filters,
        action: Action::Forward(Forward { backends: vec![backend(to)] }),
        timeouts: Timeouts::default(),
        retry: None,
        options: None,
    };
    Arc::new(Route {
        origin,
        age: Age::UNKNOWN,
        hostnames: vec![HostPattern::Any],
        rules: vec![Arc::new(rule)],
    })
}

/// Serves a listener on loopback.
pub(crate) fn bind(model: &mut Model, listener: &Arc<Listener>, transport: Transport) {
    let address = BindAddress { ip: Ipv4Addr::LOCALHOST.into(), port: listener.port, transport };
    model.ports.insert(address, Arc::new(Port { listeners: vec![Arc::clone(listener)].into() }));
}

pub(crate) fn add_cluster(model: &mut Model, cluster: Cluster, addresses: &[SocketAddr]) {
    let key = cluster.key.endpoints.clone();
    let endpoints = addresses.iter().map(|at| Endpoint::ready(EndpointAddress::Socket(*at))).collect();
    Arc::make_mut(&mut model.endpoints).insert(key.clone(), Arc::new(Endpoints { key, endpoints }));
    Arc::make_mut(&mut model.clusters).insert(cluster.key.clone(), Arc::new(cluster));
}
