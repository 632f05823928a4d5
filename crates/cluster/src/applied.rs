//! Helpers for objects that we write by server-side apply. They tell whether a live object differs from the object that
//! we want, and so whether it must be applied again.

use portcullis_fleet::cluster::digest;
use serde_json::Value;

/// A short hash of the object that we apply (`body`).
pub(crate) fn hash(body: &Value) -> String {
    let length_in_bytes = 8;
    digest(body.to_string().as_bytes(), length_in_bytes)
}

/// Inserts a field into the object at a JSON pointer.
pub(crate) fn insert(body: &mut Value, pointer: &str, field: &str, value: impl Into<Value>) {
    if let Some(fields) = body.pointer_mut(pointer).and_then(Value::as_object_mut) {
        fields.insert(field.to_owned(), value.into());
    }
}

/// Whether the live object contains every desired field. Fields added by others are ignored, but an array must have the
/// desired length and order.
pub(crate) fn contains_desired(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (Value::Object(live), Value::Object(desired)) => desired.iter().all(|(field, desired)| {
            // Owner references are not compared. The caller has already checked that the object is ours, and others may have
            // added more owners.
            field == "ownerReferences" || live.get(field).is_some_and(|live| contains_desired(live, desired))
        }),
        (Value::Array(live), Value::Array(desired)) => {
            live.len() == desired.len()
                && live.iter().zip(desired).all(|(live, desired)| contains_desired(live, desired))
        }
        (live, desired) => live == desired,
    }
}
