//! The JA3 and JA4 fingerprints of a ClientHello. They identify the client's TLS library by what it offers.
//!
//! Sources: Salesforce's JA3 and FoxIO's JA4 specifications. Both ignore GREASE values (RFC 8701), the meaningless
//! values that clients add at random to keep servers tolerant of unknown ones.

use md5::{Digest, Md5};
use portcullis_model::{ClientTlsOptions, Transport};
use portcullis_telemetry::TlsFingerprints;
use sha2::Sha256;

use super::{Cursor, SERVER_NAME};
use crate::tls::hex;

/// Extension types, from the IANA registry.
const SUPPORTED_GROUPS: u16 = 10;
const POINT_FORMATS: u16 = 11;
const SIGNATURE_ALGORITHMS: u16 = 13;
const ALPN: u16 = 16;
const SUPPORTED_VERSIONS: u16 = 43;

/// The length of each of JA4's hashes, in bytes.
const JA4_HASH_BYTES: usize = 6;

/// The fingerprints of a ClientHello's body. `None` if `options` ask for none, or it is malformed.
pub(crate) fn fingerprints(
    body: &[u8],
    options: &ClientTlsOptions,
    transport: Transport,
) -> Option<TlsFingerprints> {
    if !options.ja3 && !options.ja4 {
        return None;
    }
    let hello = HelloFields::parse(body)?;
    Some(TlsFingerprints {
        ja3: options.ja3.then(|| hex(&Md5::digest(hello.ja3_text()))),
        ja4: options.ja4.then(|| hello.ja4(transport)),
    })
}

/// The parts of a ClientHello that fingerprints use, without GREASE.
struct HelloFields<'h> {
    legacy_version: u16,
    cipher_suites: Vec<u16>,
    extensions: Vec<(u16, &'h [u8])>,
}

impl<'h> HelloFields<'h> {
    fn parse(body: &'h [u8]) -> Option<HelloFields<'h>> {
        let mut hello = Cursor(body);
        let legacy_version = hello.read_u16()?;
        hello.take(32)?; // random
        hello.u8_prefixed()?; // session
        let cipher_suites = code_points(Some(hello.u16_prefixed()?));
        hello.u8_prefixed()?; // compression

        let mut list = Cursor(hello.u16_prefixed().unwrap_or_default());
        let mut extensions = Vec::new();
        while !list.0.is_empty() {
            extensions.push((list.read_u16()?, list.u16_prefixed()?));
        }
        extensions.retain(|(kind, _)| !is_grease(*kind));
        Some(HelloFields { legacy_version, cipher_suites, extensions })
    }

    /// The content of an extension; empty if it is absent.
    fn extension(&self, kind: u16) -> Cursor<'h> {
        let extension = self.extensions.iter().find(|(extension_kind, _)| *extension_kind == kind);
        Cursor(extension.map_or(&[], |(_, content)| content))
    }

    fn extension_types(&self) -> Vec<u16> {
        self.extensions.iter().map(|(kind, _)| *kind).collect()
    }

    /// The text whose MD5 hash is the JA3 fingerprint.
    fn ja3_text(&self) -> String {
        let formats = self.extension(POINT_FORMATS).u8_prefixed().unwrap_or_default();
        let lists: [Vec<u16>; 5] = [
            vec![self.legacy_version],
            self.cipher_suites.clone(),
            self.extension_types(),
            code_points(self.extension(SUPPORTED_GROUPS).u16_prefixed()),
            formats.iter().copied().map(u16::from).collect(),
        ];
        let with_dashes = |list: Vec<u16>| list.iter().map(u16::to_string).collect::<Vec<_>>().join("-");
        lists.map(with_dashes).join(",")
    }

    /// The JA4 fingerprint: a readable prefix, a hash of the cipher suites, and a hash of the extensions.
    fn ja4(&self, transport: Transport) -> String {
        let mut suites = self.cipher_suites.clone();
        let mut extensions = self.extension_types();

        let transport = if transport == Transport::Udp { 'q' } else { 't' }; // QUIC or TCP
        let version = self.ja4_version();
        let destination = if extensions.contains(&SERVER_NAME) { 'd' } else { 'i' }; // domain or IP address

        // The numbers of cipher suites and extensions have two digits each.
        let counts = format!("{:02}{:02}", suites.len().min(99), extensions.len().min(99));
        let alpn = self.ja4_alpn();

        suites.sort_unstable();
        let suites_hash = ja4_hash(&[&suites]);

        // SNI and ALPN are included in `counts`, but not in the hash. Unlike the other lists, the signature algorithms are
        // not sorted.
        extensions.retain(|kind| ![SERVER_NAME, ALPN].contains(kind));
        extensions.sort_unstable();
        let algorithms = code_points(self.extension(SIGNATURE_ALGORITHMS).u16_prefixed());
        let extensions_hash = ja4_hash(&[&extensions, &algorithms]);

        format!("{transport}{version}{destination}{counts}{alpn}_{suites_hash}_{extensions_hash}")
    }

    /// JA4's two characters for the highest TLS version that the client offers.
    fn ja4_version(&self) -> &'static str {
        let offered = code_points(self.extension(SUPPORTED_VERSIONS).u8_prefixed());
        match offered.into_iter().max().unwrap_or(self.legacy_version) {
            0x0304 => "13",
            0x0303 => "12",
            0x0302 => "11",
            0x0301 => "10",
            0x0300 => "s3",
            _ => "00",
        }
    }

    /// JA4's two characters for ALPN: the first and last character of the first protocol, or of its hexadecimal form
    /// if they are not alphanumeric.
    fn ja4_alpn(&self) -> String {
        let protocol = self.extension(ALPN).u16_prefixed().and_then(|list| Cursor(list).u8_prefixed());
        let protocol = protocol.unwrap_or_default();
        let (Some(&first), Some(&last)) = (protocol.first(), protocol.last()) else { return "00".to_owned() };
        if first.is_ascii_alphanumeric() && last.is_ascii_alphanumeric() {
            format!("{}{}", char::from(first), char::from(last))
        } else {
            format!("{:x}{:x}", first >> 4, last & 0xf)
        }
    }
}

/// The values of a list of 16-bit code points, without GREASE. An absent list is empty.
fn code_points(list: Option<&[u8]>) -> Vec<u16> {
    let (pairs, _) = list.unwrap_or_default().as_chunks::<2>();
    pairs.iter().copied().map(u16::from_be_bytes).filter(|value| !is_grease(*value)).collect()
}

/// Whether a value is one of 0x0a0a, 0x1a1a, …, 0xfafa.
fn is_grease(value: u16) -> bool {
    let [high, low] = value.to_be_bytes();
    high == low && low & 0xf == 0xa
}

/// The truncated hash of the lists that are not empty, or zeros if all are.
fn ja4_hash(lists: &[&[u16]]) -> String {
    let text = |list: &&[u16]| list.iter().map(|value| format!("{value:04x}")).collect::<Vec<_>>().join(",");
    let texts: Vec<String> = lists.iter().filter(|list| !list.is_empty()).map(text).collect();
    if texts.is_empty() {
        return hex(&[0; JA4_HASH_BYTES]);
    }
    hex(Sha256::digest(texts.join("_")).get(..JA4_HASH_BYTES).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(values: &[u16]) -> Vec<u8> {
        prefixed(&values.iter().flat_map(|value| value.to_be_bytes()).collect::<Vec<_>>())
    }

    fn prefixed(content: &[u8]) -> Vec<u8> {
        [&u16::try_from(content.len()).unwrap().to_be_bytes(), content].concat()
    }

    /// A ClientHello's body with a random of zeros, no session ID and no compression.
    fn body(version: u16, suites: &[u16], extensions: &[(u16, Vec<u8>)]) -> Vec<u8> {
        let extensions: Vec<u8> = extensions
            .iter()
            .flat_map(|(kind, content)| [kind.to_be_bytes().to_vec(), prefixed(content)].concat())
            .collect();
        [version.to_be_bytes().to_vec(), vec![0; 33], list(suites), vec![1, 0], prefixed(&extensions)]
            .concat()
    }

    #[test]
    fn ja3_is_that_of_the_example_in_its_specification() {
        let extensions = [(0, vec![]), (0x1a1a, vec![]), (10, list(&[23, 24, 25])), (11, vec![1, 0])];
        let body = body(769, &[47, 53, 5, 10, 49161, 49162, 49171, 49172, 50, 56, 19, 4], &extensions);
        let options = ClientTlsOptions { ja3: true, ..ClientTlsOptions::default() };
        let expected = TlsFingerprints { ja3: Some("ada70206e40642a3e4461f35503241d5".into()), ja4: None };
        assert_eq!(fingerprints(&body, &options, Transport::Tcp), Some(expected));
    }

    #[test]
    fn ja4_is_that_of_the_example_in_its_specification() {
        let suites = [
            0x2a2a, 0x1301, 0x1302, 0x1303, 0xc02b, 0xc02f, 0xc02c, 0xc030, 0xcca9, 0xcca8, 0xc013, 0xc014,
            0x9c, 0x9d, 0x2f, 0x35,
        ];
        let empty = [0x1b, 0, 0x33, 0x4469, 0x17, 0x2d, 5, 0x23, 0x12, 0xff01, 0xb, 0xa, 0x15];
        let mut extensions = empty.map(|kind| (kind, Vec::new())).to_vec();
        extensions.extend([
            (ALPN, prefixed(b"\x02h2")),
            (SIGNATURE_ALGORITHMS, list(&[0x403, 0x804, 0x401, 0x503, 0x805, 0x501, 0x806, 0x601])),
            (SUPPORTED_VERSIONS, vec![6, 0xfa, 0xfa, 3, 4, 3, 3]),
        ]);
        let options = ClientTlsOptions { ja4: true, ..ClientTlsOptions::default() };
        let found = fingerprints(&body(0x303, &suites, &extensions), &options, Transport::Tcp).unwrap();
        assert_eq!(found.ja4.as_deref(), Some("t13d1516h2_8daaf6152771_e5627efa2ab1"));
    }
}
