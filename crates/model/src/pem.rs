//! Lenient parsing of hand-assembled PEM (RFC 7468 §2, "lax" parsing).
//!
//! Tolerated: a byte order mark, blocks joined without a newline, indentation, CRLF, newlines that became spaces or `\n`,
//! text between blocks. A block that is commented out with `#` is skipped. A damaged block is an error and is never
//! skipped: a chain without its intermediate fails only at some clients.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
/// `-----BEGIN` in Base64.
const BEGIN_IN_BASE64: &[u8] = b"LS0tLS1CRUdJT";
const CERTIFICATE: &str = "CERTIFICATE";

/// What a Secret or ConfigMap entry holds instead of the expected PEM. No message contains key material.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// PEM in Base64.
    #[error("it is Base64-encoded once too often")]
    EncodedTwice,
    /// Binary DER or PKCS #12.
    #[error("it is binary (DER or PKCS #12); convert it to PEM")]
    Binary,
    /// Text in UTF-16.
    #[error("it is UTF-16; save it as UTF-8")]
    Utf16,
    /// A private key where a certificate is expected.
    #[error("it is a private key")]
    PrivateKey,
    /// A certificate where a private key is expected.
    #[error("it is a certificate")]
    Certificate,
    /// A certificate signing request.
    #[error("it is a certificate signing request")]
    SigningRequest,
    /// PKCS #7, or OpenSSL's `TRUSTED CERTIFICATE`.
    #[error("it is PKCS #7 or a TRUSTED CERTIFICATE; convert it to CERTIFICATE blocks")]
    OtherContainer,
    /// A private key that needs a passphrase.
    #[error("it is encrypted; remove the passphrase with `openssl pkey`")]
    Encrypted,
}

/// One block; `body` is `None` if its BEGIN or END line is damaged or missing.
struct Block<'a> {
    label: &'a str,
    body: Option<&'a str>,
}

/// The certificates in order; an error is the index of the first that is damaged.
pub(crate) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, usize> {
    let text = cleaned_text(pem);
    let is_certificate = |block: &Block<'_>| matches!(block.label, CERTIFICATE | "X509 CERTIFICATE");
    let found = blocks(&text).into_iter().filter(is_certificate).enumerate();
    found.map(|(index, block)| block.body.and_then(|body| decode(CERTIFICATE, body)).ok_or(index)).collect()
}

/// The first private key that is not encrypted: `Some(None)` if it is damaged.
pub(crate) fn private_key(pem: &[u8]) -> Option<Option<PrivateKeyDer<'static>>> {
    let text = cleaned_text(pem);
    let is_key = |block: &Block<'_>| {
        matches!(block.label, "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY") && !is_encrypted(block)
    };
    let block = blocks(&text).into_iter().find(is_key)?;
    Some(block.body.and_then(|body| decode(block.label, body)))
}

/// What an entry contains instead of the expected block, if that can be determined.
pub(crate) fn diagnose(pem: &[u8]) -> Option<PemError> {
    match pem {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => return Some(PemError::Utf16),
        [0x30, 0x81 | 0x82, ..] | [0x30, _, 0x02, 0x01, ..] => return Some(PemError::Binary),
        _ if pem.trim_ascii_start().starts_with(BEGIN_IN_BASE64) => return Some(PemError::EncodedTwice),
        _ => {}
    }
    blocks(&cleaned_text(pem)).iter().find_map(|block| match block.label {
        _ if is_encrypted(block) => Some(PemError::Encrypted),
        "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => Some(PemError::PrivateKey),
        CERTIFICATE => Some(PemError::Certificate),
        "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => Some(PemError::SigningRequest),
        "PKCS7" | "TRUSTED CERTIFICATE" => Some(PemError::OtherContainer),
        _ => None,
    })
}

/// PKCS #8 marks encryption in the label, OpenSSL's traditional format in a header (RFC 1421 §4.6.1.1).
fn is_encrypted(block: &Block<'_>) -> bool {
    block.label == "ENCRYPTED PRIVATE KEY" || block.body.is_some_and(|body| body.contains("4,ENCRYPTED"))
}

/// The text without byte order marks, escaped line ends and comment lines.
fn cleaned_text(pem: &[u8]) -> String {
    let text = String::from_utf8_lossy(pem).replace('\u{feff}', "").replace("\\n", "\n").replace("\\r", "\n");
    let lines = text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#'));
    lines.collect::<Vec<_>>().join("\n")
}

fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut blocks = Vec::new();
    let mut parts = text.split(BEGIN);
    let mut between = parts.next().unwrap_or_default();
    for part in parts {
        blocks.extend(blocks_without_begin(between));
        // Other text before BEGIN may be meant to disable the block, so such a CA must not be trusted.
        let before = between.rsplit('\n').next().unwrap_or_default();
        let starts_line = before.chars().all(|c| c.is_whitespace() || matches!(c, '"' | '\''));
        let (label, rest) = split_label(part);
        let (body, after) = rest.split_once(&format!("{END}{label}{DASHES}")).unzip();
        blocks.push(Block { label, body: body.filter(|_| starts_line) });
        between = after.unwrap_or_default();
    }
    blocks.extend(blocks_without_begin(between));
    blocks
}

/// Blocks of which only the END line is left.
fn blocks_without_begin(text: &str) -> impl Iterator<Item = Block<'_>> {
    text.split(END).skip(1).map(|part| Block { label: split_label(part).0, body: None })
}

/// The label that a text starts with, and what follows its dashes.
fn split_label(text: &str) -> (&str, &str) {
    let (label, rest) = text.split_at(text.find(['-', '\n']).unwrap_or(text.len()));
    (label, rest.trim_start_matches('-'))
}

fn decode<T: PemObject>(label: &str, body: &str) -> Option<T> {
    let base64: String = body.split_whitespace().collect();
    T::from_pem_slice(format!("{BEGIN}{label}{DASHES}\n{base64}\n{END}{label}{DASHES}\n").as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN CERTIFICATE-----\nAQID\nBAUG\n-----END CERTIFICATE-----\n";
    const TWO: &str = "-----BEGIN CERTIFICATE-----\nBwgJ\n-----END CERTIFICATE-----\n";

    fn read(pem: &str) -> Result<Vec<Vec<u8>>, usize> {
        certificates(pem.as_bytes()).map(|found| found.iter().map(|der| der.to_vec()).collect())
    }

    #[test]
    fn no_certificate_is_lost_however_they_are_pasted_together() {
        let both = format!("{ONE}{TWO}");
        for pem in [
            both.clone(),
            format!("{}{TWO}", ONE.trim_end()),
            format!("\u{feff}{both}"),
            format!("\u{feff}{}\u{feff}{TWO}", ONE.trim_end()),
            format!("subject=CN = a\n{ONE}\n# Issuer: b\n{TWO}trailing text"),
            format!("\"{}\"", both.replace('\n', "\\n")),
            both.replace('\n', "\r\n"),
            both.replace('\n', "\r"),
            both.replace('\n', " "),
            both.replace('\n', "\n    "),
            format!("{ONE}{}", TWO.replace("CERTIFICATE", "X509 CERTIFICATE")),
            format!("{}{both}", ONE.replace("CERTIFICATE", "PRIVATE KEY")),
        ] {
            assert_eq!(read(&pem), Ok(vec![vec![1, 2, 3, 4, 5, 6], vec![7, 8, 9]]), "{pem:?}");
        }
    }

    #[test]
    fn a_damaged_certificate_is_an_error_with_its_index() {
        for (pem, index) in [
            (format!("{ONE}{}", TWO.replace("-----END CERTIFICATE-----", "")), 1),
            (format!("{}{TWO}", ONE.replace("-----END CERTIFICATE-----", "")), 0),
            (format!("{ONE}{}", TWO.replace("-----BEGIN", "----BEGIN")), 1),
            (format!("{ONE}{}", TWO.replace("BwgJ", "Bw*J")), 1),
            (format!("{ONE}// {TWO}"), 1),
        ] {
            assert_eq!(read(&pem), Err(index), "{pem:?}");
        }
    }

    #[test]
    fn a_certificate_that_is_commented_out_is_not_read() {
        let commented: String = ONE.lines().map(|line| format!("# {line}\n")).collect();
        assert_eq!(read(&format!("{commented}{TWO}")), Ok(vec![vec![7, 8, 9]]));
        assert_eq!(read(&format!("#{ONE}{TWO}")), Err(0));
    }

    #[test]
    fn unexpected_content_is_identified() {
        let labelled = |label: &str| ONE.replace("CERTIFICATE", label).into_bytes();
        let traditional =
            ONE.replace("CERTIFICATE", "RSA PRIVATE KEY").replace("AQID", "Proc-Type: 4,ENCRYPTED\n");
        for (pem, expected) in [
            (b"LS0tLS1CRUdJTiBDRVJU".to_vec(), Some(PemError::EncodedTwice)),
            (vec![0x30, 0x82, 1, 0], Some(PemError::Binary)),
            (vec![0xff, 0xfe, b'-', 0], Some(PemError::Utf16)),
            (labelled("EC PRIVATE KEY"), Some(PemError::PrivateKey)),
            (labelled("CERTIFICATE"), Some(PemError::Certificate)),
            (labelled("CERTIFICATE REQUEST"), Some(PemError::SigningRequest)),
            (labelled("PKCS7"), Some(PemError::OtherContainer)),
            (labelled("ENCRYPTED PRIVATE KEY"), Some(PemError::Encrypted)),
            (traditional.into_bytes(), Some(PemError::Encrypted)),
            (b"nothing".to_vec(), None),
        ] {
            assert_eq!(diagnose(&pem), expected, "{pem:?}");
        }
    }
}
