//! Compares the raw files of the old and the new configuration (the two *sides*), YAML document by YAML document.
//!
//! This works without loading the documents as objects, so it also covers kinds and files that Portcullis does not
//! read. `diff` needs that to report the changes whose effect it cannot work out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_api::field_path::Step;
use portcullis_api::{FieldPath, Kind, Position};
use portcullis_files::{YamlValue, has_manifest_extension, parse_documents};
use serde_json::Value;

use crate::diff::Both;
use crate::diff::files::Files;

/// A YAML document or an item of a List, or a whole file that is not YAML.
pub(in crate::diff) struct Document {
    pub(in crate::diff) position: Position,
    /// Null for a whole file that is not YAML.
    pub(in crate::diff) content: Value,
}

/// Identifies a document across the two sides: its file, and the name of its object if it has one.
type Identity<'f> = (&'f PathBuf, Option<String>);

impl Document {
    /// The text at a JSON Pointer.
    pub(super) fn text(&self, pointer: &str) -> Option<&str> {
        self.content.pointer(pointer)?.as_str()
    }

    /// The value at the end of a path.
    pub(super) fn at(&self, steps: &[Step]) -> Option<&Value> {
        steps.iter().try_fold(&self.content, |value, step| match step {
            Step::Field(name) | Step::Key(name) => value.get(&**name),
            Step::Index(index) => value.get(index),
        })
    }

    /// The document's API group and kind.
    pub(super) fn kind(&self) -> Option<(&str, &str)> {
        // An `apiVersion` without a slash, such as `v1`, is in the core group, whose name is empty.
        let group = self.text("/apiVersion")?.split_once('/').map_or("", |(group, _)| group);
        Some((group, self.text("/kind")?))
    }

    /// Whether Portcullis reads the document's kind, or the kind is in a group of the Gateway API.
    pub(super) fn is_of_own_kind(&self) -> bool {
        self.kind()
            .is_some_and(|(group, kind)| Kind::of(group, kind).is_some() || group.starts_with("gateway."))
    }

    /// Whether the document is a Kustomization or Component of Kustomize, which need not name its kind.
    pub(super) fn is_kustomization(&self) -> bool {
        match self.kind() {
            Some((group, _)) => group == "kustomize.config.k8s.io",
            None => is_kustomization_file(&self.position.file),
        }
    }

    /// `KIND/NAMESPACE/NAME`, without the parts that the document omits. `None` if the document has no name.
    pub(super) fn name(&self) -> Option<String> {
        self.text("/metadata/name")?;
        let parts =
            ["/kind", "/metadata/namespace", "/metadata/name"].into_iter().filter_map(|part| self.text(part));
        Some(parts.collect::<Vec<_>>().join("/"))
    }
}

/// The old and the new version of each document that differs, except in the `ignored` files. A side without files (a
/// cluster) has no documents.
pub(super) fn differing(
    files: Both<Option<&Files>>,
    ignored: &BTreeSet<PathBuf>,
) -> Vec<Both<Option<Document>>> {
    let listed = files.map(|files| files.map_or_default(Files::list));
    let names: BTreeSet<&PathBuf> = listed.old.keys().chain(listed.new.keys()).collect();

    let mut versions: BTreeMap<Identity<'_>, Both<Vec<Document>>> = BTreeMap::new();
    for name in names.into_iter().filter(|name| !ignored.contains(*name)) {
        let paths = listed.map(|listed| listed.get(name));
        let contents = paths.map_with_side(|side, path| {
            let side_files = (*files.get(side))?;
            side_files.read((*path)?)
        });
        // A file that cannot be read counts as changed.
        if contents.old.is_some() && contents.old == contents.new {
            continue;
        }

        for (side, path) in paths.sides() {
            let Some(path) = path else { continue };
            let yaml = if is_manifest(name) { contents.get(side).as_deref() } else { None };
            for document in parse(path, yaml) {
                versions.entry((name, document.name())).or_default().get_mut(side).push(document);
            }
        }
    }
    versions.into_values().flat_map(paired).filter(|pair| !is_same(pair)).collect()
}

/// Pairs documents of the same identity by their order.
fn paired(documents: Both<Vec<Document>>) -> impl Iterator<Item = Both<Option<Document>>> {
    let count = documents.old.len().max(documents.new.len());
    let mut old = documents.old.into_iter();
    let mut new = documents.new.into_iter();
    (0..count).map(move |_| Both { old: old.next(), new: new.next() })
}

/// Whether both versions have the same content. A file that is not YAML has null content on both sides, but is never
/// the same: `differing` has already skipped the files whose bytes are equal.
fn is_same(pair: &Both<Option<Document>>) -> bool {
    matches!(pair, Both { old: Some(old), new: Some(new) } if !old.content.is_null() && old.content == new.content)
}

/// Whether a file is read as YAML. If the side is a single file and not a directory, the relative name is empty, and
/// that file is always read as YAML.
pub(super) fn is_manifest(name: &Path) -> bool {
    name.as_os_str().is_empty() || has_manifest_extension(name)
}

pub(super) fn is_kustomization_file(path: &Path) -> bool {
    path.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("kustomization"))
}

/// The documents of a file, with each List replaced by its items.
///
/// If `bytes` is `None` or not YAML, the result is one document with null content, which stands for the whole file.
pub(in crate::diff) fn parse(path: &Path, bytes: Option<&[u8]>) -> Vec<Document> {
    let Some(documents) = bytes.and_then(|bytes| parse_documents(path, bytes).ok()) else {
        let position = Position { file: Arc::new(path.to_owned()), line: 1, column: 1 };
        return vec![Document { position, content: Value::Null }];
    };
    let objects =
        documents.into_iter().flat_map(|document| list_items(&document).unwrap_or_else(|| vec![document]));
    objects.map(|object| Document { position: object.position(), content: object.to_json() }).collect()
}

/// The items of a Kubernetes List. `None` for any other document.
fn list_items(document: &YamlValue) -> Option<Vec<YamlValue>> {
    let fields: BTreeMap<&str, YamlValue> = document.entries()?.into_iter().collect();
    if !fields.get("kind")?.text()?.ends_with("List") {
        return None;
    }
    fields.get("items")?.items()
}

/// The paths at which two values differ: the outermost fields that only one side has, and the innermost that differ.
/// Lists of different lengths count as one field.
pub(super) fn changed_fields(old: &Value, new: &Value, path: &FieldPath) -> Vec<FieldPath> {
    if old == new {
        return Vec::new();
    }

    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            let mut changed = Vec::new();
            for name in names {
                match (old.get(name), new.get(name)) {
                    (Some(old), Some(new)) => changed.extend(changed_fields(old, new, &path.field(name))),
                    _ => changed.push(path.field(name)),
                }
            }
            changed
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let mut changed = Vec::new();
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                changed.extend(changed_fields(old, new, &path.index(index)));
            }
            changed
        }
        _ => vec![path.clone()],
    }
}
