//! Encodes a resource from JSON, so that equal resources have equal bytes.
//!
//! prost-reflect writes maps in the order of a hash table. With such bytes a patched listener would get a new version
//! at every run, and Envoy would drain its connections.

use portcullis_ads::{JsonError, ResourceType, descriptor};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, ReflectMessage, Value};

/// The protobuf encoding of a resource.
pub(super) fn encode(kind: ResourceType, name: &str, json: &serde_json::Value) -> Result<Vec<u8>, JsonError> {
    let kind = message_name(kind.url());
    let message = DynamicMessage::deserialize(descriptor(kind)?, json).map_err(|error| {
        JsonError::Malformed { name: name.to_owned(), kind: kind.to_owned(), cause: error.to_string() }
    })?;
    Ok(canonical(&message))
}

fn message_name(type_url: &str) -> &str {
    type_url.rsplit('/').next().unwrap_or_default()
}

/// The fields in order, and the entries of each map sorted.
fn canonical(message: &DynamicMessage) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (field, value) in message.fields() {
        let Some(parts) = embedded_messages(message, &field, value) else {
            let mut alone = DynamicMessage::new(message.descriptor());
            alone.set_field(&field, value.clone());
            bytes.extend(alone.encode_to_vec());
            continue;
        };
        for part in parts {
            encode_key(field.number(), WireType::LengthDelimited, &mut bytes);
            encode_varint(part.len() as u64, &mut bytes);
            bytes.extend(part);
        }
    }
    bytes
}

/// The encodings of the messages in a field. `None` if it holds scalars.
fn embedded_messages(
    parent: &DynamicMessage,
    field: &FieldDescriptor,
    value: &Value,
) -> Option<Vec<Vec<u8>>> {
    match (value, field.kind()) {
        (Value::Message(message), _) => Some(vec![canonical(message)]),
        (Value::List(items), _) => items.iter().map(|item| item.as_message().map(canonical)).collect(),
        (Value::Map(entries), Kind::Message(entry_type)) => {
            let entries = entries.iter().map(|(key, value)| {
                let mut entry = DynamicMessage::new(entry_type.clone());
                entry.set_field(&entry_type.map_entry_key_field(), key.clone().into());
                entry.set_field(&entry_type.map_entry_value_field(), value.clone());
                canonical(&entry)
            });
            let mut entries: Vec<_> = entries.collect();
            entries.sort();
            Some(entries)
        }
        (Value::Bytes(content), _) if parent.descriptor().full_name() == "google.protobuf.Any" => {
            let type_url = parent.get_field_by_name("type_url")?;
            let content_type = descriptor(message_name(type_url.as_str()?)).ok()?;
            Some(vec![canonical(&DynamicMessage::decode(content_type, content.as_ref()).ok()?)])
        }
        _ => None,
    }
}
