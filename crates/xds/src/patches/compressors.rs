//! Redirects patches that are meant for Envoy Gateway's compressor filters to ours.
//!
//! Envoy Gateway has one compressor filter for each coding in its listeners. Our compressors are in the route tables. So a
//! patch for a listener that selects a compressor by name is applied to that listener's route tables instead.

use portcullis_ads::ResourceType;
use portcullis_model::Compression;
use serde_json::{Map, Value};

use super::draft::{Draft, PatchError};
use super::targets::PatchScope;
use crate::patch_operation::{OperationError, PatchOperation};

const FILTER_PREFIX: &str = "envoy.filters.http.compressor.";

/// Translates an operation on a listener into operations on a route table. `None` unless its JSONPath selects a
/// compressor by name.
pub(super) fn for_route_table(operation: &PatchOperation) -> Option<Vec<PatchOperation>> {
    // The JSONPath has the form `..[?@.name == 'PREFIX.CODING']INSIDE`, where INSIDE leads into the filter.
    let (_, after_prefix) = operation.json_path.as_ref()?.split_once(FILTER_PREFIX)?;
    let (coding, after_name) = after_prefix.split_once(['"', '\''])?;
    if !["brotli", "gzip", "zstd"].contains(&coding) {
        return None;
    }
    let (_, path_in_filter) = after_name.split_once(']')?;

    let library = format!("envoy.compression.{coding}.compressor");
    let json_path =
        format!("$..filters[?@.typed_config.compressor_library.name == '{library}']{path_in_filter}");
    let moved = PatchOperation { json_path: Some(json_path), ..operation.clone() };

    let Some(Value::Object(config)) = &operation.value else { return Some(vec![moved]) };
    let replaces_whole_config = config.contains_key("compressor_library") && operation.op != "test";
    if !replaces_whole_config {
        return Some(vec![moved]);
    }

    // The patch would replace the whole configuration. Its fields are set one by one instead, so that our own settings
    // survive. Without our settings, responses to range requests would be compressed, and the first compressor might remove
    // `Accept-Encoding` before the later ones have seen it.
    let path = operation.path.as_deref().unwrap_or_default();
    let additions = patchable_fields(config).into_iter().map(|(field, value)| PatchOperation {
        op: "add".to_owned(),
        path: Some(format!("{path}/{field}")),
        value: Some(value.clone()),
        ..moved.clone()
    });
    Some(additions.collect())
}

/// The fields of a compressor's configuration that a patch may set, each with its relative JSON Pointer. The fields
/// within `response_direction_config` are listed one by one, so that our own settings in that message survive.
fn patchable_fields(config: &Map<String, Value>) -> Vec<(String, &Value)> {
    const RESPONSE_CONFIG: &str = "response_direction_config";

    let mut settings = Vec::new();
    for (field, value) in config {
        if field != RESPONSE_CONFIG {
            settings.push((field.clone(), value));
        }
    }
    if let Some(Value::Object(response_config)) = config.get(RESPONSE_CONFIG) {
        for (field, value) in response_config {
            // Only the last compressor of a chain may remove that header, so our value must stay.
            if field != "remove_accept_encoding_header" {
                settings.push((format!("{RESPONSE_CONFIG}/{field}"), value));
            }
        }
    }
    settings
}

/// Applies the result of `for_route_table` to the route tables of the listener with this name. `index` is that of the
/// patch, for errors. A table without a compressor for the coding is no error, because a route may get one later.
pub(super) fn apply(
    draft: &mut Draft<'_>,
    scope: &PatchScope<'_>,
    listener: &str,
    index: usize,
    operations: &[PatchOperation],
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

/// Removes our default media types from each compressor to which a patch has added its own in `content_type`. Ours are in
/// `content_type_matcher`, and Envoy accepts only one of the two lists.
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
    let Some(matchers) = matchers.as_array() else { return false };
    let names = matchers.iter().filter_map(|matcher| matcher.get("exact")?.as_str());
    names.eq(Compression::default_media_types())
}
