//! Implements `portcullis init`, which gives a new user a working configuration: a folder of manifests that serves an
//! application over HTTPS. It can also add another application to such a folder.
//!
//! A *site* is one application behind its hostnames. [`Site::write`] generates all of its files in memory, checks them
//! as `portcullis check` would, and only then writes them.
//!
//! Read in this order: `addresses` (the arguments), `placement` (the folder and the names), `manifests` (the text),
//! `pem_files` and `local_ca` (certificates), `folder` (writing), `next_steps` (what is printed). `secrets` is for
//! `portcullis secret`.

mod addresses;
pub(crate) mod backend_manifests;
pub(crate) mod folder;
pub(crate) mod local_ca;
pub(crate) mod manifests;
mod next_steps;
pub(crate) mod ownership;
pub(crate) mod pem_files;
mod placement;
mod secrets;

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use portcullis_controller_core::FatalError;

pub use addresses::{BackendAddress, BackendTls, SiteHost};
use folder::NewFile;
use local_ca::LocalCa;
pub use next_steps::NextSteps;
pub(crate) use next_steps::site_command;
pub use pem_files::PemFiles;
use pem_files::PemIdentity;
pub use placement::Destination;
use placement::Placement;
pub(crate) use placement::enclosing_folder;
pub(crate) use secrets::htpasswd_text;
pub use secrets::{Credentials, PasswordHash, credential_secret};

/// The folder that `init` and `site` write unless another is named.
pub const DEFAULT_FOLDER: &str = "gateway";
/// The file with the GatewayClass, which all sites of a folder share.
pub(crate) const CLASS_FILE: &str = "class.yaml";
const GATEWAY_FILE: &str = "gateway.yaml";
/// The file with the Secret of the HTTPS listener.
const SECRET_FILE: &str = "certificate.yaml";
/// A line for `.gitignore` that covers the files in which the documentation tells users to save other Secrets.
pub(crate) const OTHER_SECRETS: &str = "*.secret.yaml\n";
/// The files of a local CA. `portcullis run` does not read files with these extensions, so it never loads the CA's key.
pub(crate) const CA_CERTIFICATE_FILE: &str = "ca.crt";
pub(crate) const CA_KEY_FILE: &str = "ca.key";

/// Each host has its own listeners, so a site's route needs one `parentRef` for each host. The Gateway API allows a route
/// 32 of them.
pub(crate) const MAX_HOSTS: usize = 32;

/// One application behind its hostnames.
#[derive(Clone, Debug)]
pub struct Site {
    /// The name that clients use.
    pub host: SiteHost,
    /// Further names.
    pub aliases: Vec<SiteHost>,
    /// Where the application listens.
    pub backend: BackendAddress,
    /// The port that redirects to HTTPS.
    pub http_port: u16,
    /// The port that serves the application.
    pub https_port: u16,
    /// Where the site's certificate comes from.
    pub certificate: CertificateSource,
}

/// Where a site's certificate comes from.
#[derive(Clone, Debug)]
pub enum CertificateSource {
    /// A local CA: one in the folder that may sign for the site's names, or else a new one.
    LocalCa,
    /// Existing files.
    Files(PemFiles),
    /// An ACME CA. The gateway orders the certificate once it runs.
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
    /// Writes the site's files.
    ///
    /// If `directory` is new or empty, the files go directly into it. If it already has other sites, or the GatewayClass
    /// left from earlier sites, they go to a new subdirectory.
    ///
    /// # Errors
    /// If a setting or PEM file is unusable, the directory has files but is not a folder of sites, the site conflicts
    /// with another, or writing fails. Nothing is left behind then.
    pub fn write<'a>(&'a self, directory: &Path) -> Result<NextSteps<'a>, FatalError> {
        self.write_to(&Destination::read(directory))
    }

    /// Writes the site's files like [`Self::write`], for a caller that has already read the directory into `destination`.
    ///
    /// # Errors
    /// For the same reasons as [`Self::write`].
    pub fn write_to<'a>(&'a self, destination: &Destination) -> Result<NextSteps<'a>, FatalError> {
        let (placement, steps) = self.place_and_generate(destination)?;
        let warnings = placement.check(steps.files(), destination.objects())?;
        folder::write(&placement.directory, steps.files(), &destination.ownership)?;
        Ok(steps.with_warnings(warnings))
    }

    /// Generates the site's files, without checking or writing them.
    pub(crate) fn generate<'a>(&'a self, destination: &Destination) -> Result<NextSteps<'a>, FatalError> {
        self.place_and_generate(destination).map(|(_, steps)| steps)
    }

    /// Checks the arguments, chooses the site's directory and names, and generates its files in memory.
    fn place_and_generate<'a>(
        &'a self,
        destination: &Destination,
    ) -> Result<(Placement, NextSteps<'a>), FatalError> {
        self.check_hosts()?;
        self.check_ports()?;
        let placement = Placement::find(destination, self)?;

        let mut files = vec![
            NewFile::public(
                GATEWAY_FILE,
                "the listeners, the redirect to HTTPS, and the timeout",
                manifests::gateway(self, &placement),
            ),
            NewFile::public(
                "app.yaml",
                "the route, and the application's address",
                manifests::app(self, &placement),
            ),
        ];
        if placement.is_first() {
            files.push(NewFile::public(
                CLASS_FILE,
                "the GatewayClass, which all sites share",
                manifests::class(),
            ));
        }

        // Prefer a local CA that the folder already has, because clients may trust that CA already.
        let now = Timestamp::now();
        let issued = match self.certificate {
            CertificateSource::LocalCa => LocalCa::issue_from_existing(&placement, self, now),
            CertificateSource::Files(_) | CertificateSource::Acme(_) => None,
        };
        files.extend(self.certificate_files(&placement, issued.as_ref().map(|issued| &issued.leaf), now)?);

        let existing_ca = issued.as_ref().map(|issued| issued.ca_path.as_path());
        let steps = NextSteps::new(self, &placement, existing_ca, files);
        Ok((placement, steps))
    }

    /// The site's host, and then its aliases.
    fn hosts(&self) -> impl Iterator<Item = &SiteHost> {
        [&self.host].into_iter().chain(&self.aliases)
    }

    /// Fails if the site has too many hosts, or one of them twice.
    fn check_hosts(&self) -> Result<(), FatalError> {
        if self.hosts().count() > MAX_HOSTS {
            return Err(FatalError::usage(format!("a site has at most {MAX_HOSTS} hosts")));
        }
        for host in self.hosts() {
            if self.hosts().filter(|other| *other == host).count() > 1 {
                return Err(FatalError::usage(format!("--host names {host} twice")));
            }
        }
        Ok(())
    }

    /// Fails if the gateway's two ports are equal, or an application on this machine has one of them.
    fn check_ports(&self) -> Result<(), FatalError> {
        if self.http_port == self.https_port {
            return Err(FatalError::usage(format!(
                "--http-port and --https-port are both {}",
                self.http_port
            )));
        }

        match self.backend.local_ports().find(|port| [self.http_port, self.https_port].contains(port)) {
            Some(port) => {
                Err(FatalError::usage(format!("the application and the gateway would both use port {port}"))
                    .hint("move the application, or choose other ports with --http-port and --https-port"))
            }
            None => Ok(()),
        }
    }

    /// The files that the site's certificate needs.
    ///
    /// `leaf_from_existing_ca` is the site's certificate, if a local CA that the folder already has could issue it.
    /// Otherwise a site that asks for a local CA gets a new CA.
    fn certificate_files(
        &self,
        placement: &Placement,
        leaf_from_existing_ca: Option<&PemIdentity>,
        now: Timestamp,
    ) -> Result<Vec<NewFile>, FatalError> {
        let secret_file = |identity| {
            NewFile::private(
                SECRET_FILE,
                "the certificate and its private key",
                manifests::site_secret(identity, placement),
            )
        };
        let gitignore = |text| NewFile::public(".gitignore", "keeps private keys out of Git", text);

        match (&self.certificate, leaf_from_existing_ca) {
            (CertificateSource::LocalCa, Some(leaf)) => {
                Ok(vec![secret_file(leaf), gitignore(format!("/{SECRET_FILE}\n{OTHER_SECRETS}"))])
            }
            (CertificateSource::LocalCa, None) => {
                let LocalCa { ca, leaf } = LocalCa::generate(&self.hosts().collect::<Vec<_>>(), now)?;
                Ok(vec![
                    secret_file(&leaf),
                    NewFile::public(CA_CERTIFICATE_FILE, "the local CA, for clients to trust", ca.chain),
                    NewFile::private(CA_KEY_FILE, "the CA's private key, only needed to sign", ca.key),
                    gitignore(format!("/{SECRET_FILE}\n/{CA_KEY_FILE}\n{OTHER_SECRETS}")),
                ])
            }
            (CertificateSource::Files(files), _) => Ok(vec![
                secret_file(&files.read_for(self.hosts(), now)?),
                gitignore(format!("/{SECRET_FILE}\n{OTHER_SECRETS}")),
            ]),
            (CertificateSource::Acme(acme), _) => self.acme_files(acme, placement),
        }
    }

    /// The files that ACME needs: the CA bundle of a private ACME server, if one is given.
    ///
    /// Fails if the site uses Let's Encrypt for a name that is not public, since that order could never succeed.
    fn acme_files(&self, acme: &AcmeSettings, placement: &Placement) -> Result<Vec<NewFile>, FatalError> {
        let uses_lets_encrypt = acme.directory.is_none();
        if uses_lets_encrypt && let Some(host) = self.hosts().find(|host| !host.is_public()) {
            return Err(FatalError::usage(format!("Let's Encrypt issues no certificate for {host}"))
                .hint("leave out --acme to use a local CA, or name a private CA with --acme-directory"));
        }

        let Some(bundle) = &acme.ca_bundle else { return Ok(Vec::new()) };
        let pem = pem_files::read_ca_bundle(bundle)?;
        let manifest = manifests::acme_ca(&pem, placement);
        Ok(vec![NewFile::public("acme-ca.yaml", "the CAs of the ACME server", manifest)])
    }
}

/// The manifest of a TLS Secret with the contents of these files.
///
/// # Errors
/// If a name is invalid, a file is unusable, or the key does not belong to the certificate.
pub fn tls_secret(name: &str, namespace: Option<&str>, files: &PemFiles) -> Result<String, FatalError> {
    secrets::validated(manifests::secret(name, namespace, &files.read()?))
}
