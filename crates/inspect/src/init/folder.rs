//! Writes the files of a new site into a directory: all of them or none, and never over an existing file.
//!
//! A running gateway may be watching the directory, so no file appears under its real name until it is complete.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use portcullis_controller_core::FatalError;
use portcullis_files::describe_io_error;
use tempfile::NamedTempFile;

use super::ownership::{FolderOwnership, PRIVATE_MODE};

/// A file to write.
pub(crate) struct NewFile {
    pub(crate) name: &'static str,
    /// What the file holds, for the list that is printed.
    pub(super) purpose: &'static str,
    pub(crate) text: String,
    /// The file's permissions in a new folder, before the umask. In an existing folder, the file gets the permissions of
    /// similar files instead (see `stage`).
    mode: u32,
}

impl NewFile {
    /// A file without secrets.
    pub(super) fn public(name: &'static str, purpose: &'static str, text: String) -> Self {
        Self { name, purpose, text, mode: 0o644 }
    }

    /// A file with secrets. In a new folder, only its owner can read it.
    pub(super) fn private(name: &'static str, purpose: &'static str, text: String) -> Self {
        Self { name, purpose, text, mode: PRIVATE_MODE }
    }

    pub(crate) fn is_private(&self) -> bool {
        self.mode == PRIVATE_MODE
    }
}

/// Writes the files to a directory that is new, or has only hidden entries such as `.git`.
pub(super) fn write(
    directory: &Path,
    files: &[NewFile],
    ownership: &FolderOwnership,
) -> Result<(), FatalError> {
    require_empty(directory, files, "name a new or empty directory: portcullis init DIRECTORY --host ...")?;
    let mut created = CreatedPaths::default();
    if let Err(error) = created.write(directory, files, ownership) {
        created.remove();
        return Err(failure(directory, &error));
    }
    Ok(())
}

/// Fails with `hint` if the directory has a visible entry, or a hidden one with the name of one of `files`.
pub(crate) fn require_empty(directory: &Path, files: &[NewFile], hint: &str) -> Result<(), FatalError> {
    match first_obstacle(directory, files).map_err(|error| failure(directory, &error))? {
        Some(entry) => {
            Err(FatalError::new(format!("{} already exists; nothing was written", entry.display()))
                .hint(hint))
        }
        None => Ok(()),
    }
}

/// The error to report when writing to `path` has failed.
pub(crate) fn failure(path: &Path, error: &io::Error) -> FatalError {
    // The errors of `tempfile` name the temporary file, which means nothing to the user. They are the errors that wrap an
    // inner error, and only their kind is shown.
    let kind_only = io::Error::from(error.kind());
    let cause = if error.get_ref().is_some() { &kind_only } else { error };
    FatalError::new(format!("cannot write to {}: {}", path.display(), describe_io_error(cause)))
}

/// The first entry of `directory` that forbids writing `files` there.
///
/// Any visible entry does, because `portcullis run` might read it together with the new files. A hidden entry does only
/// if a new file would overwrite it.
fn first_obstacle(directory: &Path, files: &[NewFile]) -> io::Result<Option<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        entries => entries?,
    };
    let names = entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;

    let obstacles =
        names.iter().filter(|name| !is_hidden(name) || files.iter().any(|file| *name == file.name));
    // Prefer to name a visible entry in the error, because the user can see that it is there.
    let first = obstacles.min_by_key(|name| (is_hidden(name), *name));
    Ok(first.map(|name| directory.join(name)))
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// The directories and files that have been created so far, in order, so that a failure can remove them.
#[derive(Default)]
struct CreatedPaths {
    directories: Vec<PathBuf>,
    files: Vec<PathBuf>,
}

impl CreatedPaths {
    /// Creates the directory with its missing parents, and writes the files. No file gets its name before all are complete.
    fn write(&mut self, directory: &Path, files: &[NewFile], ownership: &FolderOwnership) -> io::Result<()> {
        let ancestors: Vec<&Path> =
            directory.ancestors().filter(|path| !path.as_os_str().is_empty()).collect();
        for path in ancestors.into_iter().rev().filter(|path| !path.exists()) {
            ownership.create_directory(path)?;
            self.directories.push(path.to_owned());
        }

        let temporary_files =
            files.iter().map(|file| stage(directory, file, ownership)).collect::<io::Result<Vec<_>>>()?;

        // The caller lists the file with the Gateway first. Rename the files in reverse order, so that a running gateway
        // sees the Gateway only after the objects that it refers to, such as its Secret.
        for (temporary, file) in temporary_files.into_iter().zip(files).rev() {
            let path = directory.join(file.name);
            temporary.persist_noclobber(&path)?;
            self.files.push(path);
        }
        Ok(())
    }

    /// Removes everything that was created. Errors are ignored, because the caller reports the original write error.
    fn remove(&self) {
        for file in &self.files {
            let _ = fs::remove_file(file);
        }
        for directory in self.directories.iter().rev() {
            let _ = fs::remove_dir(directory);
        }
    }
}

/// Writes a file under a temporary hidden name, which `portcullis run` does not read. The file is removed when the
/// result is dropped, unless it was persisted.
fn stage(directory: &Path, file: &NewFile, ownership: &FolderOwnership) -> io::Result<NamedTempFile> {
    let permissions = Permissions::from_mode(file.mode);
    let mut temporary = tempfile::Builder::new().permissions(permissions).tempfile_in(directory)?;

    // In a folder that exists already, copy the owner, group and mode of similar files.
    if let Some(ownership) = ownership.for_new_file(file.name.as_ref(), file.is_private()) {
        ownership.apply(temporary.as_file())?;
    }
    temporary.as_file_mut().write_all(file.text.as_bytes())?;
    temporary.as_file().sync_all()?;
    Ok(temporary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visible_obstacle_is_named_before_a_hidden_one() {
        let root = tempfile::tempdir().unwrap();
        let files = [".gitignore", "a.yaml"].map(|name| NewFile::public(name, "", String::new()));
        write(root.path(), &files, &FolderOwnership::default()).unwrap();
        assert_eq!(first_obstacle(root.path(), &files).unwrap(), Some(root.path().join("a.yaml")));
    }

    #[test]
    fn a_failure_removes_the_files_and_directories_written_before_it() {
        let root = tempfile::tempdir().unwrap();
        let files = ["a.yaml", "b.yaml", "a.yaml"].map(|name| NewFile::public(name, "", String::new()));
        let directory = root.path().join("new/deeper");
        let error = write(&directory, &files, &FolderOwnership::default()).unwrap_err();
        assert_eq!(error.to_string(), format!("cannot write to {}: file exists", directory.display()));
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }
}
