//! Writes kubeconfig files.

use std::{fs, net::SocketAddr, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::Error;

/// Writes a kubeconfig with a bearer token. It is self-contained, so that it can be copied.
pub(crate) fn write(path: &Path, server: SocketAddr, ca: &Path, token: &str) -> Result<(), Error> {
    let ca = STANDARD.encode(fs::read(ca).map_err(Error::file(ca))?);
    let text = format!(
        "apiVersion: v1
kind: Config
current-context: portcullis
clusters:
- name: portcullis
  cluster:
    server: https://{server}
    certificate-authority-data: {ca}
users:
- name: user
  user:
    token: {token}
contexts:
- name: portcullis
  context:
    cluster: portcullis
    user: user
"
    );
    fs::write(path, text).map_err(Error::file(path))
}
