//! Encodes a patched resource from JSON, so that equal resources have equal bytes.
//!
//! A resource's version is a digest of its bytes, and prost-reflect writes maps in the random order of a hash table. So a
//! patched listener would get a new version each time the patches are applied, and Envoy would drain its connections.

use portcullis_ads::{JsonError, ResourceType, descriptor};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, ReflectMessage, Value};

/// The protobuf encoding of a resource.
pub(super) fn encode(kind: ResourceType, name: &str, json: &serde_json::Value) -> Result<Vec<u8>, JsonError> {
    let type_name = message_name(kind.url());
    let message = DynamicMessage::deserialize(descriptor(type_name)?, json).map_err(|error| {
        JsonError::Malformed { name: name.to_owned(), kind: type_name.to_owned(), cause: error.to_string() }
    })?;
    Ok(encode_canonically(&message))
}

fn message_name(type_url: &str) -> &str {
    type_url.rsplit('/').next().unwrap_or_default()
}

/// Encodes a message with its fields in order and the entries of each map sorted, at every depth.
fn encode_canonically(message: &DynamicMessage) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (field, value) in message.fields() {
        if let Some(encoded_messages) = embedded_messages(message, &field, value) {
            for encoded in encoded_messages {
                encode_key(field.number(), WireType::LengthDelimited, &mut bytes);
                encode_varint(encoded.len() as u64, &mut bytes);
                bytes.extend(encoded);
            }
        } else {
            // Scalars have only one encoding, so prost-reflect writes them, as a message with just this field.
            let mut only_this_field = DynamicMessage::new(message.descriptor());
            only_this_field.set_field(&field, value.clone());
            bytes.extend(only_this_field.encode_to_vec());
        }
    }
    bytes
}

/// The canonical encodings of the messages in a field of `parent`. A map's entries and the content of an `Any` count as
/// messages. `None` if the field holds scalars.
fn embedded_messages(
    parent: &DynamicMessage,
    field: &FieldDescriptor,
    value: &Value,
) -> Option<Vec<Vec<u8>>> {
    match (value, field.kind()) {
        (Value::Message(message), _) => Some(vec![encode_canonically(message)]),
        (Value::List(items), _) => {
            items.iter().map(|item| item.as_message().map(encode_canonically)).collect()
        }
        (Value::Map(entries), Kind::Message(entry_type)) => {
            let mut encoded_entries = Vec::new();
            for (key, value) in entries {
                let mut entry = DynamicMessage::new(entry_type.clone());
                entry.set_field(&entry_type.map_entry_key_field(), key.clone().into());
                entry.set_field(&entry_type.map_entry_value_field(), value.clone());
                encoded_entries.push(encode_canonically(&entry));
            }
            encoded_entries.sort();
            Some(encoded_entries)
        }
        (Value::Bytes(content), _) if parent.descriptor().full_name() == "google.protobuf.Any" => {
            let type_url = parent.get_field_by_name("type_url")?;
            let content_type = descriptor(message_name(type_url.as_str()?)).ok()?;
            let decoded = DynamicMessage::decode(content_type, content.as_ref()).ok()?;
            Some(vec![encode_canonically(&decoded)])
        }
        _ => None,
    }
}
