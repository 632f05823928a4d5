//! Keeps track of which manifest files exist under the paths that the user has given (the *roots*), and which of them
//! have changed.
//!
//! A *scan* walks some paths and compares each file's metadata with the last scan, so that a reload reads only the
//! changed files. This module reads no file itself. It also records the directories and symlinks that it passes, since
//! those must be watched. A directory that is reachable by several paths, through symlinks, is visited by only one of
//! them.

mod links;
mod scan;

pub(crate) use links::PathEntry;

use crate::rules::NO_FILES;
use portcullis_api::{Diagnostic, FieldPath, Position, Rule};
use scan::Scan;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A given path, as written and as an absolute path.
#[derive(Clone, Debug)]
pub(crate) struct Root {
    display_path: PathBuf,
    pub(crate) path: PathBuf,
}

/// The metadata that shows whether a file changed, without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    device: u64,
    inode: u64,
    size: u64,
    /// The times of the last change to the contents and to the inode, in seconds and nanoseconds.
    modified: (i64, i64),
    changed: (i64, i64),
}

/// A file as it was at the last scan.
#[derive(Clone, Copy)]
struct KnownFile {
    fingerprint: Fingerprint,
    /// Whether the file was modified just before the scan. Timestamps are coarse, so a second write in the same tick
    /// might leave the fingerprint unchanged. The fingerprint of such a file is not trusted.
    racy: bool,
}

/// The result of a scan.
#[derive(Debug, Default)]
pub(crate) struct ScanResult {
    /// Files that are new or may have changed.
    pub(crate) changed: Vec<PathBuf>,
    /// Files in a new directory that were modified just now. They may not be complete, so they are not in `changed`.
    pub(crate) still_being_written: Vec<PathBuf>,
    /// Files that were deleted.
    pub(crate) deleted: Vec<PathBuf>,
    /// Whether directories or symlinks were added or removed.
    pub(crate) structure_changed: bool,
}

/// Why a path is rescanned. The variants are ordered from the least to the most thorough scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScanCause {
    /// The path was created, and its contents may still be being written.
    Created,
    /// The path may have changed. Fingerprints show which files did.
    Changed,
    /// Events were lost, so no fingerprint is trusted.
    EventsLost,
}

/// What the scans have found under the given paths.
#[derive(Default)]
pub(crate) struct Tree {
    roots: Vec<Root>,
    /// Each directory's path from a root, mapped to its canonical path.
    pub(crate) folders: BTreeMap<PathBuf, PathBuf>,
    /// For each root and each symlink under one, the directory entries that it resolves through. If one of these
    /// entries changes, the path may lead somewhere else.
    pub(crate) links: BTreeMap<PathBuf, Vec<PathEntry>>,
    files: BTreeMap<PathBuf, KnownFile>,
    /// The diagnostic for each path that cannot be scanned.
    errors: BTreeMap<PathBuf, Diagnostic>,
    /// The paths in `errors` that exist but failed with an I/O error, each with that error. They may hold manifests that
    /// no scan has seen.
    unscanned: BTreeMap<PathBuf, io::Error>,
    /// The files whose current version could not be read, with the reason.
    unread: BTreeMap<PathBuf, io::Error>,
    /// Entries that are skipped although a user might expect them to be read.
    skipped: BTreeMap<PathBuf, Diagnostic>,
    /// Paths to a directory that was already visited by another path. This is a map only so that it can use the helpers
    /// below.
    duplicate_paths: BTreeMap<PathBuf, ()>,
}

/// A callback that starts watching a directory. It is called before the directory is read.
pub(crate) type Watch<'a> = &'a mut dyn FnMut(&Path);

impl Tree {
    /// A tree with these roots, which has not been scanned yet.
    pub(crate) fn new(paths: &[PathBuf]) -> Self {
        let roots = paths.iter().map(|path| {
            // If there is no absolute path, as for an empty one, the scan reports the error.
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            Root { display_path: path.clone(), path: absolute }
        });
        Self { roots: roots.collect(), ..Self::default() }
    }

    pub(crate) fn roots(&self) -> &[Root] {
        &self.roots
    }

    /// The path as the user would write it.
    pub(crate) fn display_path(&self, path: &Path) -> PathBuf {
        for root in &self.roots {
            let Ok(rest) = path.strip_prefix(&root.path) else { continue };
            // Joining an empty path would add a trailing slash.
            if rest.as_os_str().is_empty() {
                return root.display_path.clone();
            }
            return root.display_path.join(rest);
        }
        path.to_owned()
    }

    /// The diagnostics about paths, as opposed to file contents.
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        let mut diagnostics: Vec<Diagnostic> =
            self.errors.values().chain(self.skipped.values()).cloned().collect();
        for root in &self.roots {
            if self.is_folder_without_files(&root.path) {
                diagnostics.push(self.path_error(&root.path, &NO_FILES, "no .yaml, .yml or .json file here"));
            }
        }
        diagnostics
    }

    /// Whether `path` is a directory with no manifest below it. If it contains a second path to some directory, that
    /// directory's files are recorded under the first path, so `path` does not count as empty.
    fn is_folder_without_files(&self, path: &Path) -> bool {
        self.folders.contains_key(path)
            && !has_key_under(&self.duplicate_paths, path)
            && !has_key_under(&self.files, path)
    }

    /// Builds a diagnostic about a whole file or directory. It records nothing.
    pub(crate) fn path_error(
        &self,
        path: &Path,
        rule: &'static Rule,
        message: impl Into<String>,
    ) -> Diagnostic {
        let position = Position { file: Arc::new(self.display_path(path)), line: 1, column: 1 };
        Diagnostic::new(rule, FieldPath::ROOT, message).at(position)
    }

    /// Forgets a file that is gone. Returns whether it was known.
    pub(crate) fn forget_file(&mut self, path: &Path) -> bool {
        self.unread.remove(path);
        self.files.remove(path).is_some()
    }

    /// Records that a changed file could not be read, so that the next scan lists it again.
    pub(crate) fn mark_unread(&mut self, path: &Path, error: io::Error) {
        if self.files.contains_key(path) {
            self.unread.insert(path.to_owned(), error);
        }
    }

    /// The paths whose contents are unknown because of an I/O error. The caller must retry them on a timer, since the
    /// end of an error, such as a lack of file descriptors, may not cause any file system event.
    pub(crate) fn unreadable(&self) -> impl Iterator<Item = (&PathBuf, &io::Error)> {
        self.unscanned.iter().chain(&self.unread)
    }

    /// The unreadable paths that could not even be scanned, and so are not watched.
    pub(crate) fn unscanned(&self) -> impl Iterator<Item = &PathBuf> {
        self.unscanned.keys()
    }

    /// Rescans a path recursively. Files for which `is_being_written` is true are left as they were last read.
    pub(crate) fn scan(
        &mut self,
        path: &Path,
        cause: ScanCause,
        is_being_written: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> ScanResult {
        let had_folder = self.folders.contains_key(path) || self.duplicate_paths.contains_key(path);
        // In two cases, rescanning only `path` is not enough. If some directory is reachable by several paths, a change
        // to any directory can change which of these paths is used. And if another root lies inside `path`, forgetting
        // `path` would forget that root too.
        let may_change_preferred_path = !self.duplicate_paths.is_empty() && (had_folder || path.is_dir());
        let had_inner_root =
            had_folder && self.roots.iter().any(|root| root.path != path && root.path.starts_with(path));
        if may_change_preferred_path || had_inner_root {
            return self.scan_roots(cause, is_being_written, watch);
        }

        let duplicates_before = self.duplicate_paths.len();
        let mut result = self.scan_paths(&[path.to_owned()], cause, is_being_written, watch);
        // The scan found a second path to a directory. Only a scan of everything can choose consistently which path to
        // use.
        if self.duplicate_paths.len() > duplicates_before {
            let rescan = self.scan_roots(cause, is_being_written, watch);
            result.changed.extend(rescan.changed);
            result.changed.retain(|file| self.files.contains_key(file));
            result.deleted.extend(rescan.deleted);
            result.still_being_written.extend(rescan.still_being_written);
        }
        result
    }

    /// Rescans everything.
    pub(crate) fn scan_roots(
        &mut self,
        cause: ScanCause,
        is_being_written: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> ScanResult {
        let roots: Vec<PathBuf> = self.roots.iter().map(|root| root.path.clone()).collect();
        self.scan_paths(&roots, cause, is_being_written, watch)
    }

    /// Forgets the directories and symlinks under `paths`, and walks them again. A known file that the walk does not
    /// find is reported as deleted.
    fn scan_paths(
        &mut self,
        paths: &[PathBuf],
        cause: ScanCause,
        is_being_written: &dyn Fn(&Path) -> bool,
        watch: Watch<'_>,
    ) -> ScanResult {
        let mut had_structure = false;
        for path in paths {
            had_structure |= self.forget(path);
        }

        // The files that may turn out to be deleted. Files below a directory that cannot be scanned are left out: it is
        // not known whether they still exist, so their last contents are kept.
        let mut previous_files: Vec<PathBuf> = Vec::new();
        for path in paths.iter().filter(|path| !self.is_under_error(path)) {
            previous_files.extend(keys_under(&self.files, path).cloned());
        }

        // If the only path is a known file, an event has named that file. It has then changed, whatever its fingerprint
        // says. So it is scanned as if events were lost, which ignores fingerprints.
        let is_single_known_file = matches!(paths, [path] if self.files.contains_key(path));
        let cause = if is_single_known_file { ScanCause::EventsLost } else { cause };

        // A path from an event may by now be below a directory that is gone, or that is visited by another path. Skip
        // it then.
        let reachable: Vec<&PathBuf> = paths.iter().filter(|path| self.is_reachable(path)).collect();
        let mut scan = Scan::new(self, cause, is_being_written, watch);
        scan.visit_all(&reachable);
        let Scan { mut result, present, unscannable, .. } = scan;

        result.structure_changed = had_structure || paths.iter().any(|path| self.has_structure(path));
        for old in previous_files {
            let is_deleted = !present.contains(&old) && !unscannable.iter().any(|path| old.starts_with(path));
            if is_deleted && self.forget_file(&old) {
                result.deleted.push(old);
            }
        }
        result
    }

    /// Whether a directory above `path` cannot be scanned.
    fn is_under_error(&self, path: &Path) -> bool {
        path.ancestors().skip(1).any(|ancestor| self.errors.contains_key(ancestor))
    }

    /// Whether a scan from the roots would get to `path`: it is a root, or is in a known directory.
    fn is_reachable(&self, path: &Path) -> bool {
        self.is_root(path) || path.parent().is_some_and(|parent| self.folders.contains_key(parent))
    }

    /// Whether a directory or a symlink is known at or under `path`.
    fn has_structure(&self, path: &Path) -> bool {
        has_key_under(&self.folders, path) || has_key_under(&self.links, path)
    }

    /// Forgets the directories, symlinks and errors at or under a path. Returns whether there was a directory or
    /// symlink.
    fn forget(&mut self, path: &Path) -> bool {
        remove_under(&mut self.errors, path);
        remove_under(&mut self.unscanned, path);
        remove_under(&mut self.skipped, path);
        remove_under(&mut self.duplicate_paths, path);

        let had_folder = remove_under(&mut self.folders, path);
        let had_link = remove_under(&mut self.links, path);
        had_folder || had_link
    }

    fn is_root(&self, path: &Path) -> bool {
        self.roots.iter().any(|root| root.path == path)
    }
}

/// The keys at or under a path. They are adjacent in the map, since paths sort by component.
fn keys_under<'a, T>(map: &'a BTreeMap<PathBuf, T>, path: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
    map.range(path.to_owned()..).map(|(key, _)| key).take_while(move |key| key.starts_with(path))
}

fn has_key_under<T>(map: &BTreeMap<PathBuf, T>, path: &Path) -> bool {
    keys_under(map, path).next().is_some()
}

/// Removes the keys at or under a path. Returns whether there were any.
fn remove_under<T>(map: &mut BTreeMap<PathBuf, T>, path: &Path) -> bool {
    let obsolete: Vec<PathBuf> = keys_under(map, path).cloned().collect();
    for path in &obsolete {
        map.remove(path);
    }
    !obsolete.is_empty()
}

/// Whether a directory entry is hidden and so ignored, like the kubelet's `..data` and most editors' temporary
/// files.
pub(crate) fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// Whether a file is a manifest, judging by its name. Backups (`a.yaml~`, `a.yaml.bak`) and swap files are not.
pub(crate) fn is_manifest(name: &OsStr) -> bool {
    !is_hidden(name) && has_manifest_extension(name)
}

/// Whether a file name ends as that of a manifest does.
#[doc(hidden)]
pub fn has_manifest_extension(name: impl AsRef<Path>) -> bool {
    has_extension(name, &["yaml", "yml", "json"])
}

/// Whether a file is named like a manifest's template, such as `a.yaml.j2`.
fn is_template(name: &OsStr) -> bool {
    has_extension(name, &["envsubst", "gotmpl", "j2", "jinja", "template", "tmpl", "tpl"])
        && Path::new(name).file_stem().is_some_and(is_manifest)
}

/// Whether a file name has one of these extensions. Case is ignored, as on Windows and macOS.
#[doc(hidden)]
pub fn has_extension(name: impl AsRef<Path>, extensions: &[&str]) -> bool {
    name.as_ref()
        .extension()
        .is_some_and(|extension| extensions.iter().any(|wanted| extension.eq_ignore_ascii_case(wanted)))
}

impl Fingerprint {
    fn new(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}
