//! Reads the input of a golden file into a store, with the objects that Envoy Gateway's test adds to each.

use std::path::Path;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey, admit};
use portcullis_resolution_testing::given;
use portcullis_store::{AdmissionError, Change, Report, Store};
use serde_json::{Value, json};

pub(super) const CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";

pub(super) struct Input {
    pub(super) store: Store,
    /// Whether a CRD rejects any of its objects.
    pub(super) has_rejected_objects: bool,
}

impl Input {
    pub(super) fn read(folder: &Path, name: &str) -> Input {
        let (file, base) =
            (read_yaml(&folder.join(format!("{name}.in.yaml"))), read_yaml(&folder.join("base/base.yaml")));
        let mut input = Input { store: Store::new(), has_rejected_objects: false };
        input.store.apply(given::changes(&shared_objects(&file), &Value::Null, &[]).unwrap());
        for (position, (kind, object)) in objects_of(&base).chain(objects_of(&file)).enumerate() {
            input.add(completed(kind, object, position));
        }
        input
    }

    fn add(&mut self, written: Value) {
        let admitted = admit(written.clone());
        self.has_rejected_objects |= admitted.object.is_none();
        let error = Arc::new(AdmissionError { diagnostics: admitted.diagnostics, written });
        let rejection = admitted.key.map(|key| Change::Report(Report::Refused(key, error)));
        self.store.apply(admitted.object.map(Change::Put).or(rejection));
    }
}

/// The expected objects. The statuses of patch policies are in the translated configuration.
pub(super) fn read_output(folder: &Path, name: &str) -> Value {
    let file = folder.join(format!("{name}.out.yaml"));
    let mut output = read_yaml(&file);
    if let Some(policies) = output.get_mut("envoyPatchPolicies") {
        let whole: Value = serde_saphyr::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
        let gateways = whole["xdsIR"].as_object().unwrap().values();
        let translated = gateways.filter_map(|gateway| gateway["envoyPatchPolicies"].as_array()).flatten();
        *policies =
            translated.map(|policy| json!({"metadata": policy, "status": policy["status"]})).collect();
    }
    output
}

fn read_yaml(file: &Path) -> Value {
    let text = std::fs::read_to_string(file).unwrap();
    // The translated configuration in an output is large, and comes last.
    let objects = text.split("\nxdsIR:").next().unwrap_or_default();
    serde_saphyr::from_str(objects).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// The kind of the objects under a key such as `httpRoutes`. Go reads keys regardless of case.
pub(super) fn kind_of_list(key: &str) -> Option<Kind> {
    let singular = match key.to_ascii_lowercase().as_str() {
        "envoyproxyforgatewayclass" | "envoyproxiesforgateways" => return Some(Kind::EnvoyProxy),
        "httpfilters" => "httproutefilter".to_owned(),
        key => key
            .strip_suffix("ies")
            .map_or_else(|| key.trim_end_matches('s').to_owned(), |stem| format!("{stem}y")),
    };
    Kind::ALL.iter().copied().find(|kind| kind.as_str().eq_ignore_ascii_case(&singular))
}

/// The objects in a document of lists by kind.
pub(super) fn objects_of(document: &Value) -> impl Iterator<Item = (Kind, &Value)> {
    let lists =
        document.as_object().into_iter().flatten().filter_map(|(key, list)| Some((kind_of_list(key)?, list)));
    lists.flat_map(|(kind, list)| {
        let objects = list.as_array().map_or(std::slice::from_ref(list), Vec::as_slice);
        objects.iter().filter(|object| object.is_object()).map(move |object| (kind, object))
    })
}

pub(super) fn key_of(kind: Kind, object: &Value) -> ObjectKey {
    let metadata = &object["metadata"];
    ObjectKey::new(
        kind,
        metadata["namespace"].as_str().unwrap_or("default"),
        metadata["name"].as_str().unwrap_or_default(),
    )
}

/// The object with what an API server would require or add. Its position in the file stands for its age.
fn completed(kind: Kind, object: &Value, position: usize) -> Value {
    let mut object = object.clone();
    object["kind"] = json!(kind.as_str());
    object["apiVersion"] = json!(kind.api_version());
    object.as_object_mut().unwrap().remove("status");
    if kind.is_namespaced() {
        object["metadata"]["namespace"] = json!(*key_of(kind, &object).namespace);
    }
    object["metadata"]["creationTimestamp"] =
        json!(format!("2026-01-01T00:{:02}:{:02}Z", position / 60, position % 60));
    object
}

/// The class and the Services, in the short form of the cases.
fn shared_objects(file: &Value) -> Value {
    let mut class = json!({"GatewayClass": "envoy-gateway-class", "controllerName": CONTROLLER});
    if let Some(proxy) = file.get("envoyProxyForGatewayClass") {
        let key = key_of(Kind::EnvoyProxy, proxy);
        class["parametersRef"] = json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "namespace": *key.namespace, "name": *key.name});
    }
    let ports = json!([8080, 8443, 8163, {"name": "udp", "port": 8162, "protocol": "UDP"}]);
    let services = (1..=4).map(|number| json!({"Service": format!("service-{number}"), "ports": ports}));
    services.chain([class]).collect()
}
