//! Paths, annotations and snippets of an Ingress. Whatever they are, it keeps a rule, and forwards nothing past its deny list.
//!
//! The input is a line with the path, a line with the name of an annotation, and then its value.

use portcullis_api::ingress::{ANNOTATION_PREFIX, CONFIG_MAP_ANNOTATION, CONTROLLER};
use portcullis_model::{Action, PathSource, Rule};
use portcullis_resolution_testing::given;
use portcullis_resolve::{Engine, resolve};
use portcullis_store::Store;
use serde_json::{Value, json};

pub(crate) fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let [path, name, value] = text.splitn(3, '\n').collect::<Vec<_>>()[..] else { return };
    let mut annotations = json!({format!("{ANNOTATION_PREFIX}{name}"): value});
    for (name, value) in [("denylist-source-range", "10.0.0.0/8"), ("canary", "false")] {
        annotations[format!("{ANNOTATION_PREFIX}{name}")] = value.into();
    }
    let backend = json!({"service": {"name": "app", "port": {"number": 80}}});
    let paths = json!([{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]);
    let gateway = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let objects = json!([
        {"Gateway": "gw", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]},
        {"ConfigMap": "nginx", "data": {"allow-snippet-annotations": "true"}},
        {"IngressClass": "c", "controller": CONTROLLER, "parameters": gateway, "annotations": {CONFIG_MAP_ANNOTATION: "default/nginx"}},
        {"Ingress": "i", "ingressClassName": "c", "annotations": annotations, "rules": [{"http": {"paths": paths}}]},
    ]);
    let mut store = Store::new();
    store.apply(given::defaults().into_iter().chain(given::changes(&objects, &Value::Null, &[]).unwrap()));
    let model = resolve(&store, &Engine::native_from_files()).model;
    let routes = model.ports.values().flat_map(|port| &port.listeners).flat_map(|listener| &listener.routes);
    let rules: Vec<_> = routes.flat_map(|route| &route.rules).collect();
    assert!(!rules.is_empty(), "the Ingress is dropped");
    // As in nginx, a location of a server snippet has none of the annotations.
    let is_own_location = |rule: &Rule| rule.path_rank().is_some_and(|rank| rank.source == PathSource::Host);
    assert!(rules.iter().all(|rule| rule.has_access_control()
        || !matches!(rule.action, Action::Forward(_))
        || is_own_location(rule)));
}
