//! Lenient parsing of PEM (RFC 7468 §2, "lax" parsing). People often assemble the PEM in a Secret by hand, and a strict
//! parser would reject it for harmless mistakes. A *block* is the text from a `BEGIN` line to its `END` line.
//!
//! These mistakes are tolerated: a byte order mark, blocks joined without a newline, indentation, CRLF, newlines that
//! became spaces or `\n`, and text between blocks. A block that is commented out with `#` is skipped.
//!
//! A damaged block is an error, and is never skipped. Skipping it could drop an intermediate certificate from a chain.
//! That would break only some clients, and so would be hard to notice.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
/// `-----BEGIN` in Base64.
const BEGIN_IN_BASE64: &[u8] = b"LS0tLS1CRUdJT";
const CERTIFICATE: &str = "CERTIFICATE";
/// The labels of the unencrypted forms of a private key: PKCS #8, PKCS #1 and SEC 1.
const PRIVATE_KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];

/// What a Secret or ConfigMap entry holds instead of the expected PEM. No message contains key material. In each
/// message, "it" is the entry, as in "tls.crt holds no PEM certificate: it is a private key".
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

/// Why a PEM text yields no private key.
pub(crate) enum KeyError {
    /// No block holds an unencrypted private key.
    Missing,
    /// The first such block cannot be decoded.
    Damaged,
}

/// One block of a PEM text.
struct Block<'a> {
    /// What follows `BEGIN`, such as `CERTIFICATE`.
    label: &'a str,
    /// The text between the BEGIN and END lines. `None` if either line is damaged or missing.
    body: Option<&'a str>,
}

/// Decodes the certificates, in order. The error is the index of the first certificate that is damaged.
pub(crate) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, usize> {
    let text = cleaned_text(pem);
    let mut certificates = Vec::new();
    for block in blocks(&text) {
        if !matches!(block.label, CERTIFICATE | "X509 CERTIFICATE") {
            continue;
        }
        match block.body.and_then(|body| decode(CERTIFICATE, body)) {
            Some(certificate) => certificates.push(certificate),
            None => return Err(certificates.len()),
        }
    }
    Ok(certificates)
}

/// Decodes the first private key that is not encrypted.
pub(crate) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, KeyError> {
    let text = cleaned_text(pem);
    let block = blocks(&text)
        .into_iter()
        .find(|block| PRIVATE_KEY_LABELS.contains(&block.label) && !is_encrypted(block))
        .ok_or(KeyError::Missing)?;

    let body = block.body.ok_or(KeyError::Damaged)?;
    decode(block.label, body).ok_or(KeyError::Damaged)
}

/// Finds out what an entry holds instead of the expected block, for an error message. `None` if that is unknown.
pub(crate) fn diagnose(pem: &[u8]) -> Option<PemError> {
    match pem {
        // The byte order marks of UTF-16.
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some(PemError::Utf16),
        // DER starts with a sequence (0x30). Either its length takes further bytes (0x81, 0x82), as in a certificate, or
        // it is short and starts with a one-byte integer (0x02, 0x01), which is the version number of a key.
        [0x30, 0x81 | 0x82, ..] | [0x30, _, 0x02, 0x01, ..] => Some(PemError::Binary),
        _ if pem.trim_ascii_start().starts_with(BEGIN_IN_BASE64) => Some(PemError::EncodedTwice),
        _ => blocks(&cleaned_text(pem)).iter().find_map(diagnose_block),
    }
}

/// What a block holds. `None` if its label is unknown.
fn diagnose_block(block: &Block<'_>) -> Option<PemError> {
    if is_encrypted(block) {
        return Some(PemError::Encrypted);
    }
    match block.label {
        label if PRIVATE_KEY_LABELS.contains(&label) => Some(PemError::PrivateKey),
        CERTIFICATE => Some(PemError::Certificate),
        "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => Some(PemError::SigningRequest),
        "PKCS7" | "TRUSTED CERTIFICATE" => Some(PemError::OtherContainer),
        _ => None,
    }
}

/// Whether a block is an encrypted key. PKCS #8 says so in the label, and OpenSSL's traditional format in a header
/// (RFC 1421 §4.6.1.1).
fn is_encrypted(block: &Block<'_>) -> bool {
    block.label == "ENCRYPTED PRIVATE KEY" || block.body.is_some_and(|body| body.contains("4,ENCRYPTED"))
}

/// The text without byte order marks and comment lines, and with escaped line ends (`\n`, `\r`) made real.
fn cleaned_text(pem: &[u8]) -> String {
    let text = String::from_utf8_lossy(pem).replace('\u{feff}', "").replace("\\n", "\n").replace("\\r", "\n");
    let lines = text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#'));
    lines.collect::<Vec<_>>().join("\n")
}

/// Splits a text into its blocks, including damaged ones.
fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut blocks = Vec::new();
    let mut parts = text.split(BEGIN);
    // The text since the end of the previous block.
    let mut gap = parts.next().unwrap_or_default();

    for part in parts {
        blocks.extend(blocks_without_begin(gap));

        let (label, rest) = split_label(part);
        let (body, after_end) = match rest.split_once(&format!("{END}{label}{DASHES}")) {
            // There is other text before BEGIN on the same line, such as `//`. Someone may have meant to comment the
            // block out, for example to stop trusting a CA. So count it as damaged rather than use it.
            Some((_, after_end)) if !is_last_line_blank(gap) => (None, after_end),
            Some((body, after_end)) => (Some(body), after_end),
            // The END line is missing.
            None => (None, ""),
        };
        blocks.push(Block { label, body });
        gap = after_end;
    }

    blocks.extend(blocks_without_begin(gap));
    blocks
}

/// Whether the last line of a text has nothing but whitespace and quotes. Quotes are often left over from pasting.
fn is_last_line_blank(text: &str) -> bool {
    let last_line = text.rsplit('\n').next().unwrap_or_default();
    last_line.chars().all(|c| c.is_whitespace() || matches!(c, '"' | '\''))
}

/// The damaged blocks in the text between whole blocks: those of which only the END line is left.
fn blocks_without_begin(text: &str) -> impl Iterator<Item = Block<'_>> {
    text.split(END).skip(1).map(|part| {
        let (label, _) = split_label(part);
        Block { label, body: None }
    })
}

/// Splits the text after `BEGIN` or `END` into the label, and what follows the label's dashes.
fn split_label(text: &str) -> (&str, &str) {
    let label_end = text.find(['-', '\n']).unwrap_or(text.len());
    let (label, rest) = text.split_at(label_end);
    (label, rest.trim_start_matches('-'))
}

/// Decodes a block's body, by writing it as well-formed PEM for rustls's strict parser.
fn decode<T: PemObject>(label: &str, body: &str) -> Option<T> {
    let base64: String = body.split_whitespace().collect();
    let well_formed = format!("{BEGIN}{label}{DASHES}\n{base64}\n{END}{label}{DASHES}\n");
    T::from_pem_slice(well_formed.as_bytes()).ok()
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
