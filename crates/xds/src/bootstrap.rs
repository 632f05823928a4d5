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
    /// Replaces it.
    Replace(Value),
    /// Merges into it by protobuf rules: set fields override, and lists are appended.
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
pub fn changed(default: &Value, change: &BootstrapChange) -> Result<Value, BootstrapError> {
    let before = from_json(default)?;
    let after = match change {
        BootstrapChange::Replace(value) => from_json(value)?,
        BootstrapChange::Merge(value) => merged(&before, &from_json(value)?)?,
        BootstrapChange::Patch(operations) => {
            let mut json = to_json(&before)?;
            for (index, operation) in operations.iter().enumerate() {
                operation
                    .apply(&mut json)
                    .map_err(|error| BootstrapError::Patch { index, cause: error.to_string() })?;
            }
            from_json(&json)?
        }
    };
    let (before, after) = (to_json(&before)?, to_json(&after)?);
    protected::check(&before, &after).map_err(BootstrapError::Protected)?;
    Ok(after)
}

fn from_json(json: &Value) -> Result<DynamicMessage, JsonError> {
    let mut json = json.clone();
    any::wrap_all(&mut json);
    DynamicMessage::deserialize(descriptor(BOOTSTRAP)?, &json).map_err(|error| malformed(error.to_string()))
}

fn to_json(message: &DynamicMessage) -> Result<Value, JsonError> {
    let options = SerializeOptions::new().use_proto_field_name(true);
    let json = message.serialize_with_options(serde_json::value::Serializer, &options);
    let mut json = json.map_err(|error| malformed(error.to_string()))?;
    any::unwrap_all(&mut json);
    Ok(json)
}

/// Merges two messages by concatenating their encodings.
fn merged(one: &DynamicMessage, other: &DynamicMessage) -> Result<DynamicMessage, JsonError> {
    let mut bytes = one.encode_to_vec();
    bytes.extend(other.encode_to_vec());
    DynamicMessage::decode(descriptor(BOOTSTRAP)?, &*bytes).map_err(|error| malformed(error.to_string()))
}

fn malformed(cause: String) -> JsonError {
    JsonError::Malformed { name: "the bootstrap".to_owned(), kind: BOOTSTRAP.to_owned(), cause }
}
