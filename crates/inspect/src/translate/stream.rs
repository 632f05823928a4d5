//! Writes Envoy's resources as one YAML or JSON document. Decoding all of them from protobuf at once would take much
//! memory. So this file writes the outer lists and objects by hand, and decodes each message only when it is reached.

use std::collections::BTreeMap;

use portcullis_ads::{JsonError, JsonPart, ResourceType, Snapshot};
use portcullis_controller_core::FatalError;
use portcullis_telemetry::escape;
use serde_json::Value;

use super::TYPE_KEYS;
use crate::credentials;
use crate::render::{yaml, yaml_entry, yaml_key};

/// The number of bytes that are collected before they are written.
const CHUNK_BYTES: usize = 64 << 10;

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// YAML in block style.
    Yaml,
    /// Indented JSON.
    Json,
}

/// Writes the document of [`to_xds`](super::to_xds) in chunks, until `write` returns false.
pub fn write_xds(
    snapshot: &Snapshot,
    syntax: Syntax,
    write: &mut dyn FnMut(&str) -> Result<bool, FatalError>,
) -> Result<(), FatalError> {
    let document = document(snapshot).map_err(|error| FatalError::new(error.to_string()))?;
    let mut writer = Writer { chunk: String::new(), is_open: true, write };
    match syntax {
        Syntax::Yaml => writer.yaml(document, 0)?,
        Syntax::Json => writer.json(document, 0)?,
    }
    writer.chunk.push('\n');
    writer.flush()
}

/// The whole document, with every resource still encoded.
fn document(snapshot: &Snapshot) -> Result<JsonPart<'_>, JsonError> {
    let mut types = BTreeMap::new();
    for (kind, key) in ResourceType::ENVOY.into_iter().zip(TYPE_KEYS) {
        let items = snapshot.of(kind).map(|resource| resource.message().map(JsonPart::Encoded));
        let items: Vec<_> = items.collect::<Result<_, _>>()?;

        // `Writer` assumes that a `JsonPart::Array` has an item, and would not write `[]`. So an empty list is passed
        // as a plain value.
        let list =
            if items.is_empty() { JsonPart::Value(Value::Array(Vec::new())) } else { JsonPart::Array(items) };
        types.insert(key.to_owned(), list);
    }
    Ok(JsonPart::Object(types))
}

/// Writes a document in chunks. Each method that writes a part continues the current line, and leaves its own last line
/// unfinished.
struct Writer<'w> {
    /// The text that has not been written yet.
    chunk: String,
    /// False once `write` has asked to stop. Nothing more is then decoded or written.
    is_open: bool,
    write: &'w mut dyn FnMut(&str) -> Result<bool, FatalError>,
}

impl Writer<'_> {
    fn yaml(&mut self, part: JsonPart<'_>, indent: usize) -> Result<(), FatalError> {
        match self.expand(part)? {
            JsonPart::Value(value) => self.push_lines(&yaml(&value)?, indent),
            JsonPart::Array(items) => {
                for (index, item) in items.into_iter().enumerate() {
                    self.separate(index, "", indent);
                    self.chunk.push_str("- ");
                    self.yaml(item, indent + 2)?;
                }
            }
            JsonPart::Object(fields) => {
                for (index, (name, field)) in fields.into_iter().enumerate() {
                    self.separate(index, "", indent);
                    self.yaml_entry(name, field, indent)?;
                }
            }

            // `expand` leaves a message encoded only when the output is closed, so there is nothing to write.
            JsonPart::Encoded(_) => {}
        }
        Ok(())
    }

    /// Writes one field of a YAML object. A list is indented as far as its key, and an object further.
    fn yaml_entry(&mut self, name: String, field: JsonPart<'_>, indent: usize) -> Result<(), FatalError> {
        let field = self.expand(field)?;
        let field_indent = match field {
            JsonPart::Value(value) => {
                self.push_lines(&yaml_entry(name, value)?, indent);
                return Ok(());
            }
            JsonPart::Encoded(_) => return Ok(()),
            JsonPart::Array(_) => indent,
            JsonPart::Object(_) => indent + 2,
        };
        self.push_lines(&yaml_key(&name), indent);
        self.new_line(field_indent);
        self.yaml(field, field_indent)
    }

    fn json(&mut self, part: JsonPart<'_>, indent: usize) -> Result<(), FatalError> {
        match self.expand(part)? {
            JsonPart::Value(value) => self.push_lines(&escape::json(&format!("{value:#}")), indent),
            JsonPart::Array(items) => {
                self.json_members(['[', ']'], items.into_iter().map(|item| (None, item)), indent)?;
            }
            JsonPart::Object(fields) => {
                let members = fields.into_iter().map(|(name, field)| (Some(name), field));
                self.json_members(['{', '}'], members, indent)?;
            }

            // `expand` leaves a message encoded only when the output is closed, so there is nothing to write.
            JsonPart::Encoded(_) => {}
        }
        Ok(())
    }

    /// Writes a JSON array or object between its brackets. Only the members of an object have names.
    fn json_members<'r>(
        &mut self,
        [open, close]: [char; 2],
        members: impl Iterator<Item = (Option<String>, JsonPart<'r>)>,
        indent: usize,
    ) -> Result<(), FatalError> {
        self.chunk.push(open);
        self.new_line(indent + 2);
        for (index, (name, member)) in members.enumerate() {
            self.separate(index, ",", indent + 2);
            if let Some(name) = name {
                self.chunk.extend([&escape::json(&Value::String(name).to_string()), ": "]);
            }
            self.json(member, indent + 2)?;
        }
        self.new_line(indent);
        self.chunk.push(close);
        Ok(())
    }

    /// Prepares a part for writing: decodes it if it is an encoded message, and redacts credentials. A message stays
    /// encoded only if the output is closed. Flushes the chunk first if that is full.
    fn expand<'r>(&mut self, part: JsonPart<'r>) -> Result<JsonPart<'r>, FatalError> {
        if self.chunk.len() >= CHUNK_BYTES {
            self.flush()?;
        }

        let mut part = match part {
            JsonPart::Encoded(message) if self.is_open => {
                message.expand().map_err(|error| FatalError::new(error.to_string()))?
            }
            other => other,
        };
        if let JsonPart::Value(value) = &mut part {
            credentials::redact(value);
        }
        Ok(part)
    }

    /// Adds text, indenting its lines after the first.
    fn push_lines(&mut self, text: &str, indent: usize) {
        for (index, line) in text.split_terminator('\n').enumerate() {
            self.separate(index, "", if line.is_empty() { 0 } else { indent });
            self.chunk.push_str(line);
        }
    }

    /// Writes the separator and starts a new line, except before the first item.
    fn separate(&mut self, index: usize, separator: &str, indent: usize) {
        if index > 0 {
            self.chunk.push_str(separator);
            self.new_line(indent);
        }
    }

    fn new_line(&mut self, indent: usize) {
        self.chunk.push('\n');
        self.chunk.extend(std::iter::repeat_n(' ', indent));
    }

    fn flush(&mut self) -> Result<(), FatalError> {
        if self.is_open {
            self.is_open = (self.write)(&self.chunk)?;
        }
        self.chunk.clear();
        Ok(())
    }
}
