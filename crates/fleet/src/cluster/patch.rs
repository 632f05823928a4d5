//! Applies an EnvoyProxy's `patch` to a generated Kubernetes object.

use std::borrow::Cow;

use portcullis_api::{envoy_proxy::provider::Patch, merge::Merge};
use serde_json::Value;

/// Why a patch cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PatchError {
    /// The field of the patch: `type` or `value`.
    pub(super) field: &'static str,
    pub(super) message: String,
}

/// Applies `patch` to `object`, and returns the result.
///
/// Fails if the patch's type is unknown, or if its value is not an object or cannot be merged.
pub(super) fn apply(patch: &Patch, object: Value) -> Result<Value, PatchError> {
    let value = parse_value(&patch.value)?;
    let merge = match patch.patch_type.as_deref().unwrap_or("StrategicMerge") {
        "StrategicMerge" => Merge::STRATEGIC_PATCH,
        "JSONMerge" => Merge::JSON_PATCH,
        other => {
            let message = format!("{other:?} is neither StrategicMerge nor JSONMerge");
            return Err(PatchError { field: "type", message });
        }
    };
    merge.apply(object, &value).map_err(|error| PatchError { field: "value", message: error.to_string() })
}

/// The patch as an object. The CRD accepts any JSON, so some users write a string that contains JSON.
pub(super) fn parse_value(value: &Value) -> Result<Cow<'_, Value>, PatchError> {
    let error = |message| Err(PatchError { field: "value", message });
    match value {
        Value::Object(_) => Ok(Cow::Borrowed(value)),
        Value::String(text) => match serde_json::from_str(text) {
            Ok(value @ Value::Object(_)) => Ok(Cow::Owned(value)),
            Ok(_) => error("the string does not contain a JSON object".to_owned()),
            Err(cause) => error(format!("the string is not valid JSON: {cause}")),
        },
        _ => error("the value is not an object".to_owned()),
    }
}
