//! The operating system's trusted CAs.

use std::sync::{Arc, LazyLock};

use rustls::RootCertStore;

/// Loaded once, so changes need a restart. `SSL_CERT_FILE` and `SSL_CERT_DIR` override the system's locations.
pub(super) fn roots() -> Arc<RootCertStore> {
    static ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
        let found = rustls_native_certs::load_native_certs();
        let mut roots = RootCertStore::empty();
        let (added, ignored) = roots.add_parsable_certificates(found.certs);
        tracing::info!(added, ignored, "loaded the system's CA certificates");
        for error in &found.errors {
            tracing::warn!(%error, "cannot read the system's CA certificates");
        }
        if roots.is_empty() {
            tracing::error!(
                "the system has no CA certificates; backends that rely on them cannot be verified"
            );
        }
        Arc::new(roots)
    });
    Arc::clone(&ROOTS)
}
