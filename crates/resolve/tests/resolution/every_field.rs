//! Every EnvoyProxy field either has a tested effect or a diagnostic that names it. `tests/every_field.yaml` lists
//! which, and these tests check that list.
//!
//! The properties come from our types, which `portcullis-referee` checks against the CRD.

mod checked;
mod docs;
mod paths;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use portcullis_api::{Kind, constraints};
use portcullis_model::UpstreamScope;
use portcullis_resolve::{BootstrapValidator, ENVOY_CONTROLLER, Engine, NATIVE_CONTROLLER};
use serde_json::Value;

use self::checked::{Admission, Checked, Checker};
use self::paths::{below, found, places, schema_path};
use self::table::{Row, Seen, Table};

/// Objects that together have every field of the CRD.
const RICH: [&str; 2] = ["envoy_proxy.yaml", "envoy_proxy_in_kubernetes.yaml"];

/// The engines by their names in the table.
fn engines() -> [(&'static str, Checker); 5] {
    let judged = |engine: Engine| engine.with_bootstrap_validator(BootstrapValidator(|_| Ok(())));
    let anywhere = || UpstreamScope::Anywhere;
    let admission = Rc::new(Admission::default());
    let checker = |engine, controller| Checker::new(engine, controller, &admission);
    [
        ("native", checker(Engine::native_from_files(), NATIVE_CONTROLLER)),
        ("controller", checker(Engine::native_in_cluster(anywhere()), NATIVE_CONTROLLER)),
        ("native fleets", checker(Engine::native_fleets(anywhere()), NATIVE_CONTROLLER)),
        ("envoy", checker(judged(Engine::envoy_from_files()), NATIVE_CONTROLLER)),
        ("envoy fleets", checker(judged(Engine::envoy_fleets(anywhere())), ENVOY_CONTROLLER)),
    ]
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The leaf properties below `spec`, as schema paths: `a.b[].c{}`.
fn leaves() -> Vec<String> {
    let all: BTreeSet<String> =
        constraints(Kind::EnvoyProxy, "v1alpha1").into_iter().map(|line| line.path).collect();
    let is_leaf = |path: &&String| !all.iter().any(|other| other != *path && below(other, path));
    all.iter().filter(is_leaf).filter_map(|path| path.strip_prefix("spec.").map(str::to_owned)).collect()
}

/// The specs of the objects that have every field.
fn rich() -> Vec<Value> {
    let folder = root().join("testing/referee/objects");
    let text = RICH.map(|name| std::fs::read_to_string(folder.join(name)).unwrap()).into_iter();
    let all = text.flat_map(|text| serde_saphyr::from_multiple::<Value>(&text).unwrap());
    all.map(|object| object["spec"].clone()).filter(Value::is_object).collect()
}

#[test]
fn every_field_is_tested_or_reported() {
    let (table, leaves) = (Table::read(), leaves());
    let mut failures = table.errors(&leaves);
    let specs: Vec<Value> = rich().into_iter().chain(table.samples.iter().cloned()).collect();
    let mut by_field: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for leaf in &leaves {
        by_field.entry(table.row_of(leaf).map_or("", |(field, _)| field)).or_default().push(leaf);
    }
    for (name, checker) in engines() {
        for (field, row) in table.fields() {
            let differs = of_row(name, field, row, &by_field[field], &checker, &specs);
            failures.extend(differs.into_iter().map(|failure| format!("on {name}: {failure}")));
        }
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// Reports where an engine's handling of a field differs from its row.
fn of_row(
    engine: &str,
    field: &str,
    row: &Row,
    leaves: &[&String],
    checker: &Checker,
    specs: &[Value],
) -> Vec<String> {
    if let Some(Seen::Refused) = row.on(engine) {
        let have: Vec<&Value> = specs.iter().filter(|spec| !places(spec, field).is_empty()).collect();
        let is_refused = !have.is_empty() && have.iter().all(|spec| checker.of(spec).is_none());
        return if is_refused { Vec::new() } else { vec![format!("{field} is not refused")] };
    }
    let known: Vec<Rc<Checked>> = specs.iter().filter_map(|spec| checker.of_field(spec, field)).collect();
    let failure = |leaf: &&String| {
        let having: Vec<&Checked> =
            known.iter().map(|one| &**one).filter(|one| !places(&one.spec, leaf).is_empty()).collect();
        let failure = match row.on(engine)? {
            _ if having.is_empty() => Some("no object has it".to_owned()),
            Seen::Test(_) => contradicted(field, leaf, &having),
            Seen::Named { code, above } => unnamed(code, field, above, &having),
            Seen::Refused | Seen::Chooses => None,
        };
        failure.map(|failure| format!("{leaf}: {failure}"))
    };
    let whole = field.to_owned();
    let leaves = if row.whole { &[&whole] } else { leaves };
    leaves.iter().filter_map(failure).collect()
}

/// A path that lacks the expected diagnostic. A value of `false` needs none.
fn unnamed(code: &str, field: &str, above: bool, having: &[&Checked]) -> Option<String> {
    having.iter().find_map(|one| {
        let is_reported = |place: &String| {
            one.diagnostics.iter().any(|(diagnostics, path)| {
                diagnostics == code && below(place, path) && (above != (place == path))
            })
        };
        let mut asking = found(&one.spec, field).into_iter().filter(|(_, value)| **value != false);
        let (place, _) = asking.find(|(place, _)| !is_reported(place))?;
        Some(format!("{place} is not reported as {code}, but {:?}", one.diagnostics))
    })
}

/// Reports a diagnostic that says a supported field has no effect, or that no valid object has the field.
fn contradicted(field: &str, leaf: &str, having: &[&Checked]) -> Option<String> {
    let taken: Vec<&&Checked> = having.iter().filter(|one| !one.is_refused()).collect();
    if taken.is_empty() {
        return Some(format!(
            "no object with it is taken, but {:?}",
            having.iter().map(|one| &one.diagnostics).collect::<Vec<_>>()
        ));
    }
    let diagnostics = taken.iter().flat_map(|one| one.without_effect());
    let diagnostics =
        diagnostics.filter(|(_, path)| below(field, &schema_path(path)) || below(leaf, &schema_path(path)));
    diagnostics.map(|(code, path)| format!("{code} is reported at {path}")).next()
}
