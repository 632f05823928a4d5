//! Chooses the certificate for a handshake among those of a listener, by the client's server name and signature schemes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portcullis_model::{
    Certificate, HostPattern, HostTls, Hostname, SignatureScheme as ModelScheme, TlsServer,
};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};

/// The certificates of a listener.
pub(super) struct Certificates {
    /// The listener's own certificates, in the order of its `certificateRefs`.
    listener_certificates: Vec<Candidate>,
    /// The per-host TLS settings that come from Ingress resources. There may be very many, so their certificates are not
    /// converted to `Candidate`s ahead of time: adding one host would then convert all of them again. Each handshake
    /// converts the one certificate that it needs.
    by_host: Arc<BTreeMap<HostPattern, HostTls>>,
    /// The signature schemes that the listener allows, in its order of preference.
    schemes: Arc<[SignatureScheme]>,
}

/// A certificate, and its key as rustls uses it.
struct Candidate {
    certificate: Arc<Certificate>,
    key: Arc<CertifiedKey>,
}

impl Certificates {
    pub(super) fn new(server: &TlsServer) -> Certificates {
        let schemes: Arc<[SignatureScheme]> =
            server.options.signature_schemes.iter().map(|scheme| scheme_of(*scheme)).collect();
        let to_candidate = |certificate: &Arc<Certificate>| Candidate {
            certificate: Arc::clone(certificate),
            key: with_restricted_key(certificate, &schemes),
        };
        let listener_certificates = server.certificates.iter().map(to_candidate).collect();
        Certificates { listener_certificates, by_host: Arc::clone(&server.by_host), schemes }
    }
}

/// The per-host TLS settings whose host pattern matches a server name, the most specific first.
pub(super) fn settings_of_host<'m>(
    by_host: &'m BTreeMap<HostPattern, HostTls>,
    name: &str,
) -> Vec<&'m HostTls> {
    if by_host.is_empty() {
        return Vec::new();
    }
    let Some(hostname) = Hostname::new(name) else { return Vec::new() };
    HostPattern::Exact(hostname).covering().filter_map(|pattern| by_host.get(&pattern)).collect()
}

/// A certificate for rustls, with a key that signs only with `schemes`.
fn with_restricted_key(certificate: &Certificate, schemes: &Arc<[SignatureScheme]>) -> Arc<CertifiedKey> {
    let certified = certificate.certified_key();
    let key = RestrictedKey { key: Arc::clone(&certified.key), schemes: Arc::clone(schemes) };
    let mut key = CertifiedKey::new(certified.cert.clone(), Arc::new(key));
    key.ocsp.clone_from(&certified.ocsp);
    Arc::new(key)
}

impl ResolvesServerCert for Certificates {
    /// Prefers the certificate that an Ingress has for the host. Otherwise it considers the listener's certificates whose
    /// signature the client can verify, and takes the one whose name matches the host most closely. If the client can
    /// verify none of them, it takes the listener's first certificate.
    ///
    /// Source: `Listener.tls` field documentation, "the longest matching SNI out of all available certificates".
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let host = hello.server_name().unwrap_or_default();
        let host_settings = settings_of_host(&self.by_host, host);
        if let Some(certificate) = host_settings.iter().find_map(|settings| settings.certificate.as_ref()) {
            return Some(with_restricted_key(certificate, &self.schemes));
        }

        let offered = hello.signature_schemes();
        let verifiable = self
            .listener_certificates
            .iter()
            .filter(|candidate| candidate.key.key.choose_scheme(offered).is_some());
        // A higher rank is a closer match. Among equal matches the first must win. `max_by_key` would return the last, so we
        // take the minimum of the reversed rank.
        let closest = verifiable.min_by_key(|candidate| Reverse(candidate.certificate.rank_for(host)));
        let chosen = closest.or_else(|| self.listener_certificates.first())?;
        Some(Arc::clone(&chosen.key))
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} certificates", self.listener_certificates.len() + self.by_host.len())
    }
}

/// A key that signs only with the listener's schemes, and prefers them in the listener's order. rustls has no setting for
/// that, so we wrap the key.
struct RestrictedKey {
    key: Arc<dyn SigningKey>,
    schemes: Arc<[SignatureScheme]>,
}

impl SigningKey for RestrictedKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let common = self.schemes.iter().filter(|scheme| offered.contains(scheme));
        common.copied().find_map(|scheme| self.key.choose_scheme(&[scheme]))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.key.algorithm()
    }
}

impl fmt::Debug for RestrictedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a signing key")
    }
}

/// The rustls equivalent of a scheme.
pub(crate) fn scheme_of(scheme: ModelScheme) -> SignatureScheme {
    use ModelScheme as From;
    use SignatureScheme as To;
    match scheme {
        From::EcdsaSecp256r1Sha256 => To::ECDSA_NISTP256_SHA256,
        From::EcdsaSecp384r1Sha384 => To::ECDSA_NISTP384_SHA384,
        From::EcdsaSecp521r1Sha512 => To::ECDSA_NISTP521_SHA512,
        From::RsaPssRsaeSha256 => To::RSA_PSS_SHA256,
        From::RsaPssRsaeSha384 => To::RSA_PSS_SHA384,
        From::RsaPssRsaeSha512 => To::RSA_PSS_SHA512,
        From::RsaPkcs1Sha256 => To::RSA_PKCS1_SHA256,
        From::RsaPkcs1Sha384 => To::RSA_PKCS1_SHA384,
        From::RsaPkcs1Sha512 => To::RSA_PKCS1_SHA512,
        From::Ed25519 => To::ED25519,
    }
}
