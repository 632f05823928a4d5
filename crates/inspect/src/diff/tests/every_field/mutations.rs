//! The places in a manifest that can be mutated, and the other values that each can get.

use std::collections::BTreeMap;

use portcullis_api::kind::ENVOY_GATEWAY;
use portcullis_resolution_testing::fields::similar_values;
use serde_json::{Value, json};

use super::inputs::{Document, Input, InputKind};
use super::schemas::{Field, Schemas};

/// The maps whose keys name settings or data, so that each key is a field of its own.
const MAPS_OF_SETTINGS: [&str; 6] =
    ["metadata.annotations", "metadata.labels", ".options", "data", "stringData", "binaryData"];
/// The most values that a field takes from other samples.
const MAX_BORROWED_VALUES: usize = 3;

/// A field in a manifest, or the whole manifest.
pub(super) struct Place<'d> {
    pub(super) field: Field,
    /// A JSON pointer.
    pub(super) pointer: String,
    /// `None` if the manifest only has the parent of the field.
    pub(super) value: Option<&'d Value>,
}

pub(super) fn places<'d>(schemas: &Schemas, document: &'d Document) -> Vec<Place<'d>> {
    let field = Field { kind: document.key.kind, path: String::new() };
    let mut pending = vec![Place { field, pointer: String::new(), value: Some(&document.value) }];
    let mut places = Vec::new();
    while let Some(place) = pending.pop() {
        pending.extend(place.children(schemas));
        // Another identity makes it another object.
        if !["apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace"]
            .contains(&&*place.field.path)
        {
            places.push(place);
        }
    }
    places
}

impl<'d> Place<'d> {
    fn children(&self, schemas: &Schemas) -> Vec<Place<'d>> {
        match self.value {
            Some(Value::Array(items)) => {
                let items = items.iter().enumerate();
                items.map(|(index, item)| self.child("[]", &index.to_string(), Some(item))).collect()
            }
            Some(Value::Object(entries)) => {
                let is_map = schemas.get(&self.child("{}", "", None).field).is_some();
                let step = |key: &str| match (self.is_map_of_settings(), is_map) {
                    (true, _) => format!("{{{key}}}"),
                    (false, true) => "{}".to_owned(),
                    (false, false) => format!(".{key}"),
                };
                entries.iter().map(|(key, value)| self.child(&step(key), key, Some(value))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The fields that it could have and lacks.
    pub(super) fn absent_children(&self, schemas: &Schemas) -> Vec<Place<'d>> {
        let Some(Value::Object(entries)) = self.value else { return Vec::new() };
        let absent = |field: &Field| {
            let step = field.path.strip_prefix(&self.field.path)?;
            let name = step.strip_prefix('.').filter(|name| !name.contains(['.', '[', '{']));
            let key = name.or_else(|| step.strip_prefix('{')?.strip_suffix('}'))?;
            (!key.is_empty() && !entries.contains_key(key)).then(|| self.child(step, key, None))
        };
        schemas.nested(&self.field).filter_map(|(field, _)| absent(field)).collect()
    }

    /// Whether it is the data of a Secret or ConfigMap, or an entry that is neither a setting nor half of a key pair.
    pub(super) fn is_data(&self, schemas: &Schemas) -> bool {
        let (map, key) = self.field.path.split_once('{').unwrap_or((&self.field.path, ""));
        let is_setting = schemas.get(&self.field).is_some_and(|property| property.setting.is_some());
        ["data", "stringData", "binaryData"].contains(&map) && !is_setting && !key.starts_with("tls.")
    }

    fn child(&self, step: &str, key: &str, value: Option<&'d Value>) -> Place<'d> {
        let path = format!("{}{step}", self.field.path).trim_start_matches('.').to_owned();
        let pointer = format!("{}/{}", self.pointer, escaped(key));
        Place { field: Field { kind: self.field.kind, path }, pointer, value }
    }

    fn is_map_of_settings(&self) -> bool {
        let path = &self.field.path;
        MAPS_OF_SETTINGS.iter().any(|map| path == map || (map.starts_with('.') && path.ends_with(map)))
    }
}

/// A key as a part of a JSON pointer (RFC 6901 §3).
pub(super) fn escaped(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}

/// The source of the values that a field is mutated to.
pub(super) struct OtherValues<'i> {
    schemas: &'i Schemas,
    /// The distinct values of each field in the samples.
    in_samples: BTreeMap<Field, Vec<&'i Value>>,
}

pub(super) struct Candidates {
    pub(super) values: Vec<Value>,
    /// Whether each has a meaning of its own, so that all are tried. Otherwise one that has an effect is enough.
    pub(super) are_variants: bool,
}

impl<'i> OtherValues<'i> {
    pub(super) fn new(schemas: &'i Schemas, inputs: &'i [Input]) -> Self {
        let mut in_samples: BTreeMap<Field, Vec<&Value>> = BTreeMap::new();
        let samples =
            inputs.iter().filter(|input| input.kind == InputKind::Sample && input.engine.is_envoy());
        for place in samples.flat_map(Input::mutated_documents).flat_map(|it| places(schemas, it)) {
            let values = in_samples.entry(place.field).or_default();
            if let Some(value) = place.value.filter(|value| !values.contains(value)) {
                values.push(value);
            }
        }
        OtherValues { schemas, in_samples }
    }

    pub(super) fn of(&self, place: &Place<'_>) -> Candidates {
        let property = self.schemas.get(&place.field);
        let variants = property.map_or_default(|property| property.variants.clone());
        let are_variants = !variants.is_empty();
        let mut values = match place.value {
            _ if are_variants => variants,
            None => property.map_or_default(|property| property.examples.clone()),
            // Routes and Gateways have many lists whose order no request notices.
            Some(Value::Array(items)) if place.field.kind.group() == ENVOY_GATEWAY => {
                vec![items.iter().rev().cloned().collect()]
            }
            Some(Value::String(text)) if ["true", "false"].contains(&text.as_str()) => {
                vec![json!("true"), json!("false")]
            }
            Some(value @ Value::Number(_)) => [similar_values(value), vec![json!(0)]].concat(),
            Some(value) => [similar_values(value), self.borrowed(place, value)].concat(),
        };
        values.retain(|value| Some(value) != place.value);
        Candidates { values, are_variants }
    }

    /// Values of other samples: texts with a syntax of their own, and data whose entries belong together, as a key pair does.
    fn borrowed(&self, place: &Place<'_>, value: &Value) -> Vec<Value> {
        let fits = |other: &Value| match (value, other) {
            (Value::String(_), Value::String(_)) => true,
            (Value::Object(own), Value::Object(other)) => {
                place.is_map_of_settings() && own.keys().eq(other.keys())
            }
            _ => false,
        };
        let others = self.in_samples.get(&place.field).into_iter().flatten().copied();
        others.filter(|other| *other != value && fits(other)).take(MAX_BORROWED_VALUES).cloned().collect()
    }
}
