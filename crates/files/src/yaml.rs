//! YAML as kubectl reads it, with the place of every node.
//!
//! [`parse`] turns text into [`Document`]s of [`Node`]s: events come from `granit-parser`, plain scalars get
//! YAML 1.1 meaning ([`scalar`]), anchors and merge keys are expanded within bounds ([`compose`]). JSON is
//! read by the same path, of which it is a subset but for values that follow each other ([`json_values`]).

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
use portcullis_api::diagnostic::grouped;
use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Rule};
use std::fmt;
use std::rc::Rc;

/// A place in a file: both numbers count from 1, columns in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Place {
    /// The line.
    pub(crate) line: u32,
    /// The column.
    pub(crate) column: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

/// Why a document, or the rest of the file after it, cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) rule: &'static Rule,
    pub(crate) place: Place,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
}

impl Fault {
    /// A fault of the YAML itself.
    fn new(place: Place, message: impl Into<String>) -> Self {
        Self::of(&NOT_YAML, place, message)
    }

    pub(crate) fn of(rule: &'static Rule, place: Place, message: impl Into<String>) -> Self {
        Self { rule, place, message: message.into(), hint: None }
    }

    fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// An object has more nodes than it may.
    pub(crate) fn object_too_large(place: Place) -> Self {
        let message = format!("an object with more than {} nodes", grouped(MAX_OBJECT_NODES));
        Self::of(&TOO_LARGE, place, message)
            .with_hint("split the object, or move the file if it is not a manifest")
    }
}

/// A document: its value, or all that is wrong with it. Empty documents do not appear.
pub(crate) type Document = Result<Node, Damaged>;

/// A document that is not valid YAML, or is past a limit.
#[derive(Debug)]
pub(crate) struct Damaged {
    pub(crate) faults: Vec<Fault>,
    /// Its value without what is wrong, if it could be read to its end.
    pub(crate) rest: Option<Node>,
}

impl From<Fault> for Damaged {
    fn from(fault: Fault) -> Self {
        Self { faults: vec![fault], rest: None }
    }
}

/// A value and where it stands.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) content: Content,
}

/// What a node holds. Tags are already applied, aliases and merge keys expanded; an alias shares its anchor's content.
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
    pub(crate) place: Place,
    pub(crate) value: Node,
}

/// Hands over the documents of a text, in order. One at a time: as nodes they are twenty times their text.
pub(crate) fn parse(text: &str, mut take: impl FnMut(Document)) {
    let mut budget = Budget::of_text(text.len());
    let parts = json_values::split(text).unwrap_or_else(|| vec![(text, Place::START)]);
    for (part, start) in parts {
        compose::parse(part, start, &mut budget, &mut take);
    }
}

impl Content {
    fn null() -> Self {
        Self::Scalar(Scalar { text: "".into(), value: scalar::Resolved::Null })
    }
}

impl Node {
    /// Whether this is nothing: an empty document, `~` or `null`.
    fn is_null(&self) -> bool {
        matches!(&self.content, Content::Scalar(scalar) if scalar.value == scalar::Resolved::Null)
    }

    /// Levels of collections, this one included.
    fn depth(&self) -> usize {
        match &self.content {
            Content::Scalar(_) => 0,
            Content::Sequence(items) => 1 + items.iter().map(Self::depth).max().unwrap_or(0),
            Content::Mapping(entries) => 1 + entries.iter().map(|e| e.value.depth()).max().unwrap_or(0),
        }
    }

    /// This node and all below it, keys included.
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

    /// The node that a field path leads to.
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
