//! Resources as people and Envoy's own configuration files write them: the JSON form of protobuf, with field names as in
//! Envoy's documentation.

use std::sync::OnceLock;

use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::Value;

use crate::resource::Resource;

/// What is known of Envoy's messages: `cargo xtask descriptors` writes it.
static DESCRIPTORS: &[u8] = include_bytes!("envoy.binpb");

/// What stands in the place of a key.
pub const REDACTED: &str = "[redacted]";

/// Why a resource cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The descriptors do not parse, or lack a type that the resource holds.
    #[error("the descriptors lack {0}: run `cargo xtask descriptors`")]
    Unknown(String),
    /// The content is not of its type.
    #[error("{name} does not decode as {kind}: {cause}")]
    Malformed {
        /// The resource or message.
        name: String,
        /// What it should be.
        kind: String,
        /// Why it is not.
        cause: String,
    },
}

impl Resource {
    /// The resource as JSON, for people: without keys.
    ///
    /// # Errors
    /// When a type is unknown, which a test rules out for all that this crate makes.
    pub fn json(&self) -> Result<Value, JsonError> {
        let mut json = self.json_with_keys()?;
        redact(&mut json);
        Ok(json)
    }

    /// The resource as JSON, whole: for an Envoy, and for nobody to see.
    ///
    /// # Errors
    /// As [`Resource::json`].
    pub fn json_with_keys(&self) -> Result<Value, JsonError> {
        let kind = self.body.type_url.rsplit('/').next().unwrap_or_default();
        let descriptor = descriptor(kind)?;
        let malformed = |cause: String| JsonError::Malformed {
            name: self.name.to_string(),
            kind: kind.to_owned(),
            cause,
        };
        let message = DynamicMessage::decode(descriptor, &*self.body.value)
            .map_err(|error| malformed(error.to_string()))?;
        let options = SerializeOptions::new().use_proto_field_name(true);
        message
            .serialize_with_options(serde_json::value::Serializer, &options)
            .map_err(|error| malformed(error.to_string()))
    }
}

/// Checks a message that somebody wrote as JSON: its fields have to exist and hold what they may.
///
/// # Errors
/// When it is not of the type, with what is wrong.
pub fn check_json(kind: &str, written: &Value) -> Result<(), JsonError> {
    DynamicMessage::deserialize(descriptor(kind)?, written).map(drop).map_err(|error| JsonError::Malformed {
        name: "the message".to_owned(),
        kind: kind.to_owned(),
        cause: error.to_string(),
    })
}

/// What is known of a message.
///
/// # Errors
/// When the descriptors lack the message.
pub fn descriptor(kind: &str) -> Result<MessageDescriptor, JsonError> {
    pool()?.get_message_by_name(kind).ok_or_else(|| JsonError::Unknown(kind.to_owned()))
}

fn pool() -> Result<&'static DescriptorPool, JsonError> {
    static POOL: OnceLock<Option<DescriptorPool>> = OnceLock::new();
    let pool = POOL.get_or_init(|| DescriptorPool::decode(DESCRIPTORS).ok());
    pool.as_ref().ok_or_else(|| JsonError::Unknown("what was written".to_owned()))
}

/// Puts a placeholder in the place of every private key.
fn redact(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for (name, value) in fields {
                if name == "private_key" {
                    *value = serde_json::json!({ "inline_string": REDACTED });
                } else {
                    redact(value);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        _ => {}
    }
}
