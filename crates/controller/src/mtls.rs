//! Loads the certificate files for mTLS between controllers and proxies, and reloads them when they are renewed. The files are `ca.crt`,
//! `tls.crt` and `tls.key`, in one directory.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portcullis_fleet::ca::IssuedCertificate;
use portcullis_io::{Operation, Retry};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::watch;
use tokio::time::sleep;

/// How often the files are checked for changes.
const INTERVAL: Duration = Duration::from_secs(5);

/// Reads the three files from a directory.
pub(crate) fn read(directory: &Path) -> Result<IssuedCertificate, String> {
    IssuedCertificate::read(|name| {
        std::fs::read_to_string(directory.join(name)).map_err(|error| format!("{name}: {error}"))
    })
}

/// The trusted CAs.
pub(crate) fn roots(credentials: &IssuedCertificate) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(credentials.authorities.as_bytes()) {
        let certificate = certificate.map_err(|error| format!("ca.crt: {error}"))?;
        roots.add(certificate).map_err(|error| format!("ca.crt: {error}"))?;
    }
    Ok(roots)
}

/// The certificate chain to present.
pub(crate) fn chain(credentials: &IssuedCertificate) -> Result<Vec<CertificateDer<'static>>, String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(credentials.chain.as_bytes()).collect();
    chain.map_err(|error| format!("tls.crt: {error}"))
}

/// The private key.
pub(crate) fn key(credentials: &IssuedCertificate) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(credentials.key.as_bytes()).map_err(|error| format!("tls.key: {error}"))
}

/// Spawns a task that polls a directory. Whenever the files change, it passes them to `build`, which makes a TLS configuration of them, and
/// sends the result. The task ends when all receivers are dropped. `credentials` is the content that the caller has already loaded, if any.
pub(crate) fn follow<T: Send + Sync + 'static>(
    directory: &Path,
    mut credentials: Option<IssuedCertificate>,
    sender: watch::Sender<Option<Arc<T>>>,
    build: impl Fn(&IssuedCertificate) -> Result<T, String> + Send + 'static,
) {
    let directory = directory.to_owned();
    tokio::spawn(async move {
        let mut retry = Retry::new(Operation::LoadXdsCertificates, directory.display());
        loop {
            match build_if_changed(&directory, credentials.as_ref(), &build) {
                Ok(None) => retry.succeeded(),
                Ok(Some((new_credentials, built))) => {
                    if credentials.is_some() {
                        tracing::info!("reloaded the xDS certificates");
                    }
                    credentials = Some(new_credentials);
                    sender.send_replace(Some(Arc::new(built)));
                    retry.succeeded();
                }
                // The previous certificates stay in use. The failure may be brief, if we read the files in the middle of an update.
                Err(problem) => retry.failed(problem),
            }
            tokio::select! {
                () = sender.closed() => return,
                () = sleep(INTERVAL) => {}
                () = retry.wait() => {}
            }
        }
    });
}

/// Reads the files, and returns them with the result of `build`. `None` if they are the same as `loaded`.
fn build_if_changed<T>(
    directory: &Path,
    loaded: Option<&IssuedCertificate>,
    build: impl Fn(&IssuedCertificate) -> Result<T, String>,
) -> Result<Option<(IssuedCertificate, T)>, String> {
    let credentials = read(directory)?;
    if loaded == Some(&credentials) {
        return Ok(None);
    }
    let built = build(&credentials)?;
    Ok(Some((credentials, built)))
}
