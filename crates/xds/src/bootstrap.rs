//! What users may change of the bootstrap that an Envoy is started with, and what not: that which ties it to its
//! controller.
//!
//! Source: Envoy Gateway's documentation of `ProxyBootstrap`.

mod packed;
mod patch;
mod protected;

use portcullis_ads::{JsonError, descriptor};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, SerializeOptions};
use serde_json::Value;

pub use patch::PatchOperation;

/// The message.
const BOOTSTRAP: &str = "envoy.config.bootstrap.v3.Bootstrap";

/// What becomes of a bootstrap.
#[derive(Clone, Debug, PartialEq)]
pub enum BootstrapChange {
    /// This takes its place.
    Replace(Value),
    /// This is merged into it as messages of Protocol Buffers are: what is there counts, lists grow.
    Merge(Value),
    /// These happen to it, one after the other.
    Patch(Vec<PatchOperation>),
}

/// Why a bootstrap cannot be changed like that.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The result is no bootstrap.
    #[error("{0}")]
    Malformed(#[from] JsonError),
    /// An operation does not fit what is there.
    #[error("operation {index}: {cause}")]
    Patch {
        /// Which, from 0.
        index: usize,
        /// Why.
        cause: String,
    },
    /// A part is not the user's to change.
    #[error("{0} is not to be changed")]
    Protected(String),
}

/// A bootstrap after a change. The result has Envoy's own names of fields.
///
/// # Errors
/// When the change does not fit, the result is no bootstrap, or a part is not to be changed: what is discovered and from
/// where, the node, and the admin endpoint.
pub fn changed(default: &Value, change: &BootstrapChange) -> Result<Value, BootstrapError> {
    let before = read(default)?;
    let after = match change {
        BootstrapChange::Replace(value) => read(value)?,
        BootstrapChange::Merge(value) => merged(&before, &read(value)?)?,
        BootstrapChange::Patch(operations) => {
            let mut json = written(&before)?;
            patch::apply(&mut json, operations)?;
            read(&json)?
        }
    };
    let (before, after) = (written(&before)?, written(&after)?);
    protected::check(&before, &after).map_err(BootstrapError::Protected)?;
    Ok(after)
}

fn read(json: &Value) -> Result<DynamicMessage, JsonError> {
    let mut json = json.clone();
    packed::hide(&mut json);
    DynamicMessage::deserialize(descriptor(BOOTSTRAP)?, &json).map_err(|error| malformed(error.to_string()))
}

fn written(message: &DynamicMessage) -> Result<Value, JsonError> {
    let options = SerializeOptions::new().use_proto_field_name(true);
    let json = message.serialize_with_options(serde_json::value::Serializer, &options);
    let mut json = json.map_err(|error| malformed(error.to_string()))?;
    packed::show(&mut json);
    Ok(json)
}

/// Messages that are encoded one after the other are one merged message.
fn merged(one: &DynamicMessage, other: &DynamicMessage) -> Result<DynamicMessage, JsonError> {
    let mut bytes = one.encode_to_vec();
    bytes.extend(other.encode_to_vec());
    DynamicMessage::decode(descriptor(BOOTSTRAP)?, &*bytes).map_err(|error| malformed(error.to_string()))
}

fn malformed(cause: String) -> JsonError {
    JsonError::Malformed { name: "the bootstrap".to_owned(), kind: BOOTSTRAP.to_owned(), cause }
}
