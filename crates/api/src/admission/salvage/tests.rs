//! Tests of what is recovered from rejected routes and policies.

use serde_json::{Value, json};

use super::*;

fn key(kind: Kind) -> ObjectKey {
    ObjectKey::new(kind, "default", "x")
}

/// The salvaged spec of an HTTPRoute.
fn route(spec: &Value) -> Value {
    let Some(Object::HttpRoute(route)) = salvage(&key(Kind::HttpRoute), &json!({"spec": spec})) else {
        panic!("{spec} is not salvaged");
    };
    serde_json::to_value(&route.spec).unwrap()
}

#[test]
fn a_path_is_read_as_far_as_it_is_valid() {
    // The match as written, the path that is salvaged, and whether nothing was dropped.
    for (written, expected_path, is_complete) in [
        (json!({"path": {"value": "/admin"}}), "PathPrefix /admin", true),
        (json!({"path": {"type": "exact", "valu": "admin"}}), "Exact /admin", true),
        (json!({"path": "/admin"}), "PathPrefix /admin", true),
        (json!("/admin"), "PathPrefix /admin", true),
        (json!({"path": {"type": "Prefix", "value": "/admin"}}), "PathPrefix /admin", false),
        (json!({"path": {"value": "/admin//users?x"}}), "PathPrefix /admin/users", false),
        (json!({"path": {"value": "/admin/../x"}}), "PathPrefix /admin", false),
        (json!({"path": {"value": "/admin"}, "headers": [{"name": "a"}]}), "PathPrefix /admin", false),
        (json!(7), "PathPrefix /", false),
    ] {
        let spec = route(&json!({"rules": [{"matches": [written]}]}));
        let found = &spec["rules"][0]["matches"][0];
        let text = |name: &str| found["path"][name].as_str().unwrap().to_owned();
        // A dropped condition leaves a placeholder header match.
        let found = (format!("{} {}", text("type"), text("value")), found.get("headers").is_none());
        assert_eq!(found, (expected_path.to_owned(), is_complete), "{written}");
    }
}

#[test]
fn a_route_keeps_no_backend_and_gains_no_host() {
    let parents = json!({"name": "web", "port": "80"});
    let rule = json!({"filter": {"type": "ExternalAuth"}, "backendRefs": [{"name": "app", "port": 80}]});
    let spec =
        route(&json!({"parentRef": parents, "hostnames": ["https://A.test:443/", "_"], "rules": [rule]}));
    let parent = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web", "port": 80});
    let root = json!({"path": {"type": "PathPrefix", "value": "/"}});
    let rule = json!({"matches": [root], "filters": [{"type": "ExtensionRef"}]});
    assert_eq!(spec, json!({"parentRefs": [parent], "hostnames": ["a.test"], "rules": [rule]}));
    assert_eq!(route(&json!({"parentRefs": [parents], "hostnames": ["${HOST}"]})).get("parentRefs"), None);
}

#[test]
fn a_policy_keeps_the_targets_that_can_be_read() {
    let targets = |kind, spec: Value| -> Vec<String> {
        let found = salvage_targets(&key(kind), &json!({"spec": spec}));
        found
            .iter()
            .map(|(target, section)| format!("{target} {}", section.as_deref().unwrap_or("-")))
            .collect()
    };
    let admin = json!({"kind": "HTTPRout", "name": "admin", "sectionName": "Not valid"});
    assert_eq!(targets(Kind::SecurityPolicy, json!({"targetRefz": admin})), ["HTTPRoute/default/admin -"]);
    assert_eq!(
        targets(Kind::BackendTlsPolicy, json!({"targetRef": {"name": "app", "sectionName": "https"}})),
        ["Service", "Backend", "XBackend", "InferencePool"].map(|kind| format!("{kind}/default/app https"))
    );
    assert_eq!(targets(Kind::SecurityPolicy, json!({"targetRefs": [{"kind": "Gateway"}]})), [""; 0]);
}

#[test]
fn a_traffic_policy_keeps_its_targets_and_no_settings() {
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
    let written = json!({"spec": {"targetRefs": [target], "timeout": {"http": 5}}});
    for kind in [Kind::BackendTrafficPolicy, Kind::ClientTrafficPolicy] {
        let spec = match salvage(&key(kind), &written) {
            Some(Object::BackendTrafficPolicy(policy)) => json!(policy.spec),
            Some(Object::ClientTrafficPolicy(policy)) => json!(policy.spec),
            other => panic!("{kind} is salvaged as {other:?}"),
        };
        assert_eq!(spec, json!({"targetRefs": [target]}), "{kind}");
    }
}

#[test]
fn a_document_without_a_valid_key_gets_one_of_the_kind_that_was_meant() {
    let (gateway_api, envoy) = ("gateway.networking.k8s.io/v1", "gateway.envoyproxy.io/v1alpha1");
    let routing = json!({"parentRefs": [], "rules": []});
    for (api_version, kind, name, spec, expected) in [
        (json!(gateway_api), json!("HTTPRoute"), "a", &routing, None),
        (json!(gateway_api), json!("HTTPRoute"), "A_", &routing, Some("HTTPRoute/default/unnamed")),
        (json!(gateway_api), json!("HttpRout"), "a", &routing, Some("HTTPRoute/default/a")),
        (json!(gateway_api), json!(null), "a", &routing, Some("HTTPRoute/default/a")),
        (json!(null), json!("SecurityPolicy"), "a", &json!({}), Some("SecurityPolicy/default/a")),
        (json!(envoy), json!(null), "a", &json!({"jwt": {}}), Some("SecurityPolicy/default/a")),
        (json!(envoy), json!("SecurityPolicies"), "a", &json!({}), Some("SecurityPolicy/default/a")),
        (json!(null), json!("Secret"), "a", &json!({}), None),
    ] {
        let written =
            json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec});
        let key = substitute_key(&written).map(|key| key.to_string());
        let stem = key.as_deref().map(|key| key.split_once("-rejected-").unwrap().0);
        assert_eq!(stem, expected, "{written}");
    }
}
