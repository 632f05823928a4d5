//! The key of session persistence that all proxies of a fleet share. It is derived from the private key in their xDS
//! Secret, so it needs no Secret of its own and is rotated with that one.

use std::path::Path;
use std::sync::Arc;

use portcullis_fleet::ca::IssuedCertificate;
use portcullis_proxy::{ProxyHandle, SessionKey};
use tokio::sync::watch;

use crate::mtls;

/// Gives the proxy the key now, and again whenever the files change, until the result is dropped.
pub(super) fn follow(directory: &Path, proxy: &Arc<ProxyHandle>) -> watch::Receiver<Option<Arc<()>>> {
    let proxy = Arc::downgrade(proxy);
    let rotate = move |credentials: &IssuedCertificate| -> Result<(), String> {
        let key = SessionKey::derive(credentials.key.as_bytes()).ok_or("tls.key: too short")?;
        if let Some(proxy) = proxy.upgrade() {
            proxy.rotate_session_key(&key);
        }
        Ok(())
    };

    // The key is set at once, because a restored configuration may be served before the first poll.
    let loaded = match mtls::read(directory) {
        Ok(credentials) if rotate(&credentials).is_ok() => Some(credentials),
        _ => None,
    };

    let (sender, following) = watch::channel(None);
    mtls::follow(directory, loaded, sender, rotate);
    following
}
