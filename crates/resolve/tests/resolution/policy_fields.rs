//! Every field of an enforced policy kind changes the model, or gets a diagnostic that names it.
//!
//! `tests/policy_fields/KIND.yaml` has samples that together set every field of the CRD. Each field of a sample is
//! removed or given other values, until a valid policy with another model results.

use std::collections::BTreeMap;

use portcullis_api::{Kind, constraints};
use portcullis_model::Model;
use portcullis_resolution_testing::field_samples::PolicySamples;
use portcullis_resolution_testing::fields::{edited, found, is_within, leaves, pointer, similar_values};
use portcullis_resolution_testing::given;
use portcullis_resolution_testing::policy_effects::pruned;
use portcullis_resolve::{Engine, RateLimitService, Resolver};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

/// The fields of attachment, which the cases cover.
const ATTACHMENT_FIELDS: [&str; 4] = ["targetRef", "targetRefs", "targetSelectors", "mergeType"];
/// The fields that all services of filters share, which `cases/security_policies.yaml` covers.
const SERVICE_FIELDS: [&str; 3] = ["backendRef", "backendRefs", "backendSettings"];
/// The code of a field without effect.
const IGNORED: &str = "PC0454";

#[test]
fn every_field_of_a_backend_traffic_policy_has_an_effect_or_is_reported() {
    check_kind(Kind::BackendTrafficPolicy);
}

#[test]
fn every_field_of_a_client_traffic_policy_has_an_effect_or_is_reported() {
    check_kind(Kind::ClientTrafficPolicy);
}

#[test]
fn every_field_of_a_security_policy_has_an_effect_or_is_reported() {
    check_kind(Kind::SecurityPolicy);
}

#[test]
fn every_field_of_an_extension_policy_has_an_effect_or_is_reported() {
    check_kind(Kind::EnvoyExtensionPolicy);
}

fn check_kind(kind: Kind) {
    let samples = PolicySamples::read(kind);
    let mut leaves = leaves(kind);
    leaves.retain(|leaf| !ATTACHMENT_FIELDS.iter().any(|field| is_within(leaf, field)));
    leaves.retain(|leaf| !leaf.split('.').any(|name| SERVICE_FIELDS.contains(&name.trim_end_matches("[]"))));
    let unknown = samples.exceptions.keys().filter(|field| !leaves.contains(field));
    let mut failures: Vec<String> = unknown.map(|field| format!("{field} is not a field")).collect();
    for (name, engine) in [("native", Engine::native_from_files()), ("Envoy", Engine::envoy_from_files())] {
        let fixture = Fixture::new(kind, engine, &samples);
        let on_envoy = samples.samples_on_envoy.iter().filter(|_| fixture.engine.is_envoy());
        let specs = samples.samples.iter().chain(on_envoy);
        let results: Vec<(&Value, PolicyResult)> =
            specs.map(|spec| (spec, fixture.resolve(spec).unwrap())).collect();
        let is_rejected = |leaf: &str| {
            let mut rejected = samples.samples_on_envoy.iter().filter(|spec| fixture.resolve(spec).is_err());
            !fixture.engine.is_envoy() && rejected.any(|spec| !found(spec, leaf).is_empty())
        };
        for leaf in leaves.iter().filter(|leaf| !is_rejected(leaf)) {
            let is_covered = results.iter().any(|(spec, result)| fixture.covers(leaf, spec, result));
            match (is_covered, samples.exceptions.contains_key(leaf)) {
                (false, false) => {
                    failures.push(format!("on {name}, {leaf} has no effect and no diagnostic in any sample"));
                }
                (true, true) => failures.push(format!("on {name}, {leaf} needs no exception")),
                _ => {}
            }
        }
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// An engine, and the objects that a policy is added to.
struct Fixture {
    kind: Kind,
    engine: Engine,
    store: Store,
    /// The values of each enumeration, by schema path.
    enumerations: BTreeMap<String, Value>,
}

/// What a valid policy comes to.
struct PolicyResult {
    /// The model, and the downloads that it needs.
    model: Value,
    /// The paths below `spec` that are reported as having no effect.
    ignored: Vec<String>,
}

impl Fixture {
    fn new(kind: Kind, engine: Engine, samples: &PolicySamples) -> Fixture {
        let mut store = Store::new();
        store.apply(given::defaults());
        for objects in
            [&samples.given].into_iter().chain(engine.is_envoy().then_some(&samples.given_on_envoy))
        {
            store.apply(given::changes(objects, &Value::Null, &[]).unwrap());
        }
        let enumerations = constraints(kind, "v1alpha1").into_iter().filter(|line| line.keyword == "enum");
        let engine = Engine {
            rate_limit_service: RateLimitService::at("limits.test:8081"),
            ..engine.assuming_bound()
        };
        Fixture {
            kind,
            engine,
            store,
            enumerations: enumerations.map(|line| (line.path, line.value)).collect(),
        }
    }

    /// The error says why the policy is rejected or invalid.
    fn resolve(&self, spec: &Value) -> Result<PolicyResult, String> {
        let policy = PolicySamples::policy(self.kind, spec);
        let mut store = self.store.clone();
        store.apply(given::objects(&policy)?.into_iter().map(Change::Put));
        let resolver = Resolver::new(self.engine.clone(), &store);
        let resolved = resolver.resolved();
        let diagnostics = resolved
            .diagnostics
            .get(&given::key_of(&format!("{}/p", self.kind))?)
            .cloned()
            .unwrap_or_default();
        if let Some(error) = diagnostics.iter().find(|diagnostic| diagnostic.is_error()) {
            return Err(error.to_string());
        }
        let ignored = diagnostics.iter().filter(|diagnostic| diagnostic.rule.code == IGNORED);
        let ignored = ignored.map(|diagnostic| diagnostic.path.to_string().replacen("spec.", "", 1));
        let model = json!([without_provenance(&resolved.model), format!("{:?}", resolver.downloads())]);
        Ok(PolicyResult { model, ignored: ignored.collect() })
    }

    /// Whether a sample shows that a field is reported, or has an effect.
    fn covers(&self, leaf: &str, spec: &Value, result: &PolicyResult) -> bool {
        found(spec, leaf).into_iter().any(|(place, value)| {
            let changes_model = |other: Option<Value>| {
                self.resolve(&edited(spec, &pointer(&place), other))
                    .is_ok_and(|other| other.model != result.model)
            };
            result.ignored.iter().any(|ignored| is_within(&place, ignored))
                || self.other_values(leaf, value).into_iter().map(Some).chain([None]).any(changes_model)
        })
    }

    fn other_values(&self, leaf: &str, value: &Value) -> Vec<Value> {
        if let Some(Value::Array(values)) = self.enumerations.get(&format!("spec.{leaf}")) {
            return values.clone();
        }
        similar_values(value)
    }
}

/// The parts of the model that policies change. Provenance would differ for any field.
fn without_provenance(model: &Model) -> Value {
    let listeners = model.ports.values().flat_map(|port| &port.listeners).map(|listener| {
        let routes: Vec<_> = listener.routes.iter().collect();
        json!([listener.client, format!("{:?}", listener.protocol), routes])
    });
    let policies: Vec<_> = model.clusters.values().map(|cluster| &cluster.policy).collect();
    pruned(json!([listeners.collect::<Vec<_>>(), policies]))
}
