//! Random Envoy Gateway policies, and objects that admission rejects, in the short form of `tests/cases/README.md`.
//!
//! `picks.of` and `picks.value` choose one option from a list. `picks.chance(n)` is true one time in `n`.

use serde_json::{Value, json};

use super::{Picks, gateways, routes};

const GROUP: &str = "gateway.networking.k8s.io";

pub(super) fn security(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let target = |kind: &str, name: &str| json!({"group": GROUP, "kind": kind, "name": name});
    let mut targets = [
        target("HTTPRoute", "r"),
        target("HTTPRoute", "s"),
        target("Gateway", "gw"),
        target("ListenerSet", "a"),
        target("TCPRoute", "t"),
    ];
    if picks.chance(3) {
        targets.iter_mut().for_each(|target| target["sectionName"] = json!("web"));
    }
    let mut policy = json!({"SecurityPolicy": name, "targetRefs": [picks.of(&targets)], "jwt": {}});
    if picks.chance(3) {
        let (kind, from) = (picks.of(&["HTTPRoute", "Gateway"]), picks.of(&["Same", "All"]));
        policy["targetSelectors"] = json!([{"kind": kind, "namespaces": {"from": from}}]);
    }
    if picks.chance(4) {
        policy["rejected"] = json!(picks.of(&["alone", "beside its last good version"]));
        policy["jtw"] = json!({});
    }
    policy
}

pub(super) fn client_traffic(name: &'static str, picks: &mut Picks<'_>) -> Value {
    let tls = picks.value(json!([{"minVersion": "1.2"}, {"minVersion": "1.3"}, {"clientValidation": {}}]));
    json!({"ClientTrafficPolicy": name, "targetRefs": [{"group": GROUP, "kind": "Gateway", "name": "gw"}], "tls": tls})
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
