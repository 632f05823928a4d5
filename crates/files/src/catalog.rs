//! Combines the contents of all manifest files into one set of objects for the store, from which the gateway is
//! configured.
//!
//! People edit these files while the gateway runs. A mistake or a half-written file must neither take a route down nor
//! remove a *protection*: authentication, an allow list, or anything else that restricts requests.
//!
//! A new object belongs to the first file, in path order, that defines it, and stays with that file as long as it is
//! defined there. While that file or the object in it is invalid, the object's last good version is kept. If an invalid
//! (*rejected*) object has no last good version, or is a policy, the store is told about it, so that the traffic that it
//! would cover is denied.
//!
//! A change takes two steps. When a file is read, the change becomes *pending*, and its object *dirty*. `take_changes`
//! then *passes it on* to the store, unless the caller defers it because the file may be half-written.
//!
//! A *substitute* is a made-up rejected definition for an object that could not be read properly, such as a policy in a
//! file with a syntax error. It makes the store deny the traffic that the object would have covered.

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

/// What the files define, and what of that has been passed on to the store.
#[derive(Default)]
pub(crate) struct Catalog {
    files: BTreeMap<Arc<Path>, File>,
    /// The files that define each object, in order.
    defined_in: HashMap<ObjectKey, Vec<Arc<Path>>>,
    /// The diagnostics from each file's last read. Files without any are absent.
    diagnostics: BTreeMap<Arc<Path>, Vec<Diagnostic>>,
    /// The version of each object that was last passed on. While the object's definition is invalid, that is its last
    /// good version.
    served: HashMap<ObjectKey, Object>,
    /// Which definition of each object was last passed on.
    origins: HashMap<ObjectKey, Origin>,
    /// The served objects that hold a protection.
    protections: HashSet<ObjectKey>,
    /// The rejected objects that the store has been told about.
    rejections: rejections::Rejections,
    sources: SourceMap,
    /// The diagnostics for each object's unused definitions.
    duplicates: BTreeMap<ObjectKey, Vec<Diagnostic>>,
    namespaces: namespaces::Namespaces,
    /// Objects whose definitions changed since the last [`Catalog::take_changes`].
    dirty: BTreeSet<ObjectKey>,
    /// For each file, its definitions of the dirty objects from before the pending changes. `restore_superseded` goes
    /// back to them.
    superseded: HashMap<Arc<Path>, BTreeMap<ObjectKey, Vec<Definition>>>,
}

/// Identifies one of an object's definitions.
struct Origin {
    path: Arc<Path>,
    /// The definition's index among that file's definitions of the object.
    index: usize,
}

/// What is known about one file.
#[derive(Default)]
struct File {
    file_id: Option<FileId>,
    /// The definitions in the file's last readable version, sorted by key and then by position.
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

/// Handles a file in which some document's kind or name could not be read.
///
/// That document may be any object that the file had before, so a missing object does not count as deleted. This adds
/// to `new` each of the `old` definitions whose object `new` lacks.
fn keep_missing_definitions(new: &mut Vec<Definition>, old: &[Definition]) {
    let defined_keys: HashSet<ObjectKey> = new.iter().map(|definition| definition.key.clone()).collect();
    let kept: Vec<Definition> = old
        .iter()
        .filter(|definition| !definition.is_substitute && !defined_keys.contains(&definition.key))
        .cloned()
        .collect();

    // Drop the substitute for an unidentified route if a route of the same kind was just kept. It is probably that
    // route, whose last good version stays in service. A policy's substitute always stays.
    new.retain(|definition| {
        if !definition.is_substitute || definition.key.kind.is_policy() {
            return true;
        }
        !kept.iter().any(|last_good| last_good.key.kind == definition.key.kind)
    });
    new.extend(kept);
}

impl Catalog {
    /// The position in its file of each served object.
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

        // If this read is incomplete, the file's previous definitions will be kept. Make sure that they are the ones
        // that were passed on, and not those of another half-written state.
        let is_fully_read = contents.as_ref().is_ok_and(|contents| !contents.has_unidentified);
        if !is_fully_read {
            self.restore_superseded(&path);
        }

        let file = self.files.entry(Arc::clone(&path)).or_default();
        file.file_id = file_id;
        let Contents { mut definitions, diagnostics, has_unidentified, .. } = match contents {
            Ok(contents) => contents,
            // The file is unusable, so its old definitions stay, except for the substitutes from an earlier read.
            // `policies` are substitutes for the policies that its text seems to have. A substitute is needed only for
            // a policy that has no real old definition.
            Err(UnusableFile { diagnostics, mut policies }) => {
                policies
                    .retain(|new| definitions_of(&file.definitions, &new.key).all(|old| old.is_substitute));
                let had_substitutes = file.definitions.iter().any(|old| old.is_substitute);
                if policies.is_empty() && !had_substitutes {
                    self.set_diagnostics(path, diagnostics);
                    return;
                }
                Contents { definitions: policies, diagnostics, has_unidentified: true, ..Contents::default() }
            }
        };

        if has_unidentified {
            keep_missing_definitions(&mut definitions, &file.definitions);
        }
        self.set_definitions(&path, definitions);
        self.set_diagnostics(path, diagnostics);
    }

    /// Reverts the changes to a file that were read but not passed on. They may come from a half-written file, which
    /// must not become the last good version.
    fn restore_superseded(&mut self, path: &Arc<Path>) {
        let Some(superseded) = self.superseded.get(path) else { return };
        let current = self.files.get(path).map_or(&[][..], |file| &file.definitions);

        let unchanged = current.iter().filter(|definition| !superseded.contains_key(&definition.key));
        let restored = unchanged.chain(superseded.values().flatten()).cloned().collect();
        self.set_definitions(path, restored);
    }

    /// Replaces a file's definitions, and marks the objects of both the old and the new ones as dirty.
    fn set_definitions(&mut self, path: &Arc<Path>, mut definitions: Vec<Definition>) {
        definitions.sort_by(|one, other| one.key.cmp(&other.key));
        definitions.shrink_to_fit();
        let new_keys: Vec<ObjectKey> = definitions.iter().map(|definition| definition.key.clone()).collect();

        let file = self.files.entry(Arc::clone(path)).or_default();
        let old = std::mem::replace(&mut file.definitions, definitions);
        self.forget_definitions(&old, path);

        for key in new_keys {
            let paths = self.defined_in.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));
            if let Err(index) = paths.binary_search(path) {
                paths.insert(index, Arc::clone(path));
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

    /// Records that the file at `path` no longer has these `definitions`, and marks their objects as dirty.
    fn forget_definitions(&mut self, definitions: &[Definition], path: &Arc<Path>) {
        for object_definitions in definitions.chunk_by(|one, other| one.key == other.key) {
            let Some(Definition { key, .. }) = object_definitions.first() else { continue };
            if let Some(paths) = self.defined_in.get_mut(key) {
                paths.retain(|other| other != path);
                if paths.is_empty() {
                    self.defined_in.remove(key);
                }
            }
            // Remember the definitions only at the object's first pending change. At a later change, the definitions
            // being replaced are themselves pending, and not the version that was passed on.
            let was_clean = self.dirty.insert(key.clone());
            if was_clean && self.may_defer() {
                self.superseded
                    .entry(Arc::clone(path))
                    .or_default()
                    .insert(key.clone(), object_definitions.to_vec());
            }
        }
    }

    /// Passes on the changes since the last call. Changes to the `deferred` objects stay pending.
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
        let Some((origin, definition)) = self.chosen(key) else {
            self.duplicates.remove(key);
            self.remove_object(key, changes);
            return;
        };
        let duplicates = self.duplicates_of(&origin.path, definition);
        let Definition { object, source, admission_error, .. } = definition.clone();

        if duplicates.is_empty() {
            self.duplicates.remove(key);
        } else {
            self.duplicates.insert(key.clone(), duplicates);
        }
        self.origins.insert(key.clone(), origin);

        match object {
            Some(object) => self.serve(key, object, source, changes),
            // Rejected: keep the last good version, if there is one.
            None if self.served.contains_key(key) => self.sources.set(key, Some(source)),
            None => {}
        }

        // A reported rejection makes the store deny the object's traffic. That is unnecessary if a last good version is
        // served. A policy is reported even then, because the rejected version may add targets, which would otherwise
        // be unprotected.
        let must_report =
            admission_error.is_some() && (key.kind.is_policy() || !self.served.contains_key(key));
        let reported_error = if must_report { admission_error } else { None };
        changes.extend(self.rejections.set(key, reported_error));
    }

    /// Forgets an object that no file defines any more, and retracts its rejection.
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

    /// Passes on a valid version of an object, unless the store has just that version already.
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

    /// The definition to use for an object that may be defined several times. The definition in use stays in use, so
    /// that a stray copy, such as a backup file, never displaces it. Otherwise the first is chosen.
    ///
    /// `None` if no file defines the object.
    fn chosen(&self, key: &ObjectKey) -> Option<(Origin, &Definition)> {
        let paths = self.defined_in.get(key)?;
        let in_use = self.origins.get(key).filter(|origin| paths.contains(&origin.path));
        let path = match in_use {
            Some(origin) => &origin.path,
            None => paths.first()?,
        };
        let file = self.files.get(path)?;
        let candidates = || definitions_of(&file.definitions, key).enumerate();

        // If the file has several definitions, a copy may have been inserted above the one in use, which changes its
        // index. So look for the served content first, and use the index only if that is not found.
        let mut chosen = None;
        if candidates().nth(1).is_some() {
            chosen = candidates().find(|(_, candidate)| self.is_served(candidate));
        }
        if chosen.is_none()
            && let Some(origin) = in_use
        {
            chosen = candidates().nth(origin.index);
        }

        let (index, definition) = chosen.or_else(|| candidates().next())?;
        Some((Origin { path: Arc::clone(path), index }, definition))
    }

    /// Whether a definition is valid, and equal to the version that was last passed on.
    fn is_served(&self, definition: &Definition) -> bool {
        definition.object.as_ref().is_some_and(|object| self.served.get(&definition.key) == Some(object))
    }

    /// A diagnostic for each definition of an object but the `used` one, which is in the file at `path`.
    ///
    /// A file that is reached under two names, as through a link, does not duplicate itself.
    fn duplicates_of(&self, path: &Arc<Path>, used: &Definition) -> Vec<Diagnostic> {
        let key = &used.key;
        let used_file_id = self.files.get(path).and_then(|file| file.file_id);
        let files = self.defined_in.get(key).into_iter().flatten().filter_map(|other_path| {
            let file = self.files.get(other_path)?;
            let is_other_name = other_path != path && used_file_id.is_some() && file.file_id == used_file_id;
            if is_other_name { None } else { Some(file) }
        });
        let mut definitions = files.flat_map(|file| definitions_of(&file.definitions, key)).peekable();

        let is_first_used = definitions.peek().is_some_and(|first| std::ptr::eq(*first, used));

        // `which` completes the message "...; the first definition is used", or "...; that definition is used".
        let which = if is_first_used { "the first" } else { "that" };

        let mut diagnostics = Vec::new();
        for unused in definitions.filter(|definition| !std::ptr::eq(*definition, used)) {
            let used_at = used.source.locate(&FieldPath::ROOT);
            let message = format!("{key} is already defined at {used_at}; {which} definition is used");
            let location = unused.source.locate(&FieldPath::ROOT);
            diagnostics
                .push(Diagnostic::new(&DUPLICATE, FieldPath::ROOT, message).about(key.clone()).at(location));
        }
        diagnostics
    }

    /// All current diagnostics, sorted by file and position.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        // Each of these looks at all objects, so it is computed only if a diagnostic depends on it.
        let serves_ingresses = LazyCell::new(|| self.serves_ingresses());
        let has_pools = LazyCell::new(|| self.served.keys().any(|key| key.kind == Kind::InferencePool));
        let served_pods = LazyCell::new(|| self.pod_names());

        let mut all = Vec::new();
        for diagnostic in self.diagnostics.values().flatten() {
            match ignored_pod_name(diagnostic) {
                // The diagnostic says that Pods are ignored. But if there is an InferencePool, Pods with an address are
                // served after all. So drop the diagnostic for such a Pod, and for any other Pod add a hint about the
                // address.
                Some(name) if *has_pools => {
                    if !served_pods.contains(name) {
                        all.push(diagnostic.clone().with_hint(POD_HINT));
                    }
                }
                _ => all.push(diagnostic.clone()),
            }
        }

        for (key, duplicates) in &self.duplicates {
            let matters = match key.kind {
                // If we serve no Ingresses, they are all another controller's, and their duplicates are not our concern.
                Kind::Ingress | Kind::IngressClass => *serves_ingresses,
                // Pods are used only as members of InferencePools.
                Kind::Pod => *has_pools,
                _ => true,
            };
            if matters {
                all.extend_from_slice(duplicates);
            }
        }

        portcullis_api::unsupported::check_targets(&mut all, self.served.iter());
        all.sort_by(|a, b| a.position.cmp(&b.position));
        all
    }

    /// Whether any IngressClass names a Gateway to serve its Ingresses.
    fn serves_ingresses(&self) -> bool {
        self.served
            .values()
            .any(|object| matches!(object, Object::IngressClass(class) if named_gateway(class).is_some()))
    }

    fn pod_names(&self) -> BTreeSet<&str> {
        self.served.keys().filter(|key| key.kind == Kind::Pod).map(|key| &*key.name).collect()
    }
}

const POD_HINT: &str =
    "to be a member of an InferencePool, it needs an IP address, without a port, in status.podIP";

/// The name of the Pod, if `diagnostic` is the one that says that a Pod is ignored because we do not read its kind.
fn ignored_pod_name(diagnostic: &Diagnostic) -> Option<&str> {
    let document = diagnostic.document.as_deref()?;
    if diagnostic.rule != &KIND_NOT_READ {
        return None;
    }

    let is_pod =
        document.kind.as_deref() == Some(Kind::Pod.as_str()) && document.api_version.as_deref() == Some("v1");
    if is_pod { document.name.as_deref() } else { None }
}
