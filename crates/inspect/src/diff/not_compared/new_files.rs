//! Recognizes a change to a kustomization that does nothing but list new files.
//!
//! `diff` does not run Kustomize, so it normally reports a changed kustomization as "not compared". Adding a new
//! route's file to `resources` is common and need not be reported, because `diff` reads and compares that file anyway.
//!
//! A *side* is the old or the new configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_api::FieldPath;

use super::documents::{Document, is_manifest};
use super::inclusions::{Inclusions, directory_of, entries, resolve};
use crate::diff::Both;
use crate::diff::files::Files;

/// The only fields that a new kustomization may have without being reported. Their whole effect is known.
const PLAIN_FIELDS: [&str; 6] = ["apiVersion", "images", "kind", "metadata", "namespace", "resources"];
/// The fields that can rename objects. A policy targets a route by name, so it might not find a renamed route.
const RENAMING_FIELDS: [&str; 3] = ["namePrefix", "nameSuffix", "transformers"];

/// The files that only the new side has, by their names below its directory.
pub(super) struct NewFiles {
    /// All files of the old side.
    old_names: BTreeSet<PathBuf>,
    /// The new files. Symbolic links are left out, because their targets may not be new.
    names: BTreeSet<PathBuf>,
    /// The new files that are *doubtful*: a kustomization that starts to list one of them is reported, although the file
    /// is new. These are the files of policies that may only seem to replace a removed protection.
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
        // Leave out paths that go through a symbolic link. Only a path without links equals its canonical form.
        names.retain(|name| root.join(name).canonicalize().is_ok_and(|real| real == root.join(name)));
        Some(NewFiles { old_names, names, doubtful: BTreeSet::new() })
    }

    pub(super) fn contains(&self, name: &Path) -> bool {
        self.names.contains(name)
    }

    /// Marks a new file, so that the kustomization which starts to list it is still reported.
    pub(super) fn mark_doubtful(&mut self, name: &Path) {
        self.doubtful.insert(name.to_owned());
    }

    /// The part of a kustomization that need not be reported, because its change only deploys new files. That is
    /// `resources`, or the whole document if the kustomization is new too. `None` if the change may do more than that,
    /// or if the document is not a kustomization.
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

        // Nothing may be removed from `resources`, and each added entry must name a new file or directory.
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

        // The kustomization is new. Adding one to an existing directory would stop the deployment of every file there
        // that it does not list. So the directory must be new too.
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

/// The paths in a kustomization's `resources`. An entry that points outside the side's directory cannot be resolved. It
/// is kept as written, in `Err`, so that the old and the new list can still be compared.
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
