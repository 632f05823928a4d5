//! The names of the TLS options, without their prefix, and of their values.

use portcullis_model::{Alpn, CipherSuite, Curve, NamedTlsValue, SignatureScheme, TlsVersion};

pub(super) const ALPN: &str = "alpn-protocols";
pub(super) const CIPHERS: &str = "ciphers";
pub(super) const CURVES: &str = "ecdhCurves";
pub(super) const MINIMUM: &str = "minimumVersion";
pub(super) const MAXIMUM: &str = "maximumVersion";
pub(super) const SIGNATURES: &str = "signatureAlgorithms";
pub(super) const ACME_DIRECTORY: &str = "acmeDirectory";
pub(super) const ACME_EMAIL: &str = "acmeEmail";
pub(super) const ACME_CHALLENGE: &str = "acmeChallenge";
pub(super) const ACME_CA_BUNDLE: &str = "acmeCABundle";
pub(super) const ACME_EXTERNAL_ACCOUNT: &str = "acmeExternalAccount";
pub(super) const ACME_DNS_PROVIDER: &str = "acmeDNSProvider";
pub(super) const ACME_DNS_SECRET: &str = "acmeDNSSecret";
pub(super) const ACME_DNS_RESOLVERS: &str = "acmeDNSResolvers";
pub(super) const ACME_WILDCARD: &str = "acmeWildcard";

/// Every option, without prefix.
pub(super) const OPTIONS: [&str; 15] = [
    ALPN,
    CIPHERS,
    CURVES,
    MINIMUM,
    MAXIMUM,
    SIGNATURES,
    ACME_DIRECTORY,
    ACME_EMAIL,
    ACME_CHALLENGE,
    ACME_CA_BUNDLE,
    ACME_EXTERNAL_ACCOUNT,
    ACME_DNS_PROVIDER,
    ACME_DNS_SECRET,
    ACME_DNS_RESOLVERS,
    ACME_WILDCARD,
];

/// The options that apply to backend connections.
pub(super) const OPTIONS_FOR_BACKENDS: [&str; 5] = [CIPHERS, CURVES, MINIMUM, MAXIMUM, SIGNATURES];

pub(super) fn version(name: &str) -> Option<TlsVersion> {
    Some(match name {
        "TLSv1_0" => TlsVersion::V1_0,
        "TLSv1_1" => TlsVersion::V1_1,
        "TLSv1_2" => TlsVersion::V1_2,
        "TLSv1_3" => TlsVersion::V1_3,
        _ => return None,
    })
}

/// A type of option value that may have valid names which neither engine supports.
pub(super) trait OptionValue: NamedTlsValue {
    /// Valid names that neither engine supports.
    const UNSUPPORTED: &'static [&'static str] = &[];

    fn is_unsupported(name: &str) -> bool {
        Self::UNSUPPORTED.contains(&name)
    }
}

impl OptionValue for Alpn {}

impl OptionValue for CipherSuite {}

impl OptionValue for Curve {}

impl OptionValue for SignatureScheme {
    const UNSUPPORTED: &'static [&'static str] = &["ecdsa_sha1", "rsa_pkcs1_sha1"];
}
