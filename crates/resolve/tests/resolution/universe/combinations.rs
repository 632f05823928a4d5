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
