//! Watches of different kinds are not ordered, but changes must still be delivered in dependency order.

use crate::fake::FakeApiServer;
use crate::objects::{class, gateway, namespace, route, secret, service, slice};
use crate::watcher::{Watcher, key};
use portcullis_api::{Kind, Object};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

async fn with_gateway() -> (FakeApiServer, Watcher) {
    let fake = FakeApiServer::new();
    fake.put(namespace("default"));
    fake.put(class());
    fake.put(gateway("web", 80, &[]));
    let watcher = Watcher::synced(&fake).await;
    (fake, watcher)
}

#[tokio::test(start_paused = true)]
async fn a_route_comes_no_earlier_than_its_service_and_endpoints() {
    let (fake, mut watcher) = with_gateway().await;
    fake.state().paused_watches.extend(["services".to_owned(), "endpointslices".to_owned()]);
    fake.put(service("a"));
    fake.put(slice("a"));
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    let changes = ["Service/default/a", "EndpointSlice/default/a-1", "HTTPRoute/default/r"];
    let mut delivered = watcher.changes.clone();
    assert_eq!(delivered.pop().as_deref(), Some(changes[2]));
    delivered.sort();
    assert_eq!(delivered, ["EndpointSlice/default/a-1", "Service/default/a"]);
}

#[tokio::test(start_paused = true)]
async fn references_are_read_transitively() {
    let fake = FakeApiServer::new();
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.extend(["gateways", "gatewayclasses", "namespaces"].map(str::to_owned));
    fake.put(namespace("default"));
    fake.put(class());
    fake.put(gateway("web", 80, &[]));
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    assert!(watcher.has(&key(Kind::Gateway, "web")));
    assert!(watcher.has(&key(Kind::GatewayClass, "portcullis")));
    assert!(watcher.has(&key(Kind::Namespace, "default")));
}

#[tokio::test(start_paused = true)]
async fn a_dangling_reference_waits_only_for_the_read() {
    let (fake, mut watcher) = with_gateway().await;
    let start = Instant::now();
    fake.put(route("r", "missing"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    assert!(start.elapsed() < Duration::from_millis(5), "{:?}", start.elapsed());
    // Another version with the same reference triggers no read.
    fake.state().requests.clear();
    let mut labelled = route("r", "missing");
    labelled["metadata"]["labels"] = json!({"a": "b"});
    fake.put(labelled);
    watcher.changes.clear();
    watcher.until(|watcher| !watcher.changes.is_empty()).await;
    assert_eq!(fake.state().requests, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn a_route_is_deferred_for_at_most_half_a_second_and_blocks_no_other() {
    let (fake, mut watcher) = with_gateway().await;
    fake.put(service("a"));
    fake.put(slice("a"));
    watcher.until(|watcher| watcher.has(&key(Kind::EndpointSlice, "a-1"))).await;
    fake.state().slow.insert("/api/v1/namespaces/default/services/b".to_owned());
    let start = Instant::now();
    fake.put(route("held", "b"));
    fake.put(route("free", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "free"))).await;
    assert!(!watcher.has(&key(Kind::HttpRoute, "held")));
    // A newer version replaces the deferred one.
    let mut newer = route("held", "b");
    newer["spec"]["hostnames"] = json!(["newer.example"]);
    fake.put(newer);
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "held"))).await;
    assert_eq!(start.elapsed().as_millis(), 500);
    let Some(Object::HttpRoute(deferred)) = watcher.store.get(&key(Kind::HttpRoute, "held")) else {
        panic!()
    };
    assert_eq!(deferred.spec.hostnames.len(), 1);
    assert_eq!(watcher.changes.iter().filter(|change| *change == "HTTPRoute/default/held").count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_read_result_is_not_overwritten_by_older_events() {
    let (fake, mut watcher) = with_gateway().await;
    fake.state().paused_watches.insert("services".to_owned());
    let mut old = service("a");
    old["metadata"]["labels"] = json!({"age": "old"});
    fake.put(old);
    let mut new = service("a");
    new["metadata"]["labels"] = json!({"age": "new"});
    fake.put(new);
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    watcher.changes.clear();
    fake.resume_watch("services");
    watcher.until_quiet_for(Duration::from_secs(1)).await;
    assert_eq!(watcher.changes, Vec::<String>::new(), "the late events change nothing");
    let labels = watcher.store.get(&key(Kind::Service, "a")).unwrap().metadata().labels.clone().unwrap();
    assert_eq!(labels["age"], "new");
}

#[tokio::test(start_paused = true)]
async fn a_route_to_another_namespace_waits_for_the_grants_there() {
    let (fake, mut watcher) = with_gateway().await;
    fake.state().paused_watches.insert("referencegrants".to_owned());
    fake.put(json!({"apiVersion": "gateway.networking.k8s.io/v1beta1", "kind": "ReferenceGrant",
        "metadata": {"name": "g", "namespace": "other"},
        "spec": {"from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": "default"}],
            "to": [{"group": "", "kind": "Service"}]}}));
    let mut cross_namespace = route("r", "a");
    cross_namespace["spec"]["rules"][0]["backendRefs"][0]["namespace"] = json!("other");
    fake.put(cross_namespace);
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    assert_eq!(watcher.store.list(Kind::ReferenceGrant).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_service_deletion_comes_after_the_route_update_that_drops_it() {
    let (fake, mut watcher) = with_gateway().await;
    for name in ["a", "b"] {
        fake.put(service(name));
        fake.put(slice(name));
    }
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    watcher.changes.clear();
    fake.state().paused_watches.insert("httproutes".to_owned());
    fake.put(route("r", "b"));
    fake.delete(&service("a"));
    watcher.until(|watcher| !watcher.has(&key(Kind::Service, "a"))).await;
    assert_eq!(watcher.changes, ["HTTPRoute/default/r", "-Service/default/a"]);

    // A route that still refers to it delays the deletion only until the route has been read again.
    let start = Instant::now();
    fake.delete(&service("b"));
    watcher.until(|watcher| !watcher.has(&key(Kind::Service, "b"))).await;
    assert!(start.elapsed() < Duration::from_millis(5), "{:?}", start.elapsed());

    // A route that cannot be read delays it by at most half a second.
    fake.put(service("b"));
    watcher.until(|watcher| watcher.has(&key(Kind::Service, "b"))).await;
    fake.state().slow.insert("/apis/gateway.networking.k8s.io/v1/namespaces/default/httproutes/r".to_owned());
    let start = Instant::now();
    fake.delete(&service("b"));
    watcher.until(|watcher| !watcher.has(&key(Kind::Service, "b"))).await;
    assert_eq!(start.elapsed().as_millis(), 500);
}

/// Otherwise the route would be served unprotected until the late watch catches up.
#[tokio::test(start_paused = true)]
async fn a_new_route_comes_no_earlier_than_a_policy_that_was_created_before_it() {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", "securitypolicies", &["v1alpha1"]);
    fake.put(namespace("default"));
    fake.put(class());
    fake.put(gateway("web", 80, &[]));
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.insert("securitypolicies".to_owned());
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"});
    fake.put(json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "SecurityPolicy",
        "metadata": {"name": "p", "namespace": "default"}, "spec": {"targetRefs": [target]}}));
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    assert_eq!(
        watcher.changes,
        ["SecurityPolicy/default/p", "-Ancestors(SecurityPolicy/default/p)", "HTTPRoute/default/r"]
    );
}

/// The policy waits for its CA; meanwhile the route would reach the new Service in plaintext.
#[tokio::test(start_paused = true)]
async fn a_route_comes_no_earlier_than_the_tls_policy_of_its_new_service() {
    let fake = FakeApiServer::new();
    fake.serve("gateway.networking.k8s.io", "backendtlspolicies", &["v1"]);
    fake.put(namespace("default"));
    fake.put(class());
    fake.put(gateway("web", 80, &[]));
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.extend(["services", "backendtlspolicies"].map(str::to_owned));
    let authorities = json!([{"group": "", "kind": "ConfigMap", "name": "ca"}]);
    fake.put(json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "BackendTLSPolicy",
        "metadata": {"name": "p", "namespace": "default"},
        "spec": {"targetRefs": [{"group": "", "kind": "Service", "name": "a"}],
            "validation": {"hostname": "a.test", "caCertificateRefs": authorities}}}));
    fake.put(service("a"));
    fake.put(route("r", "a"));
    watcher.until(|watcher| watcher.has(&key(Kind::HttpRoute, "r"))).await;
    assert_eq!(
        watcher.changes,
        [
            "Service/default/a",
            "BackendTLSPolicy/default/p",
            "-Ancestors(BackendTLSPolicy/default/p)",
            "HTTPRoute/default/r"
        ]
    );
}

/// The policy waits for its CA; meanwhile the Gateway would accept clients without a certificate.
#[tokio::test(start_paused = true)]
async fn a_new_gateway_comes_no_earlier_than_its_client_policy_and_that_policys_ca() {
    let fake = FakeApiServer::new();
    fake.serve("gateway.envoyproxy.io", "clienttrafficpolicies", &["v1alpha1"]);
    fake.put(class());
    let mut watcher = Watcher::synced(&fake).await;
    fake.state().paused_watches.insert("clienttrafficpolicies".to_owned());
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
    fake.put(secret("ca", "b25l"));
    fake.put(json!({"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "ClientTrafficPolicy",
        "metadata": {"name": "p", "namespace": "default"},
        "spec": {"targetRefs": [target], "tls": {"clientValidation": {"caCertificateRefs": [{"name": "ca"}]}}}}));
    fake.put(gateway("web", 80, &[]));
    watcher.until(|watcher| watcher.has(&key(Kind::Gateway, "web"))).await;
    assert_eq!(
        watcher.changes,
        [
            "Secret/default/ca",
            "ClientTrafficPolicy/default/p",
            "-Ancestors(ClientTrafficPolicy/default/p)",
            "Gateway/default/web"
        ]
    );
}
