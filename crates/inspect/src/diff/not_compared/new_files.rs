//! The lines of kustomizations that only list new files, which are compared themselves.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_api::FieldPath;

use super::documents::{Document, is_manifest};
use super::inclusions::{Inclusions, directory_of, entries, resolve};
use crate::diff::Both;
use crate::diff::files::Files;

/// The fields of a kustomization whose whole effect is known.
const PLAIN_FIELDS: [&str; 6] = ["apiVersion", "images", "kind", "metadata", "namespace", "resources"];
/// The fields that can rename a new route, so that its policy does not find it.
const RENAMING_FIELDS: [&str; 3] = ["namePrefix", "nameSuffix", "transformers"];

/// The files that only the new side has, by their names below its directory.
pub(super) struct NewFiles {
    old_names: BTreeSet<PathBuf>,
    /// Without links, whose targets may not be new.
    names: BTreeSet<PathBuf>,
    /// Those that need a review although they are compared.
    doubtful: BTreeSet<PathBuf>,
}

impl NewFiles {
    /// `None` unless both sides are directories.
    pub(super) fn of(files: Both<Option<&Files>>, ignored: &BTreeSet<PathBuf>) -> Option<NewFiles> {
        let files = files.both()?;
        files.old.directory()?;
        let root = files.new.directory()?.canonicalize().ok()?;
        let old_names: BTreeSet<PathBuf> = files.old.list().into_keys().collect();

        let mut names: BTreeSet<PathBuf> = files.new.list().into_keys().collect();
        names.retain(|name| !old_names.contains(name) && !ignored.contains(name));
        names.retain(|name| root.join(name).canonicalize().is_ok_and(|real| real == root.join(name)));
        Some(NewFiles { old_names, names, doubtful: BTreeSet::new() })
    }

    pub(super) fn contains(&self, name: &Path) -> bool {
        self.names.contains(name)
    }

    /// Keeps the line of this file listed.
    pub(super) fn doubt(&mut self, name: &Path) {
        self.doubtful.insert(name.to_owned());
    }

    /// The part of a kustomization whose change only deploys new files: its `resources`, or all of it if it is new itself.
    pub(super) fn compared_part(
        &self,
        pair: &Both<Option<Document>>,
        name: &Path,
        inclusions: &Inclusions,
    ) -> Option<FieldPath> {
        let new = pair.new.as_ref().filter(|new| new.is_kustomization())?;
        let directory = directory_of(name);
        if RENAMING_FIELDS.iter().any(|field| new.content.get(field).is_some()) {
            return None;
        }

        let listed = pair.map(|document| {
            let written = document.iter().flat_map(|document| entries(document, "resources"));
            // An entry that cannot be resolved is only equal to itself.
            written.map(|entry| resolve(directory, entry).ok_or(entry)).collect::<BTreeSet<_>>()
        });
        let is_new =
            |entry: &Result<PathBuf, &str>| entry.as_ref().is_ok_and(|path| self.is_new(path, inclusions));
        if !listed.old.is_subset(&listed.new) || !listed.new.difference(&listed.old).all(is_new) {
            return None;
        }
        if pair.old.is_some() {
            return Some(FieldPath::of("resources"));
        }

        // In a directory that had none, a kustomization takes the place of all the files that it does not list.
        let is_plain = new.content.as_object()?.keys().all(|field| PLAIN_FIELDS.contains(&field.as_str()));
        if is_plain && self.is_new(directory, inclusions) && inclusions.is_included(directory) {
            return Some(FieldPath::ROOT);
        }
        None
    }

    /// Whether a path is a new manifest, or a new directory with a kustomization.
    fn is_new(&self, path: &Path, inclusions: &Inclusions) -> bool {
        let has_any = |names: &BTreeSet<PathBuf>| names.iter().any(|name| name.starts_with(path));
        if has_any(&self.old_names) || has_any(&self.doubtful) || !has_any(&self.names) {
            return false;
        }
        inclusions.has_kustomization(path) || (self.contains(path) && is_manifest(path))
    }
}
