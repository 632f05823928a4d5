//! Edits of several objects at once, for combinations that single edits rarely reach. Each is a step of a case (see
//! `tests/cases/README.md`).

use serde_json::{Value, json};

use super::{Picks, others};

fn parameters(name: &str) -> Value {
    json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": name})
}

/// An EnvoyProxy, and the default class with it as its parameters.
pub(super) fn proxy_of_class(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let mut class = json!({"GatewayClass": "portcullis", "parametersRef": parameters(name)});
    class["parametersRef"]["namespace"] = json!("default");
    json!({"given": [others::envoy_proxy(name, picks), class]})
}

/// An EnvoyProxy, and a Gateway with it as its parameters.
pub(super) fn proxy_of_gateway(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let listeners = json!([{"name": "l0", "port": 8081, "protocol": "HTTP"}]);
    let gateway = json!({"Gateway": "gx", "listeners": listeners, "infrastructure": {"parametersRef": parameters(name)}});
    json!({"given": [others::envoy_proxy(name, picks), gateway]})
}

/// A BackendTLSPolicy on the Service `app`, and other controllers' entries in its status.
pub(super) fn policy_with_full_status(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let policy = json!({
        "BackendTLSPolicy": name,
        "targetRefs": [{"group": "", "kind": "Service", "name": "app"}],
        "validation": {"hostname": "app.test", "wellKnownCACertificates": "System"},
    });
    json!({"given": [policy], "reports": others::ancestors(name, picks)})
}

/// Two ListenerSets on a port of their own, and a ClientTrafficPolicy on the first.
pub(super) fn sets_on_one_port(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let set = |name: &str, created: &str| {
        let listener =
            json!({"name": "l0", "port": 8082, "protocol": "HTTP", "hostname": format!("{name}.test")});
        json!({"ListenerSet": name, "created": created, "parentRef": {"name": "gw"}, "listeners": [listener]})
    };
    let mut policy = picks.value(json!([{"proxyProtocol": {}}, {"healthCheck": {"path": "/up"}}]));
    policy["ClientTrafficPolicy"] = json!(name);
    policy["created"] = json!(picks.of(&["2026-01-02", "2026-01-02", "2026-01-04"]));
    policy["targetRefs"] =
        json!([{"group": "gateway.networking.k8s.io", "kind": "ListenerSet", "name": "a"}]);
    let created = picks.of(&["2026-01-03", "2026-01-03", "2026-01-02", "2026-01-01"]);
    json!({"given": [set("a", "2026-01-02"), set("b", created), policy]})
}

/// A Gateway that asks for an automatic certificate, and the state of its order.
pub(super) fn automatic_certificate(_: &'static str, picks: &mut Picks<'_>) -> Value {
    let challenge = *picks.of(&["http-01", "tls-alpn-01"]);
    let options = json!({"portcullis.dev/acmeDirectory": "https://ca.test/", "portcullis.dev/acmeChallenge": challenge});
    let hostname = picks.of(&["a.test", "a.test", "a.test", "*.a.test", "new.test"]);
    let listeners = json!([
        {"name": "l0", "port": 80, "protocol": "HTTP", "hostname": picks.of(&["*.test", "*.test", "b.test"])},
        {"name": "l1", "port": 443, "protocol": "HTTPS", "hostname": hostname, "tls": {"options": options}},
    ]);
    let state = json!({
        "issued": picks.chance(2), "validating": picks.chance(2), "error": picks.value(json!([null, "refused"])),
    });
    let reports = json!({
        format!("acme a.test {challenge}"): state, "http-01 challenges": picks.value(json!([[], ["a.test"]])),
    });
    json!({"given": [{"Gateway": "gw", "listeners": listeners}], "reports": reports})
}
