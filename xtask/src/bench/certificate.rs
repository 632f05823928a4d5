//! Self-signed certificates for one run.

use std::path::Path;

use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256};

use super::harness::write;
use super::site::Key;
use crate::process::Failure;

/// A certificate and its key, as PEM.
pub(super) struct Certificate {
    pub(super) chain: String,
    pub(super) key: String,
}

impl Certificate {
    pub(super) fn new(host: &str, key: Key) -> Result<Certificate, Failure> {
        let algorithm = match key {
            Key::P256 => &PKCS_ECDSA_P256_SHA256,
            Key::Rsa2048 => &PKCS_RSA_SHA256,
        };
        let key = KeyPair::generate_for(algorithm).map_err(Failure::other)?;
        let signed = CertificateParams::new([host.to_owned()]).and_then(|names| names.self_signed(&key));
        Ok(Certificate { chain: signed.map_err(Failure::other)?.pem(), key: key.serialize_pem() })
    }

    /// Writes certificate and key as two files, and as the combined file that HAProxy needs.
    pub(super) fn write(&self, folder: &Path) -> Result<(), Failure> {
        write(folder.join("tls.crt"), &self.chain)?;
        write(folder.join("tls.key"), &self.key)?;
        write(folder.join("tls.pem"), format!("{}{}", self.chain, self.key)).map(drop)
    }
}
