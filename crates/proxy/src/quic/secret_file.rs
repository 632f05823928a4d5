//! Stores the QUIC secret in a state directory, so that it survives a restart.
//!
//! When the process restarts, its QUIC connections are lost, and their clients would wait for a timeout. A stateless reset
//! tells a client at once, but is valid only if it is derived from the same secret as the lost connection.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::identity::{Identity, Keys};

const FILE_NAME: &str = "quic-secret.json";
const VERSION: u32 = 1;

#[derive(Deserialize, Serialize)]
struct StoredSecret {
    version: u32,
    secret: [u8; 32],
}

/// The secret's file in one state directory. Without the file, clients only take longer to notice a restart, so no
/// failure is fatal.
#[derive(Debug)]
pub(crate) struct SecretFile {
    directory: PathBuf,
}

impl SecretFile {
    /// Only remembers the directory: nothing is read or created yet.
    pub(crate) fn new(directory: &Path) -> SecretFile {
        SecretFile { directory: directory.to_owned() }
    }

    /// The identity with the stored secret, if there is one.
    pub(crate) fn load(&self) -> Option<Identity> {
        let path = self.directory.join(FILE_NAME);
        let content = fs::read(&path).ok()?;
        match serde_json::from_slice(&content) {
            Ok(StoredSecret { version: VERSION, secret }) => Some(Identity::with_secret(secret)),
            _ => {
                tracing::warn!(path = %path.display(), "ignoring a QUIC secret that is invalid or of a later release");
                None
            }
        }
    }

    /// Stores the secret, unless the file exists. An existing file is never replaced, even if we cannot read it: a later
    /// release may have written it in a newer format.
    pub(crate) fn store(&self, keys: &Keys) {
        let path = self.directory.join(FILE_NAME);
        if path.exists() {
            return;
        }

        // `AlreadyExists` means that another process has just created the file, which is no failure.
        if let Err(error) = self.create(&path, keys)
            && error.kind() != ErrorKind::AlreadyExists
        {
            tracing::warn!(
                path = %path.display(),
                %error,
                "cannot store the QUIC secret; HTTP/3 clients will be slow to notice a restart"
            );
        }
    }

    /// Creates the file, so that only its owner can read it and it never appears half written. Fails if it exists.
    fn create(&self, path: &Path, keys: &Keys) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        let file = NamedTempFile::new_in(&self.directory)?;
        serde_json::to_writer(&file, &StoredSecret { version: VERSION, secret: *keys.secret() })?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const VERSION_1: &str =
        r#"{"version":1,"secret":[7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7]}"#;

    fn keys(byte: u8) -> Keys {
        Keys::new(Identity::with_secret([byte; 32])).unwrap()
    }

    #[test]
    fn the_first_secret_stays_and_only_its_owner_can_read_it() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("state");
        let file = SecretFile::new(&directory);
        assert_eq!(file.load(), None);

        file.store(&keys(7));
        file.store(&keys(8));
        assert_eq!(file.load(), Some(Identity::with_secret([7; 32])));
        assert_eq!(fs::read_to_string(directory.join(FILE_NAME)).unwrap(), VERSION_1);
        assert_eq!(fs::metadata(directory.join(FILE_NAME)).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_file_of_another_version_is_neither_used_nor_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let later = VERSION_1.replace(":1,", ":2,");
        fs::write(folder.path().join(FILE_NAME), &later).unwrap();

        let file = SecretFile::new(folder.path());
        file.store(&keys(8));
        assert_eq!(file.load(), None);
        assert_eq!(fs::read_to_string(folder.path().join(FILE_NAME)).unwrap(), later);
    }
}
