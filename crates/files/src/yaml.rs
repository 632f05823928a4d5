//! Parses YAML as kubectl does, so that a manifest means the same here as in a cluster. Every node keeps its location,
//! for diagnostics.
//!
//! [`parse`] turns text into [`Document`]s of [`Node`]s. Events come from `granit-parser`, plain scalars are resolved
//! as in YAML 1.1 ([`scalar`]), and anchors and merge keys are expanded within limits ([`compose`]).
//!
//! JSON is parsed as YAML too. Several JSON values in a row are not valid YAML, so they are split first
//! ([`json_values`]).

mod budget;
mod compose;
mod json;
mod json_values;
mod mapping;
mod number;
mod scalar;

#[cfg(test)]
mod tests;

pub(crate) use scalar::Scalar;

use crate::limits::MAX_OBJECT_NODES;
use crate::rules::{NOT_YAML, TOO_LARGE};
use budget::Budget;
use portcullis_api::diagnostic::with_separators;
use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Rule};
use std::fmt;
use std::rc::Rc;

/// A location in a file. Both numbers start at 1, and columns count characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Location {
    /// The line.
    pub(crate) line: u32,
    /// The column.
    pub(crate) column: u32,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

/// Why a document, or the rest of the file, cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    pub(crate) rule: &'static Rule,
    pub(crate) location: Location,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
}

impl ParseError {
    /// An error in the YAML itself.
    fn new(location: Location, message: impl Into<String>) -> Self {
        Self::with_rule(&NOT_YAML, location, message)
    }

    pub(crate) fn with_rule(rule: &'static Rule, location: Location, message: impl Into<String>) -> Self {
        Self { rule, location, message: message.into(), hint: None }
    }

    fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// The error for an object that exceeds the node limit.
    pub(crate) fn object_too_large(location: Location) -> Self {
        let message = format!("an object with more than {} nodes", with_separators(MAX_OBJECT_NODES));
        Self::with_rule(&TOO_LARGE, location, message)
            .with_hint("split the object, or move the file if it is not a manifest")
    }
}

/// A document's value, or all its errors. Empty documents are skipped.
pub(crate) type Document = Result<Node, InvalidDocument>;

/// A document that is not valid YAML or exceeds a limit.
#[derive(Debug)]
pub(crate) struct InvalidDocument {
    pub(crate) parse_errors: Vec<ParseError>,
    /// The document's value without the invalid parts, if it could be parsed to its end.
    pub(crate) rest: Option<Node>,
}

impl From<ParseError> for InvalidDocument {
    fn from(parse_error: ParseError) -> Self {
        Self { parse_errors: vec![parse_error], rest: None }
    }
}

/// A value and its location.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub(crate) location: Location,
    pub(crate) content: Content,
}

/// A node's value, with tags applied and aliases and merge keys expanded. An alias shares its anchor's content.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    Scalar(Scalar),
    Sequence(Rc<[Node]>),
    Mapping(Rc<[Entry]>),
}

/// A key and its value; no key appears twice in a mapping.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) key: Rc<str>,
    pub(crate) location: Location,
    pub(crate) value: Node,
}

/// Passes each document of a text to `emit`, in order. The documents are not collected, because nodes take twenty times
/// the memory of their text.
pub(crate) fn parse(text: &str, mut emit: impl FnMut(Document)) {
    let mut budget = Budget::for_text(text.len());
    let parts = json_values::split(text).unwrap_or_else(|| vec![(text, Location::START)]);
    for (part, start) in parts {
        compose::parse(part, start, &mut budget, &mut emit);
    }
}

impl Content {
    fn null() -> Self {
        Self::Scalar(Scalar { text: "".into(), value: scalar::ScalarValue::Null })
    }
}

impl Node {
    /// Whether this is an empty document, `~` or `null`.
    pub(crate) fn is_null(&self) -> bool {
        matches!(&self.content, Content::Scalar(scalar) if scalar.value == scalar::ScalarValue::Null)
    }

    /// The nesting depth of collections, including this one.
    fn depth(&self) -> usize {
        match &self.content {
            Content::Scalar(_) => 0,
            Content::Sequence(items) => 1 + items.iter().map(Self::depth).max().unwrap_or(0),
            Content::Mapping(entries) => 1 + entries.iter().map(|e| e.value.depth()).max().unwrap_or(0),
        }
    }

    /// The number of nodes in this subtree, including keys.
    pub(crate) fn count(&self) -> usize {
        1 + match &self.content {
            Content::Scalar(_) => 0,
            Content::Sequence(items) => items.iter().map(Self::count).sum(),
            Content::Mapping(entries) => entries.iter().map(|entry| 1 + entry.value.count()).sum(),
        }
    }

    /// The value of a key, if this is a mapping that has it.
    pub(crate) fn get(&self, key: &str) -> Option<&Node> {
        match &self.content {
            Content::Mapping(entries) => entries.iter().find(|e| &*e.key == key).map(|e| &e.value),
            Content::Scalar(_) | Content::Sequence(_) => None,
        }
    }

    /// The node at a field path.
    pub(crate) fn at(&self, path: &FieldPath) -> Option<&Node> {
        path.steps().iter().try_fold(self, |node, step| match (step, &node.content) {
            (Step::Field(name) | Step::Key(name), _) => node.get(name),
            (Step::Index(index), Content::Sequence(items)) => items.get(*index),
            (Step::Index(_), _) => None,
        })
    }

    /// The text of a string scalar.
    pub(crate) fn as_str(&self) -> Option<&str> {
        match &self.content {
            Content::Scalar(scalar) => scalar.as_str(),
            Content::Sequence(_) | Content::Mapping(_) => None,
        }
    }
}
