//! Random policies, and objects that admission rejects, in the short form of `tests/cases/README.md`.
//!
//! `picks.of` and `picks.value` choose one option from a list. `picks.chance(n)` is true one time in `n`.

use serde_json::{Value, json};

use super::{Picks, gateways, routes};

const GROUP: &str = "gateway.networking.k8s.io";

pub(super) fn client_traffic(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let validation = json!({"caCertificateRefs": [{"kind": "ConfigMap", "name": "ca"}]});
    let mut policy = picks.value(json!([
        {"tls": {"minVersion": "1.3"}},
        {"tls": {"clientValidation": validation}},
        {"http3": {}, "tcpKeepalive": {}},
        {"proxyProtocol": {"optional": true}},
        {"http1": {"http10": {"useDefaultHost": true}}},
        {"healthCheck": {"path": "/up"}},
    ]));
    policy["ClientTrafficPolicy"] = json!(name);
    policy["targetRefs"] = picks.value(json!([
        [{"group": GROUP, "kind": "Gateway", "name": "gw"}],
        [{"group": GROUP, "kind": "Gateway", "name": "gw", "sectionName": "l0"}],
        [{"group": GROUP, "kind": "ListenerSet", "name": "a"}],
        [{"group": GROUP, "kind": "ListenerSet", "name": "b"}],
    ]));
    policy
}

pub(super) fn telemetry(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let collector = picks.value(json!([
        {"name": "app", "port": 81}, {"name": "app", "port": 81}, {"name": "missing", "port": 81},
        {"name": "app", "namespace": "other", "port": 81},
    ]));
    let rate = json!({"numerator": picks.of(&[5, 50])});
    let enabled = json!({"mode": "Enabled", "provider": {"backendRef": collector}, "samplingRate": rate});
    let tracing = picks.value(json!([enabled, enabled, {"mode": "Disabled"}]));
    let target = json!({"group": GROUP, "kind": "Gateway", "name": picks.of(&["gw", "gw", "gx"])});
    json!({"XTelemetryPolicy": name, "targetRefs": [target], "tracing": tracing})
}

pub(super) fn envoy_patch(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let target = json!({"group": GROUP, "kind": "Gateway", "name": picks.of(&["gw", "gx"])});
    let operation = json!({"op": "add", "path": "/upgrade_configs/-", "value": {"upgrade_type": "derp"}});
    let patch = json!({"type": "type.googleapis.com/envoy.config.listener.v3.Listener", "name": "l", "operation": operation});
    let patches = picks.value(json!([[], [patch]]));
    json!({"EnvoyPatchPolicy": name, "type": "JSONPatch", "targetRef": target, "jsonPatches": patches})
}

/// A BackendTrafficPolicy on a Gateway, a ListenerSet or their listeners.
pub(super) fn on_listeners(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let targets = [("Gateway", "gw"), ("ListenerSet", "a"), ("Gateway", "gx")];
    backend_traffic(name, &targets, "l0", picks)
}

/// A BackendTrafficPolicy on routes or their rules.
pub(super) fn on_routes(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let targets = [
        ("HTTPRoute", "r"),
        ("HTTPRoute", "s"),
        ("GRPCRoute", "g"),
        ("TCPRoute", "t"),
        ("TLSRoute", "n"),
        ("UDPRoute", "u"),
    ];
    let mut policy = backend_traffic(name, &targets, "first", picks);
    if picks.chance(2) {
        policy["mergeType"] = picks.value(json!(["StrategicMerge", "JSONMerge"]));
    }
    policy
}

fn backend_traffic(name: &str, targets: &[(&str, &str)], section: &str, picks: &mut Picks<'_>) -> Value {
    let limit = json!({"rules": [{"limit": {"requests": 1, "unit": "Second"}}]});
    let page = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "ca"}});
    let mut policy = picks.value(json!([
        {"retry": {}, "timeout": {"tcp": {"connectTimeout": "1s"}}},
        {"circuitBreaker": {}, "rateLimit": {"local": limit}},
        {"healthCheck": {"active": {"type": "HTTP", "http": {"path": "/"}}}, "routingType": "Service"},
        {"loadBalancer": {"type": "ConsistentHash", "consistentHash": {"type": "SourceIP", "tableSize": 7}}},
        {"compression": [{"type": "Gzip"}], "telemetry": {"metrics": {"routeStatName": "%ROUTE_NAME%"}}},
        {"responseOverride": [{"match": {"statusCodes": [{"value": 404}]}, "response": {"body": page}}]},
        {"rateLimit": {"global": limit}},
        {"rejected": "alone", "rerty": {}},
    ]));
    policy["BackendTrafficPolicy"] = json!(name);
    with_targets(policy, targets, section, picks)
}

/// The policy on the first of these targets, on a section of it, on all of them, or on all objects of one's kind.
pub(super) fn with_targets(
    mut policy: Value,
    targets: &[(&str, &str)],
    section: &str,
    picks: &mut Picks<'_>,
) -> Value {
    let target = |(kind, name): &(&str, &str)| json!({"group": GROUP, "kind": kind, "name": name});
    match *picks.of(&["first", "first", "all", "section", "selector"]) {
        "first" => policy["targetRefs"] = json!([target(&targets[0])]),
        "all" => policy["targetRefs"] = targets.iter().map(target).collect(),
        "section" => {
            policy["targetRefs"] = json!([target(&targets[0])]);
            policy["targetRefs"][0]["sectionName"] = json!(picks.of(&[section, section, "missing"]));
        }
        _ => {
            let kind = picks.of(targets).0;
            policy["targetSelectors"] = json!([{"kind": kind, "namespaces": {"from": "All"}}]);
            if kind == "Gateway" {
                // An invalid selector selects all objects too.
                policy["targetSelectors"][0]["matchExpressions"] = json!([{"key": "a", "operator": "In"}]);
            }
        }
    }
    policy
}

pub(super) fn rejected_route(name: &'static str, picks: &mut Picks<'_>) -> Value {
    rejected(routes::http_route(name, picks))
}

pub(super) fn rejected_set(name: &'static str, picks: &mut Picks<'_>) -> Value {
    rejected(gateways::listener_set(name, picks))
}

fn rejected(mut object: Value) -> Value {
    object["rejected"] = json!("alone");
    object["filters"] = json!([]);
    object
}
