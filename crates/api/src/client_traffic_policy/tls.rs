//! The TLS settings of listeners, including client certificate validation (mTLS).
//!
//! In `object!`, `as "name"` gives a field's name in YAML, `[...]` its validation or role, and `= ...` its default.
//! `= RequiredField` is not a default: it makes a list required. `rules` are the CRD's CEL rules, and `patterns` yields
//! the object's regular expressions.

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend::{TlsFingerprint, TlsVersion},
    cel::client_traffic as rules,
    envoy_proxy::telemetry::metrics::{NoSettings, StringMatch, StringMatchType},
    references::SecretObjectRef,
    schema::{RequiredField, object, open_enum},
};

object! {
    /// The TLS settings of listeners.
    #[derive(Eq)]
    pub struct ClientTls {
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
        /// Protocols to accept by ALPN; an empty list turns ALPN off.
        pub alpn_protocols as "alpnProtocols": Option<Vec<Arc<str>>>,
        /// The TLS fingerprints to compute.
        pub fingerprints: Vec<TlsFingerprint>,
        /// Client certificate validation.
        pub client_validation as "clientValidation": Option<ClientCertificateValidation> [.security_setting()],
        /// Session settings.
        pub session: Option<TlsSession>,
    }
    rules rules::CLIENT_TLS
}

object! {
    /// Client certificate validation.
    #[derive(Eq)]
    pub struct ClientCertificateValidation {
        /// Whether a certificate is required and verified; `RequireAndVerify` if absent.
        pub mode: Option<ClientCertificateMode>,
        /// Whether clients without a certificate are accepted. Deprecated in favour of `mode`.
        pub optional: Option<bool>,
        /// The ConfigMaps, Secrets or ClusterTrustBundles with the CA certificates.
        pub ca_certificate_refs as "caCertificateRefs": Vec<SecretObjectRef> [.max_items(8)],
        /// Whether expired certificates are accepted.
        pub allow_expired_certificate as "allowExpiredCertificate": Option<bool>,
        /// The accepted public keys, as SHA-256 hashes in Base64.
        pub spki_hashes as "spkiHashes": Vec<Arc<str>>,
        /// The accepted certificates, as SHA-256 hashes in hexadecimal.
        pub certificate_hashes as "certificateHashes": Vec<Arc<str>>,
        /// The accepted subject alternative names, of which one must match.
        pub subject_alt_names as "subjectAltNames": Option<SubjectAltNames>,
        /// Certificate revocation lists.
        pub crl: Option<RevocationLists>,
    }
    rules &[&rules::EXPIRY_NEEDS_VERIFICATION, &rules::NAMES_NEED_CERTIFICATE]
}

open_enum! {
    /// Whether a client certificate is required and verified.
    pub enum ClientCertificateMode {
        /// Neither required nor verified.
        Request = "Request",
        /// Required but not verified.
        RequireAny = "RequireAny",
        /// Verified but not required.
        VerifyIfGiven = "VerifyIfGiven",
        /// Required and verified.
        RequireAndVerify = "RequireAndVerify",
    }
}

object! {
    /// Conditions on subject alternative names, by their type.
    #[derive(Eq)]
    pub struct SubjectAltNames {
        /// DNS names.
        pub dns_names as "dnsNames": Vec<StringMatch>,
        /// Email addresses.
        pub email_addresses as "emailAddresses": Vec<StringMatch>,
        /// IP addresses.
        pub ip_addresses as "ipAddresses": Vec<StringMatch>,
        /// URIs.
        pub uris: Vec<StringMatch>,
        /// Names of other types.
        pub other_names as "otherNames": Vec<OtherNameMatch>,
    }
}

object! {
    /// A condition on a subject alternative name of type `otherName`.
    #[derive(Eq)]
    pub struct OtherNameMatch {
        /// The object identifier of the name's type.
        pub oid: Arc<str>,
        /// How the name is compared.
        pub match_type as "type": Option<StringMatchType> = json!("Exact"),
        /// The string, prefix, suffix or regular expression.
        pub value: Arc<str> [.lengths(1, 1024)],
    }
    patterns |this| (this.match_type == Some(StringMatchType::RegularExpression)).then_some(&*this.value);
}

object! {
    /// Certificate revocation lists.
    #[derive(Eq)]
    pub struct RevocationLists {
        /// The ConfigMaps or Secrets that hold the lists, under `ca.crl`.
        pub refs: Vec<SecretObjectRef> [.items(1, 8)] = RequiredField,
        /// Whether only the client's own certificate is checked, not its chain.
        pub only_verify_leaf_certificate as "onlyVerifyLeafCertificate": Option<bool>,
    }
}

object! {
    /// TLS session settings.
    #[derive(Eq)]
    pub struct TlsSession {
        /// The enabled kinds of session resumption.
        pub resumption: Option<SessionResumption>,
    }
}

object! {
    /// The enabled kinds of session resumption.
    #[derive(Eq)]
    pub struct SessionResumption {
        /// By session tickets.
        pub stateless: Option<NoSettings>,
        /// By session IDs.
        pub stateful: Option<NoSettings>,
    }
}
