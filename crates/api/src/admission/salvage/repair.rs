//! Repairs mistakes whose intent is clear: misspelt names and values, a missing `-`, missing or extra quotes, fields
//! outside `spec`.
//!
//! The object stays rejected. The repaired copy only tells which traffic to deny.

use serde_json::{Map, Value, json};

use super::intended_host;
use crate::{
    kind::Kind,
    schema::{Field, Schema, Shape, Text, spec_field_names},
    spelling::nearest,
};

/// Moves fields that belong in `spec` there, from the top level or from `metadata`. If `spec` already has such a field,
/// its value is kept and the misplaced one is dropped.
pub(super) fn move_into_spec(kind: Kind, object: &mut Value) {
    for name in spec_field_names(kind) {
        let mut take = |parent| object.pointer_mut(parent)?.as_object_mut()?.remove(name);
        let Some(value) = take("").or_else(|| take("/metadata")) else { continue };
        let Some(fields) = object.as_object_mut() else { return };
        match fields.entry("spec").or_insert(Value::Null) {
            Value::Object(spec) => {
                spec.entry(name).or_insert(value);
            }
            spec @ Value::Null => *spec = json!({name: value}),
            _ => {}
        }
    }
}

/// Brings a value as close to its schema as possible. What cannot be repaired is left as it is.
pub(super) fn repair(schema: &Schema, value: &mut Value) {
    match (&schema.shape, &mut *value) {
        (_, Value::Null) => {}
        (Shape::Object(fields), Value::Object(values)) => repair_fields(fields, values),
        // A stray dash has made the object a list.
        (Shape::Object(_) | Shape::Metadata, Value::Array(items)) if items.len() == 1 => {
            *value = items.pop().unwrap_or_default();
            repair(schema, value);
        }
        (Shape::Map { values: schema, .. }, Value::Object(entries)) => {
            for value in entries.values_mut() {
                repair(schema, value);
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            for item in items {
                repair(&list.items, item);
            }
        }

        // The dash before a list's only item is missing.
        (Shape::List(list), single) => {
            repair(&list.items, single);
            *value = Value::Array(vec![single.take()]);
        }
        (Shape::Text(_), Value::Number(_) | Value::Bool(_)) => *value = value.to_string().into(),
        (Shape::Text(text_schema), Value::String(text)) => {
            if let Some(intended) = intended_text(text_schema, text) {
                *text = intended;
            }
        }
        (Shape::Integer(_), Value::String(text)) => {
            if let Ok(number) = text.trim().parse::<i64>() {
                *value = number.into();
            }
        }
        _ => {}
    }
}

/// Renames each unknown field to the closest field that is absent, and then repairs the values.
fn repair_fields(fields: &[Field], values: &mut Map<String, Value>) {
    let is_known = |name: &str| fields.iter().any(|field| field.name == name);
    let unknown: Vec<String> = values.keys().filter(|name| !is_known(name)).cloned().collect();
    for name in unknown {
        let absent = fields.iter().map(|field| field.name).filter(|name| !values.contains_key(*name));
        if let Some(intended) = nearest(&name, absent)
            && let Some(value) = values.remove(&name)
        {
            values.insert(intended.to_owned(), value);
        }
    }

    for field in fields {
        if let Some(value) = values.get_mut(field.name) {
            repair(&field.schema, value);
        }
    }
}

/// What a string was probably meant to be: the closest value of its enum, or else, if the string is invalid, the
/// hostname in it (in lower case, and without scheme, port, path and trailing dot). `None` if there is no better value.
fn intended_text(schema: &Text, text: &str) -> Option<String> {
    if let Some(values) = &schema.values {
        return nearest(text, values.iter().copied()).map(str::to_owned);
    }
    if schema.limits.check(text).is_ok() {
        return None;
    }
    let host = intended_host(text);
    schema.limits.check(&host).is_ok().then_some(host)
}
