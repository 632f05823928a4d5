//! Resolves an EnvoyProxy spec as the parameters of a GatewayClass with one Gateway, and returns its diagnostics. The
//! tests of every EnvoyProxy field use them to see which fields are reported as having no effect.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use portcullis_api::Object;
use portcullis_resolution_testing::fields::concrete_paths;
use portcullis_resolution_testing::given::{defaults, key_of, objects};
use portcullis_resolve::{Engine, resolve};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

/// Codes of fields without effect.
const WITHOUT_EFFECT: [&str; 4] = ["PC0350", "PC0351", "PC0352", "PC0354"];
/// Codes of objects that cannot be used.
const REFUSED: [&str; 2] = ["PC0350", "PC0358"];

/// An engine, and the controllerName of its classes.
pub(super) struct Checker {
    engine: Engine,
    controller: &'static str,
    admission: Rc<Admission>,
    /// Cached results, by spec.
    known: RefCell<BTreeMap<String, Option<Rc<CheckedSpec>>>>,
}

/// Admitted EnvoyProxies by spec, shared by all engines.
#[derive(Default)]
pub(super) struct Admission(RefCell<BTreeMap<String, Option<Vec<Object>>>>);

impl Admission {
    /// `None` if admission rejects it.
    fn object(&self, spec: &Value) -> Option<Vec<Object>> {
        let mut proxy = spec.clone();
        proxy["EnvoyProxy"] = json!("p");
        self.0.borrow_mut().entry(spec.to_string()).or_insert_with(|| objects(&proxy).ok()).clone()
    }
}

/// A spec and its diagnostics, each as a code and a path below `spec`.
pub(super) struct CheckedSpec {
    pub(super) spec: Value,
    pub(super) diagnostics: Vec<(String, String)>,
}

impl Checker {
    pub(super) fn new(engine: Engine, controller: &'static str, admission: &Rc<Admission>) -> Checker {
        Checker { engine, controller, admission: Rc::clone(admission), known: RefCell::default() }
    }

    pub(super) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// `None` if admission rejects it.
    pub(super) fn check(&self, spec: &Value) -> Option<Rc<CheckedSpec>> {
        let known = &mut self.known.borrow_mut();
        known.entry(spec.to_string()).or_insert_with(|| self.resolved(spec).map(Rc::new)).clone()
    }

    fn resolved(&self, spec: &Value) -> Option<CheckedSpec> {
        let proxy = self.admission.object(spec)?;
        let parameters = json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "namespace": "default", "name": "p"});
        let others = [
            json!({"GatewayClass": "portcullis", "controllerName": self.controller, "parametersRef": parameters}),
            json!({"Gateway": "gw", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]}),
        ];
        let mut store = Store::new();
        store.apply(defaults());
        store.apply(proxy.into_iter().map(Change::Put));
        store.apply(others.iter().flat_map(|one| objects(one).unwrap()).map(Change::Put));
        let resolved = resolve(&store, &self.engine);
        let output = resolved.diagnostics.get(&key_of("EnvoyProxy/p").unwrap());
        let diagnostics = output.iter().flat_map(|output| output.iter()).map(|output| {
            let path = output.path.to_string();
            (output.rule.code.to_owned(), path.strip_prefix("spec.").unwrap_or(&path).to_owned())
        });
        Some(CheckedSpec { spec: spec.clone(), diagnostics: diagnostics.collect() })
    }

    /// The diagnostics of the smallest admissible part of a spec that has the field. `None` if the spec lacks it.
    pub(super) fn check_field(&self, spec: &Value, field: &str) -> Option<Rc<CheckedSpec>> {
        if concrete_paths(spec, field).is_empty() {
            return None;
        }
        let parts: Vec<&str> = field.split('[').next().unwrap_or(field).split('.').collect();
        let smaller = (1..=parts.len()).rev().filter_map(|depth| pruned(spec, parts.get(..depth)?));
        smaller.chain([spec.clone()]).find_map(|spec| self.check(&spec))
    }
}

/// Prunes a spec to the objects along a path and their scalar fields.
fn pruned(spec: &Value, path_parts: &[&str]) -> Option<Value> {
    let Some((name, rest)) = path_parts.split_first() else { return Some(spec.clone()) };
    let mut kept = json!({ *name: pruned(spec.get(name)?, rest)? });
    let siblings = rest.first().and_then(|next| Some((next, spec.get(name)?.as_object()?)));
    for (other, value) in
        siblings.into_iter().flat_map(|(next, fields)| fields.iter().filter(move |field| field.0 != next))
    {
        if !value.is_object() && !value.is_array() {
            kept[*name][other] = value.clone();
        }
    }
    Some(kept)
}

impl CheckedSpec {
    /// Whether it is invalid, so that none of it takes effect.
    pub(super) fn is_refused(&self) -> bool {
        self.diagnostics.iter().any(|(code, _)| REFUSED.contains(&code.as_str()))
    }

    /// The diagnostics about fields without effect.
    pub(super) fn without_effect(&self) -> impl Iterator<Item = (&str, &str)> {
        let diagnostics = self.diagnostics.iter().map(|(code, path)| (code.as_str(), path.as_str()));
        diagnostics.filter(|(code, _)| WITHOUT_EFFECT.contains(code))
    }
}
