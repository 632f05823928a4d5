//! User changes to Envoy's bootstrap. The parts that connect Envoy to its controller cannot be changed.
//!
//! Source: Envoy Gateway's documentation of `ProxyBootstrap`.

mod any;
mod protected;

use portcullis_ads::{JsonError, descriptor};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, SerializeOptions};
use serde_json::Value;

use crate::patch_operation::PatchOperation;

/// The bootstrap's message type.
const BOOTSTRAP: &str = "envoy.config.bootstrap.v3.Bootstrap";

/// A change to a bootstrap.
#[derive(Clone, Debug, PartialEq)]
pub enum BootstrapChange {
    /// Replaces the bootstrap by this value.
    Replace(Value),
    /// Merges this value into the bootstrap by protobuf rules: set fields override, and lists are appended.
    Merge(Value),
    /// Applies these operations in order.
    Patch(Vec<PatchOperation>),
}

/// Why a change cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The result is not a valid bootstrap.
    #[error("{0}")]
    Malformed(#[from] JsonError),
    /// A patch operation failed.
    #[error("operation {index}: {cause}")]
    Patch {
        /// The operation's index, from 0.
        index: usize,
        /// The error.
        cause: String,
    },
    /// The change touches a protected part.
    #[error("{0} must not be changed")]
    Protected(String),
}

/// Applies a change to a bootstrap. The result uses Envoy's snake_case field names.
///
/// # Errors
/// When the change fails, the result is invalid, or it alters the node, the admin endpoint or the xDS
/// configuration.
pub fn changed(default_bootstrap: &Value, change: &BootstrapChange) -> Result<Value, BootstrapError> {
    let original = from_json(default_bootstrap)?;
    let changed = match change {
        BootstrapChange::Replace(value) => from_json(value)?,
        BootstrapChange::Merge(value) => merged(&original, &from_json(value)?)?,
        BootstrapChange::Patch(operations) => patched(&original, operations)?,
    };

    // Both have been through protobuf, so different spellings of one field compare as equal.
    let original_json = to_json(&original)?;
    let changed_json = to_json(&changed)?;
    protected::check(&original_json, &changed_json).map_err(BootstrapError::Protected)?;
    Ok(changed_json)
}

/// Applies patch operations to the JSON form of a bootstrap.
fn patched(
    bootstrap: &DynamicMessage,
    operations: &[PatchOperation],
) -> Result<DynamicMessage, BootstrapError> {
    let mut json = to_json(bootstrap)?;
    for (index, operation) in operations.iter().enumerate() {
        operation
            .apply(&mut json)
            .map_err(|error| BootstrapError::Patch { index, cause: error.to_string() })?;
    }
    Ok(from_json(&json)?)
}

/// Parses and validates a bootstrap. Its `Any` values are kept as JSON text, because they may have extension types that
/// only Envoy knows.
fn from_json(json: &Value) -> Result<DynamicMessage, JsonError> {
    let mut json = json.clone();
    any::wrap_all(&mut json);
    DynamicMessage::deserialize(descriptor(BOOTSTRAP)?, &json).map_err(|error| malformed(error.to_string()))
}

/// The inverse of `from_json`, with snake_case field names.
fn to_json(message: &DynamicMessage) -> Result<Value, JsonError> {
    let options = SerializeOptions::new().use_proto_field_name(true);
    let mut json = message
        .serialize_with_options(serde_json::value::Serializer, &options)
        .map_err(|error| malformed(error.to_string()))?;
    any::unwrap_all(&mut json);
    Ok(json)
}

/// Merges two messages by concatenating their encodings, which protobuf decodes as a merge.
fn merged(base: &DynamicMessage, overlay: &DynamicMessage) -> Result<DynamicMessage, JsonError> {
    let mut bytes = base.encode_to_vec();
    bytes.extend(overlay.encode_to_vec());
    DynamicMessage::decode(descriptor(BOOTSTRAP)?, &*bytes).map_err(|error| malformed(error.to_string()))
}

fn malformed(cause: String) -> JsonError {
    JsonError::Malformed { name: "the bootstrap".to_owned(), kind: BOOTSTRAP.to_owned(), cause }
}
