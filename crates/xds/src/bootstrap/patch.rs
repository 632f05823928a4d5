//! JSON Patch (RFC 6902), with optional JSONPath (RFC 9535) targets.

use serde_json::{Map, Value, json};
use serde_json_path::JsonPath;

use super::BootstrapError;

/// One operation.
#[derive(Clone, Debug, PartialEq)]
pub struct PatchOperation {
    /// `add`, `remove`, `replace`, `move`, `copy` or `test`.
    pub op: String,
    /// The target as a JSON Pointer, relative to the matches of `json_path` if that is set.
    pub path: Option<String>,
    /// The targets as a JSONPath.
    pub json_path: Option<String>,
    /// The source, for `move` and `copy`.
    pub from: Option<String>,
    /// The value, for `add`, `replace` and `test`.
    pub value: Option<Value>,
}

/// Applies operations in order.
pub(super) fn apply(document: &mut Value, operations: &[PatchOperation]) -> Result<(), BootstrapError> {
    for (index, operation) in operations.iter().enumerate() {
        apply_operation(document, operation).map_err(|cause| BootstrapError::Patch { index, cause })?;
    }
    Ok(())
}

fn apply_operation(document: &mut Value, operation: &PatchOperation) -> Result<(), String> {
    for target in target_pointers(document, operation)? {
        let whole =
            json!({ "op": operation.op, "path": target, "from": operation.from, "value": operation.value });
        let fields = whole.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        let set_fields: Map<String, Value> =
            fields.map(|(name, value)| (name.clone(), value.clone())).collect();
        let patch: json_patch::Patch =
            serde_json::from_value(json!([set_fields])).map_err(|error| error.to_string())?;
        json_patch::patch(document, &patch).map_err(|error| error.kind.to_string())?;
    }
    Ok(())
}

/// The targets of an operation in reverse order, so that removing one does not shift the others.
fn target_pointers(document: &Value, operation: &PatchOperation) -> Result<Vec<String>, String> {
    let relative_path = operation.path.as_deref().unwrap_or_default();
    let Some(expression) = &operation.json_path else { return Ok(vec![relative_path.to_owned()]) };
    let path = JsonPath::parse(expression).map_err(|error| format!("{expression}: {error}"))?;
    let found = path.query_located(document);
    let target_pointers = found.locations().map(|target| target.to_json_pointer() + relative_path);
    let target_pointers: Vec<String> = target_pointers.collect::<Vec<_>>().into_iter().rev().collect();
    if target_pointers.is_empty() {
        return Err(format!("{expression} matches nothing"));
    }
    Ok(target_pointers)
}
