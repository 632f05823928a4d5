//! Self-signed certificates for one run.

use std::path::Path;

use portcullis_testkit::{CertAndKey, CertificateBuilder, KeyAlgorithm};
use xtask::process::Failure;

use super::harness::write;
use super::site::Key;

pub(super) fn self_signed(host: &str, key: Key) -> CertAndKey {
    let algorithm = match key {
        Key::P256 => KeyAlgorithm::P256,
        Key::Rsa2048 => KeyAlgorithm::Rsa2048,
    };
    CertificateBuilder::new(&[host]).key(algorithm).self_signed()
}

/// Writes certificate and key as two files, and as the combined file that HAProxy needs.
pub(super) fn write_files(
    CertAndKey { certificate, key, .. }: &CertAndKey,
    folder: &Path,
) -> Result<(), Failure> {
    write(folder.join("tls.crt"), certificate)?;
    write(folder.join("tls.key"), key)?;
    write(folder.join("tls.pem"), format!("{certificate}{key}")).map(drop)
}
