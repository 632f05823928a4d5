//! Parses and runs one YAML test case: a sequence of steps, each with objects and expectations.
//! `crates/resolve/tests/cases/README.md` describes the format.

use std::path::PathBuf;
use std::sync::Arc;

use portcullis_model::{FilterKinds, Model, UpstreamScope};
use portcullis_resolve::{
    Engine, MeshOptions, NATIVE_CONTROLLER, Placement, Protocol, RateLimitService, Resolved, Resolver,
    Source, resolve,
};
use portcullis_store::Store;
use portcullis_testkit::workspace;
use serde_json::Value;

use crate::{expect, given, invariants};

/// One YAML document.
pub struct Case {
    /// What it shows.
    pub name: String,
    engine: Engine,
    steps: Vec<Step>,
}

struct Step {
    given: Value,
    reports: Value,
    remove: Vec<String>,
    expect: Value,
}

/// The fields allowed in a case or step. `then` lists the steps after the first.
const FIELDS: [&str; 7] = ["name", "engine", "given", "reports", "remove", "expect", "then"];

/// Every case, with the name of its file.
pub fn all() -> Vec<(String, Case)> {
    let folder = workspace::root().join("crates/resolve/tests/cases");
    let mut files: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    files.sort();
    let read = |file: PathBuf| {
        let text = std::fs::read_to_string(&file).unwrap();
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        let cases = Case::read_all(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        cases.into_iter().map(move |case| (name.clone(), case))
    };
    files.into_iter().flat_map(read).collect()
}

impl Case {
    fn read_all(text: &str) -> Result<Vec<Case>, String> {
        let documents: Vec<Value> = serde_saphyr::from_multiple(text).map_err(|error| error.to_string())?;
        documents.iter().filter(|document| !document.is_null()).map(Case::read).collect()
    }

    fn read(document: &Value) -> Result<Case, String> {
        let name = document["name"].as_str().ok_or("a case has no name")?.to_owned();
        let mut steps = vec![Step::read(document).map_err(|error| format!("{name}: {error}"))?];
        for step in document["then"].as_array().into_iter().flatten() {
            steps.push(Step::read(step).map_err(|error| format!("{name}: {error}"))?);
        }
        let engine = engine(&document["engine"]).map_err(|error| format!("{name}: {error}"))?;
        Ok(Case { name, engine, steps })
    }

    /// The engine that it is resolved for.
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The objects of its first step, in their short form.
    pub fn first_objects(&self) -> &Value {
        &self.steps[0].given
    }

    /// Runs the case and returns its failures.
    pub fn run(&self) -> Vec<String> {
        self.check_steps(|step, store, updated| {
            let rebuilt = resolve(store, &self.engine);
            let difference = expect::difference(updated, &rebuilt)
                .map(|difference| format!("update differs from a rebuild: {difference}"));
            let unmet = expect::check(&step.expect, &rebuilt);
            difference.into_iter().chain(unmet).chain(invariants::violations(&rebuilt, store)).collect()
        })
    }

    /// The failures that `check` finds in the model of each step. Successive models share their unchanged parts.
    pub fn check_models(&self, mut check: impl FnMut(&Arc<Model>) -> Vec<String>) -> Vec<String> {
        self.check_steps(|_, _, updated| check(&updated.model))
    }

    /// Resolves the steps incrementally, and collects the failures that `check` finds after each.
    fn check_steps(&self, mut check: impl FnMut(&Step, &Store, &Resolved) -> Vec<String>) -> Vec<String> {
        let mut store = Store::new();
        store.apply(given::defaults());
        let mut resolver = Resolver::new(self.engine.clone(), &store);
        let mut failures = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            let changes = match given::changes(&step.given, &step.reports, &step.remove) {
                Ok(changes) => changes,
                Err(error) => return vec![format!("step {index}: {error}")],
            };
            let changes = store.apply(changes);
            resolver.update(&store, &changes);
            let changes = store.apply(resolver.last_good_parameters(&store, &changes));
            resolver.update(&store, &changes);
            let step_failures = check(step, &store, resolver.resolved());
            failures.extend(step_failures.iter().map(|failure| format!("step {index}: {failure}")));
        }
        failures
    }

    /// The model of each step for the Envoy engine.
    pub fn models_for_envoy(&self) -> Vec<Arc<Model>> {
        let engine = Engine { capabilities: Engine::envoy_from_files().capabilities, ..self.engine.clone() };
        let mut store = Store::new();
        store.apply(given::defaults());
        let model = |step: &Step| {
            let changes = given::changes(&step.given, &step.reports, &step.remove).unwrap();
            store.apply(changes);
            Arc::clone(&resolve(&store, &engine).model)
        };
        self.steps.iter().map(model).collect()
    }

    /// The model of each step.
    pub fn models(&self) -> Vec<Arc<Model>> {
        let mut store = Store::new();
        store.apply(given::defaults());
        let model = |step: &Step| {
            store.apply(given::changes(&step.given, &step.reports, &step.remove).unwrap());
            resolve(&store, &self.engine).model
        };
        self.steps.iter().map(model).collect()
    }
}

/// The native engine on files with every port bound, modified by the case's `engine` keywords.
fn engine(options: &Value) -> Result<Engine, String> {
    let mut engine = Engine::native_from_files().assuming_bound();
    for option in options.as_array().into_iter().flatten() {
        match option.as_str() {
            Some("cluster") => engine.source = Source::Cluster(vec![NATIVE_CONTROLLER.into()]),
            Some("blocked-addresses") => {
                engine.upstreams = UpstreamScope::Network { allowed: [].into(), unix: false };
            }
            Some("fleets") => engine.placement = Placement::Fleets,
            Some("envoy") => engine.capabilities = Engine::envoy_from_files().capabilities,
            Some("rate-limit-service") => {
                engine.rate_limit_service = RateLimitService::at("limits.test:8081");
            }
            Some(name @ ("mesh" | "mesh-with-grants")) => {
                engine.mesh = Some(MeshOptions { requires_grants: name != "mesh" });
            }
            Some("serving") => engine.assume_bound = false,
            Some("without-filters") => engine.capabilities.filters = FilterKinds::NONE,
            Some("without-http3") => {
                engine.capabilities.protocols.retain(|protocol| *protocol != Protocol::Http3);
            }
            _ => return Err(format!("unknown engine option {option}")),
        }
    }
    Ok(engine)
}

impl Step {
    fn read(document: &Value) -> Result<Step, String> {
        let fields = document.as_object().ok_or("a step must be a mapping")?;
        if let Some(unknown) = fields.keys().find(|key| !FIELDS.contains(&key.as_str())) {
            return Err(format!("unknown field {unknown}"));
        }
        let remove = document["remove"].as_array().into_iter().flatten();
        Ok(Step {
            given: document["given"].clone(),
            reports: document["reports"].clone(),
            remove: remove.filter_map(|key| key.as_str().map(str::to_owned)).collect(),
            expect: document["expect"].clone(),
        })
    }
}
