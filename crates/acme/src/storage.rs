//! Accounts and certificates in the state directory, which several processes may share.
//!
//! ```text
//! acme/v1/ISSUER/account.json                            the account's URL and key
//! acme/v1/ISSUER/certificates/HOSTNAME/certificate.pem   the key, then the chain
//! acme/v1/_dns/DOMAIN/records.json                       the TXT records that may still exist
//! acme/v1/_dns-validations/RECORD/time                   when a CA last validated this record name
//! ```
//!
//! Only the owner can read these files. A file is always replaced whole, so readers need no lock. A certificate and its
//! key are in one file, so they always match.
//!
//! Beside each file is a file named `lock`, which a process must hold to write. For an account or a certificate, it holds
//! that lock while it asks the CA for a new one, so that two processes do not both ask.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use portcullis_store::AcmeRequest;
use tempfile::NamedTempFile;

use crate::error::AcmeError;
use crate::limits::LOCK_POLL_INTERVAL;

/// A file of the state directory.
#[derive(Clone, Debug)]
pub(crate) struct StateFile {
    directory: PathBuf,
    name: &'static str,
}

/// The exclusive right to replace a [`StateFile`]. It ends when this is dropped, or the process exits.
pub(crate) struct LockedFile {
    file: StateFile,
    lock: File,
}

impl Drop for LockedFile {
    /// Closing the file is not enough: a child process that is just starting has a copy of the descriptor, and would keep
    /// the lock until it executes its program.
    fn drop(&mut self) {
        // If this fails, closing the file still releases the lock.
        let _ = self.lock.unlock();
    }
}

impl StateFile {
    /// The file for the account with a request's CA.
    pub(crate) fn account(state_dir: &Path, request: &AcmeRequest) -> StateFile {
        StateFile { directory: issuer_directory(state_dir, request), name: "account.json" }
    }

    /// The file for a request's certificate.
    pub(crate) fn certificate(state_dir: &Path, request: &AcmeRequest) -> StateFile {
        // A wildcard's directory has `_` in place of the `*`.
        let name = request.hostname.replace('*', "_");
        let directory = issuer_directory(state_dir, request).join("certificates").join(name);
        StateFile { directory, name: "certificate.pem" }
    }

    /// The file that lists the challenge records of a domain and its wildcard, whichever CA has asked for them.
    pub(crate) fn dns_records(state_dir: &Path, domain: &str) -> StateFile {
        StateFile { directory: state_dir.join("acme/v1/_dns").join(domain), name: "records.json" }
    }

    /// The file with the time of the last validation of a record name, whichever domain and CA it was for.
    pub(crate) fn dns_validation(state_dir: &Path, record_name: &str) -> StateFile {
        let directory = state_dir.join("acme/v1/_dns-validations").join(record_name.trim_end_matches('.'));
        StateFile { directory, name: "time" }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.join(self.name)
    }

    /// The file's content, or `None` if it does not exist.
    pub(crate) fn read(&self) -> Result<Option<String>, AcmeError> {
        match fs::read_to_string(self.path()) {
            Err(error) if portcullis_io::is_absent(&error) => Ok(None),
            read => read.map(Some).map_err(AcmeError::storage(self.path())),
        }
    }

    /// Creates the file's directory, and takes the file's lock as soon as no other task or process holds it.
    pub(crate) async fn lock(&self) -> Result<LockedFile, AcmeError> {
        let storage_error = || AcmeError::storage(&self.directory);
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory).map_err(storage_error())?;
        let lock = File::options().append(true).create(true).mode(0o600).open(self.directory.join("lock"));
        let lock = lock.map_err(storage_error())?;

        // Poll instead of waiting in `flock`, which would block a thread and could not be cancelled.
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(LockedFile { file: self.clone(), lock }),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_POLL_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(storage_error()(error)),
            }
        }
    }
}

impl LockedFile {
    /// Replaces the content, atomically and durably.
    pub(crate) fn write(&self, content: &str) -> Result<(), AcmeError> {
        let write = || -> io::Result<()> {
            let mut temporary = NamedTempFile::new_in(&self.file.directory)?; // with mode 0600
            temporary.write_all(content.as_bytes())?;
            temporary.as_file().sync_all()?;
            temporary.persist(self.file.path())?;
            File::open(&self.file.directory)?.sync_all()
        };
        write().map_err(AcmeError::storage(self.file.path()))
    }

    /// Renames the file to `*.old`. A new file can then be created, and the private key in the old one is not lost.
    pub(crate) fn retire(&self) -> Result<(), AcmeError> {
        let path = self.file.path();
        fs::rename(&path, path.with_extension("old")).map_err(AcmeError::storage(&path))
    }
}

/// The directory with all files for a request's CA.
fn issuer_directory(state_dir: &Path, request: &AcmeRequest) -> PathBuf {
    state_dir.join("acme/v1").join(request.issuer())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::time::Duration;

    use instant_acme::AccountCredentials;
    use tokio::time::timeout;

    use super::*;
    use crate::certificate::IssuedCertificate;
    use crate::manager::tests::{golden_state, request};

    /// The golden files must never be regenerated.
    #[test]
    fn version_1_is_still_read() {
        let account = StateFile::account(&golden_state(), &request()).read().unwrap().unwrap();
        let credentials: AccountCredentials = serde_json::from_str(&account).unwrap();
        assert_eq!(serde_json::to_string(&credentials).unwrap(), account);

        let pem = StateFile::certificate(&golden_state(), &request()).read().unwrap().unwrap();
        let lifetime = IssuedCertificate::parse(&pem, "app.test").unwrap().validity.lifetime();
        assert_eq!(lifetime, Duration::from_secs(90 * 24 * 60 * 60));
        let error = IssuedCertificate::parse(&pem, "other.test").err().unwrap();
        assert_eq!(error.to_string(), "the certificate is for another hostname");
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::certificate(folder.path(), &request());
        let locked = file.lock().await.unwrap();
        // A child process has such a copy until it executes its program.
        let _copy = locked.lock.try_clone().unwrap();

        drop(locked);

        assert!(matches!(timeout(Duration::ZERO, file.lock()).await, Ok(Ok(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn one_writer_at_a_time_leaves_files_that_only_the_owner_can_read() {
        let folder = tempfile::tempdir().unwrap();
        let file = StateFile::certificate(folder.path(), &request());
        assert_eq!(file.read().unwrap(), None);
        let locked = file.lock().await.unwrap();
        assert!(timeout(Duration::from_secs(60), file.lock()).await.is_err());
        locked.write("first").unwrap();
        drop(locked);
        file.lock().await.unwrap().write("second").unwrap();

        assert_eq!(file.read().unwrap().as_deref(), Some("second"));
        let mode = |path: PathBuf| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!([mode(file.path()), mode(folder.path().join("acme"))], [0o600, 0o700]);
        assert_eq!(fs::read_dir(&file.directory).unwrap().count(), 2);
    }
}
