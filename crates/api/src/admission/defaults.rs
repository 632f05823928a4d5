//! Fills in the default values that a CRD's schema gives for absent fields, as an API server does.

use serde_json::Value;

use super::MAX_DIAGNOSTICS_PER_RULE;
use crate::schema::{Schema, Shape};

/// Fills in absent fields recursively, including inside values that were just defaulted.
pub(super) fn set(schema: &Schema, value: &mut Value) {
    match (&schema.shape, value) {
        (Shape::Object(fields), Value::Object(values)) => {
            for field in fields {
                if let Some(default) = &field.default
                    && values.get(field.name).is_none_or(Value::is_null)
                {
                    values.insert(field.name.to_owned(), default.clone());
                }
                if let Some(value) = values.get_mut(field.name) {
                    set(&field.schema, value);
                }
            }
        }
        (Shape::Map { values: schema, .. }, Value::Object(entries)) => {
            for value in entries.values_mut() {
                set(schema, value);
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            // A default can be hundreds of times the size of `{}`, so a huge list of empty items could exhaust memory. Such a
            // list exceeds `max_items` and is rejected anyway. So defaults are applied to at most `MAX_DIAGNOSTICS_PER_RULE` items
            // beyond that limit.
            let max_items_to_default =
                list.max_items.map_or(usize::MAX, |max| max + MAX_DIAGNOSTICS_PER_RULE);
            for item in items.iter_mut().take(max_items_to_default) {
                set(&list.items, item);
            }
        }
        _ => {}
    }
}
