//! Converts a resource to JSON part by part, to save memory. One route table can hold every route, and would take 50
//! times its encoded size if it were decoded at once.
//!
//! A *part* is a nested message, such as a virtual host, that stays encoded until the caller expands it.

use std::collections::BTreeMap;
use std::fmt::Display;

use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, SerializeOptions};
use serde_json::Value;

use super::{JsonError, redact};

/// A message of up to this many bytes is decoded at once.
const MAX_UNSPLIT_BYTES: usize = 4 << 10;

/// The message types that a large message is split into, besides [`MATCHER`] and the types nested in it.
///
/// Never list the type of a field that holds a secret. Redaction recognizes a secret by the name of its field, and a
/// part is redacted on its own, without the name of the field that holds it.
const PART_TYPES: [&str; 3] = [
    "envoy.config.route.v3.VirtualHost",
    "envoy.config.route.v3.Route",
    "envoy.config.listener.v3.FilterChain",
];

/// The message type of the matcher tree, which holds the routes of a host that has many.
const MATCHER: &str = "xds.type.matcher.v3.Matcher";

/// JSON for display, of which some parts are not yet decoded. Private keys and credentials are redacted.
pub enum JsonPart<'r> {
    /// A decoded value.
    Value(Value),
    /// A message that [`EncodedMessage::expand`] decodes.
    Encoded(EncodedMessage<'r>),
    /// An array, which is not empty.
    Array(Vec<JsonPart<'r>>),
    /// An object, which is not empty.
    Object(BTreeMap<String, JsonPart<'r>>),
}

/// A protobuf message that is not yet decoded: a resource, or a message within one.
pub struct EncodedMessage<'r> {
    /// The name of the resource, for error messages.
    pub(super) resource: &'r str,
    pub(super) descriptor: MessageDescriptor,
    pub(super) bytes: &'r [u8],
}

/// One occurrence of a field in an encoded message.
struct Record<'r> {
    /// The key and the value, as they are encoded.
    whole: &'r [u8],
    /// The value, if it is length-delimited.
    payload: Option<&'r [u8]>,
}

impl<'r> EncodedMessage<'r> {
    /// Decodes a small message, or all but the parts of a large one. The result is never [`JsonPart::Encoded`].
    ///
    /// # Errors
    /// When the descriptors lack a type, or the message does not match its type.
    pub fn expand(&self) -> Result<JsonPart<'r>, JsonError> {
        if self.bytes.len() <= MAX_UNSPLIT_BYTES {
            return self.decode_redacted(self.bytes).map(JsonPart::Value);
        }

        let mut parts = BTreeMap::new();
        let mut other_records = Vec::new();
        for (number, records) in records_by_field(self.bytes).map_err(|error| self.malformed(error))? {
            if let Some(field) = self.descriptor.get_field(number)
                && let Some(part) = self.field_as_part(&field, &records)
            {
                parts.insert(field.name().to_owned(), part);
            } else {
                for record in &records {
                    other_records.extend_from_slice(record.whole);
                }
            }
        }

        // The records of the other fields form a valid message of the same type, which is decoded now.
        match self.decode_redacted(&other_records)? {
            Value::Object(fields) if !parts.is_empty() => {
                parts.extend(fields.into_iter().map(|(name, value)| (name, JsonPart::Value(value))));
                Ok(JsonPart::Object(parts))
            }

            // No field was left encoded, so this is the whole message.
            whole => Ok(JsonPart::Value(whole)),
        }
    }

    /// The value of `field`, with its messages left encoded. `None` if the field is to be decoded together with the
    /// rest of this message.
    fn field_as_part(&self, field: &FieldDescriptor, records: &[Record<'r>]) -> Option<JsonPart<'r>> {
        let kind = field.kind();
        let descriptor = kind.as_message()?;
        if !PART_TYPES.contains(&descriptor.full_name()) && !descriptor.full_name().starts_with(MATCHER) {
            return None;
        }

        if field.is_map() {
            let mut entries = BTreeMap::new();
            for record in records {
                let (key, value) = self.map_entry(descriptor, record.payload?)?;
                entries.insert(key, value);
            }
            Some(JsonPart::Object(entries))
        } else if field.is_list() {
            let mut items = Vec::new();
            for record in records {
                items.push(self.encoded_part(descriptor, record.payload?));
            }
            Some(JsonPart::Array(items))
        } else {
            Some(self.encoded_part(descriptor, only_payload(records)?))
        }
    }

    /// Splits an entry of a map from strings to messages into its key and its encoded value. `None` if the entry does
    /// not have that form.
    fn map_entry(&self, entry_type: &MessageDescriptor, bytes: &'r [u8]) -> Option<(String, JsonPart<'r>)> {
        let fields = records_by_field(bytes).ok()?;
        let payload_of = |field: &FieldDescriptor| match fields.get(&field.number()) {
            Some(records) => only_payload(records),
            // Protobuf may omit a key or a value that is empty.
            None => Some(&[][..]),
        };

        let key_bytes = payload_of(&entry_type.map_entry_key_field())?;
        let key = std::str::from_utf8(key_bytes).ok()?;

        let value_field = entry_type.map_entry_value_field();
        let value = self.encoded_part(value_field.kind().as_message()?, payload_of(&value_field)?);
        Some((key.to_owned(), value))
    }

    /// Wraps a message that is nested in this one, without decoding it.
    fn encoded_part(&self, descriptor: &MessageDescriptor, bytes: &'r [u8]) -> JsonPart<'r> {
        JsonPart::Encoded(EncodedMessage { resource: self.resource, descriptor: descriptor.clone(), bytes })
    }

    fn decode_redacted(&self, records: &[u8]) -> Result<Value, JsonError> {
        let mut json = self.decode(records)?;
        redact(&mut json);
        Ok(json)
    }

    /// Decodes `records`, which are some or all of this message's records, without redacting them.
    pub(super) fn decode(&self, records: &[u8]) -> Result<Value, JsonError> {
        let message = DynamicMessage::decode(self.descriptor.clone(), records)
            .map_err(|error| self.malformed(error))?;
        let options = SerializeOptions::new().use_proto_field_name(true);
        message
            .serialize_with_options(serde_json::value::Serializer, &options)
            .map_err(|error| self.malformed(error))
    }

    fn malformed(&self, cause: impl Display) -> JsonError {
        JsonError::Malformed {
            name: self.resource.to_owned(),
            kind: self.descriptor.full_name().to_owned(),
            cause: cause.to_string(),
        }
    }
}

/// The records of a message, by field number.
fn records_by_field(mut rest: &[u8]) -> Result<BTreeMap<u32, Vec<Record<'_>>>, DecodeError> {
    let mut fields: BTreeMap<u32, Vec<Record<'_>>> = BTreeMap::new();
    while !rest.is_empty() {
        // Decoding advances `rest`, so the record and its value end where `rest` begins afterwards.
        let record_start = rest;
        let (number, wire_type) = decode_key(&mut rest)?;
        let mut value_start = rest;
        skip_field(wire_type, number, &mut rest, DecodeContext::default())?;

        let mut payload = None;
        if wire_type == WireType::LengthDelimited {
            // Skips the length prefix.
            decode_varint(&mut value_start)?;
            payload = Some(consumed(value_start, rest));
        }
        fields.entry(number).or_default().push(Record { whole: consumed(record_start, rest), payload });
    }
    Ok(fields)
}

/// The payload of a field that occurs once. `None` if the field is not length-delimited. Also `None` if the field occurs
/// more than once: protobuf merges such records, so no single payload is the field's value.
fn only_payload<'r>(records: &[Record<'r>]) -> Option<&'r [u8]> {
    if let [only] = records { only.payload } else { None }
}

/// The part of `bytes` before its suffix `rest`.
fn consumed<'b>(bytes: &'b [u8], rest: &[u8]) -> &'b [u8] {
    bytes.get(..bytes.len().saturating_sub(rest.len())).unwrap_or_default()
}
