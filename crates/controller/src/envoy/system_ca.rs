//! The system's CA bundle, whose path Envoy must be given.

use std::env;
use std::path::{Path, PathBuf};

/// The bundle's usual locations: Debian and Alpine, Fedora, openSUSE, the BSDs.
const USUAL_PATHS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The file that `SSL_CERT_FILE` names, which our own proxy uses too, or else the first of `USUAL_PATHS` that exists.
pub(crate) fn file() -> Option<PathBuf> {
    let named = env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    named.or_else(|| USUAL_PATHS.iter().map(Path::new).find(|path| path.exists()).map(Path::to_owned))
}
