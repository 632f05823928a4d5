//! The certificate files for mTLS between controllers and proxies: `ca.crt`, `tls.crt` and `tls.key`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portcullis_fleet::ca::IssuedCertificate;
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
pub(crate) fn roots(own: &IssuedCertificate) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(own.authorities.as_bytes()) {
        let certificate = certificate.map_err(|error| format!("ca.crt: {error}"))?;
        roots.add(certificate).map_err(|error| format!("ca.crt: {error}"))?;
    }
    Ok(roots)
}

/// The certificate chain to present.
pub(crate) fn chain(own: &IssuedCertificate) -> Result<Vec<CertificateDer<'static>>, String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(own.chain.as_bytes()).collect();
    chain.map_err(|error| format!("tls.crt: {error}"))
}

/// The private key.
pub(crate) fn key(own: &IssuedCertificate) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(own.key.as_bytes()).map_err(|error| format!("tls.key: {error}"))
}

/// Polls a directory and sends the result of `make` whenever its files change, until all receivers are dropped.
/// `own` is the content already loaded.
pub(crate) fn follow<T: Send + Sync + 'static>(
    directory: &Path,
    mut own: Option<IssuedCertificate>,
    sender: watch::Sender<Option<Arc<T>>>,
    make: impl Fn(&IssuedCertificate) -> Result<T, String> + Send + 'static,
) {
    let directory = directory.to_owned();
    tokio::spawn(async move {
        let mut known = None;
        loop {
            let found = read(&directory).and_then(|new| match own.as_ref() == Some(&new) {
                true => Ok(None),
                false => make(&new).map(|made| Some((new, made))),
            });
            match found {
                Ok(None) => known = None,
                Ok(Some((new, made))) => {
                    if own.replace(new).is_some() {
                        tracing::info!("reloaded the xDS certificates");
                    }
                    sender.send_replace(Some(Arc::new(made)));
                    known = None;
                }
                // The files may be in the middle of an update.
                Err(problem) => {
                    if known.as_ref() != Some(&problem) {
                        let directory = directory.display();
                        tracing::warn!(%directory, "cannot load the xDS certificates: {problem}");
                    }
                    known = Some(problem);
                }
            }
            tokio::select! {
                () = sender.closed() => return,
                () = sleep(INTERVAL) => {}
            }
        }
    });
}
