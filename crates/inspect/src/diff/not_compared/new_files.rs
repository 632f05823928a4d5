//! Recognizes the change of a kustomization that only lists new files.
//!
//! Such a change needs no review of its own, because the new files are compared themselves.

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
    /// All files of the old side.
    old_names: BTreeSet<PathBuf>,
    /// The new files. Symbolic links are left out, because their targets may not be new.
    names: BTreeSet<PathBuf>,
    /// The new files whose listing in a kustomization needs a review, although they are compared.
    doubtful: BTreeSet<PathBuf>,
}

impl NewFiles {
    /// Finds the new files, without the `ignored` ones. `None` unless both sides are directories.
    pub(super) fn find(files: Both<Option<&Files>>, ignored: &BTreeSet<PathBuf>) -> Option<NewFiles> {
        let files = files.both()?;
        files.old.directory()?;
        let root = files.new.directory()?.canonicalize().ok()?;
        let old_names: BTreeSet<PathBuf> = files.old.list().into_keys().collect();

        let mut names: BTreeSet<PathBuf> = files.new.list().into_keys().collect();
        names.retain(|name| !old_names.contains(name) && !ignored.contains(name));
        // A path without symbolic links is its own canonical form.
        names.retain(|name| root.join(name).canonicalize().is_ok_and(|real| real == root.join(name)));
        Some(NewFiles { old_names, names, doubtful: BTreeSet::new() })
    }

    pub(super) fn contains(&self, name: &Path) -> bool {
        self.names.contains(name)
    }

    /// Marks a new file, so that the kustomization which starts to list it is still reported.
    pub(super) fn doubt(&mut self, name: &Path) {
        self.doubtful.insert(name.to_owned());
    }

    /// The part of a kustomization whose change only deploys new files: its `resources`, or all of it if it is new itself.
    /// `None` if the change may do more, or the document is no kustomization.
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

        // No resource may be removed, and each added one must be new.
        let listed = pair.map(|document| resources(document.as_ref(), directory));
        let removes_resource = !listed.old.is_subset(&listed.new);
        if removes_resource {
            return None;
        }
        let mut added = listed.new.difference(&listed.old);
        if !added.all(|entry| entry.as_ref().is_ok_and(|path| self.is_new(path, inclusions))) {
            return None;
        }
        if pair.old.is_some() {
            return Some(FieldPath::of("resources"));
        }

        // The kustomization is new. In an existing directory it would displace all files that it does not list, so its
        // directory must be new too.
        let is_plain = new.content.as_object()?.keys().all(|field| PLAIN_FIELDS.contains(&field.as_str()));
        if is_plain && self.is_new(directory, inclusions) && inclusions.is_included(directory) {
            return Some(FieldPath::ROOT);
        }
        None
    }

    /// Whether a path is a new manifest, or a new directory with a kustomization.
    /// Nothing at or below it may be doubtful.
    fn is_new(&self, path: &Path, inclusions: &Inclusions) -> bool {
        let has_any = |names: &BTreeSet<PathBuf>| names.iter().any(|name| name.starts_with(path));
        if has_any(&self.old_names) || has_any(&self.doubtful) || !has_any(&self.names) {
            return false;
        }
        inclusions.has_kustomization(path) || (self.contains(path) && is_manifest(path))
    }
}

/// The paths in a kustomization's `resources`. An entry that leaves the side's directory is kept as written, in `Err`,
/// so that it is only equal to itself.
fn resources<'d>(
    kustomization: Option<&'d Document>,
    directory: &Path,
) -> BTreeSet<Result<PathBuf, &'d str>> {
    let Some(kustomization) = kustomization else { return BTreeSet::new() };
    entries(kustomization, "resources")
        .into_iter()
        .map(|entry| resolve(directory, entry).ok_or(entry))
        .collect()
}
