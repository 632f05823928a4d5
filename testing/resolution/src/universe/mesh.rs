//! Random routes whose parent is a Service, and such Services.

use serde_json::{Value, json};

use super::Picks;

pub(super) fn service(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let ports =
        picks.value(json!([[80], [80, 5432], [80, 81], [80, 81], [{"name": "web", "port": 80}], (1..=65).collect::<Vec<_>>()]));
    let address = picks.of(&["10.96.0.1", "10.96.0.2", "10.96.0.1", "None"]);
    json!({"Service": name, "ports": ports, "clusterIP": address, "endpoints": ["10.1.0.9:80"]})
}

pub(super) fn namespace(name: &'static str, picks: &mut Picks<'_>) -> Value {
    json!({"Namespace": name, "labels": {"portcullis.dev/mesh": picks.of(&["enabled", "no"])}})
}

/// A route of any kind, with a Service that it can attach to. The name's first letter selects the kind.
pub(super) fn route(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let mut parent =
        picks.value(json!([{}, {"port": 80}, {}, {"sectionName": "web"}, {"port": 81}, {"port": 80}]));
    (parent["group"], parent["kind"]) = (json!(""), json!("Service"));
    (parent["namespace"], parent["name"]) = (json!("default"), json!("cart"));
    let parents = picks.value(json!([[parent], [parent], [parent, {"name": "gw", "namespace": "default"}]]));
    let backend = picks.value(json!([
        {"name": "app", "port": 80},
        {"name": "cart", "namespace": "default", "port": 80},
        {"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "ext", "port": 80},
    ]));
    let kind = match name.rsplit('/').next().and_then(|name| name.chars().next()) {
        Some('g') => "GRPCRoute",
        Some('t') => "TCPRoute",
        Some('u') => "UDPRoute",
        _ => "HTTPRoute",
    };
    let mut route = json!({
        kind: name, "parentRefs": parents, "rules": [{"backendRefs": [backend]}], "created": picks.of(&["2026-01-01", "2026-01-02"]),
    });
    if kind == "HTTPRoute" && picks.chance(4) {
        route["hostnames"] = json!(["cart.test"]);
    }
    let others = picks.chance(3).then(|| service("cart", picks));
    json!({"given": others.into_iter().chain([route]).collect::<Vec<_>>()})
}
