//! Automatic certificates (ACME, RFC 8555).
//!
//! Resolution, the step that computes the configuration from the store, does no I/O. It asks for a certificate with an
//! `AcmeRequest`. The controller orders the certificate, and puts its progress into the store as an `AcmeState`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::ObjectKey;

use crate::ServerTrust;

/// Identifies an automatic certificate by all of its settings.
pub type AcmeKey = Arc<AcmeRequest>;

/// A certificate to obtain and keep renewed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AcmeRequest {
    /// The Gateway whose listeners respond to the challenge.
    pub gateway: ObjectKey,
    /// The certificate's only DNS name. A wildcard needs a [`DnsChallenge`].
    pub hostname: Arc<str>,
    /// The `https` URL of the CA's directory.
    pub directory: Arc<str>,
    /// How to verify the CA's server.
    pub trust: ServerTrust,
    /// The contact address of the account.
    pub email: Option<Arc<str>>,
    /// The account at the CA that a new ACME account is bound to.
    pub external_account: Option<ExternalAccount>,
    /// The challenge that the Gateway's listeners respond to, or `None` if no listener can respond to one. With `None`,
    /// a stored certificate remains in use, but a new one is ordered only if there is a [`DnsChallenge`].
    pub challenge: Option<AcmeChallenge>,
}

/// The credentials for External Account Binding (RFC 8555 §7.3.4). Debug output omits the key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExternalAccount {
    /// The key's ID.
    pub key_id: Arc<str>,
    /// The key, decoded.
    pub hmac_key: Arc<[u8]>,
}

impl fmt::Debug for ExternalAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalAccount").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}

impl AcmeRequest {
    /// The directory's URL as a file name, such as `acme-v02.api.letsencrypt.org-directory`.
    pub fn issuer(&self) -> String {
        let url = self.directory.trim_start_matches("https://").trim_matches(['/', '.']);
        url.replace(|character: char| !character.is_ascii_alphanumeric() && character != '.', "-")
    }
}

/// How control of a hostname is proven to the CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AcmeChallenge {
    /// A response to a plaintext HTTP request (RFC 8555 §8.3).
    Http01,
    /// A certificate in a TLS handshake (RFC 8737).
    TlsAlpn01,
}

/// The requests that are validated by DNS-01.
pub type DnsChallenges = BTreeMap<AcmeKey, DnsChallenge>;

/// How the TXT record of a DNS-01 challenge is published (RFC 8555 §8.4).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct DnsChallenge {
    /// How the record is added to the DNS zone.
    pub provider: DnsProvider,
    /// The DNS servers that are asked for the zone and its nameservers. If empty, the system's resolvers are asked.
    pub resolvers: Vec<SocketAddr>,
}

impl DnsChallenge {
    /// A challenge with these fields.
    #[must_use]
    pub fn new(provider: DnsProvider, resolvers: Vec<SocketAddr>) -> DnsChallenge {
        DnsChallenge { provider, resolvers }
    }
}

/// A way to change a zone, with its credentials. Debug output omits them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DnsProvider {
    /// Cloudflare's API, with this token.
    Cloudflare(String),
    /// Dynamic updates (RFC 2136), signed with TSIG (RFC 8945).
    Rfc2136 {
        /// The name or IP address of the primary server.
        host: String,
        /// The server's TCP port.
        port: u16,
        /// The name of the key.
        key_name: String,
        /// The key's algorithm, such as `hmac-sha256`.
        algorithm: String,
        /// The key, decoded.
        key: Vec<u8>,
    },
    /// The program that the controller's command line names. It is given these entries of a Secret.
    Program(BTreeMap<String, String>),
}

impl fmt::Debug for DnsProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DnsProvider").finish_non_exhaustive()
    }
}

/// The state of an automatic certificate. The default means that the first order is in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeState {
    /// The latest certificate.
    pub certificate: Option<KeyedChain>,
    /// The certificate of a pending TLS-ALPN-01 challenge.
    pub challenge_certificate: Option<KeyedChain>,
    /// Why the last order failed, in one line.
    pub error: Option<Arc<str>>,
}

/// A private key and its certificate chain in one PEM text. Debug output omits it.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyedChain(pub Arc<str>);

impl fmt::Debug for KeyedChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyedChain").finish_non_exhaustive()
    }
}

/// A pending HTTP-01 challenge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpChallenge {
    /// The Gateway whose HTTP listeners respond to the challenge.
    pub gateway: ObjectKey,
    /// The host that the CA sends its request to.
    pub hostname: Arc<str>,
    /// The last segment of the request's path, in the base64url alphabet.
    pub token: Arc<str>,
    /// The body of the response (RFC 8555 §8.1).
    pub key_authorization: Arc<str>,
}
