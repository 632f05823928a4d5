//! The files below the paths that were named, as the file system has them.
//!
//! Knows directories and what they hold, the links on the way, and which files may have changed since they
//! were last read; reads no file itself. A folder that several paths lead to is visited by one of them.

mod links;
mod look;

pub(crate) use links::Hop;

use crate::rules::NO_FILES;
use look::Look;
use portcullis_api::{Diagnostic, FieldPath, Position, Rule};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A path that was named, as it was written and as an absolute path.
#[derive(Clone, Debug)]
pub(crate) struct Root {
    shown: PathBuf,
    pub(crate) path: PathBuf,
}

/// What tells two states of a file apart without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

#[derive(Clone, Copy)]
struct Known {
    fingerprint: Fingerprint,
    /// The file was changed so shortly before we looked that another change might not show.
    racy: bool,
}

/// What came of looking at a path again.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// Files that are new or may have changed.
    pub(crate) changed: Vec<PathBuf>,
    /// Files that are new in a new folder and have been written to just now.
    pub(crate) fresh: Vec<PathBuf>,
    /// Files that are no longer there.
    pub(crate) gone: Vec<PathBuf>,
    /// Whether folders or links were found or lost.
    pub(crate) structure: bool,
}

/// Why a path is looked at again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// It was made: what is in it may still be being written.
    Made,
    /// It may have changed; whether a file has is told by its fingerprint.
    Changed,
    /// Events were lost: no fingerprint is trusted.
    Lost,
}

#[derive(Default)]
pub(crate) struct Tree {
    roots: Vec<Root>,
    /// Folders by the path that leads to them from a root, with the same path free of links.
    pub(crate) folders: BTreeMap<PathBuf, PathBuf>,
    /// For each root and each link below one, what its meaning depends on.
    pub(crate) links: BTreeMap<PathBuf, Vec<Hop>>,
    files: BTreeMap<PathBuf, Known>,
    /// Paths that cannot be looked at.
    troubles: BTreeMap<PathBuf, Diagnostic>,
    /// Entries that are not read, though they might be expected to be.
    skipped: BTreeMap<PathBuf, Diagnostic>,
    /// Paths to a folder that is visited by another path.
    repeated: BTreeMap<PathBuf, ()>,
}

/// A way of being told of what will happen in a folder; called before anybody looks into it.
pub(crate) type Watch<'a> = &'a mut dyn FnMut(&Path);

impl Tree {
    pub(crate) fn new(paths: &[PathBuf]) -> Self {
        let roots = paths.iter().map(|path| {
            // Where there is no absolute path, as of an empty one, looking at it says what is wrong.
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            Root { shown: path.clone(), path: absolute }
        });
        Self { roots: roots.collect(), ..Self::default() }
    }

    pub(crate) fn roots(&self) -> &[Root] {
        &self.roots
    }

    /// The path as the user would write it.
    pub(crate) fn shown(&self, path: &Path) -> PathBuf {
        let below = |root: &Root| path.strip_prefix(&root.path).ok().map(|rest| (root.shown.clone(), rest));
        match self.roots.iter().find_map(below) {
            Some((root, rest)) if rest.as_os_str().is_empty() => root,
            Some((root, rest)) => root.join(rest),
            None => path.to_owned(),
        }
    }

    /// What is wrong with paths, as opposed to the contents of files.
    pub(crate) fn troubles(&self) -> Vec<Diagnostic> {
        let folders = self.roots.iter().filter(|root| self.folders.contains_key(&root.path));
        let folders = folders.filter(|root| below(&self.repeated, &root.path).next().is_none());
        let empty = folders.filter(|root| below(&self.files, &root.path).next().is_none());
        let empty =
            empty.map(|root| self.trouble(&root.path, &NO_FILES, "no .yaml, .yml or .json file here"));
        self.troubles.values().chain(self.skipped.values()).cloned().chain(empty).collect()
    }

    fn trouble(&self, path: &Path, rule: &'static Rule, message: impl Into<String>) -> Diagnostic {
        let position = Position { file: Arc::new(self.shown(path)), line: 1, column: 1 };
        Diagnostic::new(rule, FieldPath::ROOT, message).at(position)
    }

    /// Forgets that a file was there when it turns out that it is gone.
    pub(crate) fn vanished(&mut self, path: &Path) {
        self.files.remove(path);
    }

    /// Looks at a path and everything below it again. `busy` files, which somebody is writing, stay as
    /// they are.
    pub(crate) fn look(
        &mut self,
        path: &Path,
        cause: Cause,
        busy: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> Seen {
        let had_folder = self.folders.contains_key(path) || self.repeated.contains_key(path);
        // Which path visits a folder depends on all others, so a change among them is a change of the whole tree.
        let may_move = !self.repeated.is_empty() && (had_folder || path.is_dir());
        if may_move
            || (had_folder && self.roots.iter().any(|root| root.path != path && root.path.starts_with(path)))
        {
            return self.look_at_roots(cause, busy, watch);
        }
        let repeated = self.repeated.len();
        let mut seen = self.look_below(&[path.to_owned()], cause, busy, watch);
        if self.repeated.len() > repeated {
            let again = self.look_at_roots(cause, busy, watch);
            seen.changed.extend(again.changed);
            seen.changed.retain(|file| self.files.contains_key(file));
            seen.gone.extend(again.gone);
            seen.fresh.extend(again.fresh);
        }
        seen
    }

    /// Looks at everything again.
    pub(crate) fn look_at_roots(
        &mut self,
        cause: Cause,
        busy: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> Seen {
        let roots: Vec<PathBuf> = self.roots.iter().map(|root| root.path.clone()).collect();
        self.look_below(&roots, cause, busy, watch)
    }

    fn look_below(
        &mut self,
        paths: &[PathBuf],
        cause: Cause,
        busy: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> Seen {
        let forgotten = paths.iter().fold(false, |any, path| self.forget(path) | any);
        // What was read from a path that cannot be looked at stays, and so does what was read from below it.
        let is_kept =
            |path: &&PathBuf| path.ancestors().skip(1).any(|above| self.troubles.contains_key(above));
        let before: Vec<PathBuf> = paths
            .iter()
            .filter(|path| !is_kept(path))
            .flat_map(|path| below(&self.files, path))
            .cloned()
            .collect();
        // A file that is named by an event has changed, whatever its fingerprint says.
        let is_file = matches!(paths, [path] if self.files.contains_key(path));
        // An event may be about a path that leads nowhere by now, or in a circle.
        let is_reached = |path: &&PathBuf| {
            self.is_root(path) || path.parent().is_some_and(|parent| self.folders.contains_key(parent))
        };
        let reached: Vec<&PathBuf> = paths.iter().filter(is_reached).collect();
        let mut look = Look::new(self, if is_file { Cause::Lost } else { cause }, busy, watch);
        look.visit_all(&reached);
        let Look { mut seen, present, kept, .. } = look;
        let has_structure =
            |path: &PathBuf| below(&self.folders, path).chain(below(&self.links, path)).next().is_some();
        seen.structure = forgotten || paths.iter().any(has_structure);
        for old in before {
            let is_gone = !present.contains(&old) && !kept.iter().any(|kept| old.starts_with(kept));
            if is_gone && self.files.remove(&old).is_some() {
                seen.gone.push(old);
            }
        }
        seen
    }

    /// Forgets folders, links and troubles from a path down; whether there was a folder or link.
    fn forget(&mut self, path: &Path) -> bool {
        fn drop_below<T>(map: &mut BTreeMap<PathBuf, T>, path: &Path) -> bool {
            let doomed: Vec<PathBuf> = below(map, path).cloned().collect();
            for path in &doomed {
                map.remove(path);
            }
            !doomed.is_empty()
        }
        drop_below(&mut self.troubles, path);
        drop_below(&mut self.skipped, path);
        drop_below(&mut self.repeated, path);
        drop_below(&mut self.folders, path) | drop_below(&mut self.links, path)
    }

    fn is_root(&self, path: &Path) -> bool {
        self.roots.iter().any(|root| root.path == path)
    }
}

/// The keys from a path down.
fn below<'a, T>(map: &'a BTreeMap<PathBuf, T>, path: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
    map.range(path.to_owned()..).map(|(key, _)| key).take_while(move |key| key.starts_with(path))
}

/// Whether an entry of a folder is none of ours: hidden, as are kubelet's `..data` and most editors' files.
pub(crate) fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// Whether a file in a folder holds resources, by its name. Backups (`a.yaml~`, `a.yaml.bak`) and swap files do
/// not.
pub(crate) fn holds_resources(name: &OsStr) -> bool {
    !is_hidden(name) && has_extension(name, &["yaml", "yml", "json"])
}

/// Whether a file is named as the template of one that holds resources: `a.yaml.j2`.
fn is_template(name: &OsStr) -> bool {
    has_extension(name, &["envsubst", "gotmpl", "j2", "jinja", "template", "tmpl", "tpl"])
        && Path::new(name).file_stem().is_some_and(holds_resources)
}

/// In either case, as Windows and macOS have it.
fn has_extension(name: &OsStr, extensions: &[&str]) -> bool {
    Path::new(name).extension().is_some_and(|its| extensions.iter().any(|one| its.eq_ignore_ascii_case(one)))
}

impl Fingerprint {
    fn of(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}
