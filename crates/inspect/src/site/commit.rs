//! Writes the changed files of a folder of manifests to disk. A gateway may be running on that folder and reload at any
//! moment, and must never see a route without its protection, such as its password.
//!
//! Every file is complete before any is renamed into place. A policy that `portcullis site` writes is in the same file as
//! its target, so the two change together. Different files are renamed in the order of [`Step`].

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use portcullis_controller_core::FatalError;
use tempfile::NamedTempFile;

use super::file::File;
use super::folder::Folder;
use super::manifest::GATEWAY;
use crate::init::folder::failure;
use crate::init::ownership::{FolderOwnership, Ownership};

/// The steps in which files are written, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// Files that others depend on: Secrets, the GatewayClass, and policies that the user keeps in files of their own.
    Dependencies,
    /// The Gateway's file, with `GatewayOrder::First`.
    GatewayFirst,
    Routes,
    /// The Gateway's file, with `GatewayOrder::Last`.
    GatewayLast,
    /// The deletion of files with objects that nothing refers to any more.
    Leftovers,
}

/// Whether the Gateway's file is written before or after the routes. That matters because the Gateway's file also has the
/// policies that apply to all routes of its site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GatewayOrder {
    /// The site gains a protection, which must be in place before the routes change. Or the site is being removed.
    First,
    /// The site is new or loses a protection. The routes, with their own protections, must be in place first.
    Last,
}

/// A file to create, replace or delete.
pub(super) struct FileChange {
    pub(super) path: PathBuf,
    /// The contents that were read. `None` for a new file.
    pub(super) old: Option<Vec<u8>>,
    /// The contents to write. `None` if the file is to be deleted.
    pub(super) new: Option<Vec<u8>>,
    is_private: bool,
    folder_ownership: FolderOwnership,
}

/// Both versions of a file, written under temporary names. `None` stands for a file that does not exist.
struct StagedChange<'c> {
    change: &'c FileChange,
    new: Option<NamedTempFile>,
    old: Option<NamedTempFile>,
}

/// The files that differ, in the order in which to write them.
pub(super) fn changes(folder: &Folder, order: GatewayOrder) -> Vec<FileChange> {
    let mut files: Vec<&File> = folder.files.iter().filter(|file| file.contents() != file.original).collect();
    files.sort_by_cached_key(|file| step(file, order));

    let change = |file: &File| FileChange {
        path: file.path.clone(),
        old: file.original.clone(),
        new: file.contents(),
        is_private: file.is_private,
        folder_ownership: folder.ownership,
    };
    files.into_iter().map(change).collect()
}

/// The step in which to write a file, by the kinds of objects that it had or will have.
fn step(file: &File, order: GatewayOrder) -> Step {
    let original = File::existing(&file.path, file.original.clone().unwrap_or_default());
    let kinds: Vec<&str> =
        file.manifests().chain(original.manifests()).map(|object| object.id.kind.as_str()).collect();

    if kinds.contains(&GATEWAY) {
        if order == GatewayOrder::First { Step::GatewayFirst } else { Step::GatewayLast }
    } else if kinds.iter().any(|kind| kind.ends_with("Route")) {
        Step::Routes
    } else if file.contents().is_none() {
        Step::Leftovers
    } else {
        Step::Dependencies
    }
}

/// Applies all changes, or none.
pub(super) fn write(root: &Path, changes: &[FileChange]) -> Result<(), FatalError> {
    let result = write_files(root, changes);

    // Clean up the directory of a removed site, or of a new site that could not be written. `remove_dir` fails for a
    // directory that is not empty, so the others stay.
    for directory in changes.iter().filter_map(|change| change.path.parent()).filter(|path| *path != root) {
        let _ = fs::remove_dir(directory);
    }
    result
}

/// Writes the files under the folder's lock, unless one has changed since it was read. A failure restores the old files.
fn write_files(root: &Path, changes: &[FileChange]) -> Result<(), FatalError> {
    let _lock = lock(root).map_err(|error| failure(root, &error))?;
    if let Some(change) = changes.iter().find(|change| fs::read(&change.path).ok() != change.old) {
        return Err(FatalError::new(format!(
            "{} changed meanwhile; nothing was written",
            change.path.display()
        ))
        .hint("run the command again"));
    }

    // The old versions are staged too, so that restoring them needs no more than a rename.
    let mut staged = Vec::new();
    for change in changes {
        let new = change.stage(change.new.as_deref()).map_err(|error| failure(&change.path, &error))?;
        let old = change.stage(change.old.as_deref()).map_err(|error| failure(&change.path, &error))?;
        staged.push(StagedChange { change, new, old });
    }

    let mut backups: Vec<(&FileChange, Option<NamedTempFile>)> = Vec::new();
    for StagedChange { change, new, old } in staged {
        if let Err(error) = change.commit_staged(new) {
            for (change, old) in backups.into_iter().rev() {
                // The first error is the one to report.
                let _ = change.commit_staged(old);
            }
            return Err(failure(&change.path, &error));
        }
        backups.push((change, old));
    }
    Ok(())
}

/// Locks the folder until the result is dropped. Without the lock, two concurrent commands could both find the files
/// unchanged, and the second would overwrite the changes of the first.
///
/// A failure to lock is ignored, so that the command also works on a file system without locks.
fn lock(root: &Path) -> io::Result<fs::File> {
    fs::create_dir_all(root)?;
    let directory = fs::File::open(root)?;
    let _ = directory.lock();
    Ok(directory)
}

impl FileChange {
    /// The file to replace. For a symbolic link, that is the file behind it, so that the link stays.
    fn target(&self) -> PathBuf {
        fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone())
    }

    /// Writes a version of the file under a hidden name, which `portcullis run` does not read. `None` if there are no
    /// `contents`.
    fn stage(&self, contents: Option<&[u8]>) -> io::Result<Option<NamedTempFile>> {
        let Some(contents) = contents else { return Ok(None) };
        let target = self.target();
        let directory = target.parent().unwrap_or(Path::new("."));
        if !directory.exists() {
            self.folder_ownership.create_directory(directory)?;
        }

        let ownership =
            Ownership::read(&target).or_else(|| self.folder_ownership.for_new_file(&target, self.is_private));

        // If the owner and mode are about to be set, create the file as private, so that nobody else can open it first.
        let mode = if self.is_private || ownership.is_some() { 0o600 } else { 0o644 };
        let mut file =
            tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(directory)?;
        if let Some(ownership) = ownership {
            ownership.apply(file.as_file())?;
        }

        file.write_all(contents)?;
        file.as_file().sync_all()?;
        Ok(Some(file))
    }

    /// Renames a staged version into place. `None` deletes the file.
    fn commit_staged(&self, staged: Option<NamedTempFile>) -> io::Result<()> {
        match staged {
            Some(file) => file.persist(self.target()).map(drop).map_err(|failed| failed.error),
            None => fs::remove_file(&self.path),
        }
    }
}
