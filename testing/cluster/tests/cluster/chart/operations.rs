//! Names, labels, optional objects, and what GitOps tools need.

use std::fs;

use portcullis_testkit::workspace;
use serde_json::{Value, json};

use super::{arguments, rendered};

/// Values that turn on every object.
const ALL_OBJECTS: &str = "
fleet: {engine: native}
mesh: {enabled: true}
ingress: {create: true}
rateLimit: {xdsPort: 18001}
podDisruptionBudget: {create: true}
podMonitor: {create: true}
prometheusRule: {create: true}
grafanaDashboard: {create: true}
networkPolicy: {create: true, rateLimitFrom: [{podSelector: {matchLabels: {app: ratelimit}}}]}
";

#[test]
fn two_renders_are_identical_and_a_parent_chart_changes_nothing() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let as_subchart = format!("{ALL_OBJECTS}enabled: true\nglobal: {{a: b}}");
    assert_eq!(rendered("edge", "team-a", ALL_OBJECTS), rendered("edge", "team-a", &as_subchart));
}

#[test]
fn common_labels_are_on_every_object_and_pod_but_in_no_selector() {
    if !portcullis_golang::is_usable() {
        return;
    }
    for (name, object) in rendered("edge", "team-a", &format!("{ALL_OBJECTS}commonLabels: {{team: edge}}")) {
        assert_eq!(object["metadata"]["labels"]["team"], "edge", "{name}");
        if let Some(pod) = object.pointer("/spec/template") {
            assert_eq!(pod["metadata"]["labels"]["team"], "edge", "{name}");
            assert_eq!(object["spec"]["selector"]["matchLabels"]["team"], Value::Null, "{name}");
        }
    }
}

#[test]
fn an_overridden_name_gives_the_objects_of_a_release_with_that_name() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let without_release = |release: &str, values: &str| {
        let mut objects = rendered(release, "team-a", &format!("{ALL_OBJECTS}{values}"));
        for object in objects.values_mut() {
            object["metadata"]["labels"]["app.kubernetes.io/instance"].take();
        }
        objects
    };
    let expected = without_release("shop-edge", "");
    assert_eq!(without_release("shop", "nameOverride: edge"), expected);
    assert_eq!(without_release("other", "fullnameOverride: shop-edge"), expected);
}

#[test]
fn a_digest_pins_the_image_of_the_controller_and_of_the_fleets() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let digest = format!("sha256:{}", "0".repeat(64));
    let objects = rendered("edge", "team-a", &format!("image: {{tag: '1', digest: '{digest}'}}"));
    let container = &objects["\"Deployment\" \"edge\""]["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(container["image"], format!("portcullis:1@{digest}"));
    assert_eq!(arguments(&objects, "edge")[3], format!("--image=portcullis:1@{digest}"));
}

#[test]
fn the_network_policies_leave_only_the_port_with_mtls_open_to_all() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let objects = rendered("edge", "team-a", ALL_OBJECTS);
    let ports = |port: u16| json!([{"protocol": "TCP", "port": port}]);
    let own_namespace = json!([{"podSelector": {}}]);
    let controller = json!([
        {"ports": ports(18_000)},
        {"ports": ports(9975), "from": own_namespace},
        {"ports": ports(18_001), "from": [{"podSelector": {"matchLabels": {"app": "ratelimit"}}}]},
    ]);
    let mesh = json!([{"ports": ports(19_001), "from": own_namespace}]);
    for (name, ingress) in [("edge", controller), ("edge-mesh", mesh)] {
        let pods = json!({"matchLabels": {"app.kubernetes.io/name": name}});
        let expected = json!({"podSelector": pods, "policyTypes": ["Ingress"], "ingress": ingress});
        assert_eq!(objects[&format!("\"NetworkPolicy\" \"{name}\"")]["spec"], expected);
    }
}

#[test]
fn the_alerts_and_the_dashboard_are_the_shipped_files() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let shipped =
        |file: &str| fs::read_to_string(workspace::root().join("deploy/monitoring").join(file)).unwrap();
    let objects = rendered("edge", "team-a", ALL_OBJECTS);
    let alerts: Value = serde_saphyr::from_str(&shipped("alerts.yaml")).unwrap();
    assert_eq!(objects["\"PrometheusRule\" \"edge\""]["spec"], alerts);
    let dashboard = &objects["\"ConfigMap\" \"edge-dashboard\""];
    assert_eq!(dashboard["metadata"]["labels"]["grafana_dashboard"], "1");
    let embedded = dashboard["data"]["portcullis.json"].as_str().unwrap();
    assert_eq!(embedded.trim_end(), shipped("grafana-dashboard.json").trim_end());
}

#[test]
fn the_gateway_for_ingresses_takes_addresses_infrastructure_and_listeners() {
    if !portcullis_golang::is_usable() {
        return;
    }
    let addresses = json!([{"value": "192.0.2.1"}]);
    let infrastructure = json!({"annotations": {"a": "b"}});
    let listener = json!({"name": "ssh", "protocol": "TCP", "port": 22});
    let gateway =
        json!({"addresses": addresses, "infrastructure": infrastructure, "extraListeners": [listener]});
    let objects =
        rendered("edge", "team-a", &json!({"ingress": {"create": true, "gateway": gateway}}).to_string());
    let spec = &objects["\"Gateway\" \"edge-ingress\""]["spec"];
    assert_eq!(spec["addresses"], addresses);
    assert_eq!(spec["infrastructure"], infrastructure);
    assert_eq!(spec["listeners"][2], listener);
}
