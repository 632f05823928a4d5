//! Converts Envoy resources to protobuf JSON, with the field names of Envoy's documentation.
//!
//! Resources hold private keys and credentials, so JSON that is meant for display is redacted.

mod parts;

use std::sync::OnceLock;

use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use serde_json::{Value, json};

pub use self::parts::{EncodedMessage, JsonPart};
use crate::resource::Resource;

/// The descriptors of Envoy's messages, written by `cargo xtask descriptors`.
static DESCRIPTORS: &[u8] = include_bytes!("envoy.binpb");

/// The placeholder for a private key or a credential.
pub const REDACTED: &str = portcullis_model::REDACTED;

/// The placeholder for a JSON Web Key Set (JWKS) that holds a secret. It is well-formed, so that Envoy still accepts the
/// redacted configuration. Its public key is made up, so nobody can sign a token that matches.
const REDACTED_KEY_SET: &str = r#"{"keys":[{"kid":"[redacted]","kty":"OKP","crv":"Ed25519","x":"redacted-redacted-redacted-redacted-redactA"}]}"#;

/// The type URL of an `Any` that holds a string.
const STRING_TYPE: &str = "type.googleapis.com/google.protobuf.StringValue";

/// Why a message cannot be converted to or from JSON.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The descriptors do not parse, or lack a type that the resource holds.
    #[error("the descriptors lack {0}: run `cargo xtask descriptors`")]
    Unknown(String),
    /// The content does not match its type.
    #[error("{name} does not decode as {kind}: {cause}")]
    Malformed {
        /// The resource or message.
        name: String,
        /// The expected type.
        kind: String,
        /// The decoding error.
        cause: String,
    },
}

impl Resource {
    /// The resource as JSON for display, with private keys and credentials redacted.
    ///
    /// # Errors
    /// When the descriptors lack a type. Tests rule that out for generated resources.
    pub fn json(&self) -> Result<Value, JsonError> {
        let mut json = self.json_with_keys()?;
        redact(&mut json);
        Ok(json)
    }

    /// The resource as JSON including private keys. Only for passing to Envoy, never for display.
    ///
    /// # Errors
    /// As [`Resource::json`].
    pub fn json_with_keys(&self) -> Result<Value, JsonError> {
        self.message()?.decode(&self.body.value)
    }

    /// The resource's message, for converting it to JSON part by part.
    ///
    /// # Errors
    /// As [`Resource::json`].
    pub fn message(&self) -> Result<EncodedMessage<'_>, JsonError> {
        let type_name = self.body.type_url.rsplit('/').next().unwrap_or_default();
        let descriptor = descriptor(type_name)?;
        Ok(EncodedMessage { resource: &self.name, descriptor, bytes: &self.body.value })
    }
}

/// Checks that a message written as JSON has only known fields with valid values.
///
/// # Errors
/// When `kind` names no known message type, or `json` does not match that type.
pub fn check_json(kind: &str, json: &Value) -> Result<(), JsonError> {
    DynamicMessage::deserialize(descriptor(kind)?, json).map(drop).map_err(|error| JsonError::Malformed {
        name: "the message".to_owned(),
        kind: kind.to_owned(),
        cause: error.to_string(),
    })
}

/// The descriptor of a message type, by its full name.
///
/// # Errors
/// When the descriptors lack the message.
pub fn descriptor(kind: &str) -> Result<MessageDescriptor, JsonError> {
    pool()?.get_message_by_name(kind).ok_or_else(|| JsonError::Unknown(kind.to_owned()))
}

/// The descriptors of all of Envoy's messages, decoded on first use.
fn pool() -> Result<&'static DescriptorPool, JsonError> {
    static POOL: OnceLock<Option<DescriptorPool>> = OnceLock::new();
    let pool = POOL.get_or_init(|| DescriptorPool::decode(DESCRIPTORS).ok());

    // The whole message reads "the descriptors lack a valid encoding: run `cargo xtask descriptors`".
    pool.as_ref().ok_or_else(|| JsonError::Unknown("a valid encoding".to_owned()))
}

/// Whether the `DataSource` of a JWKS holds a symmetric key, which is a secret. The search relies on the compact JSON
/// in which Portcullis writes inline key sets.
fn has_hmac_secret(source: &Value) -> bool {
    source.get("inline_string").and_then(Value::as_str).is_some_and(|keys| keys.contains(r#""kty":"oct""#))
}

/// Whether an `Any` holds a string that is not empty.
fn is_nonempty_string_value(any: &Value) -> bool {
    let string_field = |field| any.get(field).and_then(Value::as_str).unwrap_or_default();
    string_field("@type") == STRING_TYPE && !string_field("value").is_empty()
}

/// Replaces every private key and credential with a placeholder, in such a way that Envoy still accepts the result.
fn redact(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for (name, value) in fields {
                redact_field(name, value);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        _ => {}
    }
}

/// Redacts a field that Envoy's API uses for secrets. Any other field is searched for nested secrets.
fn redact_field(name: &str, value: &mut Value) {
    match (name, value) {
        ("private_key", value) => *value = json!({ "inline_string": REDACTED }),
        ("generic_secret", value) => *value = json!({ "secret": { "inline_string": REDACTED } }),
        ("local_jwks", value) if has_hmac_secret(value) => {
            *value = json!({ "inline_string": REDACTED_KEY_SET });
        }
        // The htpasswd file of basic authentication. Envoy accepts one that has only a comment.
        ("users", value) => *value = json!({ "inline_string": format!("# {REDACTED}") }),
        // The keys of API key authentication. The placeholders are numbered, because Envoy requires distinct keys.
        ("credentials", Value::Array(api_keys)) => {
            let keys = api_keys.iter_mut().filter_map(|credential| credential.get_mut("key"));
            for (index, key) in keys.enumerate() {
                *key = format!("{REDACTED} {index}").into();
            }
        }
        // The values that are sent to an external authorization service.
        ("context_extensions", Value::Object(extensions)) => {
            for value in extensions.values_mut() {
                *value = REDACTED.into();
            }
        }
        // The configuration of a Wasm module, and of a dynamic module.
        ("configuration" | "filter_config", value) if is_nonempty_string_value(value) => {
            *value = json!({ "@type": STRING_TYPE, "value": REDACTED });
        }
        // The query string of a URI may hold a credential.
        ("uri", Value::String(uri)) => {
            if let Some((without_query, _)) = uri.split_once('?') {
                *uri = format!("{without_query}?{REDACTED}");
            }
        }
        (_, value) => redact(value),
    }
}
