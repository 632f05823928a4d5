//! The combined contents of all files: which file each object is served from, and its last good version.
//!
//! An object belongs to the first file, in path order, that defines it. While that file or the object in it is
//! invalid, the last good version is kept. A rejected object without one is reported to the store, so that the
//! traffic it covers is denied.

use crate::contents::{Contents, Definition, UnusableFile};
use crate::positions::Source;
use crate::rules::DUPLICATE;
use crate::sources::SourceMap;
use portcullis_api::{Diagnostic, FieldPath, Object, ObjectKey};
use portcullis_store::Change;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

mod namespaces;
mod rejections;

/// A file's device and inode, which identify it under any name.
pub(crate) type FileId = (u64, u64);

#[derive(Default)]
pub(crate) struct Catalog {
    files: BTreeMap<Arc<Path>, File>,
    /// The files that define each object, in order.
    defined_in: HashMap<ObjectKey, Vec<Arc<Path>>>,
    /// The diagnostics from each file's last read. Files without any are absent.
    diagnostics: BTreeMap<Arc<Path>, Vec<Diagnostic>>,
    /// The version of each object that was last passed on: the current one, or else the last good one.
    served: HashMap<ObjectKey, Object>,
    rejections: rejections::Rejections,
    sources: SourceMap,
    /// The diagnostics for each object's definitions after the first.
    duplicates: BTreeMap<ObjectKey, Vec<Diagnostic>>,
    namespaces: namespaces::Namespaces,
    /// Objects whose definitions changed since the last [`Catalog::take_changes`].
    dirty: BTreeSet<ObjectKey>,
}

#[derive(Default)]
struct File {
    file_id: Option<FileId>,
    /// From the last readable version, sorted by key and then by position.
    definitions: Vec<Definition>,
}

/// One object's definitions, from a slice sorted by key.
fn definitions_of<'m>(
    definitions: &'m [Definition],
    key: &ObjectKey,
) -> impl Iterator<Item = &'m Definition> {
    let first = definitions.partition_point(|definition| definition.key < *key);
    definitions.iter().skip(first).take_while(move |definition| definition.key == *key)
}

impl Catalog {
    pub(crate) fn sources(&self) -> SourceMap {
        self.sources.clone()
    }

    /// Records a file's new contents. If it is unusable, its last good version is kept.
    pub(crate) fn put(
        &mut self,
        path: &Path,
        file_id: Option<FileId>,
        contents: Result<Contents, UnusableFile>,
    ) {
        let path = Arc::<Path>::from(path);
        let file = self.files.entry(Arc::clone(&path)).or_default();
        file.file_id = file_id;
        let Contents { mut definitions, diagnostics, has_unidentified, .. } = match contents {
            Ok(contents) => contents,
            // The old definitions stay. Policies that have none become substitutes: rejected stand-ins that keep their
            // targets from being served unprotected. Substitutes from an earlier read are dropped.
            Err(UnusableFile { diagnostics, mut policies }) => {
                policies
                    .retain(|new| definitions_of(&file.definitions, &new.key).all(|old| old.is_substitute));
                if policies.is_empty() && !file.definitions.iter().any(|old| old.is_substitute) {
                    return self.set_diagnostics(path, diagnostics);
                }
                Contents { definitions: policies, diagnostics, has_unidentified: true, ..Contents::default() }
            }
        };
        // An unidentified document may be any object that is now missing, so those keep their old definitions.
        if has_unidentified {
            let defined_keys: HashSet<ObjectKey> =
                definitions.iter().map(|definition| definition.key.clone()).collect();
            let is_kept = |old: &&Definition| !old.is_substitute && !defined_keys.contains(&old.key);
            let kept: Vec<Definition> = file.definitions.iter().filter(is_kept).cloned().collect();
            // A route that lost its name or kind is probably one of the `kept` objects, so it has a last good
            // version and needs no substitute.
            let has_last_good = |new: &Definition| kept.iter().any(|old| old.key.kind == new.key.kind);
            definitions.retain(|new| !new.is_substitute || new.key.kind.is_policy() || !has_last_good(new));
            definitions.extend(kept);
        }
        definitions.sort_by(|one, other| one.key.cmp(&other.key));
        definitions.shrink_to_fit();
        let new: Vec<ObjectKey> = definitions.iter().map(|definition| definition.key.clone()).collect();
        for old in std::mem::replace(&mut file.definitions, definitions) {
            self.forget_definition(&old.key, &path);
        }
        for key in new {
            let paths = self.defined_in.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));
            if let Err(location) = paths.binary_search(&path) {
                paths.insert(location, Arc::clone(&path));
            }
            self.dirty.insert(key);
        }
        self.set_diagnostics(path, diagnostics);
    }

    fn set_diagnostics(&mut self, path: Arc<Path>, diagnostics: Vec<Diagnostic>) {
        if diagnostics.is_empty() {
            self.diagnostics.remove(&path);
        } else {
            self.diagnostics.insert(path, diagnostics);
        }
    }

    /// The keys of the objects that a file defines, in order.
    pub(crate) fn keys(&self, path: &Path) -> impl Iterator<Item = &ObjectKey> {
        self.files.get(path).into_iter().flat_map(|file| &file.definitions).map(|definition| &definition.key)
    }

    /// Records that a file was deleted.
    pub(crate) fn remove(&mut self, path: &Path) {
        self.diagnostics.remove(path);
        for definition in self.files.remove(path).unwrap_or_default().definitions {
            self.forget_definition(&definition.key, path);
        }
    }

    fn forget_definition(&mut self, key: &ObjectKey, path: &Path) {
        if let Some(paths) = self.defined_in.get_mut(key) {
            paths.retain(|other| **other != *path);
            if paths.is_empty() {
                self.defined_in.remove(key);
            }
        }
        self.dirty.insert(key.clone());
    }

    /// The changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for key in std::mem::take(&mut self.dirty) {
            self.update_object(&key, &mut changes);
            let admission_error =
                self.definitions(&key).next().and_then(|(_, first)| first.admission_error.clone());
            // A policy's last good version may lack targets that the rejected one adds.
            let admission_error =
                admission_error.filter(|_| key.kind.is_policy() || !self.served.contains_key(&key));
            changes.extend(self.rejections.set(&key, admission_error));
        }
        let served = &self.served;
        self.namespaces.take_changes(|key| served.contains_key(key), &mut changes);
        changes
    }

    /// Serves, keeps or removes an object, according to its first definition.
    fn update_object(&mut self, key: &ObjectKey, changes: &mut Vec<Change>) {
        let duplicates = self.duplicates_of(key);
        if duplicates.is_empty() {
            self.duplicates.remove(key);
        } else {
            self.duplicates.insert(key.clone(), duplicates);
        }
        let first =
            self.definitions(key).next().map(|(_, first)| (first.object.clone(), first.source.clone()));
        match first {
            Some((Some(object), source)) => self.serve(key, object, source, changes),
            // Rejected: keep the last good version, if there is one.
            Some((None, source)) => {
                if self.served.contains_key(key) {
                    self.sources.set(key, Some(source));
                }
            }
            None => {
                if self.served.remove(key).is_some() {
                    self.sources.set(key, None);
                    self.namespaces.removed(key);
                    changes.push(Change::Remove(key.clone()));
                }
            }
        }
    }

    fn serve(&mut self, key: &ObjectKey, object: Object, source: Source, changes: &mut Vec<Change>) {
        self.sources.set(key, Some(source));
        match self.served.insert(key.clone(), object.clone()) {
            Some(old) if old == object => return,
            Some(_) => {}
            None => self.namespaces.added(key),
        }
        changes.push(Change::Put(object));
    }

    /// Every definition of an object, in path order and then by position.
    fn definitions(&self, key: &ObjectKey) -> impl Iterator<Item = (&File, &Definition)> {
        let paths = self.defined_in.get(key).into_iter().flatten();
        let files = paths.filter_map(|path| self.files.get(path));
        files.flat_map(move |file| {
            definitions_of(&file.definitions, key).map(move |definition| (file, definition))
        })
    }

    /// A diagnostic for each definition but the first. One file under two names is not a duplicate.
    fn duplicates_of(&self, key: &ObjectKey) -> Vec<Diagnostic> {
        let mut definitions = self.definitions(key);
        let Some((first_file, first)) = definitions.next() else { return Vec::new() };
        let first_position = first.source.locate(&FieldPath::ROOT);
        let others = definitions.filter(|(file, _)| {
            std::ptr::eq(*file, first_file) || file.file_id.is_none() || file.file_id != first_file.file_id
        });
        let diagnostics = others.map(|(_, definition)| {
            let message =
                format!("{key} is already defined at {first_position}; the first definition is used");
            let location = definition.source.locate(&FieldPath::ROOT);
            Diagnostic::new(&DUPLICATE, FieldPath::ROOT, message).about(key.clone()).at(location)
        });
        diagnostics.collect()
    }

    /// All current diagnostics, sorted by file and position.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let file_diagnostics = self.diagnostics.values().flatten();
        let mut all: Vec<Diagnostic> =
            file_diagnostics.chain(self.duplicates.values().flatten()).cloned().collect();
        portcullis_api::unsupported::check_targets(&mut all, self.served.iter());
        all.sort_by(|a, b| a.position.cmp(&b.position));
        all
    }
}
