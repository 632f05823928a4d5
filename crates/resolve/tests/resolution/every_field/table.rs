//! Reads `every_field.yaml` and checks that the tests it names exist.

use std::collections::BTreeMap;
use std::path::Path;

use portcullis_resolution_testing::fields::{is_within, last_names};
use serde::Deserialize;
use serde_json::Value;

use super::root;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    /// Files of tests, by short names.
    tests: BTreeMap<String, String>,
    rows: Vec<Row>,
    /// Specs of objects.
    pub(super) samples: Vec<Value>,
}

#[derive(Deserialize)]
pub(super) struct Row {
    fields: Vec<String>,
    /// Whether everything nested in the fields is passed on unchanged.
    #[serde(default)]
    pub(super) whole: bool,
    /// The coverage of the fields, by engine name. See [`Coverage`] for the notation.
    #[serde(flatten)]
    seen: BTreeMap<String, String>,
}

/// How a field is covered on an engine.
pub(super) enum Coverage<'r> {
    /// Written `file: name`: this test checks its effect.
    Test(&'r str),
    /// Written `PC…`: a diagnostic on the field. With the suffix ` above`, on a field that contains it.
    Diagnostic { code: &'r str, above: bool },
    /// Written `refused`: admission rejects every object that has it.
    Refused,
    /// Written `chooses`: it is a union discriminator.
    Discriminator,
}

impl Row {
    /// The row's entry for an engine.
    pub(super) fn on(&self, engine: &str) -> Option<Coverage<'_>> {
        let engine_family = if engine.starts_with("envoy") { "envoy" } else { "native" };
        let entry = self.seen.get(engine).or_else(|| self.seen.get(engine_family))?;
        Some(parse_coverage(entry))
    }
}

fn parse_coverage(entry: &str) -> Coverage<'_> {
    match entry {
        "refused" => Coverage::Refused,
        "chooses" => Coverage::Discriminator,
        _ if entry.starts_with("PC") => {
            let code = entry.strip_suffix(" above");
            Coverage::Diagnostic { code: code.unwrap_or(entry), above: code.is_some() }
        }
        _ => Coverage::Test(entry),
    }
}

impl Table {
    pub(super) fn read() -> Table {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/every_field.yaml");
        serde_saphyr::from_str(&std::fs::read_to_string(file).unwrap()).unwrap()
    }

    /// Every field, with its row.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &Row)> {
        self.rows.iter().flat_map(|row| row.fields.iter().map(move |field| (field.as_str(), row)))
    }

    /// The row and field that most closely contain a property.
    pub(super) fn row_of(&self, leaf: &str) -> Option<(&str, &Row)> {
        self.fields().filter(|(field, _)| is_within(leaf, field)).max_by_key(|(field, _)| field.len())
    }

    /// Reports properties without a row, unknown fields, and tests that are missing or do not mention their field.
    pub(super) fn errors(&self, leaves: &[String]) -> Vec<String> {
        let without_row = leaves.iter().filter(|leaf| self.row_of(leaf).is_none());
        let mut errors: Vec<String> = without_row.map(|leaf| format!("{leaf} is in no row")).collect();
        let unknown_fields =
            self.fields().filter(|(field, _)| !leaves.iter().any(|leaf| is_within(leaf, field)));
        errors.extend(unknown_fields.map(|(field, _)| format!("{field} is not a property of the CRD")));
        let texts: BTreeMap<&str, String> =
            self.tests.iter().map(|(name, file)| (name.as_str(), text_of(file))).collect();
        for leaf in leaves {
            let Some((field, row)) = self.row_of(leaf) else { continue };
            let names = last_names(if row.whole { field } else { leaf });
            errors.extend(
                row.seen
                    .values()
                    .filter_map(|entry| Some(format!("{leaf}: {}", coverage_error(entry, names, &texts)?))),
            );
        }
        errors
    }
}

/// Why a test does not cover the field with these names.
fn coverage_error(entry: &str, names: (&str, &str), texts: &BTreeMap<&str, String>) -> Option<String> {
    let Coverage::Test(test) = parse_coverage(entry) else { return None };
    let Some((file, test)) = test.split_once(": ") else { return Some(format!("{test} names no file")) };
    let Some(text) = texts.get(file) else { return Some(format!("{file} is not listed under `tests`")) };
    if ![format!("fn {test}("), format!("name: {test}\n")].iter().any(|line| text.contains(line)) {
        return Some(format!("{file} has no {test}"));
    }
    let is_there = text.contains(names.0) && text.contains(names.1);
    (!is_there).then(|| format!("{file} does not mention {}.{}", names.0, names.1))
}

/// The text of a file and of the folder with the same name.
fn text_of(file: &str) -> String {
    let file = root().join(file);
    let submodules =
        std::fs::read_dir(file.with_extension("")).into_iter().flatten().map(|entry| entry.unwrap().path());
    // The end-to-end tests' shared fixtures count as part of each.
    let shared = ["configured_gateway.rs", "configured_gateway/resources.yaml"]
        .map(|name| file.with_file_name("../../src").join(name));
    std::iter::once(file.clone())
        .chain(shared)
        .chain(submodules)
        .map(|file| std::fs::read_to_string(file).unwrap_or_default())
        .collect()
}
