//! Reads the values of Secrets and ConfigMaps. The caller has checked that the reference is permitted.

use std::collections::BTreeMap;

use portcullis_api::{FieldPath, Object, ObjectKey};

use crate::base::unwatched::absence;
use crate::base::validator::Validator;

/// The values of a Secret or ConfigMap, by key.
pub(crate) type ObjectData = BTreeMap<String, Vec<u8>>;

/// Returns all values of `object`, which the field at `path` refers to. Reports an error if it does not exist.
pub(crate) fn read(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    object: &ObjectKey,
) -> Option<ObjectData> {
    match validator.view.object(object) {
        Some(Object::Secret(secret)) => {
            Some(secret.data.iter().map(|(key, value)| (key.to_string(), value.expose().to_vec())).collect())
        }
        Some(Object::ConfigMap(map)) => {
            let texts = map.data.iter().flatten().map(|(key, text)| (key, text.as_bytes()));
            let bytes = map.binary_data.iter().flatten().map(|(key, bytes)| (key, bytes.0.as_slice()));
            Some(texts.chain(bytes).map(|(key, value)| (key.clone(), value.to_vec())).collect())
        }
        _ => validator.invalid(path, format_args!("{object} {}", absence(validator.view, object))),
    }
}

/// Returns the value under one key of `object`. Reports an error if that is missing or empty.
pub(crate) fn value(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    object: &ObjectKey,
    key: &str,
) -> Option<Vec<u8>> {
    let mut data = read(validator, path, object)?;
    match data.remove(key) {
        Some(value) if !value.is_empty() => Some(value),
        _ => missing_key(validator, path, object, key),
    }
}

/// Reports that `object` has no value under `key`. Always returns `None`.
pub(crate) fn missing_key<T>(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    object: &ObjectKey,
    key: &str,
) -> Option<T> {
    validator.invalid(path, format_args!("{object} has no value under the key {key}"))
}
