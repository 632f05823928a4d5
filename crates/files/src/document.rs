//! Reads YAML files that are not manifests, such as route tests. They get the same encodings and size limits as
//! manifests, and each value knows its position in the file, for error messages.

use crate::contents::{decode, diagnostic, explain, lines_up_to};
use crate::io_error::describe_io_error;
use crate::positions::at;
use crate::rules::{MISSING, NOT_YAML, UNREADABLE};
use crate::yaml::{self, Content, Location, Node};
use crate::{cap_diagnostics, reader};
use portcullis_api::{Diagnostic, FieldPath, Position};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A value in a YAML file, with aliases and merge keys expanded. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct YamlValue {
    file: Arc<PathBuf>,
    path: FieldPath,
    /// The location of the value's key if it has one, and otherwise of the value.
    location: Location,
    node: Node,
}

impl YamlValue {
    /// The path of this value within its document.
    pub fn path(&self) -> &FieldPath {
        &self.path
    }

    /// The position of this value's key or, if it has none, of the value itself.
    pub fn position(&self) -> Position {
        at(&self.file, self.location)
    }

    /// The text of a scalar other than null, as it is written: `1.10` and `on` stay text. `None` for any other value.
    pub fn text(&self) -> Option<&str> {
        match &self.node.content {
            Content::Scalar(scalar) if !self.node.is_null() => Some(&scalar.text),
            _ => None,
        }
    }

    /// The JSON that kubectl would send for this value.
    pub fn to_json(&self) -> serde_json::Value {
        self.node.to_json()
    }

    /// The items of a list. `None` if this value is not a list.
    pub fn items(&self) -> Option<Vec<YamlValue>> {
        let Content::Sequence(items) = &self.node.content else { return None };
        let item = |(index, item): (usize, &Node)| self.child(self.path.index(index), item.location, item);
        Some(items.iter().enumerate().map(item).collect())
    }

    /// The keys and values of a mapping, in which no key appears twice. `None` if this value is not a mapping.
    pub fn entries(&self) -> Option<Vec<(&str, YamlValue)>> {
        let Content::Mapping(entries) = &self.node.content else { return None };
        let value =
            |entry: &yaml::Entry| self.child(self.path.field(&entry.key), entry.location, &entry.value);
        Some(entries.iter().map(|entry| (&*entry.key, value(entry))).collect())
    }

    fn child(&self, path: FieldPath, location: Location, node: &Node) -> YamlValue {
        YamlValue { file: Arc::clone(&self.file), path, location, node: node.clone() }
    }
}

/// The documents of a file, without the empty ones.
///
/// # Errors
/// If the file cannot be read, exceeds a limit, or is not valid YAML.
pub fn read_documents(path: &Path) -> Result<Vec<YamlValue>, Vec<Diagnostic>> {
    let (bytes, _) = reader::read(path).map_err(|error| {
        let rule = if error.kind() == ErrorKind::NotFound { &MISSING } else { &UNREADABLE };
        let position = at(&Arc::new(path.to_owned()), Location::START);
        let unreadable = Diagnostic::new(rule, FieldPath::ROOT, describe_io_error(&error)).at(position);
        vec![unreadable.with_hint("pass the path of a readable file")]
    })?;
    parse_documents(path, &bytes)
}

/// The documents in `bytes`, as if they were a file called `name`.
///
/// # Errors
/// If they exceed a limit, or are not valid YAML.
pub fn parse_documents(name: &Path, bytes: &[u8]) -> Result<Vec<YamlValue>, Vec<Diagnostic>> {
    let file = Arc::new(name.to_owned());
    let text = decode(bytes).map_err(|error| vec![diagnostic(&file, error)])?;

    let mut documents = Vec::new();
    let mut errors = Vec::new();
    yaml::parse(&text, |document| match document {
        Ok(node) => {
            documents.push(YamlValue {
                file: Arc::clone(&file),
                path: FieldPath::ROOT,
                location: node.location,
                node,
            });
        }
        Err(invalid) => errors.extend(invalid.parse_errors.into_iter().map(|error| diagnostic(&file, error))),
    });

    let Some(first) = errors.first_mut() else { return Ok(documents) };
    if first.rule == &NOT_YAML
        && let Some(position) = first.position.clone()
    {
        explain::syntax_error(first, &lines_up_to(&text, position.line));
    }
    // The default hint of `NOT_YAML` says that the last good version stays in service, which is true only of manifests.
    for error in errors.iter_mut().filter(|error| error.rule == &NOT_YAML) {
        error.hint.get_or_insert_with(|| "correct the file".to_owned());
    }
    Err(cap_diagnostics(errors))
}
