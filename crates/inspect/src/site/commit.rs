//! Writes the changes of a folder, so that a running gateway never serves a route without its protection.
//!
//! Every file is complete before any is renamed into place. A policy that `site` writes is in the file of its target, so the two
//! change together. Between files, the order of [`Step`] decides.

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

/// When a file changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// Secrets, the class, and policies in files of their own.
    Referents,
    GatewayFirst,
    Routes,
    GatewayLast,
    /// The deletion of what nothing refers to any more.
    Leftovers,
}

/// When the Gateway's file changes, which has the policies of the whole site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GatewayOrder {
    /// It gains protections or is removed, which must not wait for the routes.
    First,
    /// It is new or loses protections, so the routes must be ready.
    Last,
}

pub(super) struct FileChange {
    pub(super) path: PathBuf,
    /// `None` if the file does not exist on that side.
    pub(super) old: Option<Vec<u8>>,
    pub(super) new: Option<Vec<u8>>,
    is_private: bool,
    folder_ownership: FolderOwnership,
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

fn step(file: &File, order: GatewayOrder) -> Step {
    let original = File::existing(&file.path, file.original.clone().unwrap_or_default());
    let kinds: Vec<&str> =
        file.manifests().chain(original.manifests()).map(|it| it.id.kind.as_str()).collect();
    if kinds.contains(&GATEWAY) {
        if order == GatewayOrder::First { Step::GatewayFirst } else { Step::GatewayLast }
    } else if kinds.iter().any(|kind| kind.ends_with("Route")) {
        Step::Routes
    } else if file.contents().is_none() {
        Step::Leftovers
    } else {
        Step::Referents
    }
}

/// Applies all changes, or none.
pub(super) fn write(root: &Path, changes: &[FileChange]) -> Result<(), FatalError> {
    let result = write_files(root, changes);
    // Only an empty directory can be removed: that of a removed site, or of one that could not be written.
    for directory in changes.iter().filter_map(|change| change.path.parent()).filter(|path| *path != root) {
        let _ = fs::remove_dir(directory);
    }
    result
}

fn write_files(root: &Path, changes: &[FileChange]) -> Result<(), FatalError> {
    let _lock = lock(root).map_err(|error| failure(root, &error))?;
    if let Some(change) = changes.iter().find(|change| fs::read(&change.path).ok() != change.old) {
        return Err(FatalError::new(format!(
            "{} changed meanwhile; nothing was written",
            change.path.display()
        ))
        .hint("run the command again"));
    }
    let mut staged = Vec::new();
    for change in changes {
        let both = change
            .stage(change.new.as_deref())
            .and_then(|new| Ok((new, change.stage(change.old.as_deref())?)));
        staged.push((change, both.map_err(|error| failure(&change.path, &error))?));
    }
    let mut backups: Vec<(&FileChange, Option<NamedTempFile>)> = Vec::new();
    for (change, (new, old)) in staged {
        if let Err(error) = change.put(new) {
            for (change, old) in backups.into_iter().rev() {
                // The first error is the one to report.
                let _ = change.put(old);
            }
            return Err(failure(&change.path, &error));
        }
        backups.push((change, old));
    }
    Ok(())
}

/// Keeps two commands from both finding the files unchanged. A file system without locks is written all the same.
fn lock(root: &Path) -> io::Result<fs::File> {
    fs::create_dir_all(root)?;
    let directory = fs::File::open(root)?;
    let _ = directory.lock();
    Ok(directory)
}

impl FileChange {
    /// A symbolic link stays one, and the file behind it changes.
    fn target(&self) -> PathBuf {
        fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone())
    }

    /// Writes a version under a hidden name, which `run` does not read.
    fn stage(&self, contents: Option<&[u8]>) -> io::Result<Option<NamedTempFile>> {
        let Some(contents) = contents else { return Ok(None) };
        let target = self.target();
        let directory = target.parent().unwrap_or(Path::new("."));
        if !directory.exists() {
            self.folder_ownership.create_directory(directory)?;
        }

        let ownership =
            Ownership::read(&target).or_else(|| self.folder_ownership.for_new_file(&target, self.is_private));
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

    /// Gives the file a staged version, or deletes it.
    fn put(&self, staged: Option<NamedTempFile>) -> io::Result<()> {
        match staged {
            Some(file) => file.persist(self.target()).map(drop).map_err(|failed| failed.error),
            None => fs::remove_file(&self.path),
        }
    }
}
