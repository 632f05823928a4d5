//! The configurations that are mutated: `samples.yaml`, and the samples and cases of the resolver's tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey, admit};
use portcullis_controller_core::bootstrap;
use portcullis_resolution_testing::field_samples::{PolicySamples, envoy_proxy_specs, read_yaml};
use portcullis_resolution_testing::fields::{found, pointer};
use portcullis_resolution_testing::{case, given};
use portcullis_resolve::{Engine, MeshOptions, NATIVE_CONTROLLER, RateLimitService, Source};
use serde_json::{Map, Value, json};

use super::schemas::{Field, Schemas};

/// The field with which policies and EnvoyProxies configure the connections to a service.
const BACKEND_SETTINGS: &str = "backendSettings";

/// A configuration, and the engine that it is resolved for.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) name: String,
    pub(super) kind: InputKind,
    pub(super) engine: Engine,
    pub(super) documents: Vec<Arc<Document>>,
    /// If set, only this field and those in it are mutated.
    only: Option<Field>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum InputKind {
    /// It is written to set many fields.
    Sample,
    /// It is a sample with other `backendSettings`.
    BackendSettings,
    /// It is a case of the resolver, which may have conflicts and errors.
    Case,
}

/// A manifest.
pub(super) struct Document {
    pub(super) key: ObjectKey,
    pub(super) value: Value,
}

impl Input {
    pub(super) fn mutated_documents(&self) -> impl Iterator<Item = &Document> {
        let documents = self.documents.iter().map(|document| &**document);
        documents.filter(|document| self.only.as_ref().is_none_or(|only| only.kind == document.key.kind))
    }

    pub(super) fn mutates(&self, field: &Field) -> bool {
        self.only.as_ref().is_none_or(|only| field.path.starts_with(&only.path))
    }
}

/// The samples on both engines, then the cases.
pub(super) fn all(schemas: &Schemas) -> Vec<Input> {
    let mut inputs = Vec::new();
    for engine in [Engine::native_from_files(), bootstrap::engine()] {
        let rate_limit_service = RateLimitService::at("limits.test:8081");
        let mesh = (!engine.is_envoy()).then(MeshOptions::default);
        let samples = samples(&Engine { rate_limit_service, mesh, applies_patches: true, ..engine });
        let with_settings = with_backend_settings(schemas, &samples);
        inputs.extend(samples);
        inputs.extend(with_settings);
    }
    inputs.extend(case::all().iter().map(|(file, case)| Input {
        name: format!("{file}: {}", case.name),
        kind: InputKind::Case,
        engine: case.engine().clone(),
        documents: documents(&[case.first_objects()]),
        only: None,
    }));
    inputs
}

fn samples(engine: &Engine) -> Vec<Input> {
    let mut inputs = Vec::new();
    let own = read_yaml("crates/inspect/src/diff/tests/every_field/samples.yaml");
    // Only a cluster has classes of other controllers.
    let source = Source::Cluster(vec![NATIVE_CONTROLLER.into()]);
    inputs.push(sample(
        "samples.yaml: in_cluster".to_owned(),
        &Engine { source, ..engine.clone() },
        &[&own["in_cluster"]],
    ));
    let mut add = |name: String, lists: &[&Value]| inputs.push(sample(name, engine, lists));
    for group in own["groups"].as_array().unwrap() {
        for entry in group["samples"].as_array().unwrap() {
            let name = entry["name"].as_str().unwrap();
            add(format!("samples.yaml: {name}"), &[&group["given"], &entry["given"]]);
        }
    }
    for kind in PolicySamples::KINDS {
        let samples = PolicySamples::read(kind);
        let on_envoy = if engine.is_envoy() { &samples.given_on_envoy } else { &Value::Null };
        let only_on_envoy = samples.samples_on_envoy.iter().filter(|_| engine.is_envoy());
        for (index, spec) in samples.samples.iter().chain(only_on_envoy).enumerate() {
            let policy = json!([PolicySamples::policy(kind, spec)]);
            add(format!("{kind}.yaml: sample {index}"), &[&samples.given, on_envoy, &policy]);
        }
    }
    for (index, mut spec) in envoy_proxy_specs("envoy_proxy.yaml").iter().flat_map(parts).enumerate() {
        spec["EnvoyProxy"] = json!("p");
        // A part of a valid spec need not be valid.
        if given::objects(&spec).is_ok() {
            add(format!("envoy_proxy.yaml: part {index}"), &[&own["beside_envoy_proxy"], &json!([spec])]);
        }
    }
    inputs
}

fn sample(name: String, engine: &Engine, lists: &[&Value]) -> Input {
    Input { name, kind: InputKind::Sample, engine: engine.clone(), documents: documents(lists), only: None }
}

/// An EnvoyProxy for each of its fields, because an engine refuses all of it for one. `samples.yaml` has valid telemetry.
fn parts(spec: &Value) -> Vec<Value> {
    let fields = spec.as_object().into_iter().flatten().filter(|(name, _)| *name != "telemetry");
    fields.map(|(name, value)| json!({name: value})).collect()
}

/// For each service that has `backendSettings`, a sample with those of each BackendTrafficPolicy.
fn with_backend_settings(schemas: &Schemas, samples: &[Input]) -> Vec<Input> {
    let policies = PolicySamples::read(Kind::BackendTrafficPolicy).samples;
    let mut inputs = Vec::new();
    for field in schemas.fields() {
        let Some(service) = field.path.strip_suffix(&format!(".{BACKEND_SETTINGS}")) else { continue };
        let Some((sample, index, pointer)) = sample_with(samples, field.kind, service) else { continue };
        for (number, policy) in policies.iter().enumerate() {
            let is_setting = |name: &str| {
                schemas.get(&Field { kind: field.kind, path: format!("{}.{name}", field.path) }).is_some()
            };
            let mut settings: Map<String, Value> = policy.as_object().unwrap().clone();
            settings.retain(|name, _| is_setting(name));
            if settings.is_empty() {
                continue;
            }
            let Document { key, value } = &*sample.documents[index];
            let mut document = Document { key: key.clone(), value: value.clone() };
            document.value.pointer_mut(&pointer).unwrap()[BACKEND_SETTINGS] = settings.into();
            // Some services do not allow all settings.
            if admit(document.value.clone()).object.is_none() {
                continue;
            }
            let name = format!("{}, with the settings of BackendTrafficPolicy {number}", sample.name);
            let mut input =
                Input { name, kind: InputKind::BackendSettings, only: Some(field.clone()), ..sample.clone() };
            input.documents[index] = Arc::new(document);
            inputs.push(input);
        }
    }
    inputs
}

/// The first sample with this field, the index of its document, and a pointer to the field.
fn sample_with<'s>(samples: &'s [Input], kind: Kind, path: &str) -> Option<(&'s Input, usize, String)> {
    samples.iter().find_map(|sample| {
        let mut documents = sample.documents.iter().enumerate().filter(|(_, it)| it.key.kind == kind);
        documents.find_map(|(index, document)| {
            let (place, _) = found(&document.value, path).into_iter().next()?;
            Some((sample, index, pointer(&place)))
        })
    })
}

/// The manifests of lists of objects in the short form of the cases. A later object replaces an earlier one of its name.
fn documents(lists: &[&Value]) -> Vec<Arc<Document>> {
    let class = json!({"GatewayClass": "portcullis"});
    let entries = lists.iter().flat_map(|list| list.as_array().into_iter().flatten());
    let accepted = entries.filter(|entry| entry.get("rejected").is_none());
    let mut by_key = BTreeMap::new();
    for value in [&class].into_iter().chain(accepted).flat_map(|entry| given::documents(entry).unwrap()) {
        let text = |pointer| value.pointer(pointer).and_then(Value::as_str).unwrap_or("default");
        let name = format!("{}/{}/{}", text("/kind"), text("/metadata/namespace"), text("/metadata/name"));
        by_key.insert(given::key_of(&name).unwrap(), value);
    }
    by_key.into_iter().map(|(key, value)| Arc::new(Document { key, value })).collect()
}
