//! A random InferencePool with its Pods, its picker and a route to it, in the short form of `tests/cases/README.md`.

use serde_json::{Value, json};

use super::Picks;
use super::extensions::external;
use super::gateways::without_nulls;

fn reference() -> Value {
    json!({"group": "inference.networking.k8s.io", "kind": "InferencePool", "name": "pool"})
}

pub(super) fn pool(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let port = json!({"number": 9002});
    without_nulls(json!({
        "InferencePool": name,
        "selector": {"matchLabels": picks.value(json!([{"app": "a"}, {"app": "a", "tier": "gpu"}, {"tier": "gpu"}]))},
        "targetPorts": picks.value(json!([[{"number": 8000}], [{"number": 8000}, {"number": 8001}]])),
        "appProtocol": picks.of(&["http", "kubernetes.io/h2c"]),
        "endpointPickerRef": picks.value(json!([
            {"name": "pool-picker", "port": port},
            {"name": "pool-picker", "port": port, "failureMode": "FailOpen"},
            {"name": "pool-picker", "kind": "Other"},
            null,
        ])),
    }))
}

pub(super) fn pod(name: &'static str, picks: &mut Picks<'_>) -> Value {
    without_nulls(json!({
        "Pod": name,
        "labels": picks.value(json!([{"app": "a"}, {"app": "a", "tier": "gpu"}, {"app": "b", "tier": "gpu"}])),
        "podIP": picks.value(json!(["10.3.0.1", "10.3.0.2", "10.3.0.3", "127.0.0.1", null])),
        "conditions": picks.value(json!([null, null, [{"type": "Ready", "status": "False"}]])),
        "deleted": picks.value(json!([null, null, "2026-01-01T00:00:00Z"])),
    }))
}

pub(super) fn picker(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let port = picks.value(
        json!([9002, {"name": "grpc-ext-proc", "port": 9002, "appProtocol": "kubernetes.io/h2c"}, 9003]),
    );
    json!({"Service": name, "ports": [port], "endpoints": ["10.3.0.9:9002"]})
}

pub(super) fn tls_policy(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let target = picks.value(json!([{"group": "", "kind": "Service", "name": "pool-picker"}, reference()]));
    let validation = picks.value(json!([
        {"hostname": "a.test", "wellKnownCACertificates": "System"},
        {"hostname": "a.test", "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": "ca"}]},
    ]));
    json!({"BackendTLSPolicy": name, "targetRefs": [target], "validation": validation})
}

pub(super) fn traffic_policy(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let target = picks.value(json!([
        {"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "pool"},
        {"group": "", "kind": "Service", "name": "app"},
        {"group": "", "kind": "Service", "name": "pool-picker"},
    ]));
    let balancer = picks.value(json!([
        {"type": "RoundRobin", "endpointOverride": {"extractFrom": [{"header": "x-endpoint"}]}},
        {"type": "Random"},
    ]));
    // A policy on a Service must have it.
    let merge_type = (target["kind"] == "Service").then_some("JSONMerge");
    without_nulls(
        json!({"BackendTrafficPolicy": name, "targetRefs": [target], "mergeType": merge_type, "loadBalancer": balancer}),
    )
}

pub(super) fn route(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let backends = picks.value(
        json!([[reference()], [reference(), {"name": "app", "port": 80}], [reference(), external("spare")]]),
    );
    let rule =
        json!({"backendRefs": backends, "sessionPersistence": picks.value(json!([null, {"cookie": {}}]))});
    json!({"HTTPRoute": name, "parentRefs": [{"name": "gw"}], "rules": [without_nulls(rule)]})
}
