//! Converts a resource to JSON part by part. One route table can hold every route, and takes 50 times its encoded
//! size when it is decoded at once.

use std::collections::BTreeMap;
use std::fmt::Display;

use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, SerializeOptions};
use serde_json::Value;

use super::{JsonError, redact};

/// A message of up to this many bytes is decoded at once.
const MAX_WHOLE_BYTES: usize = 4 << 10;

/// The messages that a large one is split into, besides those nested in [`MATCHER`]. Redaction goes by the names of
/// fields, so none of these may be the type of a field that is redacted.
const PARTS: [&str; 3] = [
    "envoy.config.route.v3.VirtualHost",
    "envoy.config.route.v3.Route",
    "envoy.config.listener.v3.FilterChain",
];

/// The tree that holds the routes of a host that has many.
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

/// A resource, or a message within one.
pub struct EncodedMessage<'r> {
    pub(super) resource: &'r str,
    pub(super) descriptor: MessageDescriptor,
    pub(super) bytes: &'r [u8],
}

/// One occurrence of a field in an encoded message.
struct Record<'r> {
    whole: &'r [u8],
    /// The value, if it is length-delimited.
    payload: Option<&'r [u8]>,
}

impl<'r> EncodedMessage<'r> {
    /// Decodes a small message, or all but the parts of a large one. The result is never [`JsonPart::Encoded`].
    ///
    /// # Errors
    /// When the descriptors lack a type, or the message does not match its own.
    pub fn expand(&self) -> Result<JsonPart<'r>, JsonError> {
        if self.bytes.len() <= MAX_WHOLE_BYTES {
            return self.decode_redacted(self.bytes).map(JsonPart::Value);
        }
        let (mut parts, mut other_fields) = (BTreeMap::new(), Vec::new());
        for (number, records) in records(self.bytes).map_err(|error| self.malformed(error))? {
            let field = self.descriptor.get_field(number);
            match field.and_then(|field| Some((field.name().to_owned(), self.part(&field, &records)?))) {
                Some((name, part)) => drop(parts.insert(name, part)),
                None => records.iter().for_each(|record| other_fields.extend_from_slice(record.whole)),
            }
        }
        match self.decode_redacted(&other_fields)? {
            Value::Object(fields) if !parts.is_empty() => {
                parts.extend(fields.into_iter().map(|(name, value)| (name, JsonPart::Value(value))));
                Ok(JsonPart::Object(parts))
            }
            whole => Ok(JsonPart::Value(whole)),
        }
    }

    /// A field that stays encoded. `None` if it is to be decoded with its message.
    fn part(&self, field: &FieldDescriptor, records: &[Record<'r>]) -> Option<JsonPart<'r>> {
        let kind = field.kind();
        let descriptor = kind.as_message()?;
        if !PARTS.contains(&descriptor.full_name()) && !descriptor.full_name().starts_with(MATCHER) {
            return None;
        }
        let payloads = records.iter().map(|record| record.payload);
        if field.is_map() {
            let entries = payloads.map(|entry| self.map_entry(descriptor, entry?));
            entries.collect::<Option<_>>().map(JsonPart::Object)
        } else if field.is_list() {
            let items = payloads.map(|item| Some(self.child(descriptor, item?)));
            items.collect::<Option<_>>().map(JsonPart::Array)
        } else {
            Some(self.child(descriptor, only_payload(records)?))
        }
    }

    /// An entry of a map from strings to messages.
    fn map_entry(&self, entry: &MessageDescriptor, bytes: &'r [u8]) -> Option<(String, JsonPart<'r>)> {
        let (fields, value) = (records(bytes).ok()?, entry.map_entry_value_field());
        let payload = |number| fields.get(&number).map_or(Some(&[][..]), |records| only_payload(records));
        let key = std::str::from_utf8(payload(entry.map_entry_key_field().number())?).ok()?;
        Some((key.to_owned(), self.child(value.kind().as_message()?, payload(value.number())?)))
    }

    fn child(&self, descriptor: &MessageDescriptor, bytes: &'r [u8]) -> JsonPart<'r> {
        JsonPart::Encoded(EncodedMessage { resource: self.resource, descriptor: descriptor.clone(), bytes })
    }

    fn decode_redacted(&self, fields: &[u8]) -> Result<Value, JsonError> {
        let mut json = self.decode(fields)?;
        redact(&mut json);
        Ok(json)
    }

    /// Decodes some or all of its fields, without redacting them.
    pub(super) fn decode(&self, fields: &[u8]) -> Result<Value, JsonError> {
        let message =
            DynamicMessage::decode(self.descriptor.clone(), fields).map_err(|error| self.malformed(error))?;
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
fn records(mut rest: &[u8]) -> Result<BTreeMap<u32, Vec<Record<'_>>>, DecodeError> {
    let mut fields: BTreeMap<u32, Vec<Record<'_>>> = BTreeMap::new();
    while !rest.is_empty() {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest)?;
        let mut value = rest;
        skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
        let mut payload = None;
        if wire_type == WireType::LengthDelimited {
            decode_varint(&mut value)?;
            payload = Some(consumed(value, rest));
        }
        fields.entry(number).or_default().push(Record { whole: consumed(start, rest), payload });
    }
    Ok(fields)
}

/// `None` if a field occurs more than once, since its records must then be merged.
fn only_payload<'r>(records: &[Record<'r>]) -> Option<&'r [u8]> {
    if let [only] = records { only.payload } else { None }
}

/// The part of `bytes` before its suffix `rest`.
fn consumed<'b>(bytes: &'b [u8], rest: &[u8]) -> &'b [u8] {
    bytes.get(..bytes.len().saturating_sub(rest.len())).unwrap_or_default()
}
