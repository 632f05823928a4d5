//! Cluster-specific behaviour: class ownership, blocked backend addresses, and objects that admission rejects.
//!
//! Objects are in the short form of `tests/cases/README.md`: `{"Gateway": "gw", …}` is the Gateway `gw` with its spec.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey, Rule, Severity};
use portcullis_model::{EndpointsKey, Origin, Transport, UpstreamScope};
use portcullis_resolution_testing::given::{defaults, key_of, objects};
use portcullis_resolution_testing::{expect, served};
use portcullis_resolve::{Engine, Resolver, Status, resolve};
use portcullis_store::{AdmissionError, Change, Report, ReportKey, Store};
use serde_json::{Value, json};
use std::sync::Arc;

static RULE: Rule = Rule { code: "PC0203", severity: Severity::Error, summary: "", hint: "" };

fn engine() -> Engine {
    let scope = UpstreamScope::Network { allowed: ["127.0.0.2/32".parse().unwrap()].into(), unix: false };
    Engine::native_in_cluster(scope).assuming_bound()
}

fn store(entries: &[Value]) -> Store {
    let mut store = Store::new();
    store.apply(defaults());
    let class = json!({"GatewayClass": "portcullis", "controllerName": "portcullis.dev/gateway-controller"});
    let all = std::iter::once(&class).chain(entries);
    store.apply(all.flat_map(|entry| objects(entry).unwrap()).map(Change::Put));
    store
}

/// The report that admission rejected the object `Kind/name`, which has this spec and generation 7.
fn rejection(kind: &str, spec: &Value) -> Change {
    let key = key_of(kind).unwrap();
    let path = FieldPath::of("spec").field("x");
    let error = AdmissionError {
        diagnostics: vec![Diagnostic::new(&RULE, path, "is wrong").about(key.clone())],
        written: json!({"metadata": {"generation": 7}, "spec": spec}),
    };
    Change::Report(Report::Refused(key, Arc::new(error)))
}

/// A parentRef as an API server holds it, with its defaults.
fn parent(name: &str) -> Value {
    json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": name})
}

/// Each condition as `Type=Status/Reason@generation: message`.
fn condition_lines(conditions: &[portcullis_api::status::Condition]) -> Vec<String> {
    let output = conditions.iter().map(|condition| {
        let (kind, status) = (condition.condition_type.as_str(), condition.status.as_str());
        let generation = condition.observed_generation.unwrap();
        format!("{kind}={status}/{}@{generation}: {}", condition.reason.as_str(), condition.message)
    });
    output.collect()
}

#[test]
fn a_rejected_object_reports_it_in_its_status_and_recovers() {
    let engine = engine();
    let mut store =
        store(&[json!({"Gateway": "gw", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]})]);
    let mut resolver = Resolver::new(engine.clone(), &store);
    let route = json!({"parentRefs": [parent("gw"), parent("none"), {"name": 7}]});
    let changes = vec![
        rejection("Gateway/broken", &json!({"gatewayClassName": "portcullis"})),
        rejection("Gateway/foreign", &json!({"gatewayClassName": "other"})),
        rejection("ListenerSet/broken", &json!({"parentRef": parent("gw")})),
        rejection("HTTPRoute/broken", &route),
    ];
    let set = store.apply(changes);
    resolver.update(&store, &set);
    let why = "the object is invalid: spec.x: is wrong";
    let both = [format!("Accepted=False/Invalid@7: {why}"), format!("Programmed=False/Invalid@7: {why}")];
    let statuses = &resolver.resolved().statuses;
    match &*statuses[&key_of("Gateway/broken").unwrap()] {
        Status::Gateway(status) => assert_eq!(condition_lines(&status.conditions), both),
        other => panic!("{other:?}"),
    }
    match &*statuses[&key_of("ListenerSet/broken").unwrap()] {
        Status::ListenerSet(status) => assert_eq!(condition_lines(&status.conditions), both),
        other => panic!("{other:?}"),
    }
    match &*statuses[&key_of("HTTPRoute/broken").unwrap()] {
        Status::Route(status) => {
            assert_eq!(status.parents.len(), 1);
            assert_eq!(
                condition_lines(&status.parents[0].conditions),
                [format!("Accepted=False/UnsupportedValue@7: {why}")]
            );
        }
        other => panic!("{other:?}"),
    }
    let other_class_gateway = key_of("Gateway/foreign").unwrap();
    assert!(
        !statuses.contains_key(&other_class_gateway)
            && resolver.resolved().diagnostics.contains_key(&other_class_gateway)
    );
    let fresh = resolve(&store, &engine);
    assert_eq!((&fresh.statuses, &fresh.diagnostics), (statuses, &resolver.resolved().diagnostics));

    let key = key_of("HTTPRoute/broken").unwrap();
    let good = json!({"HTTPRoute": "broken", "parentRefs": [{"name": "gw"}]});
    let fixed = vec![
        Change::Retract(ReportKey::Refused(key.clone())),
        Change::Put(objects(&good).unwrap().remove(0)),
    ];
    let set = store.apply(fixed);
    resolver.update(&store, &set);
    match &*resolver.resolved().statuses[&key] {
        Status::Route(status) => assert_eq!(status.parents[0].conditions[0].reason.as_str(), "Accepted"),
        other => panic!("{other:?}"),
    }
    assert_eq!(resolve(&store, &engine).statuses, resolver.resolved().statuses);
}

/// A rejected class is recognised by its controllerName. A rejected policy without managed ancestors gets no
/// status.
#[test]
fn a_rejected_class_is_unsupported_and_a_rejected_policy_has_no_status() {
    let mut store =
        store(&[json!({"Gateway": "gw", "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]})]);
    store.apply([
        rejection("GatewayClass/ours", &json!({"controllerName": "portcullis.dev/gateway-controller"})),
        rejection("GatewayClass/theirs", &json!({"controllerName": "example.com/other"})),
        rejection("BackendTLSPolicy/p", &json!({"parentRefs": [parent("gw")]})),
    ]);
    let resolved = resolve(&store, &engine());
    match &*resolved.statuses[&key_of("GatewayClass/ours").unwrap()] {
        Status::GatewayClass(status) => assert_eq!(
            condition_lines(&status.conditions),
            ["Accepted=False/Unsupported@7: the object is invalid: spec.x: is wrong"]
        ),
        other => panic!("{other:?}"),
    }
    for key in ["GatewayClass/theirs", "BackendTLSPolicy/p"].map(|key| key_of(key).unwrap()) {
        assert!(!resolved.statuses.contains_key(&key) && resolved.diagnostics.contains_key(&key), "{key}");
    }
}

/// The policy's author wanted TLS, so its targets must not get plaintext. Nor may a newer policy take its place,
/// since that might trust another CA. The backend follows when the policy is fixed, removed or created again.
#[test]
fn the_targets_of_a_rejected_policy_get_no_traffic() {
    let engine = engine();
    let mut store = store(&[
        json!({"Gateway": "gw", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]}),
        json!({"Service": "app", "ports": [80], "endpoints": ["10.1.0.1:80"]}),
        json!({"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": [{"name": "app", "port": 80}]}]}),
    ]);
    let mut resolver = Resolver::new(engine.clone(), &store);
    let mut apply_and_expect = |changes: Vec<Change>, rule: &str| {
        let set = store.apply(changes);
        resolver.update(&store, &set);
        let mut failures = Vec::new();
        served::check(&json!({"rules": {"r": [rule]}}), &resolver.resolved().model, &mut failures);
        assert_eq!(failures, [""; 0]);
        let fresh = resolve(&store, &engine);

        assert_eq!(expect::difference(&fresh, resolver.resolved()), None);
        fresh.statuses
    };
    apply_and_expect(Vec::new(), "app:80 1");

    let key = key_of("BackendTLSPolicy/p").unwrap();
    let targets = json!({"targetRefs": [{"kind": "Service", "name": "app"}, {"name": 7}], "validation": {}});
    let statuses = apply_and_expect(vec![rejection("BackendTLSPolicy/p", &targets)], "500 backend_guarded 1");
    match &*statuses[&key] {
        Status::Policy(status) => {
            assert_eq!(status.ancestors.len(), 1);
            let why = "Accepted=False/Invalid@7: the object is invalid: spec.x: is wrong";
            assert_eq!(condition_lines(&status.ancestors[0].conditions), [why]);
        }
        other => panic!("{other:?}"),
    }
    let retract = || Change::Retract(ReportKey::Refused(key.clone()));
    let elsewhere = json!({"BackendTLSPolicy": "p", "targetRefs": [{"group": "", "kind": "Service", "name": "other"}],
        "validation": {"hostname": "app.test", "wellKnownCACertificates": "System"}});
    let fixed = || Change::Put(objects(&elsewhere).unwrap().remove(0));
    apply_and_expect(vec![retract(), fixed()], "app:80 1");
    apply_and_expect(
        vec![Change::Remove(key.clone()), rejection("BackendTLSPolicy/p", &targets)],
        "500 backend_guarded 1",
    );
    apply_and_expect(vec![retract()], "app:80 1");
}

#[test]
fn classes_of_other_controllers_are_ignored() {
    let other = json!({"GatewayClass": "other", "controllerName": "example.com/other"});
    let gateway = json!({"Gateway": "gw", "gatewayClassName": "other",
        "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]});
    let resolved = resolve(&store(&[other, gateway]), &engine());
    let with_status: Vec<String> = resolved.statuses.keys().map(ToString::to_string).collect();
    assert_eq!(with_status, ["GatewayClass/portcullis"]);
    assert!(resolved.model.ports.is_empty());
}

/// A namespaced Backend or a hand-written slice must not expose what only this machine can reach.
#[test]
fn loopback_and_link_local_backends_are_dropped_unless_allowed() {
    let ip = |address: &str| json!({"ip": {"address": address, "port": 80}});
    let backend = json!({"Backend": "mixed", "endpoints":
        [ip("10.0.0.9"), ip("127.0.0.1"), ip("127.0.0.2"), ip("169.254.169.254"), {"unix": {"path": "/run/x.sock"}}]});
    let all_blocked =
        json!({"Backend": "doors", "endpoints": [ip("127.0.0.1"), {"unix": {"path": "/run/x.sock"}}]});
    let refs = ["mixed", "doors"]
        .map(|name| json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": name}));
    let route = json!({"HTTPRoute": "r", "parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": refs}]});
    let gateway = json!({"Gateway": "gw", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]});
    let resolved = resolve(&store(&[backend, all_blocked, gateway, route]), &engine());
    let origin = Origin { kind: "Backend".into(), namespace: "default".into(), name: "mixed".into() };
    let endpoints = &resolved
        .model
        .endpoints
        .get(&EndpointsKey { origin, port: 0, transport: Transport::Tcp })
        .unwrap()
        .endpoints;
    let remaining: Vec<String> = endpoints.iter().map(|endpoint| format!("{:?}", endpoint.address)).collect();
    assert_eq!(remaining, ["Socket(10.0.0.9:80)", "Socket(127.0.0.2:80)"]);
    let key = |name: &str| ObjectKey::new(Kind::Backend, "default", name);
    let codes = |name| {
        let found = resolved.diagnostics[&key(name)].iter();
        found.map(|found| (found.rule.code, found.path.to_string())).collect::<Vec<_>>()
    };
    let at = |index: usize| ("PC0511", format!("spec.endpoints[{index}]"));
    assert_eq!(codes("doors"), [at(0), at(1)]);
    assert_eq!(
        codes("mixed").into_iter().filter(|(code, _)| *code == "PC0511").collect::<Vec<_>>(),
        [at(1), at(3), at(4)]
    );
    match &*resolved.statuses[&key_of("HTTPRoute/r").unwrap()] {
        Status::Route(status) => {
            let refs = &status.parents[0].conditions[1];
            assert_eq!(
                (refs.reason.as_str(), &*refs.message),
                ("UnsupportedValue", "Backend default/doors has only blocked addresses")
            );
        }
        other => panic!("{other:?}"),
    }
}

/// Each outcome lists the endpoints, then the diagnostics: PC0511 is a blocked address, and PC0523 an FQDN slice that
/// an L4 route cannot use on Envoy.
#[test]
fn an_fqdn_slice_is_used_only_where_its_addresses_are_checked_or_none_is_blocked() {
    let rules = json!([{"backendRefs": [{"name": "a", "port": 80}]}]);
    let outcome = |protocol: &str, engine: &Engine| {
        let store = store(&[
            json!({"Gateway": "web", "listeners": [{"name": "a", "port": 80, "protocol": protocol}]}),
            json!({format!("{protocol}Route"): "r", "parentRefs": [{"name": "web"}], "rules": rules}),
            json!({"Service": "a", "ports": [{"port": 80}]}),
            json!({"EndpointSlice": "a", "labels": {"kubernetes.io/service-name": "a"}, "addressType": "FQDN",
                "ports": [{"port": 8080}], "endpoints": [{"addresses": ["a.shop.svc", "b.test.", "127.0.0.1"]}]}),
        ]);
        let resolved = resolve(&store, engine);
        let endpoints = resolved.model.endpoints.values().flat_map(|all| &all.endpoints);
        let addresses: Vec<String> = endpoints.map(|endpoint| endpoint.address.to_string()).collect();
        let diagnostics = resolved.diagnostics.values().flat_map(|all| all.iter());
        let mut codes: Vec<&str> = diagnostics.map(|diagnostic| diagnostic.rule.code).collect();
        codes.sort_unstable();
        format!("{}; {}", addresses.join(" "), codes.join(" "))
    };
    let envoy = Engine { capabilities: portcullis_resolve::Capabilities::envoy(), ..engine() };
    for (protocol, engine) in [("HTTP", &engine()), ("TCP", &engine()), ("HTTP", &envoy)] {
        assert_eq!(outcome(protocol, engine), "a.shop.svc:8080 b.test.:8080; PC0511");
    }
    assert_eq!(outcome("TCP", &envoy), "; PC0511 PC0523");
    let unrestricted = Engine { upstreams: UpstreamScope::Anywhere, ..envoy };
    assert_eq!(outcome("TCP", &unrestricted), "127.0.0.1:8080 a.shop.svc:8080 b.test.:8080; ");
}

/// Envoy's health checks would also go to the blocked addresses of a name.
#[test]
fn a_dns_name_is_health_checked_only_where_its_addresses_are_checked_or_none_is_blocked() {
    let backend = json!({"group": "gateway.networking.x-k8s.io", "kind": "XBackend", "name": "a"});
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"});
    let store = store(&[
        json!({"Gateway": "web", "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]}),
        json!({"HTTPRoute": "r", "parentRefs": [{"name": "web"}], "rules": [{"backendRefs": [backend]}]}),
        json!({"XBackend": "a", "type": "ExternalHostname", "externalHostname": {"hostname": "a.test"},
            "port": {"number": 80}}),
        json!({"BackendTrafficPolicy": "p", "targetRefs": [target],
            "healthCheck": {"active": {"type": "TCP", "tcp": {}}}}),
    ]);
    let is_checked = |engine: &Engine| {
        resolve(&store, engine).model.clusters.values().any(|cluster| cluster.policy.health_check.is_some())
    };
    let envoy = || Engine { capabilities: portcullis_resolve::Capabilities::envoy(), ..engine() };
    let unrestricted = Engine { upstreams: UpstreamScope::Anywhere, ..envoy() };
    assert_eq!([engine(), envoy(), unrestricted].each_ref().map(is_checked), [true, false, true]);
}

/// A Gateway of the GatewayClass with one name, and an Ingress of the IngressClass with another.
fn classes_named(gateway_controller: &str, ingress_controller: &str) -> Store {
    let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
    let path = json!({"path": "/", "pathType": "Prefix", "backend": backend});
    store(&[
        json!({"GatewayClass": "named", "controllerName": gateway_controller}),
        json!({"Gateway": "gw", "gatewayClassName": "named", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]}),
        json!({"IngressClass": "named", "controller": ingress_controller, "parameters": parameters}),
        json!({"Service": "app", "ports": [{"port": 80}]}),
        json!({"Ingress": "app", "ingressClassName": "named", "rules": [{"host": "a.test", "http": {"paths": [path]}}]}),
    ])
}

#[test]
fn an_installation_with_its_own_name_serves_no_class_with_a_built_in_one() {
    const OWN: &str = "example.com/internal";
    const NATIVE: &str = "portcullis.dev/gateway-controller";
    const INGRESS: &str = "portcullis.dev/ingress-controller";
    const NGINX: &str = "k8s.io/ingress-nginx";
    let named = || engine().with_own_controller_name(Some(&OWN.into()));
    let files = || Engine::native_from_files().assuming_bound();
    // The number of routes on the Gateway's listener, or `None` if the Gateway is not served.
    for (engine, gateway_controller, ingress_controller, expected) in [
        (engine(), NATIVE, INGRESS, Some(1)),
        (engine(), NATIVE, OWN, Some(0)),
        (engine(), NATIVE, NATIVE, Some(0)),
        (engine(), OWN, OWN, None),
        (named(), OWN, OWN, Some(1)),
        (named(), NATIVE, OWN, None),
        (named(), OWN, INGRESS, Some(0)),
        (named(), OWN, NGINX, Some(0)),
        (named().with_controller_names(&[NGINX.into()]), OWN, NGINX, Some(1)),
        (named().with_controller_names(&[NATIVE.into()]), NATIVE, OWN, Some(1)),
        (files(), OWN, OWN, Some(1)),
        (files(), NATIVE, OWN, Some(0)),
    ] {
        let resolver = Resolver::new(engine.clone(), &classes_named(gateway_controller, ingress_controller));
        let attached =
            match resolver.resolved().statuses.get(&key_of("Gateway/gw").unwrap()).map(|status| &**status) {
                Some(Status::Gateway(status)) => Some(status.listeners[0].attached_routes),
                _ => None,
            };
        assert_eq!(attached, expected, "{:?} {gateway_controller} {ingress_controller}", engine.source);
    }
}

#[test]
fn the_mesh_writes_statuses_under_the_installations_own_name() {
    let engine = Engine { mesh: Some(portcullis_resolve::MeshOptions::default()), ..engine() };
    let store = store(&[
        json!({"Service": "app", "clusterIP": "10.96.7.7", "ports": [{"port": 80}]}),
        json!({"HTTPRoute": "calls", "parentRefs": [{"group": "", "kind": "Service", "name": "app"}]}),
    ]);
    let resolver =
        Resolver::new(engine.with_own_controller_name(Some(&"example.com/internal".into())), &store);
    match &*resolver.resolved().statuses[&key_of("HTTPRoute/calls").unwrap()] {
        Status::Route(status) => {
            assert_eq!(status.parents[0].controller_name.as_str(), "example.com/internal");
        }
        other => panic!("{other:?}"),
    }
}
