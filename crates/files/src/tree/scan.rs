//! One recursive scan of some paths, to find the manifest files that are new or have changed since the last scan.
//!
//! A *root* is a path that the user has given. A file's *fingerprint* is its inode, size and timestamps, which show a
//! change without reading the file. The `Tree` holds what earlier scans have found.

use super::{
    Fingerprint, KnownFile, ScanCause, ScanResult, Tree, Watch, is_hidden, is_manifest, is_template, links,
};
use crate::io_error::{describe_io_error, with_hint_for};
use crate::limits::{MAX_FOLDERS, RACY_WINDOW};
use crate::rules::{FOLDER_TOO_DEEP, MISSING, NOT_A_FILE, TEMPLATE_FILE, UNREADABLE};
use portcullis_api::Rule;
use portcullis_io::is_absent;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::fs::{self, DirEntry, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Walks paths, records what it finds in the tree, and lists the files that must be read. It reads none itself.
pub(super) struct Scan<'a> {
    tree: &'a mut Tree,
    /// Whether a file is being written. Such a file counts as present but is not read.
    is_being_written: &'a dyn Fn(&Path) -> bool,
    /// Starts watching a directory before it is listed, so that no change is missed.
    watch: Watch<'a>,
    cause: ScanCause,
    /// The canonical paths of the directories in the tree, for noticing a second path to the same directory. It is
    /// filled on first use.
    visited: Option<HashSet<PathBuf>>,
    /// Symlinks to directories, with their depth. They are visited last, so that a directory that is also reachable
    /// without a symlink gets its real path.
    folder_links: VecDeque<(PathBuf, usize)>,
    pub(super) result: ScanResult,
    /// The files that this scan found, changed or not.
    pub(super) present: BTreeSet<PathBuf>,
    /// Paths that cannot be scanned. The files that were known under them are kept, and must not be reported as deleted.
    pub(super) unscannable: Vec<PathBuf>,
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        tree: &'a mut Tree,
        cause: ScanCause,
        is_being_written: &'a dyn Fn(&Path) -> bool,
        watch: Watch<'a>,
    ) -> Self {
        Self {
            tree,
            is_being_written,
            watch,
            cause,
            visited: None,
            folder_links: VecDeque::new(),
            result: ScanResult::default(),
            present: BTreeSet::new(),
            unscannable: Vec::new(),
        }
    }

    /// Visits `paths`, and then the symlinks to directories that were met on the way.
    pub(super) fn visit_all(&mut self, paths: &[&PathBuf]) {
        for path in paths {
            let depth = path
                .ancestors()
                .skip(1)
                .take_while(|ancestor| self.tree.folders.contains_key(*ancestor))
                .count();
            self.visit(path, depth);
        }
        while let Some((link, depth)) = self.folder_links.pop_front() {
            self.visit_folder(&link, depth);
        }
    }

    /// Visits a path of any type. `depth` is the number of directories above it, starting at its root.
    fn visit(&mut self, path: &Path, depth: usize) {
        let is_root = self.tree.is_root(path);
        let is_link = fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_symlink());
        let name = path.file_name().unwrap_or_default();
        if is_root || is_link {
            let path_entries = links::resolve(path, self.watch);
            self.tree.links.insert(path.to_owned(), path_entries);
        }

        match fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() && is_link && !is_root => {
                self.folder_links.push_back((path.to_owned(), depth));
            }
            Ok(metadata) if metadata.is_dir() => self.visit_folder(path, depth),
            // A root is read whatever its name or type, so that the user can pass a pipe.
            Ok(metadata) if is_root || (metadata.is_file() && is_manifest(name)) => {
                self.visit_file(path, &metadata);
            }
            Ok(_) if is_manifest(name) => {
                self.skip(path, &NOT_A_FILE, "a pipe, socket or device, which is not read");
            }
            Ok(_) if is_template(name) => {
                self.skip(path, &TEMPLATE_FILE, "not read: its name is that of a template");
            }
            Ok(_) => {}

            // An entry that is neither a root nor a symlink has just been deleted, so there is nothing to report for it.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if is_root {
                    self.record_error(path, &MISSING, "no such file or directory".to_owned());
                } else if is_link && is_manifest(name) {
                    self.broken_link(path, "a dangling symlink");
                } else if is_link {
                    self.skip(path, &NOT_A_FILE, "a dangling symlink");
                }
            }
            Err(error) if is_link && is_absent(&error) => {
                self.broken_link(path, &describe_io_error(&error)); // a symlink loop
            }
            Err(error) => self.unreadable(path, error),
        }
    }

    /// Records an entry that is not read, with a diagnostic that says why.
    fn skip(&mut self, path: &Path, rule: &'static Rule, message: &str) {
        let diagnostic = self.tree.path_error(path, rule, message);
        self.tree.skipped.insert(path.to_owned(), diagnostic);
    }

    /// Records a symlink that cannot be followed.
    fn broken_link(&mut self, path: &Path, message: &str) {
        self.record_error(path, &UNREADABLE, message.to_owned());
        if let Some(diagnostic) = self.tree.errors.get_mut(path) {
            diagnostic.hint = Some("correct the link, or remove it".to_owned());
        }
    }

    /// Visits a directory's entries, unless it was already reached by another path or is too deep.
    fn visit_folder(&mut self, path: &Path, depth: usize) {
        if self.tree.folders.contains_key(path) {
            return; // a root inside another root
        }
        let canonical = match fs::canonicalize(path) {
            Ok(canonical) => canonical,
            Err(error) => return self.unreadable(path, error),
        };
        if self.visited().contains(&canonical) {
            self.tree.duplicate_paths.insert(path.to_owned(), ());
            return;
        }
        if depth >= MAX_FOLDERS {
            return self.record_error(
                path,
                &FOLDER_TOO_DEEP,
                format!("more than {MAX_FOLDERS} directories deep; skipped"),
            );
        }

        (self.watch)(&canonical);
        let mut entries = match fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => return self.unreadable(path, error),
        };
        self.visited().insert(canonical.clone());
        self.tree.folders.insert(path.to_owned(), canonical);

        entries.sort_by_cached_key(DirEntry::file_name);
        for entry in entries {
            let name = entry.file_name();
            let is_plain_file = entry.file_type().is_ok_and(|kind| kind.is_file());
            // A directory or a symlink is visited whatever its name, since it may lead to manifests.
            let may_matter = !is_plain_file || is_manifest(&name) || is_template(&name);
            if may_matter && !is_hidden(&name) {
                self.visit(&entry.path(), depth + 1);
            }
        }
    }

    /// The canonical paths of the directories that the tree already has.
    fn visited(&mut self) -> &mut HashSet<PathBuf> {
        self.visited.get_or_insert_with(|| self.tree.folders.values().cloned().collect())
    }

    /// Decides whether a file must be read. If so, adds it to `result.changed`, and records its fingerprint.
    fn visit_file(&mut self, path: &Path, metadata: &Metadata) {
        // Overlapping roots can lead to a file twice. A file that is being written counts as present, but is not read
        // yet.
        let was_visited = !self.present.insert(path.to_owned());
        if was_visited || (self.is_being_written)(path) {
            return;
        }

        let known = self.tree.files.get(path).copied();
        let fingerprint = Fingerprint::new(metadata);

        // If the last read failed, the file must be read again even if it is unchanged. The record of that failure is
        // cleared here, and the reader adds it again if the next read fails too.
        let last_read_failed = self.tree.unread.remove(path).is_some();

        // A root may be a pipe. A pipe can be read only once, so the contents from its first read stay in use.
        if known.is_some() && !metadata.is_file() {
            return;
        }

        // A new directory was not watched until now, so we have missed any events that would show that its files are
        // still being written. A file in it that was modified just now may be incomplete, so the caller waits before
        // reading it.
        let is_recent = modified_within(metadata, RACY_WINDOW);
        if self.cause == ScanCause::Created && known.is_none() && is_recent {
            self.result.still_being_written.push(path.to_owned());
            return;
        }

        // A file is `racy` if it had just been modified when it was last seen. Timestamps are coarse, so a further
        // write may have left the fingerprint the same. Nor are fingerprints trusted after events were lost.
        let is_unchanged = known.is_some_and(|known| known.fingerprint == fingerprint && !known.racy);
        if is_unchanged && !last_read_failed && self.cause != ScanCause::EventsLost {
            return;
        }
        self.tree.files.insert(path.to_owned(), KnownFile { fingerprint, racy: is_recent });
        self.result.changed.push(path.to_owned());
    }

    /// Records a path that an I/O error keeps from being scanned. What was read from it is kept. Unless the path is
    /// simply gone, it is also listed for retries.
    fn unreadable(&mut self, path: &Path, error: io::Error) {
        let diagnostic = self.tree.path_error(path, &UNREADABLE, describe_io_error(&error));
        self.tree.errors.insert(path.to_owned(), with_hint_for(&error, diagnostic));
        self.unscannable.push(path.to_owned());
        if !is_absent(&error) {
            self.tree.unscanned.insert(path.to_owned(), error);
        }
    }

    /// Records a path that cannot be scanned, for a reason that a retry would not fix. What was read from it is kept.
    fn record_error(&mut self, path: &Path, rule: &'static Rule, message: String) {
        let diagnostic = self.tree.path_error(path, rule, message);
        self.tree.errors.insert(path.to_owned(), diagnostic);
        self.unscannable.push(path.to_owned());
    }
}

/// Whether a file was modified within this time. On a network file system, the clocks may differ. At worst that causes
/// an extra read.
fn modified_within(metadata: &Metadata, time: std::time::Duration) -> bool {
    let Ok(modified) = metadata.modified() else { return false };
    match SystemTime::now().duration_since(modified) {
        Ok(age) => age < time,
        // The modification is in the future.
        Err(_) => true,
    }
}
