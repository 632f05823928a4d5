//! Extracts the server name (SNI) from a TLS ClientHello, so that a connection can be routed before any TLS handshake.
//!
//! The input is not consumed, because the handshake or the backend still needs it. The message may span several records
//! (RFC 8446 §4.1.2, §5.1; RFC 6066 §3). With Encrypted ClientHello, the result is the outer name.

mod fingerprint;

use std::net::IpAddr;

use portcullis_model::{ClientTlsOptions, Transport};
use portcullis_telemetry::TlsFingerprints;

pub(crate) use self::fingerprint::fingerprints;

/// A record that carries handshake messages.
const HANDSHAKE: u8 = 22;
/// The handshake type of a ClientHello.
const CLIENT_HELLO: u8 = 1;
/// The type of the SNI extension.
const SERVER_NAME: u16 = 0;
/// The only name type of the SNI extension.
const HOST_NAME: u8 = 0;
/// The size of a record's header, in bytes.
const RECORD_HEADER_BYTES: usize = 5;
/// The size of a handshake message's header, in bytes.
const MESSAGE_HEADER_BYTES: usize = 4;
/// The maximum payload of a record, in bytes (RFC 8446 §5.1).
const MAX_RECORD_BYTES: usize = 1 << 14;

/// An incremental ClientHello parser.
///
/// It extracts only the server name and fingerprints. Validating the rest is left to whoever terminates TLS.
#[derive(Debug, Default)]
pub struct ClientHelloReader {
    /// How many bytes of the input have been parsed.
    parsed_bytes: usize,
    /// The handshake message so far, without record headers.
    message: Vec<u8>,
}

/// The result of parsing the bytes so far.
#[derive(Debug, PartialEq, Eq)]
pub enum ClientHello {
    /// A complete ClientHello, with its server name in lowercase and without a trailing dot. An IP address does not count
    /// as a name.
    Whole(Option<String>),
    /// More bytes are needed.
    Part,
}

/// The input is not a valid ClientHello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no ClientHello")]
pub struct NoClientHello;

impl ClientHelloReader {
    /// Continues parsing. `input` is everything received so far, including the bytes of earlier calls.
    ///
    /// Fails as soon as the input is known not to be a valid ClientHello.
    pub fn read(&mut self, input: &[u8]) -> Result<ClientHello, NoClientHello> {
        while let Some(rest @ [kind, ..]) = input.get(self.parsed_bytes..) {
            if *kind != HANDSHAKE {
                return Err(NoClientHello);
            }

            // A record's header is its type, two bytes of version and two of length.
            let Some((header, content)) = rest.split_at_checked(RECORD_HEADER_BYTES) else { break };
            let &[_, major_version, _, length_high, length_low] = header else { break };
            let length = usize::from(u16::from_be_bytes([length_high, length_low]));

            // Every version of TLS has 3 as the major version of its records.
            if major_version != 3 || length == 0 || length > MAX_RECORD_BYTES {
                return Err(NoClientHello);
            }

            let Some(content) = content.get(..length) else { break };
            self.message.extend_from_slice(content);
            self.parsed_bytes += RECORD_HEADER_BYTES + length;
            if let Some(body) = self.body()? {
                return server_name(body).map(ClientHello::Whole).ok_or(NoClientHello);
            }
        }
        Ok(ClientHello::Part)
    }

    /// The fingerprints that `options` ask for. `None` if they ask for none, or the message is incomplete or malformed.
    #[must_use]
    pub fn fingerprints(&self, options: &ClientTlsOptions, transport: Transport) -> Option<TlsFingerprints> {
        let Ok(Some(body)) = self.body() else { return None };
        fingerprints(body, options, transport)
    }

    /// The message body, or `None` while it is incomplete. Fails if the message is not a ClientHello.
    fn body(&self) -> Result<Option<&[u8]>, NoClientHello> {
        let Some((header, rest)) = self.message.split_at_checked(MESSAGE_HEADER_BYTES) else {
            return Ok(None);
        };

        // A message's header is its type and three bytes of length.
        match *header {
            [CLIENT_HELLO, a, b, c] => Ok(rest.get(..u32::from_be_bytes([0, a, b, c]) as usize)),
            _ => Err(NoClientHello),
        }
    }
}

/// A cursor over the rest of a message.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (field, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(field)
    }

    fn byte(&mut self) -> Option<u8> {
        self.take(1)?.first().copied()
    }

    fn read_u16(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(self.take(2)?.try_into().ok()?))
    }

    /// Reads a field with a one-byte length prefix.
    fn u8_prefixed(&mut self) -> Option<&'a [u8]> {
        let length = self.byte()?;
        self.take(length.into())
    }

    /// Reads a field with a two-byte length prefix.
    fn u16_prefixed(&mut self) -> Option<&'a [u8]> {
        let length = self.read_u16()?;
        self.take(length.into())
    }
}

/// The server name of a ClientHello. The outer `None` means that the message is malformed, and the inner one that it
/// has no name.
fn server_name(body: &[u8]) -> Option<Option<String>> {
    let mut hello = Cursor(body);
    hello.take(2 + 32)?; // version and random
    hello.u8_prefixed()?; // session
    hello.u16_prefixed()?; // cipher suites
    hello.u8_prefixed()?; // compression
    if hello.0.is_empty() {
        return Some(None); // before TLS 1.3 there may be no extensions
    }

    let mut extensions = Cursor(hello.u16_prefixed()?);
    let mut name = None;
    while !extensions.0.is_empty() {
        let kind = extensions.read_u16()?;
        let content = extensions.u16_prefixed()?;
        if kind == SERVER_NAME {
            name = host_name(content)?;
        }
    }
    Some(name)
}

/// The canonical host name in an SNI extension. The outer `None` means that the extension is malformed, and the inner
/// one that it has no name, an empty one or an IP address.
fn host_name(content: &[u8]) -> Option<Option<String>> {
    let mut names = Cursor(Cursor(content).u16_prefixed()?);
    while !names.0.is_empty() {
        let kind = names.byte()?;
        let name = names.u16_prefixed()?;
        if kind == HOST_NAME {
            let name = std::str::from_utf8(name).ok()?.trim_end_matches('.').to_ascii_lowercase();
            let is_host_name = !name.is_empty() && name.parse::<IpAddr>().is_err();
            return Some(is_host_name.then_some(name));
        }
    }
    Some(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn length_prefixed<const N: usize>(content: &[u8]) -> Vec<u8> {
        let length = (content.len() as u32).to_be_bytes();
        [&length[4 - N..], content].concat()
    }

    fn extension(kind: u16, content: &[u8]) -> Vec<u8> {
        [kind.to_be_bytes().to_vec(), length_prefixed::<2>(content)].concat()
    }

    fn sni_extension(name: &[u8]) -> Vec<u8> {
        extension(0, &length_prefixed::<2>(&[vec![0], length_prefixed::<2>(name)].concat()))
    }

    /// A ClientHello with these extensions, without records around it.
    fn message(extensions: &[Vec<u8>]) -> Vec<u8> {
        let suites = length_prefixed::<2>(&[0x1a, 0x1a, 0x13, 0x01]); // one of them GREASE (RFC 8701)
        let body = [
            vec![3, 3],
            vec![7; 32],
            length_prefixed::<1>(&[9; 32]),
            suites,
            length_prefixed::<1>(&[0]),
            length_prefixed::<2>(&extensions.concat()),
        ];
        [vec![1], length_prefixed::<3>(&body.concat())].concat()
    }

    /// The message in records of at most this size.
    fn records(message: &[u8], size: usize) -> Vec<u8> {
        message.chunks(size).flat_map(|part| [vec![22, 3, 1], length_prefixed::<2>(part)].concat()).collect()
    }

    fn read(input: &[u8]) -> Result<ClientHello, NoClientHello> {
        ClientHelloReader::default().read(input)
    }

    fn whole(name: Option<&str>) -> Result<ClientHello, NoClientHello> {
        Ok(ClientHello::Whole(name.map(str::to_owned)))
    }

    #[test]
    fn the_name_is_found_wherever_records_and_segments_end() {
        let key_shares = extension(51, &[5; 1300]); // as X25519MLKEM768 makes them
        let grease = extension(0x2a2a, &[]);
        let message =
            message(&[grease, key_shares, sni_extension(b"A.Example.COM."), extension(0xfe0d, &[1; 200])]);
        for size in [1, 2, 3, 100, 1000, message.len()] {
            let input = records(&message, size);
            assert_eq!(read(&input), whole(Some("a.example.com")), "records of {size}");
            let mut reader = ClientHelloReader::default();
            for end in 0..input.len() {
                assert_eq!(reader.read(&input[..end]), Ok(ClientHello::Part), "{end} of records of {size}");
            }
            assert_eq!(reader.read(&input), whole(Some("a.example.com")));
        }
    }

    #[test]
    fn data_after_the_hello_is_ignored() {
        let input = [records(&message(&[sni_extension(b"a.test")]), 4000), vec![23, 3, 3, 0, 1, 0]].concat();
        assert_eq!(read(&input), whole(Some("a.test")));
    }

    /// RFC 6066 §3: IP addresses are not server names.
    #[test]
    fn a_hello_without_a_host_name_has_no_server_name() {
        for extensions in [
            vec![],
            vec![extension(16, b"\0\x03\x02h2")],
            vec![sni_extension(b"192.0.2.1")],
            vec![sni_extension(b"::1")],
        ] {
            assert_eq!(read(&records(&message(&extensions), 4000)), whole(None), "{extensions:?}");
        }
        let old = [
            vec![3, 3],
            vec![7; 32],
            vec![0],
            length_prefixed::<2>(&[0x13, 0x01]),
            length_prefixed::<1>(&[0]),
        ]
        .concat();
        assert_eq!(read(&records(&[vec![1], length_prefixed::<3>(&old)].concat(), 4000)), whole(None));
    }

    #[test]
    fn invalid_input_is_rejected_immediately() {
        for input in [
            &b"GET / HTTP/1.1\r\n"[..],
            &[22, 2, 0, 0, 5],
            &[22, 3, 1, 0, 0],
            &[22, 3, 1, 0x40, 1],
            &[22, 3, 1, 0, 4, 2, 0, 0, 0],
            &[22, 3, 1, 0, 1, 1, 21, 3, 1, 0, 1],
        ] {
            assert_eq!(read(input), Err(NoClientHello), "{input:?}");
        }
        let mut cut = message(&[sni_extension(b"a.test")]);
        cut[3] -= 1; // the last extension ends beyond the message
        assert_eq!(read(&records(&cut, 4000)), Err(NoClientHello));
        assert_eq!(read(&records(&message(&[sni_extension(b"\xff")]), 4000)), Err(NoClientHello));
    }
}
