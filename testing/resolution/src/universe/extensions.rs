//! Random HTTPRouteFilters, XBackends, XBackendTrafficPolicies and routes that use them, in the short form of
//! `tests/cases/README.md`.
//!
//! `picks.of` and `picks.value` choose one option from a list. `picks.chance(n)` is true one time in `n`.

use serde_json::{Value, json};

use super::Picks;
use super::gateways::without_nulls;

pub(super) fn external(name: &str) -> Value {
    json!({"group": "gateway.envoyproxy.io", "kind": "Backend", "name": name})
}

fn xbackend_ref() -> Value {
    json!({"group": "gateway.networking.x-k8s.io", "kind": "XBackend", "name": "xb"})
}

fn session(picks: &mut Picks<'_>) -> Value {
    picks.value(json!([
        null, {"cookie": {}}, {"cookie": {"path": "relative"}},
        {"type": "Header", "header": {"name": "x-session"}, "absoluteTimeout": "1h"},
    ]))
}

pub(super) fn http_route(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let reference = json!({"group": "gateway.envoyproxy.io", "kind": "HTTPRouteFilter", "name": "f"});
    let filters = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    let app = json!({"name": "app", "port": 80});
    let backends = picks.value(json!([
        [xbackend_ref()], [app, external("spare")], [external("spare")], [{"name": "app", "port": 80, "filters": filters}],
    ]));
    let rule = json!({"backendRefs": backends, "filters": picks.value(json!([null, filters])), "sessionPersistence": session(picks)});
    json!({"HTTPRoute": name, "parentRefs": [{"name": "gw"}], "rules": [without_nulls(rule)]})
}

pub(super) fn tcp_route(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let backends = picks.value(json!([[{"name": "app", "port": 80}, external("spare")], [xbackend_ref()]]));
    json!({"TCPRoute": name, "parentRefs": [{"name": "gw"}], "rules": [{"backendRefs": backends}]})
}

pub(super) fn spare_backend(name: &'static str, picks: &mut Picks<'_>) -> Value {
    picks.value(json!([
        {"Backend": name, "fallback": true, "endpoints": [{"ip": {"address": "10.2.0.2", "port": 80}, "zone": "a"}]},
        {"Backend": name, "type": "DynamicResolver", "tls": {"wellKnownCACertificates": "System"}},
    ]))
}

pub(super) fn route_filter(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let body = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": "ConfigMap", "name": "ca"}});
    let mut filter = picks.value(json!([
        {"urlRewrite": {"hostname": {"type": "Backend"}}, "matches": [{"cookies": [{"name": "a", "value": "1"}]}]},
        {"urlRewrite": {"appendXForwardedHost": false}},
        {"directResponse": {"body": body}},
        {"credentialInjection": {"header": "x-key", "credential": {"valueRef": {"name": "cert"}}}},
    ]));
    filter["HTTPRouteFilter"] = json!(name);
    filter
}

pub(super) fn xbackend(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let mut backend = picks.value(json!([
        {"type": "ExternalHostname", "externalHostname": {"hostname": "api.test"}},
        {"type": "ExternalHostname", "externalHostname": {"hostname": "192.0.2.1"}},
        {"type": "EndpointSelector", "endpointSelector": {"matchLabels": {"app": "app"}}, "sessionPersistence": {"cookie": {}}},
    ]));
    if picks.chance(3) {
        let ca = json!([{"group": "", "kind": "ConfigMap", "name": "ca"}]);
        backend["tls"] =
            json!({"mode": "ServerOnly", "validation": {"hostname": "api.test", "caCertificateRefs": ca}});
    }
    backend["XBackend"] = json!(name);
    backend["port"] = json!({"number": 8080});
    backend
}

pub(super) fn selecting_service(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let address = picks.of(&["10.1.0.8:80", "10.1.0.9:80"]);
    json!({"Service": name, "selector": {"app": picks.of(&["app", "other"])}, "ports": [80], "endpoints": [address]})
}

pub(super) fn backend_policy(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let app = json!({"group": "", "kind": "Service", "name": "app"});
    without_nulls(json!({
        "XBackendTrafficPolicy": name,
        "targetRefs": picks.value(json!([[app], [app, xbackend_ref()]])),
        "retryConstraint": picks.value(json!([null, {}])),
        "sessionPersistence": session(picks),
    }))
}
