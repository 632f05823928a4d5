//! What the end-to-end tests cannot see: versions, and the order in which rejected patches are withdrawn.

use std::net::Ipv4Addr;

use portcullis_model::{Age, BindAddress, Listener, ListenerOptions, Port, XdsPatch};
use portcullis_testkit::ListenerBuilder;
use portcullis_testkit::model::origin;
use serde_json::{Value, json};

use super::*;
use crate::{Settings, Translator};

const NAME: &str = "0.0.0.0:80/tcp";

/// A model with one listener. Each named policy adds metadata to it.
fn model(policies: &[(&str, Value)]) -> Arc<Model> {
    let set = |(name, value): &(&str, Value)| {
        let operation =
            json!({"op": "add", "path": format!("/metadata/filter_metadata/{name}"), "value": value});
        let (type_url, operation) = (ResourceType::Listener.url().into(), operation.to_string().into());
        let patches = vec![XdsPatch { type_url, name: "tcp-80".into(), operation }];
        Arc::new(XdsPatchSet {
            origin: origin("EnvoyPatchPolicy", name),
            priority: 0,
            age: Age::UNKNOWN,
            patches,
        })
    };
    let options =
        ListenerOptions { patches: policies.iter().map(set).collect(), ..ListenerOptions::default() };
    let listener = ListenerBuilder::new(origin("Gateway", "web"), "http").build();
    let listener = Arc::new(Listener { tuning: Arc::new(options), ..Listener::clone(&listener) });
    let port = Arc::new(Port { listeners: [listener].into_iter().collect() });
    Arc::new(Model {
        ports: [(BindAddress::tcp(Ipv4Addr::UNSPECIFIED.into(), 80), port)].into(),
        ..Model::default()
    })
}

fn listener(snapshot: &Snapshot) -> Arc<Resource> {
    Arc::clone(snapshot.get(ResourceType::Listener, NAME).unwrap())
}

/// A new version of a listener drains its connections, so a restart of the controller must not make one.
#[test]
fn a_patched_resource_has_the_same_version_in_every_process() {
    let model = model(&[("a", (0..30).map(|key| (key.to_string(), key)).collect())]);
    let [one, other] = [(); 2].map(|()| listener(Translator::new(Settings::default()).update(&model)));
    assert_eq!(one.json().unwrap()["metadata"]["filter_metadata"]["a"]["29"], 29.0);
    assert_eq!(one.version, other.version);
}

/// Envoy rejects every version with the first policy's patch. The second is suspected first, and then restored.
#[test]
fn only_the_faulty_one_of_several_policies_stays_withdrawn() {
    let model = model(&[("faulty", json!({"a": 1})), ("valid", json!({"a": 1}))]);
    let unpatched = Translator::new(Settings::default()).update(&self::model(&[])).clone();
    let (mut patcher, mut sent) = (Patcher::default(), Vec::new());
    for _ in 0..4 {
        let resource = listener(patcher.update(&model, &unpatched));
        let metadata = resource.json().unwrap()["metadata"]["filter_metadata"].take();
        let applied: Vec<String> = metadata.as_object().unwrap().keys().cloned().collect();
        if metadata.get("faulty").is_some() {
            assert!(patcher.reject(ResourceType::Listener, &resource, "no"));
        }
        sent.push(applied.join(" "));
    }
    assert_eq!(sent, ["faulty valid", "faulty", "valid", "valid"]);
    let message = format!("Envoy rejected Listener {NAME}: no").into();
    let policy = origin("EnvoyPatchPolicy", "faulty");
    assert_eq!(patcher.failures(), [PatchFailure { policy, kind: PatchFailureKind::Invalid, message }]);
    assert!(!patcher.reject(ResourceType::Listener, &listener(&unpatched), "no"));
}
