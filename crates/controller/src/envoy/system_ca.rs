//! The authorities that this host's system trusts, which Envoy has to be told.

use std::env;
use std::path::{Path, PathBuf};

/// Where systems keep them: Debian and Alpine, Fedora, openSUSE, the BSDs.
const FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Their file: the one that `SSL_CERT_FILE` names, as for the native data plane, or else the first that is there.
pub(crate) fn file() -> Option<PathBuf> {
    let named = env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    named.or_else(|| FILES.iter().map(Path::new).find(|path| path.exists()).map(Path::to_owned))
}
