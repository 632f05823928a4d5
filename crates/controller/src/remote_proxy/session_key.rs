//! Derives the key that protects the cookies of session persistence.
//!
//! A client may reach any of a Gateway's proxy pods, so they must all use the same key. They already share the private key of their xDS client
//! certificate, so the session key is derived from that. It then needs no Secret of its own, and is rotated together with the certificate.

use std::path::Path;
use std::sync::Arc;

use portcullis_fleet::ca::IssuedCertificate;
use portcullis_proxy::{ProxyHandle, SessionKey};
use tokio::sync::watch;

use crate::mtls;

/// Gives the proxy the key now, and again whenever the certificate files change. The returned receiver carries no value. Dropping it stops the updates.
pub(super) fn follow(directory: &Path, proxy: &Arc<ProxyHandle>) -> watch::Receiver<Option<Arc<()>>> {
    let proxy = Arc::downgrade(proxy);
    let rotate = move |credentials: &IssuedCertificate| -> Result<(), String> {
        let key = SessionKey::derive(credentials.key.as_bytes()).ok_or("tls.key: too short")?;
        if let Some(proxy) = proxy.upgrade() {
            proxy.rotate_session_key(&key);
        }
        Ok(())
    };

    // The key is set here rather than by the polling task, because the proxy may serve its saved configuration before that task first runs.
    let loaded = match mtls::read(directory) {
        Ok(credentials) if rotate(&credentials).is_ok() => Some(credentials),
        _ => None,
    };

    let (sender, receiver) = watch::channel(None);
    mtls::follow(directory, loaded, sender, rotate);
    receiver
}
