//! A file of a folder in memory, split into its YAML documents so that each keeps its text.

use std::path::{Path, PathBuf};

use portcullis_files::{decode_text, parse_documents};
use serde_json::Value;

use super::fields::Fields;
use super::manifest::{Manifest, ObjectId};
use super::yaml_edit::{line_ending, parse};

const BOM: &str = "\u{feff}";

pub(super) struct File {
    pub(super) path: PathBuf,
    /// `None` if it is new.
    pub(super) original: Option<Vec<u8>>,
    /// Whether only its owner may read it, if it is new.
    pub(super) is_private: bool,
    pub(super) documents: Vec<Document>,
    /// The objects that have no text of their own, such as the items of a List. They cannot be changed.
    read_only: Vec<Manifest>,
    is_edited: bool,
}

pub(super) struct Document {
    /// The line with `---` before it, or nothing.
    separator: String,
    pub(super) text: String,
    /// `None` if it has only comments, or the file is not YAML.
    pub(super) manifest: Option<Manifest>,
}

impl File {
    pub(super) fn existing(path: &Path, bytes: Vec<u8>) -> File {
        let documents = split(path, &decode_text(&bytes).unwrap_or_default());
        let mut read_only = Vec::new();
        for document in parse_documents(path, &bytes).unwrap_or_default() {
            collect_objects(path, document.to_json(), &mut read_only);
        }
        read_only.retain(|object| !documents.iter().any(|document| document.defines(&object.id)));
        File { original: Some(bytes), documents, read_only, is_edited: false, ..File::new(path) }
    }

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

    pub(super) fn manifests(&self) -> impl Iterator<Item = &Manifest> {
        self.documents.iter().filter_map(|document| document.manifest.as_ref()).chain(&self.read_only)
    }

    /// Whether writing it back would keep its encoding and format.
    pub(super) fn is_editable(&self) -> bool {
        let is_json = self.path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        !is_json && self.original.as_deref().is_none_or(|bytes| str::from_utf8(bytes).is_ok())
    }

    pub(super) fn document_mut(&mut self, id: &ObjectId) -> Option<&mut Document> {
        self.is_edited = true;
        self.documents.iter_mut().find(|document| document.defines(id))
    }

    /// Adds documents at its end.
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

    pub(super) fn replace(&mut self, text: &str) {
        self.documents = split(&self.path, text);
        self.is_edited = true;
    }

    /// Removes a document with its comments, and returns its text.
    pub(super) fn remove(&mut self, id: &ObjectId) -> Option<String> {
        let index = self.documents.iter().position(|document| document.defines(id))?;
        let removed = self.documents.remove(index);
        if let Some(next) = self.documents.get_mut(index).filter(|next| next.separator.trim_end() == "---")
            && removed.separator.is_empty()
        {
            next.separator.clear();
        }
        self.is_edited = true;
        Some(removed.text)
    }

    pub(super) fn text(&self) -> String {
        self.documents.iter().flat_map(|document| [document.separator.as_str(), &document.text]).collect()
    }

    /// What it should hold. `None` if nothing is left of it.
    pub(super) fn contents(&self) -> Option<Vec<u8>> {
        if !self.is_edited {
            return self.original.clone();
        }
        if self.documents.iter().all(|document| document.text.trim().is_empty()) {
            return None;
        }
        let has_bom = self.original.as_ref().is_some_and(|bytes| bytes.starts_with(BOM.as_bytes()));
        Some(format!("{}{}", if has_bom { BOM } else { "" }, self.text()).into_bytes())
    }
}

impl Document {
    fn defines(&self, id: &ObjectId) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.id == *id)
    }
}

fn split(path: &Path, text: &str) -> Vec<Document> {
    let mut documents: Vec<Document> = Vec::new();
    let document = |separator: &str, text: &str| Document {
        separator: separator.to_owned(),
        text: text.to_owned(),
        manifest: None,
    };
    for line in text.split_inclusive('\n') {
        let marker_rest =
            line.strip_prefix("---").filter(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        match (marker_rest.map(str::trim), documents.last_mut()) {
            (Some(rest), _) if rest.is_empty() || rest.starts_with('#') => documents.push(document(line, "")),
            (None, Some(last)) => last.text.push_str(line),
            _ => documents.push(document("", line)),
        }
    }
    for document in &mut documents {
        let value = parse(&document.text).map(|node| node.to_json());
        document.manifest =
            value.filter(|value| value.get("kind").is_some()).map(|it| Manifest::new(path, it));
    }
    documents
}

/// The parser limits the depth of the recursion.
fn collect_objects(path: &Path, value: Value, found: &mut Vec<Manifest>) {
    let Some(kind) = value.text("/kind") else { return };
    let Some(item_kind) = kind.strip_suffix("List") else { return found.push(Manifest::new(path, value)) };
    for mut item in value.items("/items").iter().cloned() {
        if !item.has("/kind") {
            item.set("/kind", item_kind.into());
        }
        collect_objects(path, item, found);
    }
}
