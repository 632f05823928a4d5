//! Reads and checks the PEM files that a user passes on the command line, so that a mistake is reported at once.
//!
//! The certificates and the key are encoded anew, so nothing else from these files ends up in a Secret.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use pem::{EncodeConfig, LineEnding, Pem};
use portcullis_controller_core::FatalError;
use portcullis_files::{decode_text, describe_io_error};
use portcullis_model::{CaBundle, Certificate, CertificateError, Origin};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::SiteHost;

/// The most that is read of a file, in bytes: Kubernetes' limit for a whole Secret.
const MAX_PEM_BYTES: usize = 1024 * 1024;

/// The paths of a certificate chain and its private key. They may be the same.
#[derive(Clone, Debug)]
pub struct PemFiles {
    /// The chain, leaf first.
    pub certificate: PathBuf,
    /// The key of the leaf.
    pub key: PathBuf,
}

/// A certificate chain and its private key, in PEM.
pub(crate) struct PemIdentity {
    pub(crate) chain: String,
    pub(crate) key: String,
}

impl PemIdentity {
    /// Whether the certificate is valid for `host`. False too if the chain or the key is unusable.
    pub(crate) fn covers(&self, host: &SiteHost) -> bool {
        let certificate = Certificate::parse(empty_origin(), self.chain.as_bytes(), self.key.as_bytes());

        // `rank_for` says how closely the certificate's names match the host, and is `None` if none matches.
        certificate.is_ok_and(|certificate| certificate.rank_for(host.as_str()).is_some())
    }
}

impl PemFiles {
    /// Reads a chain and a key that belong together.
    pub(super) fn read(&self) -> Result<PemIdentity, FatalError> {
        self.parse().map(|certificate| encode_identity(&certificate))
    }

    /// Reads the chain and the key, and fails unless the certificate is for all `hosts` and has not expired.
    pub(crate) fn read_for<'h>(
        &self,
        mut hosts: impl Iterator<Item = &'h SiteHost>,
        now: Timestamp,
    ) -> Result<PemIdentity, FatalError> {
        let certificate = self.parse()?;
        let file = self.certificate.display();
        if let Some(host) = hosts.find(|host| certificate.rank_for(host.as_str()).is_none()) {
            let names: Vec<String> = certificate.names().iter().map(ToString::to_string).collect();
            let hint = if names.is_empty() {
                "it has no DNS subjectAltName, and clients ignore the common name".to_owned()
            } else {
                format!("its names are {}", names.join(", "))
            };
            return Err(FatalError::new(format!("{file}: the certificate is not for {host}")).hint(hint));
        }

        match Timestamp::from_second(certificate.not_after()) {
            Ok(expiry) if expiry <= now => {
                Err(FatalError::new(format!("{file}: a certificate expired at {expiry}")))
            }
            _ => Ok(encode_identity(&certificate)),
        }
    }

    fn parse(&self) -> Result<Certificate, FatalError> {
        let chain = read(&self.certificate)?;
        // The path may be a pipe, which can be read only once. So if both paths are the same, reuse what was read.
        let key = if self.key == self.certificate { chain.clone() } else { read(&self.key)? };
        Certificate::parse(empty_origin(), &chain, &key)
            .map_err(|error| FatalError::new(self.describe(&error)))
    }

    /// The message for an error, with the name of the file that has the error.
    fn describe(&self, error: &CertificateError) -> String {
        let chain = self.certificate.display();
        let key = self.key.display();
        match error {
            CertificateError::NotCertificate(cause) => {
                format!("{chain} holds no PEM certificate: {cause}")
            }
            CertificateError::NotKey(cause) => format!("{key} holds no usable PEM private key: {cause}"),
            CertificateError::NoCertificate => format!("{chain} {error}"),
            CertificateError::NoKey => format!("{key} {error}"),
            CertificateError::KeyMismatch => {
                format!("{key} is not the key of the certificate in {chain}")
            }
            CertificateError::UnsupportedKey => format!("{key}: {error}"),
            CertificateError::MalformedCertificate(_)
            | CertificateError::LeafNotFirst(_)
            | CertificateError::RsaKeySize(_)
            | CertificateError::CompressedKey => format!("{chain}: {error}"),
        }
    }
}

/// The CA certificates in a file, in canonical PEM.
pub(crate) fn read_ca_bundle(path: &Path) -> Result<String, FatalError> {
    let bundle = CaBundle::parse(empty_origin(), &read(path)?);
    let bundle = bundle.map_err(|error| FatalError::new(format!("{}: {error}", path.display())))?;
    Ok(encode_certificates(bundle.certificates()))
}

/// Reads a file, and converts its text to UTF-8. A file that is not text is returned unchanged, so that the PEM parser
/// can report what kind of file it is.
fn read(path: &Path) -> Result<Vec<u8>, FatalError> {
    let read_error = |cause: &str| FatalError::new(format!("cannot read {}: {cause}", path.display()));
    let mut bytes = Vec::new();

    // Read one byte more than the limit, to detect a file that is too large.
    File::open(path)
        .and_then(|file| file.take(MAX_PEM_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| read_error(&describe_io_error(&error)))?;
    if bytes.len() > MAX_PEM_BYTES {
        return Err(read_error("it is larger than 1 MiB"));
    }

    let text = decode_text(&bytes).map(|text| text.as_bytes().to_vec());
    Ok(text.unwrap_or(bytes))
}

/// An empty origin. The parsers record the object that their input came from, and here there is none.
fn empty_origin() -> Origin {
    Origin { kind: "".into(), namespace: "".into(), name: "".into() }
}

fn encode_identity(certificate: &Certificate) -> PemIdentity {
    let key = certificate.private_key();
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    PemIdentity {
        chain: encode_certificates(certificate.certified_key().cert.iter()),
        key: encode(label, key.secret_der()),
    }
}

fn encode_certificates<'a>(certificates: impl Iterator<Item = &'a CertificateDer<'static>>) -> String {
    certificates.map(|der| encode("CERTIFICATE", der)).collect()
}

fn encode(label: &str, der: &[u8]) -> String {
    pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}
