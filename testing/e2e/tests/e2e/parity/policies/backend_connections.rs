//! Policies that target a backend, Backends that stand for a Service, and HTTP/1 settings towards backends.

use portcullis_e2e::{TestCa, manifests};
use portcullis_testkit::wait_for;

use super::{TO_SERVICE_B, TwoEndpoints, backend_policy, health_check, named_route, select_route};
use crate::parity::{ENGINES, Engines, backend, ca_config_map};

/// A Backend for the port 80 of a Service.
fn backend_of(name: &str, service: &str, settings: &str) -> String {
    format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: {name}}}\n\
         spec: {{type: KubernetesService, kubernetesService: {{name: {service}, port: 80}}, {settings}}}\n"
    )
}

fn to_backend(name: &str) -> String {
    format!("backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: {name}}}]")
}

#[test]
fn a_services_policy_applies_unless_the_route_has_cluster_settings() {
    let endpoints = TwoEndpoints::start();
    endpoints.set_second_healthy(false);
    let of_service =
        backend_policy("Service", "b", &format!("mergeType: JSONMerge, {}", health_check("100ms", 1)));
    let round_robin = "loadBalancer: {type: RoundRobin}";
    let manifests = [
        endpoints.manifests,
        of_service.replace("gateway.networking.k8s.io", "''"),
        named_route("plain", TO_SERVICE_B),
        named_route("timed", TO_SERVICE_B),
        backend_policy("HTTPRoute", "timed", "timeout: {http: {requestTimeout: 30s}}"),
        named_route("own", TO_SERVICE_B),
        backend_policy("HTTPRoute", "own", round_robin),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    for engine in ENGINES {
        for (route, expected) in [("plain", &["one"][..]), ("timed", &["one"]), ("own", &["one", "two"])] {
            let bodies = || engines.bodies(engine, &select_route(route));
            wait_for(&format!("{engine} uses {expected:?} for {route}"), || bodies() == expected);
        }
    }
}

/// The backend closes connections that have negotiated HTTP/2.
#[test]
fn a_backend_adds_tls_to_a_service_and_http1_settings_keep_it_from_http2() {
    let ca = TestCa::default();
    let tls = "tls: {sni: a.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}";
    let manifests = [
        ca_config_map(&ca),
        manifests::service("b", backend::over_tls(&ca)),
        backend_of("secure", "b", tls),
        named_route("negotiated", &to_backend("secure")),
        named_route("forced", &to_backend("secure")),
        backend_policy("HTTPRoute", "forced", "http1: {}"),
    ];
    let Some(engines) = Engines::with_policies(&manifests.concat()) else { return };
    for engine in ENGINES {
        let succeeds = |route| engines.request(engine, "GET /", &select_route(route)).status == 200;
        assert_eq!(["forced", "negotiated"].map(succeeds), [true, false], "{engine}");
    }
}

#[test]
fn a_backends_header_names_can_keep_their_case() {
    let port = super::spawn_backend(|_| super::response(200, "X-miXed: a\r\n", ""));
    let policy = backend_policy("HTTPRoute", "r", "http1: {preserveHeaderCase: true}");
    let manifests = manifests::service("b", port) + &policy;
    let Some(engines) = Engines::with_rules(&format!("{{{TO_SERVICE_B}}}"), &manifests) else { return };
    for engine in ENGINES {
        let response = engines.send(engine, "GET /", "connection: close\r\n").rest().unwrap();
        let response = String::from_utf8(response).unwrap();
        assert!(response.contains("\r\nX-miXed: a\r\n"), "{engine}: {response}");
    }
}
