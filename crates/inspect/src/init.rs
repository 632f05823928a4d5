//! A first configuration: the folder of manifests that serves one application over HTTPS.
//!
//! [`Site::write`] generates all files in memory, checks them as `check` would, and only then writes them. Read in this order:
//! `addresses` (the arguments), `manifests` (the text), `pem_files` and `local_ca` (certificates), `folder` (writing),
//! `next_steps` (what is printed).

mod addresses;
mod folder;
mod local_ca;
mod manifests;
mod next_steps;
mod pem_files;

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use portcullis_api::{Diagnostic, Severity};
use portcullis_controller_core::FatalError;

pub use addresses::{BackendAddress, SiteHost};
use folder::NewFile;
use local_ca::LocalCa;
pub use next_steps::NextSteps;
pub use pem_files::PemFiles;

use crate::check::Report;

/// The file with the Secret of the HTTPS listener.
const SECRET_FILE: &str = "certificate.yaml";
/// The files of a local CA. `run` does not read files with these extensions.
const CA_CERTIFICATE_FILE: &str = "ca.crt";
const CA_KEY_FILE: &str = "ca.key";

/// One application behind one hostname.
#[derive(Clone, Debug)]
pub struct Site {
    /// The name that clients use.
    pub host: SiteHost,
    /// Where the application listens.
    pub backend: BackendAddress,
    /// The port that redirects to HTTPS.
    pub http_port: u16,
    /// The port that serves the application.
    pub https_port: u16,
    /// Where its certificate comes from.
    pub certificate: CertificateSource,
}

/// Where a site's certificate comes from.
#[derive(Clone, Debug)]
pub enum CertificateSource {
    /// A CA that is generated for this site.
    LocalCa,
    /// Existing files.
    Files(PemFiles),
    /// An ACME CA, which `run` contacts.
    Acme(AcmeSettings),
}

/// The ACME options of the HTTPS listener.
#[derive(Clone, Debug, Default)]
pub struct AcmeSettings {
    /// The directory URL. The default is that of Let's Encrypt.
    pub directory: Option<String>,
    /// The account's contact address.
    pub email: Option<String>,
    /// `http-01`, which is the default, or `tls-alpn-01`.
    pub challenge: Option<String>,
    /// A PEM file with the CAs that verify the directory's server.
    pub ca_bundle: Option<PathBuf>,
}

impl Site {
    /// Writes the site's files to a new or empty directory.
    ///
    /// # Errors
    /// If a setting or PEM file is unusable, the directory is not empty, or writing fails. Nothing is left behind then.
    pub fn write<'a>(&'a self, directory: &Path) -> Result<NextSteps<'a>, FatalError> {
        self.check_ports()?;
        let mut files = vec![
            NewFile::public(
                "gateway.yaml",
                "the listeners, and the redirect to HTTPS",
                manifests::gateway(self),
            ),
            NewFile::public("app.yaml", "the route, and the application's address", manifests::app(self)),
        ];
        files.extend(self.certificate_files(Timestamp::now())?);
        let warnings = check(&files)?;
        folder::write(directory, &files)?;
        Ok(NextSteps::new(self, directory, files, warnings))
    }

    fn check_ports(&self) -> Result<(), FatalError> {
        if self.http_port == self.https_port {
            return Err(FatalError::usage(format!(
                "--http-port and --https-port are both {}",
                self.http_port
            )));
        }
        match self.backend.local_port().filter(|port| [self.http_port, self.https_port].contains(port)) {
            Some(port) => {
                Err(FatalError::usage(format!("the application and the gateway would both use port {port}"))
                    .hint("move the application, or choose other ports with --http-port and --https-port"))
            }
            None => Ok(()),
        }
    }

    fn certificate_files(&self, now: Timestamp) -> Result<Vec<NewFile>, FatalError> {
        let secret = |text| NewFile::private(SECRET_FILE, "the certificate and its private key", text);
        let ignore = |text| NewFile::public(".gitignore", "keeps private keys out of Git", text);
        match &self.certificate {
            CertificateSource::LocalCa => {
                let generated = LocalCa::generate(&self.host, now)
                    .map_err(|error| FatalError::new(format!("cannot generate a certificate: {error}")))?;
                Ok(vec![
                    secret(manifests::site_secret(&generated.leaf)),
                    NewFile::public(
                        CA_CERTIFICATE_FILE,
                        "the local CA, for clients to trust",
                        generated.ca.chain,
                    ),
                    NewFile::private(
                        CA_KEY_FILE,
                        "the CA's private key, only needed to renew",
                        generated.ca.key,
                    ),
                    ignore(format!("/{SECRET_FILE}\n/{CA_KEY_FILE}\n")),
                ])
            }
            CertificateSource::Files(files) => {
                let identity = files.read_for(&self.host, now)?;
                Ok(vec![secret(manifests::site_secret(&identity)), ignore(format!("/{SECRET_FILE}\n"))])
            }
            CertificateSource::Acme(acme) if acme.directory.is_none() && !self.host.is_public() => {
                Err(FatalError::usage(format!("Let's Encrypt issues no certificate for {}", self.host))
                    .hint("leave out --acme to use a local CA, or name a private CA with --acme-directory"))
            }
            CertificateSource::Acme(acme) => {
                let bundle = acme.ca_bundle.as_deref().map(pem_files::read_ca_bundle).transpose()?;
                let file = |pem: String| {
                    NewFile::public("acme-ca.yaml", "the CAs of the ACME server", manifests::acme_ca(&pem))
                };
                Ok(bundle.map(file).into_iter().collect())
            }
        }
    }
}

/// The manifest of a TLS Secret with the contents of these files.
///
/// # Errors
/// If a name is invalid, a file is unusable, or the key does not belong to the certificate.
pub fn tls_secret(name: &str, namespace: Option<&str>, files: &PemFiles) -> Result<String, FatalError> {
    let manifest = manifests::secret(name, namespace, &files.read()?);
    let loaded = portcullis_files::read(Path::new(SECRET_FILE), manifest.as_bytes());
    match loaded.diagnostics.iter().find(|found| found.is_error()) {
        Some(error) => Err(FatalError::usage(format!("{}: {}", error.path, error.message))),
        None => Ok(manifest),
    }
}

/// Checks the manifests among the files, and returns the warnings. An error can only come from an argument.
fn check(files: &[NewFile]) -> Result<Vec<Diagnostic>, FatalError> {
    let manifests = files.iter().filter(|file| file.name.ends_with(".yaml")).map(|file| file.text.as_str());
    let mut found = Report::for_text(&manifests.collect::<Vec<_>>().join("---\n")).diagnostics;
    if let Some(error) = found.iter().find(|found| found.is_error()) {
        return Err(FatalError::usage(error.message.clone()));
    }
    found.retain(|found| found.severity() == Severity::Warning);
    Ok(found)
}
