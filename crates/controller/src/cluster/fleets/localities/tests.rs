//! Tests of topology-aware endpoint selection for a fleet's pods.

use portcullis_model::UpstreamScope;
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::Store;
use portcullis_xds::Settings;

use super::*;
use crate::cluster::FleetEngine;

/// An HTTP route and a weighted UDP route. Their Service has endpoints 1 and 2 in zone a, and 3 in zone b.
const OBJECTS: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: any}
spec: {controllerName: CONTROLLER}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: any
  listeners: [{name: http, protocol: HTTP, port: 80}, {name: udp, protocol: UDP, port: 53}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: app}
spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: app, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: UDPRoute
metadata: {name: app}
spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: app, port: 53}, {name: app, port: 54}]}]}
---
apiVersion: v1
kind: Service
metadata: {name: app}
spec:
  trafficDistribution: DISTRIBUTION
  ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}, {name: c, port: 54, protocol: UDP}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app, labels: {kubernetes.io/service-name: app}}
addressType: IPv4
ports: [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}, {name: c, port: 54, protocol: UDP}]
endpoints:
  - {addresses: [192.0.2.1], zone: a, nodeName: n1}
  - {addresses: [192.0.2.2], zone: a, nodeName: n2}
  - {addresses: [192.0.2.3], zone: b, nodeName: n3}
";

fn model(engine: Engine, distribution: &str) -> Arc<Model> {
    let objects =
        OBJECTS.replace("CONTROLLER", &engine.controllers()[0]).replace("DISTRIBUTION", distribution);
    let mut store = Store::new();
    store.apply(portcullis_files::read("all.yaml".as_ref(), objects.as_bytes()).take_changes());
    let resolver = Resolver::new(engine.assuming_bound(), &store);
    let model = &resolver.resolved().model;
    Arc::new(model.of_fleet(model.fleets.keys().next().unwrap()).unwrap())
}

/// The last octets of the endpoint addresses (192.0.2.N) that appear anywhere in a snapshot.
fn endpoints(snapshot: &Snapshot) -> Vec<u8> {
    let kinds = ResourceType::ENVOY.into_iter().chain(ResourceType::NATIVE);
    let bodies = kinds.flat_map(|kind| snapshot.of(kind)).map(|one| String::from_utf8_lossy(&one.body.value));
    let text: String = bodies.collect();
    (1..=3).filter(|number| text.contains(&format!("192.0.2.{number}"))).collect()
}

#[test]
fn each_pod_gets_the_endpoints_of_its_node_or_zone() {
    let at = |node: &str, zone: &str| PodLocation { node: Some(node.into()), zone: Some(zone.into()) };
    let places =
        [("one", at("n1", "a")), ("two", at("n4", "a")), ("three", at("n3", "b")), ("far", at("n5", "c"))];
    let pods: PodLocations = places.clone().map(|(pod, location)| (pod.into(), location)).into();
    let engines = [
        (FleetEngine::Envoy(Settings::default()), Engine::envoy_fleets as fn(UpstreamScope) -> Engine),
        (FleetEngine::Native, Engine::native_fleets),
    ];
    for (fleet_engine, engine) in engines {
        let mut translator = fleet_engine.new_translator();
        // The endpoints that each of the four pods gets. `None` means the common snapshot.
        for (distribution, expected) in [
            ("PreferSameZone", [Some(vec![1, 2]), Some(vec![1, 2]), Some(vec![3]), None]),
            ("PreferSameNode", [Some(vec![1]), Some(vec![1, 2]), Some(vec![3]), None]),
            ("null", [None, None, None, None]),
        ] {
            let model = model(engine(UpstreamScope::Anywhere), distribution);
            let common = translator.update(&model);
            assert_eq!(endpoints(&common), [1, 2, 3]);
            let variants = translator.variants((&model, &common), &pods);
            let found =
                places.each_ref().map(|(pod, _)| variants.get(*pod).map(|snapshot| endpoints(snapshot)));
            assert_eq!(found, expected, "{distribution} on {fleet_engine:?}");
        }
    }
}
