//! The operating system's trusted CAs.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::RootCertStore;
use rustls::pki_types::pem;
use rustls_native_certs::{Error, ErrorKind, load_native_certs};

use crate::{LoadAttempt, Operation, RetriedLoad, is_absent};

/// The operating system's trusted CAs. Once they have been read successfully, a change to them needs a restart. Until
/// then the result may lack some or all of them, so call this at each use rather than keeping the result.
///
/// `SSL_CERT_FILE` and `SSL_CERT_DIR` override the system's locations.
#[must_use]
pub fn system_roots() -> Arc<RootCertStore> {
    static ROOTS: LazyLock<RetriedLoad<Arc<RootCertStore>>> =
        LazyLock::new(|| RetriedLoad::start(Operation::ReadSystemRoots, load));
    ROOTS.get()
}

/// Reads the CAs. The attempt fails if none is found, or if there is an error other than a stray file.
fn load() -> LoadAttempt<Arc<RootCertStore>> {
    let loaded = load_native_certs();
    let mut roots = RootCertStore::empty();
    let (added, ignored) = roots.add_parsable_certificates(loaded.certs);

    let error = if roots.is_empty() {
        Some(loaded.errors.first().map_or_else(|| "there are none".to_owned(), ToString::to_string))
    } else {
        loaded.errors.iter().find(|error| !is_stray_file(error)).map(ToString::to_string)
    };

    if error.is_none() {
        tracing::info!(added, ignored, "loaded the system's CA certificates");
        for error in &loaded.errors {
            tracing::warn!(%error, "skipping a file among the system's CA certificates");
        }
    }
    LoadAttempt { value: Arc::new(roots), error }
}

/// Whether the error is about a file that is simply not a readable certificate. Directories of certificates often hold
/// dangling links, private keys that only root can read, and other formats.
fn is_stray_file(error: &Error) -> bool {
    match &error.kind {
        ErrorKind::Io { inner: error, .. } | ErrorKind::Pem(pem::Error::Io(error)) => {
            is_absent(error) || error.kind() == io::ErrorKind::PermissionDenied
        }
        ErrorKind::Pem(_) => true,
        _ => false,
    }
}
