//! Downloads of files that the configuration refers to, such as Wasm modules.
//!
//! Resolution, the step that computes the configuration from the store, does no I/O. It asks for a file with a
//! `DownloadRequest`. The controller downloads the file, and puts a `DownloadOutcome` into the store.

use std::fmt;
use std::sync::Arc;

use sha2::{Digest, Sha256};

/// Identifies a download by everything that its result depends on.
pub type DownloadKey = Arc<DownloadRequest>;

/// What to download, and how.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DownloadRequest {
    /// The namespace that requests the download. Namespaces share no results, and each has its own limits.
    pub namespace: Arc<str>,
    /// Where the content is.
    pub source: DownloadSource,
    /// The expected SHA-256 digest in lower-case hexadecimal: of a file, or of an image's manifest.
    pub sha256: Option<Arc<str>>,
    /// How to verify an HTTPS server.
    pub trust: ServerTrust,
    /// The credentials for an image's registry.
    pub login: Option<RegistryLogin>,
    /// An arbitrary value. A new one makes the controller download the source again.
    pub revision: Option<Arc<str>>,
}

/// The location and the expected format of a download.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DownloadSource {
    /// The URL of a JSON object, which is downloaded again periodically.
    Document(Arc<str>),
    /// The URL of a Wasm module, which may be in a tar or gzip archive.
    WasmFile(Arc<str>),
    /// An OCI image that holds a Wasm module.
    WasmImage(ImageReference),
    /// The URL of a shared library.
    Library(Arc<str>),
}

/// An image in an OCI registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ImageReference {
    /// The registry's host, with its port if it has one.
    pub registry: Arc<str>,
    /// The repository.
    pub repository: Arc<str>,
    /// A tag, or a digest that starts with `sha256:`.
    pub version: Arc<str>,
}

/// The CAs that a server's certificate must come from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ServerTrust {
    /// The operating system's CAs.
    System,
    /// These certificates, in DER.
    Given(Vec<Vec<u8>>),
    /// The certificate is not verified.
    Unchecked,
}

/// Credentials for a registry. Debug output redacts them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RegistryLogin {
    /// `user:password` in base64 (RFC 7617).
    Basic(Arc<str>),
    /// A token that the registry accepts directly.
    Bearer(Arc<str>),
}

/// The result of a download. Once it has succeeded, later failures do not replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DownloadOutcome {
    /// The content, verified and unpacked.
    Done(Content),
    /// Why the last attempt failed. It is retried with backoff.
    Failed(Arc<str>),
}

/// Downloaded bytes. They are compared and printed by their digest.
#[derive(Clone)]
pub struct Content {
    sha256: Arc<str>,
    bytes: Arc<[u8]>,
}

impl Content {
    /// Takes the bytes and computes their digest.
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        let bytes = bytes.into();
        let sha256: String = Sha256::digest(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
        Self { sha256: sha256.into(), bytes }
    }

    /// The SHA-256 digest, in lower-case hexadecimal.
    pub fn sha256(&self) -> &Arc<str> {
        &self.sha256
    }

    /// The bytes.
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.sha256 == other.sha256
    }
}

impl Eq for Content {}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{} ({} bytes)", self.sha256, self.bytes.len())
    }
}

impl fmt::Debug for RegistryLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[redacted]")
    }
}

impl fmt::Display for DownloadSource {
    /// Leaves out the query of a URL, because it may hold a token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Document(url) | Self::WasmFile(url) | Self::Library(url) => {
                f.write_str(url.split(['?', '#']).next().unwrap_or_default())
            }
            Self::WasmImage(ImageReference { registry, repository, version }) => {
                // A digest (`sha256:…`) follows an `@`, and a tag follows a `:`.
                let separator = if version.contains(':') { '@' } else { ':' };
                write!(f, "{registry}/{repository}{separator}{version}")
            }
        }
    }
}
