//! Decides when the coming expiry of a served certificate deserves a warning.
//!
//! The `check` command, the dashboard and the log all use these rules, so that they warn at the same time.

use portcullis_api::Kind;
use portcullis_model::{Certificate, Origin};

/// The code of the warning about a certificate that expires soon.
pub const CERTIFICATE_EXPIRES_SOON_CODE: &str = "PC0711";

/// The longest time before expiry at which to warn, in seconds: 14 days. ACME clients renew a 90-day certificate 30 days
/// before it expires. So if only 14 days are left, renewal has failed.
pub const EXPIRY_WARNING_SECONDS: i64 = 14 * 24 * 60 * 60;

/// Whether Portcullis obtained a certificate itself, by ACME, rather than reading it from a Secret.
///
/// Such a certificate gets no warning before it expires. It may be short-lived by design, and a failure to renew it is
/// reported separately.
#[must_use]
pub fn is_automatic(certificate_origin: &Origin) -> bool {
    *certificate_origin.kind != *Kind::Secret.as_str()
}

/// How long before its expiry a certificate gets a warning, in seconds. Zero for an automatic certificate.
///
/// With a fixed period of 14 days, a short-lived certificate would have a warning for most of its life. So the period is at
/// most a quarter of the lifetime. Issuers renew when a third is left, so by then the renewal is overdue.
#[must_use]
pub fn warning_period(certificate: &Certificate) -> i64 {
    if is_automatic(certificate.origin()) {
        0
    } else {
        EXPIRY_WARNING_SECONDS.min(certificate.lifetime() / 4)
    }
}
