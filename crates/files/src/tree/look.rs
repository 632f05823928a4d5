//! One look at some paths and all that is below them.

use super::{Cause, Fingerprint, Known, Seen, Tree, Watch, holds_resources, is_hidden, is_template, links};
use crate::io_words::io_words;
use crate::limits::{FRESH, MAX_FOLDERS};
use crate::rules::{FOLDER_TOO_DEEP, MISSING, NOT_A_FILE, TEMPLATE_FILE, UNREADABLE};
use portcullis_api::Rule;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::fs::{self, DirEntry, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub(super) struct Look<'a> {
    tree: &'a mut Tree,
    busy: &'a dyn Fn(&Path) -> bool,
    watch: Watch<'a>,
    cause: Cause,
    /// The folders of the tree, free of links; collected when the first folder is met.
    visited: Option<HashSet<PathBuf>>,
    /// Links to folders, with their depth. They come last, so that a folder is visited by its own path if it has one.
    deferred: VecDeque<(PathBuf, usize)>,
    pub(super) seen: Seen,
    pub(super) present: BTreeSet<PathBuf>,
    /// Paths that cannot be looked at: what was known below them stays.
    pub(super) kept: Vec<PathBuf>,
}

impl<'a> Look<'a> {
    pub(super) fn new(
        tree: &'a mut Tree,
        cause: Cause,
        busy: &'a dyn Fn(&Path) -> bool,
        watch: Watch<'a>,
    ) -> Self {
        let (seen, present, kept) = Default::default();
        Self { tree, busy, watch, cause, visited: None, deferred: VecDeque::new(), seen, present, kept }
    }

    pub(super) fn visit_all(&mut self, paths: &[&PathBuf]) {
        for path in paths {
            let depth =
                path.ancestors().skip(1).take_while(|above| self.tree.folders.contains_key(*above)).count();
            self.visit(path, depth);
        }
        while let Some((link, depth)) = self.deferred.pop_front() {
            self.folder(&link, depth);
        }
    }

    /// `depth` is the number of folders above the path, from its root on.
    fn visit(&mut self, path: &Path, depth: usize) {
        let is_root = self.tree.is_root(path);
        let is_link = fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_symlink());
        let name = path.file_name().unwrap_or_default();
        if is_root || is_link {
            let hops = links::follow(path, self.watch);
            self.tree.links.insert(path.to_owned(), hops);
        }
        match fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() && is_link && !is_root => {
                self.deferred.push_back((path.to_owned(), depth));
            }
            Ok(metadata) if metadata.is_dir() => self.folder(path, depth),
            Ok(metadata) if is_root || (metadata.is_file() && holds_resources(name)) => {
                self.file(path, &metadata);
            }
            Ok(_) if holds_resources(name) => {
                self.skip(path, &NOT_A_FILE, "a pipe, socket or device, which is not read");
            }
            Ok(_) if is_template(name) => {
                self.skip(path, &TEMPLATE_FILE, "not read: its name is that of a template");
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if is_root {
                    self.trouble(path, &MISSING, "no such file or folder".to_owned());
                } else if is_link && holds_resources(name) {
                    self.broken_link(path, "a link that leads nowhere");
                } else if is_link {
                    self.skip(path, &NOT_A_FILE, "a link that leads nowhere");
                }
            }
            Err(error) if is_link && error.kind() != ErrorKind::PermissionDenied => {
                self.broken_link(path, &io_words(&error)); // it leads in a circle
            }
            Err(error) => self.trouble(path, &UNREADABLE, io_words(&error)),
        }
    }

    fn skip(&mut self, path: &Path, rule: &'static Rule, message: &str) {
        let diagnostic = self.tree.trouble(path, rule, message);
        self.tree.skipped.insert(path.to_owned(), diagnostic);
    }

    fn broken_link(&mut self, path: &Path, message: &str) {
        self.trouble(path, &UNREADABLE, message.to_owned());
        if let Some(trouble) = self.tree.troubles.get_mut(path) {
            trouble.hint = Some("correct the link, or remove it".to_owned());
        }
    }

    fn folder(&mut self, path: &Path, depth: usize) {
        if self.tree.folders.contains_key(path) {
            return; // a root within another
        }
        let real = match fs::canonicalize(path) {
            Ok(real) => real,
            Err(error) => return self.trouble(path, &UNREADABLE, io_words(&error)),
        };
        if self.visited().contains(&real) {
            self.tree.repeated.insert(path.to_owned(), ());
            return;
        }
        if depth >= MAX_FOLDERS {
            return self.trouble(
                path,
                &FOLDER_TOO_DEEP,
                format!("more than {MAX_FOLDERS} folders deep, and not read"),
            );
        }
        (self.watch)(&real);
        let mut entries = match fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => return self.trouble(path, &UNREADABLE, io_words(&error)),
        };
        self.visited().insert(real.clone());
        self.tree.folders.insert(path.to_owned(), real);
        entries.sort_by_cached_key(DirEntry::file_name);
        for entry in entries {
            let name = entry.file_name();
            let is_plain_file = entry.file_type().is_ok_and(|kind| kind.is_file());
            if !is_hidden(&name) && (!is_plain_file || holds_resources(&name) || is_template(&name)) {
                self.visit(&entry.path(), depth + 1);
            }
        }
    }

    fn visited(&mut self) -> &mut HashSet<PathBuf> {
        self.visited.get_or_insert_with(|| self.tree.folders.values().cloned().collect())
    }

    fn file(&mut self, path: &Path, metadata: &Metadata) {
        if !self.present.insert(path.to_owned()) || (self.busy)(path) {
            return;
        }
        let known = self.tree.files.get(path).copied();
        let fingerprint = Fingerprint::of(metadata);
        if known.is_some() && !metadata.is_file() {
            return; // a pipe gives what it has once
        }
        let is_fresh = changed_within(metadata, FRESH);
        if self.cause == Cause::Made && known.is_none() && is_fresh {
            self.seen.fresh.push(path.to_owned());
            return;
        }
        let same = known.is_some_and(|known| known.fingerprint == fingerprint && !known.racy);
        if same && self.cause != Cause::Lost {
            return;
        }
        self.tree.files.insert(path.to_owned(), Known { fingerprint, racy: is_fresh });
        self.seen.changed.push(path.to_owned());
    }

    /// A path that cannot be looked at: what was read from it stays.
    fn trouble(&mut self, path: &Path, rule: &'static Rule, message: String) {
        let diagnostic = self.tree.trouble(path, rule, message);
        self.tree.troubles.insert(path.to_owned(), diagnostic);
        self.kept.push(path.to_owned());
    }
}

/// Whether a file was written to within this time. Clocks that disagree (network file systems) only make us
/// read once more.
fn changed_within(metadata: &Metadata, time: std::time::Duration) -> bool {
    let modified = metadata.modified().ok();
    modified.is_some_and(|modified| SystemTime::now().duration_since(modified).map_or(true, |age| age < time))
}
