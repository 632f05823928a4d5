//! Envoy Gateway has one compressor filter for each coding in its listeners. Ours are in the route tables, so a patch that
//! selects one by name is applied to those.

use portcullis_ads::ResourceType;
use portcullis_model::Compression;
use serde_json::{Map, Value};

use super::draft::{Draft, PatchError};
use super::targets::PatchScope;
use crate::patch_operation::{OperationError, PatchOperation};

const FILTER_PREFIX: &str = "envoy.filters.http.compressor.";

/// A listener's operation as operations on a route table. `None` unless its JSONPath selects a compressor by name.
pub(super) fn for_route_table(operation: &PatchOperation) -> Option<Vec<PatchOperation>> {
    let (_, selected) = operation.json_path.as_ref()?.split_once(FILTER_PREFIX)?;
    let (coding, rest) = selected.split_once(['"', '\''])?;
    let (_, inside) = rest.split_once(']').filter(|_| ["brotli", "gzip", "zstd"].contains(&coding))?;
    let library = format!("envoy.compression.{coding}.compressor");
    let json_path = format!("$..filters[?@.typed_config.compressor_library.name == '{library}']{inside}");
    let moved = PatchOperation { json_path: Some(json_path), ..operation.clone() };
    let path = operation.path.as_deref().unwrap_or_default();
    Some(match &operation.value {
        Some(Value::Object(config))
            if config.contains_key("compressor_library") && operation.op != "test" =>
        {
            let add = |(field, value): (String, &Value)| PatchOperation {
                op: "add".to_owned(),
                path: Some(format!("{path}/{field}")),
                value: Some(value.clone()),
                ..moved.clone()
            };
            settings(config).map(add).collect()
        }
        _ => vec![moved],
    })
}

/// The fields of a whole configuration. Setting them one by one keeps ours, without which ranges would be compressed, and
/// later compressors would not see `Accept-Encoding`.
fn settings(config: &Map<String, Value>) -> impl Iterator<Item = (String, &Value)> {
    const RESPONSES: &str = "response_direction_config";
    let outer =
        config.iter().filter(|(field, _)| *field != RESPONSES).map(|(field, value)| (field.clone(), value));
    let inner = config.get(RESPONSES).and_then(Value::as_object).into_iter().flatten();
    let inner = inner.filter(|(field, _)| *field != "remove_accept_encoding_header");
    outer.chain(inner.map(|(field, value)| (format!("{RESPONSES}/{field}"), value)))
}

/// Applies them to the route tables of the listener with this name. They need not have the coding yet.
pub(super) fn apply(
    draft: &mut Draft<'_>,
    scope: &PatchScope<'_>,
    listener: &str,
    (index, operations): (usize, &[PatchOperation]),
) -> Result<(), PatchError> {
    for table in scope.tables_of(listener) {
        let document = draft.document(ResourceType::Routes, &table)?;
        match operations.iter().try_for_each(|operation| operation.apply(document)) {
            Ok(()) | Err(OperationError::NoMatch(_)) => {}
            Err(error) => return Err(PatchError::Operation(index, error)),
        }
    }
    Ok(())
}

/// Removes the default media types from each compressor to which a patch has added `content_type`, since Envoy takes only one list.
pub(super) fn prefer_patched_media_types(document: &mut Value) {
    const MATCHERS: &str = "content_type_matcher";
    match document {
        Value::Array(items) => items.iter_mut().for_each(prefer_patched_media_types),
        Value::Object(fields) => {
            let is_patched = fields.contains_key("content_type") || fields.contains_key("contentType");
            if is_patched && fields.get(MATCHERS).is_some_and(are_default_media_types) {
                fields.remove(MATCHERS);
            }
            fields.values_mut().for_each(prefer_patched_media_types);
        }
        _ => {}
    }
}

fn are_default_media_types(matchers: &Value) -> bool {
    let names =
        matchers.as_array().into_iter().flatten().filter_map(|matcher| matcher.get("exact")?.as_str());
    names.eq(Compression::default_media_types())
}
