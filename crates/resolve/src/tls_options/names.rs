//! The names of options and of their values.

use portcullis_model::{Alpn, CipherSuite, Curve, Named, SignatureScheme, TlsVersion};

pub(super) const ALPN: &str = "alpn-protocols";
pub(super) const CIPHERS: &str = "ciphers";
pub(super) const CURVES: &str = "ecdhCurves";
pub(super) const MINIMUM: &str = "minimumVersion";
pub(super) const MAXIMUM: &str = "maximumVersion";
pub(super) const SIGNATURES: &str = "signatureAlgorithms";

/// Every option, without prefix.
pub(super) const OPTIONS: [&str; 6] = [ALPN, CIPHERS, CURVES, MINIMUM, MAXIMUM, SIGNATURES];

/// The options that apply to backend connections.
pub(super) const OPTIONS_FOR_BACKENDS: [&str; 5] = [CIPHERS, CURVES, MINIMUM, MAXIMUM, SIGNATURES];

/// A TLS version, including those that neither engine supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    V1_0,
    V1_1,
    V1_2,
    V1_3,
}

impl Version {
    /// The nearest supported version.
    pub(super) fn served(self) -> TlsVersion {
        if self == Version::V1_3 { TlsVersion::V1_3 } else { TlsVersion::V1_2 }
    }
}

pub(super) fn version(name: &str) -> Option<Version> {
    Some(match name {
        "TLSv1_0" => Version::V1_0,
        "TLSv1_1" => Version::V1_1,
        "TLSv1_2" => Version::V1_2,
        "TLSv1_3" => Version::V1_3,
        _ => return None,
    })
}

/// A type of option value that has valid names which neither engine supports.
pub(super) trait Known: Named {
    /// Valid names that neither engine supports.
    const UNSUPPORTED: &'static [&'static str];

    fn is_unsupported(name: &str) -> bool {
        Self::UNSUPPORTED.contains(&name)
    }
}

impl Known for Alpn {
    const UNSUPPORTED: &'static [&'static str] = &[];
}

impl Known for CipherSuite {
    const UNSUPPORTED: &'static [&'static str] = &[
        "ECDHE-ECDSA-AES128-SHA",
        "ECDHE-RSA-AES128-SHA",
        "AES128-GCM-SHA256",
        "AES128-SHA",
        "ECDHE-ECDSA-AES256-SHA",
        "ECDHE-RSA-AES256-SHA",
        "AES256-GCM-SHA384",
        "AES256-SHA",
    ];
}

impl Known for Curve {
    const UNSUPPORTED: &'static [&'static str] = &["P-521"];
}

impl Known for SignatureScheme {
    const UNSUPPORTED: &'static [&'static str] = &["ecdsa_secp521r1_sha512", "ecdsa_sha1", "rsa_pkcs1_sha1"];
}
