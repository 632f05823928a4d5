//! Requirements on a client certificate beyond a valid chain.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::StringMatch;
use crate::serial::is_default;

/// Additional checks of a client certificate. An empty list checks nothing.
///
/// Source: `ClientTrafficPolicy.spec.tls.clientValidation`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CertificateChecks {
    /// Conditions on names. One of the certificate's subject alternative names must match one of them.
    #[serde(skip_serializing_if = "is_default")]
    pub subject_alt_names: Vec<SanMatch>,
    /// SHA-256 hashes of DER certificates. The client's certificate must match one of these, or one of `spki_hashes`.
    #[serde(skip_serializing_if = "is_default")]
    pub certificate_hashes: Vec<[u8; 32]>,
    /// SHA-256 hashes of DER SubjectPublicKeyInfos.
    #[serde(skip_serializing_if = "is_default")]
    pub spki_hashes: Vec<[u8; 32]>,
    /// Certificate revocation lists, each as one PEM block. If there are any, each CA whose certificates are checked for
    /// revocation must have a list here.
    #[serde(skip_serializing_if = "is_default")]
    pub crls: Vec<Arc<str>>,
    /// Whether only the client's own certificate is checked for revocation, and not its intermediate CAs.
    #[serde(skip_serializing_if = "is_default")]
    pub crl_leaf_only: bool,
    /// Whether an expired certificate is accepted.
    #[serde(skip_serializing_if = "is_default")]
    pub allow_expired: bool,
}

/// A condition on subject alternative names of one type.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SanMatch {
    /// The type of name.
    pub kind: SanKind,
    /// The condition on the name's text.
    pub value: StringMatch,
}

/// A type of subject alternative name (RFC 5280 §4.2.1.6).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SanKind {
    /// dNSName.
    Dns,
    /// rfc822Name.
    Email,
    /// iPAddress.
    IpAddress,
    /// uniformResourceIdentifier.
    Uri,
    /// otherName, with this OID in dotted form.
    Other(Arc<str>),
}
