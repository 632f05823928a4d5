//! The combined contents of all files: which file each object is served from, and its last good version.
//!
//! A new object belongs to the first file, in path order, that defines it, and stays with that file as long as it is
//! defined there. While that file or the object in it is invalid, the last good version is kept. A rejected object
//! without one is reported to the store, so that the traffic it covers is denied.

use crate::contents::{Contents, Definition, UnusableFile};
use crate::positions::Source;
use crate::rules::DUPLICATE;
use crate::sources::SourceMap;
use portcullis_api::admission::rules::KIND_NOT_READ;
use portcullis_api::ingress::named_gateway;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_store::Change;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

mod endpoints;
mod namespaces;
mod pending;
mod protections;
mod rejections;

pub(crate) use pending::{Impact, PendingChange};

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
    /// Which definition of each object was last passed on.
    origins: HashMap<ObjectKey, Origin>,
    /// The served objects that hold a protection.
    protections: HashSet<ObjectKey>,
    rejections: rejections::Rejections,
    sources: SourceMap,
    /// The diagnostics for each object's unused definitions.
    duplicates: BTreeMap<ObjectKey, Vec<Diagnostic>>,
    namespaces: namespaces::Namespaces,
    /// Objects whose definitions changed since the last [`Catalog::take_changes`].
    dirty: BTreeSet<ObjectKey>,
    /// For each file, what it defined for the dirty objects before they became dirty.
    superseded: HashMap<Arc<Path>, BTreeMap<ObjectKey, Vec<Definition>>>,
}

/// Identifies one of an object's definitions.
struct Origin {
    path: Arc<Path>,
    /// Its index among the file's definitions of that object.
    index: usize,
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
        if contents.as_ref().map_or(true, |contents| contents.has_unidentified) {
            self.restore_superseded(&path);
        }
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
        self.set_definitions(&path, definitions);
        self.set_diagnostics(path, diagnostics);
    }

    /// Reverts a file's changes that were not passed on: a half-written file is no last good version.
    fn restore_superseded(&mut self, path: &Arc<Path>) {
        let Some(superseded) = self.superseded.get(path) else { return };
        let current = self.files.get(path).into_iter().flat_map(|file| &file.definitions);
        let others = current.filter(|definition| !superseded.contains_key(&definition.key));
        self.set_definitions(path, others.chain(superseded.values().flatten()).cloned().collect());
    }

    fn set_definitions(&mut self, path: &Arc<Path>, mut definitions: Vec<Definition>) {
        definitions.sort_by(|one, other| one.key.cmp(&other.key));
        definitions.shrink_to_fit();
        let new: Vec<ObjectKey> = definitions.iter().map(|definition| definition.key.clone()).collect();
        let file = self.files.entry(Arc::clone(path)).or_default();
        let old = std::mem::replace(&mut file.definitions, definitions);
        self.forget_definitions(&old, path);
        for key in new {
            let paths = self.defined_in.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));
            if let Err(location) = paths.binary_search(path) {
                paths.insert(location, Arc::clone(path));
            }
            self.dirty.insert(key);
        }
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
        if let Some((path, file)) = self.files.remove_entry(path) {
            self.forget_definitions(&file.definitions, &path);
        }
    }

    fn forget_definitions(&mut self, definitions: &[Definition], path: &Arc<Path>) {
        for of_object in definitions.chunk_by(|one, other| one.key == other.key) {
            let Some(Definition { key, .. }) = of_object.first() else { continue };
            if let Some(paths) = self.defined_in.get_mut(key) {
                paths.retain(|other| other != path);
                if paths.is_empty() {
                    self.defined_in.remove(key);
                }
            }
            if self.dirty.insert(key.clone()) && self.may_defer() {
                self.superseded.entry(Arc::clone(path)).or_default().insert(key.clone(), of_object.to_vec());
            }
        }
    }

    /// The changes since the last call. Those to `deferred` objects stay pending.
    pub(crate) fn take_changes(&mut self, deferred: &HashSet<ObjectKey>) -> Vec<Change> {
        let mut changes = Vec::new();
        for key in std::mem::take(&mut self.dirty) {
            if deferred.contains(&key) {
                self.dirty.insert(key);
            } else {
                self.update_object(&key, &mut changes);
            }
        }
        self.superseded.retain(|_, objects| {
            objects.retain(|key, _| deferred.contains(key));
            !objects.is_empty()
        });
        let served = &self.served;
        self.namespaces.take_changes(|key| served.contains_key(key), &mut changes);
        changes
    }

    /// Serves, keeps or removes an object, according to its chosen definition.
    fn update_object(&mut self, key: &ObjectKey, changes: &mut Vec<Change>) {
        let chosen = self.chosen(key);
        let duplicates = chosen.as_ref().map(|(origin, used)| self.duplicates_of(&origin.path, used));
        let chosen = chosen.map(|(origin, definition)| (origin, definition.clone()));
        match duplicates.filter(|duplicates| !duplicates.is_empty()) {
            Some(duplicates) => drop(self.duplicates.insert(key.clone(), duplicates)),
            None => drop(self.duplicates.remove(key)),
        }
        let Some((origin, Definition { object, source, admission_error, .. })) = chosen else {
            return self.remove_object(key, changes);
        };
        self.origins.insert(key.clone(), origin);
        match object {
            Some(object) => self.serve(key, object, source, changes),
            // Rejected: keep the last good version, if there is one.
            None if self.served.contains_key(key) => self.sources.set(key, Some(source)),
            None => {}
        }
        // A policy's last good version may lack targets that the rejected one adds.
        let admission_error =
            admission_error.filter(|_| key.kind.is_policy() || !self.served.contains_key(key));
        changes.extend(self.rejections.set(key, admission_error));
    }

    fn remove_object(&mut self, key: &ObjectKey, changes: &mut Vec<Change>) {
        self.origins.remove(key);
        self.protections.remove(key);
        if self.served.remove(key).is_some() {
            self.sources.set(key, None);
            self.namespaces.removed(key);
            changes.push(Change::Remove(key.clone()));
        }
        changes.extend(self.rejections.set(key, None));
    }

    fn serve(&mut self, key: &ObjectKey, object: Object, source: Source, changes: &mut Vec<Change>) {
        self.sources.set(key, Some(source));
        match self.served.insert(key.clone(), object.clone()) {
            Some(old) if old == object => return,
            Some(_) => {}
            None => self.namespaces.added(key),
        }
        if protections::is_protection(&object) {
            self.protections.insert(key.clone());
        } else {
            self.protections.remove(key);
        }
        changes.push(Change::Put(object));
    }

    /// The definition to use: the one in use, so that a copy never displaces it, or else the first.
    fn chosen(&self, key: &ObjectKey) -> Option<(Origin, &Definition)> {
        let paths = self.defined_in.get(key)?;
        let origin = self.origins.get(key).filter(|origin| paths.contains(&origin.path));
        let path = origin.map(|origin| &origin.path).or(paths.first())?;
        let file = self.files.get(path)?;
        let candidates = || definitions_of(&file.definitions, key).enumerate();
        // Within a file, a copy may have been inserted above it.
        let is_served = |(_, candidate): &(usize, &Definition)| {
            candidate.object.as_ref().is_some_and(|object| self.served.get(key) == Some(object))
        };
        let unchanged = candidates().nth(1).and_then(|_| candidates().find(is_served));
        let (index, definition) =
            unchanged.or_else(|| candidates().nth(origin?.index)).or_else(|| candidates().next())?;
        Some((Origin { path: Arc::clone(path), index }, definition))
    }

    /// A diagnostic for each definition but the `used` one, which is in the file at `path`. One file under two names
    /// is not a duplicate.
    fn duplicates_of(&self, path: &Arc<Path>, used: &Definition) -> Vec<Diagnostic> {
        let (key, used_id) = (&used.key, self.files.get(path).and_then(|file| file.file_id));
        let files = self.defined_in.get(key).into_iter().flatten().filter_map(|other| {
            self.files.get(other).filter(|file| other == path || used_id.is_none() || file.file_id != used_id)
        });
        let mut definitions = files.flat_map(|file| definitions_of(&file.definitions, key)).peekable();
        let is_used = |definition: &&Definition| std::ptr::eq(*definition, used);
        let which = if definitions.peek().is_some_and(is_used) { "the first" } else { "that" };
        let diagnostics = definitions.filter(|definition| !is_used(definition)).map(|definition| {
            let used_at = used.source.locate(&FieldPath::ROOT);
            let message = format!("{key} is already defined at {used_at}; {which} definition is used");
            let location = definition.source.locate(&FieldPath::ROOT);
            Diagnostic::new(&DUPLICATE, FieldPath::ROOT, message).about(key.clone()).at(location)
        });
        diagnostics.collect()
    }

    /// All current diagnostics, sorted by file and position.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let file_diagnostics = self.diagnostics.values().flatten();
        // Ingresses may all be another controller's.
        let serves_ingresses = LazyCell::new(|| {
            self.served
                .values()
                .any(|object| matches!(object, Object::IngressClass(class) if named_gateway(class).is_some()))
        });
        // Pods are read only for pools.
        let has_pools = LazyCell::new(|| self.served.keys().any(|key| key.kind == Kind::InferencePool));
        let read_pods = LazyCell::new(|| self.pod_names());
        let file_diagnostics = file_diagnostics.filter_map(|found| match unread_pod(found) {
            Some(name) if *has_pools => {
                (!read_pods.contains(name)).then(|| found.clone().with_hint(POD_HINT))
            }
            _ => Some(found.clone()),
        });
        let counts = |key: &ObjectKey| match key.kind {
            Kind::Ingress | Kind::IngressClass => *serves_ingresses,
            Kind::Pod => *has_pools,
            _ => true,
        };
        let duplicates = self.duplicates.iter().filter(|(key, _)| counts(key)).flat_map(|(_, found)| found);
        let mut all: Vec<Diagnostic> = file_diagnostics.chain(duplicates.cloned()).collect();
        portcullis_api::unsupported::check_targets(&mut all, self.served.iter());
        all.sort_by(|a, b| a.position.cmp(&b.position));
        all
    }

    fn pod_names(&self) -> BTreeSet<&str> {
        self.served.keys().filter(|key| key.kind == Kind::Pod).map(|key| &*key.name).collect()
    }
}

const POD_HINT: &str =
    "to be a member of an InferencePool, it needs an IP address, without a port, in status.podIP";

/// The name of the Pod of which a diagnostic says that its kind is not read.
fn unread_pod(diagnostic: &Diagnostic) -> Option<&str> {
    let document = diagnostic.document.as_deref().filter(|_| diagnostic.rule == &KIND_NOT_READ)?;
    let is_pod =
        document.kind.as_deref() == Some(Kind::Pod.as_str()) && document.api_version.as_deref() == Some("v1");
    document.name.as_deref().filter(|_| is_pod)
}
