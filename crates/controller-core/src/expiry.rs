//! When a served certificate's expiry is a problem. `check`, the dashboard and the log agree on it.

use portcullis_api::Kind;
use portcullis_model::{Certificate, Origin};

/// The code of the warning about a certificate that expires soon.
pub const CERTIFICATE_EXPIRES_SOON_CODE: &str = "PC0711";

/// How long before expiry to warn, in seconds: 14 days. ACME clients renew 30 days before, so by then renewal has
/// failed.
pub const EXPIRY_WARNING_SECONDS: i64 = 14 * 24 * 60 * 60;

/// Whether a certificate was obtained by ACME rather than from a Secret. Such a certificate gets no early warning: it
/// may be short-lived, and a failed renewal is reported.
#[must_use]
pub fn is_automatic(certificate: &Origin) -> bool {
    *certificate.kind != *Kind::Secret.as_str()
}

/// How long before its expiry a certificate gets a warning, in seconds. A short-lived one gets it in the last quarter of its
/// lifetime, since issuers renew when a third is left.
#[must_use]
pub fn warning_period(certificate: &Certificate) -> i64 {
    if is_automatic(certificate.origin()) {
        0
    } else {
        EXPIRY_WARNING_SECONDS.min(certificate.lifetime() / 4)
    }
}
