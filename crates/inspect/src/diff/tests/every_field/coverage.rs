//! What the mutations of each field have shown, and whether every field is covered or left out for a reason.

use std::collections::BTreeMap;
use std::fmt::Write;

use portcullis_resolution_testing::field_samples::read_yaml;
use serde::Deserialize;
use serde_json::Value;

use super::inputs::{Input, InputKind};
use super::mutations::Place;
use super::schemas::{Field, Property, Schemas, Setting};

/// In how many places of each kind of input a field is mutated at most, in search of a valid effect.
const MAX_PLACES: usize = 3;
/// The reason of the fields that need no entry in `left_out.yaml`.
const REPORTED: &str = "It has no effect, and a diagnostic says so.";

/// What the mutations of a field have shown, from the least to the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    #[default]
    NotMutated,
    /// Admission rejects them.
    Rejected,
    /// The same is served.
    Unchanged,
    /// The same is served, and a diagnostic says that the field has no effect.
    Reported,
    /// Admission rejects them, but the model changes without the object that contains the field.
    WithParent,
    /// The model changes, but one of the two configurations has an error.
    Invalid,
    /// The model changes between two configurations without errors.
    Valid,
}

#[derive(Default)]
struct Record {
    level: Level,
    /// The number of places in which the field was mutated.
    places: BTreeMap<PlaceKind, usize>,
}

/// The places that are counted together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PlaceKind {
    Sample {
        is_envoy: bool,
    },
    BackendSettings {
        is_envoy: bool,
    },
    Case,
    /// The input lacks the field.
    Absent,
}

impl PlaceKind {
    fn of(place: &Place<'_>, input: &Input) -> PlaceKind {
        let is_envoy = input.engine.is_envoy();
        match input.kind {
            _ if place.value.is_none() => PlaceKind::Absent,
            InputKind::Sample => PlaceKind::Sample { is_envoy },
            InputKind::BackendSettings => PlaceKind::BackendSettings { is_envoy },
            InputKind::Case => PlaceKind::Case,
        }
    }
}

#[derive(Default)]
pub(super) struct Coverage {
    records: BTreeMap<Field, Record>,
}

pub(super) struct Report {
    pub(super) summary: String,
    pub(super) failures: Vec<String>,
}

/// An entry of `left_out.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeftOut {
    reason: String,
    /// Each as `KIND PATH`, in which `*` stands for any text.
    fields: Vec<String>,
}

impl Coverage {
    /// Whether a field is still to be mutated in such a place.
    pub(super) fn wants(&self, place: &Place<'_>, input: &Input, schemas: &Schemas) -> bool {
        let kind = PlaceKind::of(place, input);
        let is_object = place.value.is_some_and(Value::is_object);
        let is_parent = is_object && schemas.nested(&place.field).next().is_some();
        // All that happens to an object is its removal, which one engine can show.
        if is_parent && !matches!(kind, PlaceKind::Sample { is_envoy: true } | PlaceKind::Case) {
            return false;
        }
        let Some(record) = self.records.get(&place.field) else { return true };
        let count = record.places.get(&kind).copied().unwrap_or(0);
        let is_searching = record.level < Level::Valid && count < MAX_PLACES;
        match kind {
            PlaceKind::Sample { .. } | PlaceKind::Case => count == 0 || is_searching,
            PlaceKind::BackendSettings { .. } => is_searching && record.level < Level::WithParent,
            PlaceKind::Absent => count == 0 && is_searching,
        }
    }

    pub(super) fn record(&mut self, place: &Place<'_>, input: &Input, level: Level) {
        let record = self.records.entry(place.field.clone()).or_default();
        record.level = record.level.max(level);
        *record.places.entry(PlaceKind::of(place, input)).or_default() += 1;
    }

    /// For the values of a map, that of its best entry.
    pub(super) fn level(&self, field: &Field) -> Level {
        let Some(entries) = field.path.strip_suffix('}').filter(|path| path.ends_with('{')) else {
            return self.records.get(field).map_or_default(|record| record.level);
        };
        let records =
            self.records.iter().filter(|(it, _)| it.kind == field.kind && it.path.starts_with(entries));
        records.map(|(_, record)| record.level).max().unwrap_or_default()
    }

    pub(super) fn report(&self, schemas: &Schemas) -> Report {
        let table = read_yaml("crates/inspect/src/diff/tests/every_field/left_out.yaml");
        let table: Vec<LeftOut> = serde_json::from_value(table).unwrap();
        let patterns =
            table.iter().flat_map(|it| it.fields.iter().map(|pattern| (pattern, it.reason.as_str())));
        let mut needless: BTreeMap<&String, &str> = patterns.clone().collect();
        let mut counts: BTreeMap<&str, BTreeMap<String, usize>> = BTreeMap::new();
        let mut failures = Vec::new();
        for (field, property) in schemas.leaves() {
            let level = self.level(field);
            let name = field.to_string();
            let left_out = || patterns.clone().find(|(pattern, _)| matches(pattern, &name));
            let group = if let Some(how) = how_covered(level) {
                format!("covered {how}")
            } else if level == Level::Reported || is_reported_setting(property, level) {
                format!("left out: {REPORTED}")
            } else if let Some((pattern, reason)) = left_out() {
                needless.remove(pattern);
                format!("left out: {reason}")
            } else {
                failures.push(format!("{field} is neither covered nor left out: {level:?}"));
                continue;
            };
            let source =
                if property.setting.is_some() { "annotations and keys of ingress-nginx" } else { "fields" };
            *counts.entry(source).or_default().entry(group).or_default() += 1;
        }
        failures.extend(needless.keys().map(|pattern| format!("{pattern} need not be left out")));
        Report { summary: summary(&counts), failures }
    }
}

fn how_covered(level: Level) -> Option<&'static str> {
    match level {
        Level::Valid => Some("by a valid mutation"),
        Level::Invalid => Some("by a mutation to or from an error, such as a reference to another kind"),
        Level::WithParent => Some("together with its parent, since admission rejects a mutation of it alone"),
        Level::NotMutated | Level::Rejected | Level::Unchanged | Level::Reported => None,
    }
}

/// Whether the mutations confirm a table's word that a setting has no effect.
fn is_reported_setting(property: &Property, level: Level) -> bool {
    property.setting == Some(Setting::Reported) && level == Level::Unchanged
}

/// Whether a text matches a pattern in which `*` stands for any text.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|index| text.get(index..)).any(|text| matches(rest, text))
}

fn summary(counts: &BTreeMap<&str, BTreeMap<String, usize>>) -> String {
    let mut text = String::new();
    for (source, groups) in counts {
        writeln!(text, "{} {source}", groups.values().sum::<usize>()).unwrap();
        for (group, count) in groups {
            writeln!(text, "{count:6} {group}").unwrap();
        }
    }
    text
}
