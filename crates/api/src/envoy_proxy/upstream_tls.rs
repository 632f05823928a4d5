//! Upstream TLS settings.

use std::sync::Arc;

use crate::{
    backend::{TlsFingerprint, TlsVersion},
    cel::envoy_proxies as rules,
    references::SecretObjectRef,
    schema::object,
};

object! {
    /// The TLS settings for backends that a BackendTLSPolicy or Backend configures for TLS.
    #[derive(Eq)]
    pub struct UpstreamTls {
        /// The client certificate.
        pub client_certificate_ref as "clientCertificateRef": Option<SecretObjectRef>,
        /// The minimum TLS version.
        pub min_version as "minVersion": Option<TlsVersion> [.security_setting()],
        /// The maximum TLS version.
        pub max_version as "maxVersion": Option<TlsVersion>,
        /// Cipher suites, by OpenSSL's names, for TLS 1.2 and below.
        pub ciphers: Vec<Arc<str>>,
        /// Key exchange groups.
        pub ecdh_curves as "ecdhCurves": Vec<Arc<str>>,
        /// Signature algorithms.
        pub signature_algorithms as "signatureAlgorithms": Vec<Arc<str>>,
        /// Protocols to offer by ALPN; an empty list turns ALPN off.
        pub alpn_protocols as "alpnProtocols": Option<Vec<Arc<str>>>,
        /// The TLS fingerprints to compute.
        pub fingerprints: Vec<TlsFingerprint>,
    }
    rules rules::BACKEND_TLS
}
