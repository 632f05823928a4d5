//! What all files together say: which object is served from which file, and what its last good version is.
//!
//! An object belongs to the first file, in the order of paths, that mentions it. While that file, or the
//! object in it, cannot be read, its last good version stays. A rejected object without one is reported to the store,
//! so that the traffic it covers is refused.

use crate::contents::{Contents, Mention, Unusable};
use crate::positions::Source;
use crate::rules::DUPLICATE;
use crate::sources::Sources;
use portcullis_api::{Diagnostic, FieldPath, Object, ObjectKey};
use portcullis_store::Change;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

mod namespaces;
mod rejections;

/// What tells a file from all others under whatever name: device and inode.
pub(crate) type Identity = (u64, u64);

#[derive(Default)]
pub(crate) struct Corpus {
    files: BTreeMap<Arc<Path>, File>,
    /// The files that mention an object, in order.
    mentioned_in: HashMap<ObjectKey, Vec<Arc<Path>>>,
    /// What is wrong with files, as of the last attempt; the others are absent.
    diagnostics: BTreeMap<Arc<Path>, Vec<Diagnostic>>,
    served: HashMap<ObjectKey, Object>,
    rejections: rejections::Rejections,
    sources: Sources,
    duplicates: BTreeMap<ObjectKey, Vec<Diagnostic>>,
    namespaces: namespaces::Namespaces,
    /// Objects whose mentions have changed since the last [`Corpus::settle`].
    touched: BTreeSet<ObjectKey>,
}

#[derive(Default)]
struct File {
    identity: Option<Identity>,
    /// As of the last version that could be read: by key, and then as they are written.
    mentions: Vec<Mention>,
}

/// Those of one object, among mentions in the order of their keys.
fn of_object<'m>(mentions: &'m [Mention], key: &ObjectKey) -> impl Iterator<Item = &'m Mention> {
    let first = mentions.partition_point(|mention| mention.key < *key);
    mentions.iter().skip(first).take_while(move |mention| mention.key == *key)
}

impl Corpus {
    pub(crate) fn sources(&self) -> Sources {
        self.sources.clone()
    }

    /// Takes a file's new contents, or why it cannot be read: then its last good version stays.
    pub(crate) fn put(
        &mut self,
        path: &Path,
        identity: Option<Identity>,
        contents: Result<Contents, Unusable>,
    ) {
        let path = Arc::<Path>::from(path);
        let file = self.files.entry(Arc::clone(&path)).or_default();
        file.identity = identity;
        let Contents { mut mentions, diagnostics, anonymous, .. } = match contents {
            Ok(contents) => contents,
            Err(Unusable { diagnostics, mut policies }) => {
                policies.retain(|new| of_object(&file.mentions, &new.key).all(|old| old.is_substitute));
                if policies.is_empty() && !file.mentions.iter().any(|old| old.is_substitute) {
                    return self.note(path, diagnostics);
                }
                Contents { mentions: policies, diagnostics, anonymous: true, ..Contents::default() }
            }
        };
        if anonymous {
            let named: HashSet<ObjectKey> = mentions.iter().map(|mention| mention.key.clone()).collect();
            let is_kept = |old: &&Mention| !old.is_substitute && !named.contains(&old.key);
            let kept: Vec<Mention> = file.mentions.iter().filter(is_kept).cloned().collect();
            // A route that has lost its name or kind is probably one of these, and that is its last good version.
            let has_last_good = |new: &Mention| kept.iter().any(|old| old.key.kind == new.key.kind);
            mentions.retain(|new| !new.is_substitute || new.key.kind.is_policy() || !has_last_good(new));
            mentions.extend(kept);
        }
        mentions.sort_by(|one, other| one.key.cmp(&other.key));
        mentions.shrink_to_fit();
        let new: Vec<ObjectKey> = mentions.iter().map(|mention| mention.key.clone()).collect();
        for old in std::mem::replace(&mut file.mentions, mentions) {
            self.forget_mention(&old.key, &path);
        }
        for key in new {
            let paths = self.mentioned_in.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));
            if let Err(place) = paths.binary_search(&path) {
                paths.insert(place, Arc::clone(&path));
            }
            self.touched.insert(key);
        }
        self.note(path, diagnostics);
    }

    fn note(&mut self, path: Arc<Path>, diagnostics: Vec<Diagnostic>) {
        if diagnostics.is_empty() {
            self.diagnostics.remove(&path);
        } else {
            self.diagnostics.insert(path, diagnostics);
        }
    }

    /// The objects that a file mentions, in order.
    pub(crate) fn keys(&self, path: &Path) -> impl Iterator<Item = &ObjectKey> {
        self.files.get(path).into_iter().flat_map(|file| &file.mentions).map(|mention| &mention.key)
    }

    /// A file is gone.
    pub(crate) fn remove(&mut self, path: &Path) {
        self.diagnostics.remove(path);
        for mention in self.files.remove(path).unwrap_or_default().mentions {
            self.forget_mention(&mention.key, path);
        }
    }

    fn forget_mention(&mut self, key: &ObjectKey, path: &Path) {
        if let Some(paths) = self.mentioned_in.get_mut(key) {
            paths.retain(|other| **other != *path);
            if paths.is_empty() {
                self.mentioned_in.remove(key);
            }
        }
        self.touched.insert(key.clone());
    }

    /// What has changed since the last call.
    pub(crate) fn settle(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for key in std::mem::take(&mut self.touched) {
            self.settle_object(&key, &mut changes);
            let refusal = self.mentions(&key).next().and_then(|(_, first)| first.refusal.clone());
            // A policy's last good version may lack targets that the rejected one adds.
            let refusal = refusal.filter(|_| key.kind.is_policy() || !self.served.contains_key(&key));
            changes.extend(self.rejections.set(&key, refusal));
        }
        let served = &self.served;
        self.namespaces.settle(|key| served.contains_key(key), &mut changes);
        changes
    }

    fn settle_object(&mut self, key: &ObjectKey, changes: &mut Vec<Change>) {
        let duplicates = self.duplicates_of(key);
        if duplicates.is_empty() {
            self.duplicates.remove(key);
        } else {
            self.duplicates.insert(key.clone(), duplicates);
        }
        let first = self.mentions(key).next().map(|(_, first)| (first.object.clone(), first.source.clone()));
        match first {
            Some((Some(object), source)) => self.serve(key, object, source, changes),
            // Refused: the last good version stays, if there is one.
            Some((None, source)) => {
                if self.served.contains_key(key) {
                    self.sources.set(key, Some(source));
                }
            }
            None => {
                if self.served.remove(key).is_some() {
                    self.sources.set(key, None);
                    self.namespaces.left(key);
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
            None => self.namespaces.entered(key),
        }
        changes.push(Change::Put(object));
    }

    /// Every mention of an object, in the order of paths and then within the file.
    fn mentions(&self, key: &ObjectKey) -> impl Iterator<Item = (&File, &Mention)> {
        let paths = self.mentioned_in.get(key).into_iter().flatten();
        let files = paths.filter_map(|path| self.files.get(path));
        files.flat_map(move |file| of_object(&file.mentions, key).map(move |mention| (file, mention)))
    }

    /// What to say about all mentions but the first. One file under two names is no duplicate.
    fn duplicates_of(&self, key: &ObjectKey) -> Vec<Diagnostic> {
        let mut mentions = self.mentions(key);
        let Some((first_file, first)) = mentions.next() else { return Vec::new() };
        let used = first.source.locate(&FieldPath::ROOT);
        let others = mentions.filter(|(file, _)| {
            std::ptr::eq(*file, first_file) || file.identity.is_none() || file.identity != first_file.identity
        });
        let diagnostics = others.map(|(_, mention)| {
            let message = format!("{key} is defined at {used} already, and that is used");
            let place = mention.source.locate(&FieldPath::ROOT);
            Diagnostic::new(&DUPLICATE, FieldPath::ROOT, message).about(key.clone()).at(place)
        });
        diagnostics.collect()
    }

    /// All that is wrong now, in the order of files and places.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let of_files = self.diagnostics.values().flatten();
        let mut all: Vec<Diagnostic> = of_files.chain(self.duplicates.values().flatten()).cloned().collect();
        portcullis_api::unread::check_targets(&mut all, self.served.iter());
        all.sort_by(|a, b| a.position.cmp(&b.position));
        all
    }
}
