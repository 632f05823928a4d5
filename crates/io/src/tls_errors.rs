//! TLS errors in words. For most of its errors, rustls prints the names of its Rust types.

use std::error::Error;
use std::fmt::Debug;
use std::io;

use jiff::Timestamp;
use rustls::CertificateError;
use rustls::pki_types::UnixTime;

/// The maximum number of a certificate's names that a message lists.
const MAX_NAMES: usize = 3;

/// The message of an error. If the error is a TLS error, or an I/O error around one, the message is in plain words.
#[doc(hidden)]
#[must_use]
pub fn error_text(error: &(dyn Error + 'static)) -> String {
    if let Some(tls_error) = error.downcast_ref::<rustls::Error>() {
        return tls_error_text(tls_error);
    }
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => error_text(inner),
        None => error.to_string(),
    }
}

fn tls_error_text(error: &rustls::Error) -> String {
    use rustls::Error::*;
    match error {
        InvalidCertificate(problem) => format!("invalid peer certificate: {}", certificate_problem(problem)),
        InvalidMessage(_) => "the peer sent something other than TLS".to_owned(),
        InappropriateMessage { .. } | InappropriateHandshakeMessage { .. } => {
            "the peer sent a TLS message out of order".to_owned()
        }
        AlertReceived(alert) => format!("received fatal alert: {}", variant_in_words(alert)),
        PeerIncompatible(why) => {
            format!("the peer's TLS settings are incompatible: {}", variant_in_words(why))
        }
        PeerMisbehaved(why) => format!("the peer violates TLS: {}", variant_in_words(why)),
        InvalidCertRevocationList(why) => format!("invalid revocation list: {}", variant_in_words(why)),
        InconsistentKeys(_) => "the private key does not belong to the certificate".to_owned(),
        other => other.to_string(),
    }
}

/// What is wrong with a certificate, as the words that follow "invalid peer certificate:".
fn certificate_problem(problem: &CertificateError) -> String {
    use CertificateError::*;
    match problem {
        UnknownIssuer => "no trusted CA has issued it".to_owned(),
        BadSignature => "its signature is not that of the trusted CA".to_owned(),
        ExpiredContext { not_after, .. } => format!("certificate expired at {}", date(*not_after)),
        NotValidYetContext { not_before, .. } => format!("it is not valid before {}", date(*not_before)),
        ExpiredRevocationListContext { next_update, .. } => {
            format!("the revocation list expired at {}", date(*next_update))
        }
        NotValidForNameContext { expected, presented } => {
            format!("it is not valid for {}, {}", expected.to_str(), valid_names_clause(presented))
        }
        InvalidPurpose | InvalidPurposeContext { .. } => "its extended key usage forbids this use".to_owned(),
        Other(other) => match other.0.downcast_ref::<webpki::Error>() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "it is marked as a CA, as self-signed certificates often are".to_owned()
            }
            Some(other) => variant_in_words(other),
            None => other.to_string(),
        },
        other => variant_in_words(other),
    }
}

/// The end of the message about a name mismatch, which lists the names that the certificate is valid for. rustls has
/// them only in a form such as `DnsName("example.com")` or `IpAddress(192.0.2.1)`.
fn valid_names_clause(presented: &[String]) -> String {
    let names: Vec<&str> = presented.iter().filter_map(|name| bare_name(name)).collect();
    if names.is_empty() {
        return "and has no subject alternative name".to_owned();
    }

    let listed = names.iter().take(MAX_NAMES).copied().collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MAX_NAMES) {
        0 => format!("only for {listed}"),
        more => format!("only for {listed} and {more} more"),
    }
}

/// The name within `DnsName("example.com")` or `IpAddress(192.0.2.1)`.
fn bare_name(presented: &str) -> Option<&str> {
    let (_kind, rest) = presented.split_once('(')?;
    Some(rest.strip_suffix(')')?.trim_matches('"'))
}

fn date(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX).strftime("%F %T UTC").to_string()
}

/// Spells a variant's name as words, such as `HandshakeFailure` as `handshake failure`. The enums of rustls have
/// hundreds of rare variants, whose names say enough.
fn variant_in_words(variant: &impl Debug) -> String {
    let mut words = String::new();
    let mut follows_lower_case = false;
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && follows_lower_case {
            words.push(' ');
        }
        follows_lower_case = !letter.is_ascii_uppercase();
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use rustls::{AlertDescription, InvalidMessage, OtherError};

    use super::*;

    #[test]
    fn a_tls_error_is_in_words_however_deep_io_errors_wrap_it() {
        let other = |error| CertificateError::Other(OtherError(Arc::new(error))).into();
        let wrong_name = CertificateError::NotValidForNameContext {
            expected: "a.test".try_into().unwrap(),
            presented: vec![r#"DnsName("b.test")"#.to_owned(), "IpAddress(::1)".to_owned()],
        };
        let day = UnixTime::since_unix_epoch(Duration::from_hours(24));
        let cases: [(rustls::Error, &str); 7] = [
            (CertificateError::UnknownIssuer.into(), "no trusted CA has issued it"),
            (
                other(webpki::Error::CaUsedAsEndEntity),
                "it is marked as a CA, as self-signed certificates often are",
            ),
            (other(webpki::Error::UnsupportedCertVersion), "unsupported cert version"),
            (wrong_name.into(), "it is not valid for a.test, only for b.test, ::1"),
            (
                CertificateError::ExpiredContext { time: day, not_after: day }.into(),
                "certificate expired at 1970-01-02 00:00:00 UTC",
            ),
            (InvalidMessage::InvalidContentType.into(), "the peer sent something other than TLS"),
            (rustls::Error::AlertReceived(AlertDescription::UnknownCA), "received fatal alert: unknown ca"),
        ];
        for (error, expected) in cases {
            let text = error_text(&io::Error::other(io::Error::other(error)));
            assert_eq!(text.trim_start_matches("invalid peer certificate: "), expected);
        }
    }
}
