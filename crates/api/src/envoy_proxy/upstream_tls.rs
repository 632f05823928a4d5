//! TLS towards backends that have TLS.

use std::sync::Arc;

use crate::{
    backend::{TlsFingerprint, TlsVersion},
    cel::envoy_proxies as rules,
    references::SecretObjectRef,
    schema::object,
};

object! {
    /// What proxies offer to and show backends that a BackendTLSPolicy or a Backend says have TLS.
    #[derive(Eq)]
    pub struct UpstreamTls {
        /// The certificate to show.
        pub client_certificate_ref as "clientCertificateRef": Option<SecretObjectRef>,
        /// The lowest version of TLS.
        pub min_version as "minVersion": Option<TlsVersion>,
        /// The highest version of TLS.
        pub max_version as "maxVersion": Option<TlsVersion>,
        /// Cipher suites, by OpenSSL's names, for TLS 1.2 and below.
        pub ciphers: Vec<Arc<str>>,
        /// Key exchange groups.
        pub ecdh_curves as "ecdhCurves": Vec<Arc<str>>,
        /// Signature algorithms.
        pub signature_algorithms as "signatureAlgorithms": Vec<Arc<str>>,
        /// Protocols to offer by ALPN; an empty list turns ALPN off.
        pub alpn_protocols as "alpnProtocols": Option<Vec<Arc<str>>>,
        /// Fingerprints of the handshake to compute.
        pub fingerprints: Vec<TlsFingerprint>,
    }
    rules rules::BACKEND_TLS
}
