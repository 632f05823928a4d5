//! The table of fields, and whether the tests that it names are there.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

use super::paths::{below, last_names};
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
    /// Whether what is below the fields is handed on as it is.
    #[serde(default)]
    pub(super) whole: bool,
    /// By engine.
    #[serde(flatten)]
    seen: BTreeMap<String, String>,
}

/// Who sees what a field does.
pub(super) enum Seen<'r> {
    /// A test, as `file: name`.
    Test(&'r str),
    /// A diagnostic at the field, or at one that it belongs to.
    Named { code: &'r str, above: bool },
    /// Admission lets no object in that has it.
    Refused,
    /// It says which of the fields beside it counts.
    Chooses,
}

impl Row {
    /// What is said of an engine.
    pub(super) fn on(&self, engine: &str) -> Option<Seen<'_>> {
        let usual = if engine.starts_with("envoy") { "envoy" } else { "native" };
        let said = self.seen.get(engine).or_else(|| self.seen.get(usual))?;
        Some(seen(said))
    }
}

fn seen(said: &str) -> Seen<'_> {
    match said {
        "refused" => Seen::Refused,
        "chooses" => Seen::Chooses,
        _ if said.starts_with("PC") => {
            let code = said.strip_suffix(" above");
            Seen::Named { code: code.unwrap_or(said), above: code.is_some() }
        }
        _ => Seen::Test(said),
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

    /// The row that a property belongs to, and the field of it: the nearest one.
    pub(super) fn row_of(&self, leaf: &str) -> Option<(&str, &Row)> {
        self.fields().filter(|(field, _)| below(leaf, field)).max_by_key(|(field, _)| field.len())
    }

    /// Properties of which nothing is said, fields that are none, and tests that are not there or do not speak of a field.
    pub(super) fn faults(&self, leaves: &[String]) -> Vec<String> {
        let unsaid = leaves.iter().filter(|leaf| self.row_of(leaf).is_none());
        let mut faults: Vec<String> = unsaid.map(|leaf| format!("{leaf} is in no row")).collect();
        let strange = self.fields().filter(|(field, _)| !leaves.iter().any(|leaf| below(leaf, field)));
        faults.extend(strange.map(|(field, _)| format!("{field} is no property")));
        let texts: BTreeMap<&str, String> =
            self.tests.iter().map(|(name, file)| (name.as_str(), text_of(file))).collect();
        for leaf in leaves {
            let Some((field, row)) = self.row_of(leaf) else { continue };
            let names = last_names(if row.whole { field } else { leaf });
            faults.extend(
                row.seen.values().filter_map(|said| Some(format!("{leaf}: {}", lacks(said, names, &texts)?))),
            );
        }
        faults
    }
}

/// Why a test does not see a field of these names.
fn lacks(said: &str, names: (&str, &str), texts: &BTreeMap<&str, String>) -> Option<String> {
    let Seen::Test(test) = seen(said) else { return None };
    let Some((file, test)) = test.split_once(": ") else { return Some(format!("{test} names no file")) };
    let Some(text) = texts.get(file) else { return Some(format!("{file} is no file")) };
    if ![format!("fn {test}("), format!("name: {test}\n")].iter().any(|line| text.contains(line)) {
        return Some(format!("{file} has no {test}"));
    }
    let is_there = text.contains(names.0) && text.contains(names.1);
    (!is_there).then(|| format!("{file} does not speak of {}.{}", names.0, names.1))
}

/// A file with those of the folder beside it that is named like it.
fn text_of(file: &str) -> String {
    let file = root().join(file);
    let beside =
        std::fs::read_dir(file.with_extension("")).into_iter().flatten().map(|entry| entry.unwrap().path());
    // What tests with sockets share is a part of each.
    let shared =
        ["governed.rs", "governed/resources.yaml"].map(|name| file.with_file_name("../../src").join(name));
    std::iter::once(file.clone())
        .chain(shared)
        .chain(beside)
        .map(|file| std::fs::read_to_string(file).unwrap_or_default())
        .collect()
}
