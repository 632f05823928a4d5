//! Every EnvoyProxy field either has a tested effect or a diagnostic that names it. `tests/every_field.yaml` lists
//! which, and these tests check that list.
//!
//! The properties come from our types, which `portcullis-referee` checks against the CRD.

mod checked;
mod docs;
mod table;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use portcullis_api::Kind;
use portcullis_model::UpstreamScope;
use portcullis_resolution_testing::field_samples::envoy_proxy_specs;
use portcullis_resolution_testing::fields::{concrete_paths, found, is_within, leaves, schema_path};
use portcullis_resolve::{BootstrapValidator, ENVOY_CONTROLLER, Engine, NATIVE_CONTROLLER};
use serde_json::Value;

use self::checked::{Admission, CheckedSpec, Checker};
use self::table::{Coverage, Row, Table};

/// Files of EnvoyProxies that together set every field of the CRD.
const FULL_EXAMPLES: [&str; 2] = ["envoy_proxy.yaml", "envoy_proxy_in_kubernetes.yaml"];

/// The engines by their names in the table.
fn engines() -> [(&'static str, Checker); 5] {
    let with_validator = |engine: Engine| engine.with_bootstrap_validator(BootstrapValidator(|_| Ok(())));
    let anywhere = || UpstreamScope::Anywhere;
    let admission = Rc::new(Admission::default());
    let checker = |engine, controller| Checker::new(engine, controller, &admission);
    [
        ("native", checker(Engine::native_from_files(), NATIVE_CONTROLLER)),
        ("controller", checker(Engine::native_in_cluster(anywhere()), NATIVE_CONTROLLER)),
        ("native fleets", checker(Engine::native_fleets(anywhere()), NATIVE_CONTROLLER)),
        ("envoy", checker(with_validator(Engine::envoy_from_files()), NATIVE_CONTROLLER)),
        ("envoy fleets", checker(with_validator(Engine::envoy_fleets(anywhere())), ENVOY_CONTROLLER)),
    ]
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The specs of the objects that have every field.
fn full_specs() -> Vec<Value> {
    FULL_EXAMPLES.into_iter().flat_map(envoy_proxy_specs).collect()
}

#[test]
fn every_field_is_tested_or_reported() {
    let (table, leaves) = (Table::read(), leaves(Kind::EnvoyProxy));
    let mut failures = table.errors(&leaves);
    let specs: Vec<Value> = full_specs().into_iter().chain(table.samples.iter().cloned()).collect();
    let mut by_field: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for leaf in &leaves {
        by_field.entry(table.row_of(leaf).map_or("", |(field, _)| field)).or_default().push(leaf);
    }
    for (name, checker) in engines() {
        for (field, row) in table.fields() {
            let differs = row_failures(name, field, row, &by_field[field], &checker, &specs);
            failures.extend(differs.into_iter().map(|failure| format!("on {name}: {failure}")));
        }
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// Reports where an engine's handling of a field differs from its row.
fn row_failures(
    engine: &str,
    field: &str,
    row: &Row,
    leaves: &[&String],
    checker: &Checker,
    specs: &[Value],
) -> Vec<String> {
    if let Some(Coverage::Refused) = row.on(engine) {
        let with_field: Vec<&Value> =
            specs.iter().filter(|spec| !concrete_paths(spec, field).is_empty()).collect();
        let is_refused =
            !with_field.is_empty() && with_field.iter().all(|spec| checker.check(spec).is_none());
        return if is_refused { Vec::new() } else { vec![format!("{field} is not rejected")] };
    }
    let known: Vec<Rc<CheckedSpec>> =
        specs.iter().filter_map(|spec| checker.check_field(spec, field)).collect();
    let failure = |leaf: &&String| {
        let with_leaf: Vec<&CheckedSpec> = known
            .iter()
            .map(|one| &**one)
            .filter(|one| !concrete_paths(&one.spec, leaf).is_empty())
            .collect();
        let failure = match row.on(engine)? {
            _ if with_leaf.is_empty() => Some("no object has it".to_owned()),
            Coverage::Test(_) => unexpected_diagnostic(field, leaf, &with_leaf),
            Coverage::Diagnostic { code, above } => missing_diagnostic(code, field, above, &with_leaf),
            Coverage::Refused | Coverage::Discriminator => None,
        };
        failure.map(|failure| format!("{leaf}: {failure}"))
    };
    let whole = field.to_owned();
    let leaves = if row.whole { &[&whole] } else { leaves };
    leaves.iter().filter_map(failure).collect()
}

/// Reports a concrete path of `field` that lacks the diagnostic `code`, which is expected on a parent path if
/// `above` is true. A value of `false` needs none.
fn missing_diagnostic(code: &str, field: &str, above: bool, with_leaf: &[&CheckedSpec]) -> Option<String> {
    with_leaf.iter().find_map(|one| {
        let is_reported = |place: &String| {
            one.diagnostics.iter().any(|(diagnostics, path)| {
                diagnostics == code && is_within(place, path) && (above != (place == path))
            })
        };
        let mut enabled = found(&one.spec, field).into_iter().filter(|(_, value)| **value != false);
        let (place, _) = enabled.find(|(place, _)| !is_reported(place))?;
        Some(format!("{place} is not reported as {code}, but {:?}", one.diagnostics))
    })
}

/// Reports a diagnostic that says a supported field has no effect, or that no valid object has the field.
fn unexpected_diagnostic(field: &str, leaf: &str, with_leaf: &[&CheckedSpec]) -> Option<String> {
    let valid: Vec<&&CheckedSpec> = with_leaf.iter().filter(|one| !one.is_refused()).collect();
    if valid.is_empty() {
        return Some(format!(
            "no object with it is valid: {:?}",
            with_leaf.iter().map(|one| &one.diagnostics).collect::<Vec<_>>()
        ));
    }
    let diagnostics = valid.iter().flat_map(|one| one.without_effect());
    let diagnostics = diagnostics
        .filter(|(_, path)| is_within(field, &schema_path(path)) || is_within(leaf, &schema_path(path)));
    diagnostics.map(|(code, path)| format!("{code} is reported at {path}")).next()
}
