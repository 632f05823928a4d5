//! Every field that we accept: those of the schemas, and the annotations and ConfigMap keys of ingress-nginx.

use std::collections::BTreeMap;
use std::fmt;

use portcullis_api::ingress::ANNOTATION_PREFIX;
use portcullis_api::{Kind, constraints};
use portcullis_resolution_testing::fields::is_within;
use portcullis_resolve::ingress_reference;
use serde_json::{Value, json};

use super::built_in_kinds;

/// A kind and a schema path, such as `spec.rules[].name`. The path of an entry whose key has a meaning ends in `{key}`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Field {
    pub(super) kind: Kind,
    pub(super) path: String,
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.path)
    }
}

/// What a schema or a table says about a field.
#[derive(Default)]
pub(super) struct Property {
    /// The values of an enumeration.
    pub(super) variants: Vec<Value>,
    /// Some values of its type. None for an object or a list.
    pub(super) examples: Vec<Value>,
    /// For a setting of ingress-nginx.
    pub(super) setting: Option<Setting>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    /// An engine serves it, or fails closed.
    Effective,
    /// Its table says that it gets a warning or a note, and has no effect.
    Reported,
}

pub(super) struct Schemas(BTreeMap<Field, Property>);

impl Schemas {
    pub(super) fn read() -> Schemas {
        let mut schemas = Schemas(BTreeMap::new());
        for &kind in Kind::ALL {
            for line in kind.versions().iter().flat_map(|version| constraints(kind, version)) {
                let property = schemas.property(kind, line.path);
                match (line.keyword, line.value) {
                    ("enum", Value::Array(variants)) => property.variants = variants,
                    ("type", Value::String(name)) => property.examples = examples(&name),
                    _ => {}
                }
            }
            for (path, name) in built_in_kinds::field_types(kind) {
                schemas.property(kind, path).examples = examples(name);
            }
        }
        let [annotations, keys] = ingress_reference();
        schemas.add_settings(
            Kind::Ingress,
            &format!("metadata.annotations{{{ANNOTATION_PREFIX}"),
            &annotations,
        );
        schemas.add_settings(Kind::ConfigMap, "data{", &keys);
        // The identity of an object is no setting.
        schemas.0.retain(|field, _| !["", "apiVersion", "kind", "metadata"].contains(&field.path.as_str()));
        schemas
    }

    fn property(&mut self, kind: Kind, path: String) -> &mut Property {
        self.0.entry(Field { kind, path }).or_default()
    }

    /// Adds the names in a Markdown table, whose second column says what the native engine does.
    fn add_settings(&mut self, kind: Kind, prefix: &str, table: &str) {
        for row in table.lines().skip(2) {
            let cells: Vec<&str> = row.split('|').map(str::trim).collect();
            let is_reported = ["warning", "note", "if true"].contains(&cells[2]);
            for name in cells[1].split('`').skip(1).step_by(2) {
                let property = self.property(kind, format!("{prefix}{name}}}"));
                property.examples = vec![json!("true"), json!("false"), json!("7")];
                property.setting = Some(if is_reported { Setting::Reported } else { Setting::Effective });
            }
        }
    }

    pub(super) fn get(&self, field: &Field) -> Option<&Property> {
        self.0.get(field)
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = &Field> {
        self.0.keys()
    }

    /// The fields that are nested in one, at any depth.
    pub(super) fn nested<'s>(&'s self, parent: &'s Field) -> impl Iterator<Item = (&'s Field, &'s Property)> {
        let has_prefix =
            move |field: &Field| field.kind == parent.kind && field.path.starts_with(&parent.path);
        let following = self.0.range(parent..).take_while(move |(field, _)| has_prefix(field));
        following.filter(move |(field, _)| *field != parent && is_within(&field.path, &parent.path))
    }

    /// The fields that are counted: those with no field in them.
    pub(super) fn leaves(&self) -> impl Iterator<Item = (&Field, &Property)> {
        self.0.iter().filter(|(field, _)| self.nested(field).next().is_none())
    }
}

fn examples(type_name: &str) -> Vec<Value> {
    match type_name {
        "boolean" => vec![json!(true), json!(false)],
        "integer" | "number" => vec![json!(7), json!(443)],
        "string" => vec![json!("other"), json!("7s")],
        _ => Vec::new(),
    }
}
