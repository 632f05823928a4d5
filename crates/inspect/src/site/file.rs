//! A file of manifests in memory, for editing.
//!
//! Users write and comment these files too, so an edit must leave the rest of the file exactly as it was. The file is
//! therefore split into its YAML documents, and each document keeps its original text beside its parsed object.

use std::path::{Path, PathBuf};

use portcullis_files::{decode_text, parse_documents};
use serde_json::Value;

use super::fields::Fields;
use super::manifest::{Manifest, ObjectId};
use super::yaml_edit::{line_ending, parse};

const BOM: &str = "\u{feff}";

/// A file as it was read, and with the changes so far.
pub(super) struct File {
    pub(super) path: PathBuf,
    /// The bytes that were read. `None` if the file is new.
    pub(super) original: Option<Vec<u8>>,
    /// For a new file, whether it holds secrets. It then gets the permissions of the folder's files with Secrets. If there
    /// are none, only its owner may read it.
    pub(super) is_private: bool,
    pub(super) documents: Vec<Document>,
    /// The objects that are not a YAML document of their own, such as the items of a List. They cannot be changed.
    read_only: Vec<Manifest>,
    /// Whether `documents` may differ from `original`. An untouched file keeps its exact bytes.
    is_edited: bool,
}

/// One YAML document of a file.
pub(super) struct Document {
    /// The line with `---` before the document. Empty if there is none.
    separator: String,
    pub(super) text: String,
    /// The document's object. `None` if it has only comments, or the file is not YAML.
    pub(super) manifest: Option<Manifest>,
}

impl File {
    /// A file that was read from the disk, with these bytes.
    pub(super) fn existing(path: &Path, bytes: Vec<u8>) -> File {
        let documents = split(path, &decode_text(&bytes).unwrap_or_default());

        // Parse the file again, as the gateway does. An object that this finds, but that is not one of `documents`, is
        // read-only.
        let mut read_only = Vec::new();
        for document in parse_documents(path, &bytes).unwrap_or_default() {
            collect_objects(path, document.to_json(), &mut read_only);
        }
        read_only.retain(|object| !documents.iter().any(|document| document.defines(&object.id)));

        File { original: Some(bytes), documents, read_only, is_edited: false, ..File::new(path) }
    }

    /// An empty file that does not exist yet.
    pub(super) fn new(path: &Path) -> File {
        File {
            path: path.to_owned(),
            original: None,
            is_private: false,
            documents: Vec::new(),
            read_only: Vec::new(),
            is_edited: true,
        }
    }

    /// All objects of the file, including those that cannot be changed.
    pub(super) fn manifests(&self) -> impl Iterator<Item = &Manifest> {
        self.documents.iter().filter_map(|document| document.manifest.as_ref()).chain(&self.read_only)
    }

    /// Whether writing the file back would keep its encoding and format, which holds only for YAML in UTF-8.
    pub(super) fn is_editable(&self) -> bool {
        let is_json = self.path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        !is_json && self.original.as_deref().is_none_or(|bytes| str::from_utf8(bytes).is_ok())
    }

    /// The document that defines `id`, for changing it. This marks the file as edited.
    pub(super) fn document_mut(&mut self, id: &ObjectId) -> Option<&mut Document> {
        self.is_edited = true;
        self.documents.iter_mut().find(|document| document.defines(id))
    }

    /// Adds the documents in `text` at the end of the file, with the line ending that the file uses.
    pub(super) fn append(&mut self, text: &str) {
        let old = self.text();
        let ending = line_ending(&old);
        let separator = match old.chars().last() {
            None => "",
            Some('\n') => "---\n",
            Some(_) => "\n---\n",
        };
        let added = format!("{separator}{text}").replace("\r\n", "\n").replace('\n', ending);
        self.replace(&(old + &added));
    }

    /// Replaces the whole text of the file.
    pub(super) fn replace(&mut self, text: &str) {
        self.documents = split(&self.path, text);
        self.is_edited = true;
    }

    /// Removes a document with its comments, and returns its text.
    pub(super) fn remove(&mut self, id: &ObjectId) -> Option<String> {
        let index = self.documents.iter().position(|document| document.defines(id))?;
        let removed = self.documents.remove(index);

        // If the removed document began the file without a separator, the next one needs none either.
        if removed.separator.is_empty()
            && let Some(next) = self.documents.get_mut(index)
            && next.separator.trim_end() == "---"
        {
            next.separator.clear();
        }
        self.is_edited = true;
        Some(removed.text)
    }

    /// The current text, without a byte order mark.
    pub(super) fn text(&self) -> String {
        self.documents.iter().flat_map(|document| [document.separator.as_str(), &document.text]).collect()
    }

    /// The bytes that the file should hold. `None` if nothing is left of it, so that it should not exist.
    pub(super) fn contents(&self) -> Option<Vec<u8>> {
        if !self.is_edited {
            return self.original.clone();
        }
        if self.documents.iter().all(|document| document.text.trim().is_empty()) {
            return None;
        }

        let had_bom = self.original.as_ref().is_some_and(|bytes| bytes.starts_with(BOM.as_bytes()));
        let bom = if had_bom { BOM } else { "" };
        Some(format!("{bom}{}", self.text()).into_bytes())
    }
}

impl Document {
    /// A document whose text has not been parsed yet.
    fn new(separator: &str, text: &str) -> Document {
        Document { separator: separator.to_owned(), text: text.to_owned(), manifest: None }
    }

    fn defines(&self, id: &ObjectId) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.id == *id)
    }
}

/// Splits a file's text into documents, whose separators and texts together are exactly that text.
fn split(path: &Path, text: &str) -> Vec<Document> {
    let mut documents: Vec<Document> = Vec::new();
    for line in text.split_inclusive('\n') {
        match (after_marker(line), documents.last_mut()) {
            // A `---` line, with at most a comment after it, is the separator of a new document.
            (Some(rest), _) if rest.is_empty() || rest.starts_with('#') => {
                documents.push(Document::new(line, ""));
            }
            (None, Some(last)) => last.text.push_str(line),
            // The file's first line, or a `---` with YAML content after it. Either starts the text of a new document.
            _ => documents.push(Document::new("", line)),
        }
    }

    for document in &mut documents {
        let Some(value) = parse(&document.text).map(|node| node.to_json()) else { continue };
        if value.get("kind").is_some() {
            document.manifest = Some(Manifest::new(path, value));
        }
    }
    documents
}

/// What follows the `---` that starts a document, trimmed. `None` if the line does not start a document.
fn after_marker(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("---")?;
    if rest.is_empty() || rest.starts_with(char::is_whitespace) { Some(rest.trim()) } else { None }
}

/// Adds `value` to `objects`, or all of its items if it is a List. The recursion is bounded, because the YAML parser
/// limits how deeply a document can nest.
fn collect_objects(path: &Path, value: Value, objects: &mut Vec<Manifest>) {
    let Some(kind) = value.text("/kind") else { return };
    let Some(item_kind) = kind.strip_suffix("List") else {
        objects.push(Manifest::new(path, value));
        return;
    };
    for mut item in value.items("/items").iter().cloned() {
        // The items of a typed list, such as a ServiceList, may leave out their kind.
        if !item.has("/kind") {
            item.set("/kind", item_kind.into());
        }
        collect_objects(path, item, objects);
    }
}
