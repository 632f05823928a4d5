//! What backends and authorization services are told about certificates.
//!
//! Backends get the `x-forwarded-client-cert` header, in Envoy's format. Each proxy on the way adds one *element* to it: a
//! list of `key=value` pairs that describe its client's certificate. Authorization services get a *principal*: the one name
//! that identifies a certificate's owner.

use std::fmt::Write;
use std::sync::OnceLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_filters::PresentedCertificate;
use portcullis_model::{CertificateDetail, Listener};
use rustls_pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::subject::distinguished_name;

/// The bytes that one line of PEM encodes (RFC 7468 §2).
const PEM_LINE_BYTES: usize = 48;

/// Describes the first certificate of a chain, for a host on which an Ingress configures mTLS. If the client has presented
/// no certificate, the description is empty.
pub(super) fn presented(chain: &[CertificateDer<'_>], is_verified: bool) -> PresentedCertificate {
    let Some(leaf) = chain.first() else { return PresentedCertificate::default() };
    let (subject, issuer) = match X509Certificate::from_der(leaf) {
        Ok((_, parsed)) => (distinguished_name(parsed.subject()), distinguished_name(parsed.issuer())),
        Err(_) => (String::new(), String::new()),
    };
    PresentedCertificate { is_verified, subject, issuer, escaped_pem: url_encoded_pem(leaf) }
}

/// The default element of `x-forwarded-client-cert`: `Hash`, the SHA-256 of the certificate; `Subject`; and each `URI`
/// and `DNS` of its subjectAltName. The keys and their quoting are Envoy's, which backends know.
pub(super) fn element(leaf: &[u8]) -> Vec<u8> {
    let mut pairs = vec![hash(leaf)];
    if let Ok((_, parsed)) = X509Certificate::from_der(leaf) {
        pairs.push(format!("Subject=\"{}\"", escaped(&parsed.subject().to_string())));
    }
    pairs.extend(alternative_names(leaf).into_iter().map(|(key, value)| pair(key, &value)));
    pairs.join(";").into_bytes()
}

/// The `x-forwarded-client-cert` element with the configured `details`, in Envoy's order. It always starts with `By`, the
/// URI names of our own certificate `server`, and `Hash`.
pub(super) fn element_with_details(
    server: &[u8],
    chain: &[CertificateDer<'_>],
    details: &[CertificateDetail],
) -> Vec<u8> {
    let Some(leaf) = chain.first() else { return Vec::new() };
    let mut pairs = name_pairs(server, "URI", "By"); // the server's URI names, under the key `By`
    pairs.push(hash(leaf));
    if details.contains(&CertificateDetail::Cert) {
        pairs.push(format!("Cert=\"{}\"", url_encoded_pem(leaf)));
    }
    if details.contains(&CertificateDetail::Chain) {
        pairs.push(format!("Chain=\"{}\"", chain.iter().map(|der| url_encoded_pem(der)).collect::<String>()));
    }
    if details.contains(&CertificateDetail::Subject)
        && let Ok((_, parsed)) = X509Certificate::from_der(leaf)
    {
        pairs.push(format!("Subject=\"{}\"", distinguished_name(parsed.subject())));
    }
    if details.contains(&CertificateDetail::Uri) {
        pairs.extend(name_pairs(leaf, "URI", "URI")); // the kind of name is also the key
    }
    if details.contains(&CertificateDetail::Dns) {
        pairs.extend(name_pairs(leaf, "DNS", "DNS"));
    }
    if details.contains(&CertificateDetail::Issuer)
        && let Ok((_, parsed)) = X509Certificate::from_der(leaf)
    {
        pairs.push(format!("Issuer=\"{}\"", distinguished_name(parsed.issuer())));
    }
    pairs.join(";").into_bytes()
}

/// A `key=name` pair for each subject alternative name of one kind, which is `URI` or `DNS`.
fn name_pairs(der: &[u8], kind: &str, key: &str) -> Vec<String> {
    let names = alternative_names(der).into_iter().filter(|(name_kind, _)| *name_kind == kind);
    names.map(|(_, name)| pair(key, &name)).collect()
}

/// A listener's first certificate, in DER.
pub(crate) fn server_certificate(listener: &Listener) -> Option<&[u8]> {
    listener.protocol.tls()?.certificates.first()?.certified_key().cert.first().map(AsRef::as_ref)
}

/// The principal of one certificate, parsed when an authorization service first needs it.
#[derive(Debug, Default)]
pub(crate) struct CachedPrincipal(OnceLock<String>);

impl CachedPrincipal {
    /// The principal of the certificate `der`. Every call must pass the same certificate.
    pub(crate) fn get(&self, der: &[u8]) -> &str {
        self.0.get_or_init(|| principal(der))
    }
}

/// A certificate's first URI name, or else its first DNS name, or else its subject, as in Envoy.
fn principal(der: &[u8]) -> String {
    let mut names = alternative_names(der);
    if !names.is_empty() {
        let first_uri = names.iter().position(|(kind, _)| *kind == "URI");
        let (_, name) = names.swap_remove(first_uri.unwrap_or(0));
        return name;
    }
    match X509Certificate::from_der(der) {
        Ok((_, parsed)) => distinguished_name(parsed.subject()),
        Err(_) => String::new(),
    }
}

/// Bytes in lower-case hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        let _ = write!(text, "{byte:02x}"); // writing to a String does not fail
    }
    text
}

fn hash(der: &[u8]) -> String {
    format!("Hash={}", hex(&Sha256::digest(der)))
}

/// A certificate's URI and DNS names, as pairs of the kind (`URI` or `DNS`) and the name.
fn alternative_names(der: &[u8]) -> Vec<(&'static str, String)> {
    let Ok((_, parsed)) = X509Certificate::from_der(der) else { return Vec::new() };
    let Ok(Some(extension)) = parsed.subject_alternative_name() else { return Vec::new() };
    let names = extension.value.general_names.iter();
    names
        .filter_map(|name| match *name {
            GeneralName::URI(uri) => Some(("URI", uri.to_owned())),
            GeneralName::DNSName(name) => Some(("DNS", name.to_owned())),
            _ => None,
        })
        .collect()
}

/// `key=value`, with the value in quotes if it contains a separator or a quote.
fn pair(key: &str, value: &str) -> String {
    if value.contains([',', ';', '=', '"']) {
        format!("{key}=\"{}\"", escaped(value))
    } else {
        format!("{key}={}", escaped(value))
    }
}

/// A certificate as PEM, percent-encoded to fit into a header.
fn url_encoded_pem(der: &[u8]) -> String {
    let lines: String = der.chunks(PEM_LINE_BYTES).map(|line| BASE64_STANDARD.encode(line) + "%0A").collect();
    let lines = lines.replace('+', "%2B").replace('/', "%2F").replace('=', "%3D");
    format!("-----BEGIN%20CERTIFICATE-----%0A{lines}-----END%20CERTIFICATE-----%0A")
}

/// Escapes quotes and backslashes, and percent-encodes bytes outside printable ASCII to keep the header value
/// valid.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'"' | b'\\' => escaped.extend(['\\', char::from(byte)]),
            b' '..=b'~' => escaped.push(char::from(byte)),
            _ => drop(write!(escaped, "%{byte:02X}")),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::CertificateBuilder;

    use super::*;

    #[test]
    fn an_element_is_one_line_whatever_the_certificate_says() {
        let certificate = CertificateBuilder::new(&[])
            .common_name("a \"b\",\r\nX-Evil: 1 ü")
            .uris(&["spiffe://one.test/web", "x:a;b=c"])
            .dns_names(&["a.test"])
            .self_signed();
        let text = String::from_utf8(element(&certificate.der)).unwrap();
        let (hash, rest) = text.split_once(';').unwrap();
        assert_eq!(hash.len(), "Hash=".len() + 64);
        assert_eq!(
            rest,
            "Subject=\"CN=a \\\"b\\\",%0D%0AX-Evil: 1 %C3%BC\";\
             URI=spiffe://one.test/web;URI=\"x:a;b=c\";DNS=a.test"
        );
        assert_eq!(element(b"no certificate").len(), "Hash=".len() + 64);
        let detailed = element_with_details(b"", &[certificate.der], &[CertificateDetail::Subject]);
        let expected = format!(r#"{hash};Subject="CN=a \"b\"\,\0D\0AX-Evil: 1 \C3\BC""#);
        assert_eq!(String::from_utf8(detailed).unwrap(), expected);
    }
}
