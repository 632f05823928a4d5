//! Keeps the key for OIDC session cookies in a file in the state directory. Several processes may share that directory, and must all end up with
//! the same key.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use portcullis_io::{Operation, Retry};
use portcullis_store::OidcKey;
use tempfile::NamedTempFile;

use super::{NAME, generate, parse};

/// The key's file in a state directory.
pub(crate) struct KeyFile {
    directory: PathBuf,
    /// When to load the file again after a failure.
    pub(super) retry: Retry,
}

impl KeyFile {
    /// Creates a handle, without touching the directory yet.
    pub(crate) fn new(directory: PathBuf) -> KeyFile {
        KeyFile { directory, retry: Retry::new(Operation::LoadOidcKey, "") }
    }

    /// Reads or creates the key. A failure is reported, and schedules a retry.
    pub(super) fn load(&mut self) -> Result<OidcKey, String> {
        let key = read_or_create(&self.directory);
        match &key {
            Ok(_) => self.retry.succeeded(),
            Err(error) => self.retry.failed(error),
        }
        key
    }
}

/// The key in this directory, which is created if it is missing. A file that we cannot parse is never replaced, because a later release of
/// Portcullis may have written it in a newer format.
fn read_or_create(directory: &Path) -> Result<OidcKey, String> {
    let path = directory.join(NAME);
    let content = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            create(directory, &path).and_then(|()| fs::read(&path))
        }
        read => read,
    };
    let key = content.map_err(|error| error.to_string()).and_then(|content| parse(&content));
    key.map_err(|error| format!("{}: {error}", path.display()))
}

/// Creates the file, readable by its owner only.
///
/// The key is written to a temporary file, which is then given its name without overwriting. So nobody sees a partial file, and if several
/// processes race, the first key stays.
fn create(directory: &Path, path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    // Only the kind of the error is kept. The full error has the random name of the temporary file. It ends up in the policy's status, which would
    // then change at every retry.
    let mut file = NamedTempFile::new_in(directory).map_err(|error| io::Error::from(error.kind()))?;
    writeln!(file, "{}", generate().map_err(io::Error::other)?)?;
    file.as_file().sync_all()?;

    match file.persist_noclobber(path) {
        Ok(_) => tracing::info!(path = %path.display(), "created the key for OIDC sessions"),
        Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => {}
        Err(failure) => return Err(failure.error),
    }

    // Syncing the directory makes the new name survive a crash.
    File::open(directory)?.sync_all()
}
