//! The PROXY protocol, versions 1 and 2, with which a load balancer passes on the client's address.
//!
//! Source: the PROXY protocol specification (HAProxy, 2020/03/05). A port that requires the header refuses connections
//! without it, as the specification demands. A port can also make the header optional, but then any client that connects
//! directly can send a header and claim any address, unless the allowed senders are restricted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const V1_SIGNATURE: &[u8; 6] = b"PROXY ";
const V2_SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// The longest line of version 1, CRLF included.
const V1_MAX_LINE_BYTES: usize = 107;
/// The longest body of a version 2 header that we accept, in bytes: the addresses and the optional extensions (TLVs).
const V2_MAX_BODY_BYTES: usize = 2048;

/// The result of parsing the bytes so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Header {
    /// More bytes are needed.
    Partial,
    /// The input does not start with a valid header.
    Invalid,
    /// A header of `len` bytes. `addresses` is `None` for the load balancer's own connections, such as health checks.
    Complete { len: usize, addresses: Option<Addresses> },
}

/// The ends of the client's connection to the load balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) source: SocketAddr,
    pub(crate) destination: SocketAddr,
}

/// Reads a header from the beginning of a connection.
pub(crate) fn parse(input: &[u8]) -> Header {
    // Empty input could still become either signature. `parse_v1` reports it as partial.
    if !input.is_empty() && may_start_with(input, V2_SIGNATURE) {
        return parse_v2(input);
    }
    parse_v1(input)
}

/// Whether the input starts with the signature, or with as much of it as has arrived.
fn may_start_with(input: &[u8], signature: &[u8]) -> bool {
    input.starts_with(signature) || signature.starts_with(input)
}

/// Whether the input starts with the whole signature of either version, and so is meant as a header.
pub(crate) fn has_signature(input: &[u8]) -> bool {
    input.starts_with(V1_SIGNATURE) || input.starts_with(V2_SIGNATURE)
}

/// Parses the text form, such as `PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n`.
fn parse_v1(input: &[u8]) -> Header {
    if !may_start_with(input, V1_SIGNATURE) {
        return Header::Invalid;
    }
    let Some(end) = input.iter().take(V1_MAX_LINE_BYTES).position(|byte| *byte == b'\n') else {
        return if input.len() < V1_MAX_LINE_BYTES { Header::Partial } else { Header::Invalid };
    };

    let line = input.get(V1_SIGNATURE.len()..end).and_then(|line| line.strip_suffix(b"\r"));
    let line = line.and_then(|line| std::str::from_utf8(line).ok());
    match line.and_then(v1_addresses) {
        Some(addresses) => Header::Complete { len: end + 1, addresses },
        None => Header::Invalid,
    }
}

/// Parses what follows `PROXY `. Returns `None` if it is invalid, and `Some(None)` if the header is valid but names no
/// client (`UNKNOWN`).
fn v1_addresses(line: &str) -> Option<Option<Addresses>> {
    let mut words = line.split(' ');
    let family = words.next()?;
    if family == "UNKNOWN" {
        return Some(None);
    }

    let source = words.next()?;
    let destination = words.next()?;
    let source_port = words.next()?;
    let destination_port = words.next()?;
    if words.next().is_some() {
        return None;
    }

    let (source, destination): (IpAddr, IpAddr) = match family {
        "TCP4" => (source.parse::<Ipv4Addr>().ok()?.into(), destination.parse::<Ipv4Addr>().ok()?.into()),
        "TCP6" => (source.parse::<Ipv6Addr>().ok()?.into(), destination.parse::<Ipv6Addr>().ok()?.into()),
        _ => return None,
    };
    Some(Some(Addresses {
        source: SocketAddr::new(source, source_port.parse().ok()?),
        destination: SocketAddr::new(destination, destination_port.parse().ok()?),
    }))
}

/// Parses the binary form: the signature, four fixed bytes, and a body with the addresses and any TLVs.
fn parse_v2(input: &[u8]) -> Header {
    let after_signature = input.get(V2_SIGNATURE.len()..).unwrap_or_default();
    let Some(([version_command, family, len_high, len_low], rest)) = after_signature.split_first_chunk()
    else {
        return Header::Partial;
    };
    let body_len = usize::from(u16::from_be_bytes([*len_high, *len_low]));
    let version = version_command >> 4;
    if body_len > V2_MAX_BODY_BYTES || version != 2 {
        return Header::Invalid;
    }
    let Some(body) = rest.get(..body_len) else { return Header::Partial };

    let len = V2_SIGNATURE.len() + 4 + body_len;
    let complete = |addresses| Header::Complete { len, addresses: Some(addresses) };
    // Commands: 0 is LOCAL, 1 is PROXY. Families: 0x11 is TCP over IPv4, 0x21 is TCP over IPv6.
    match (version_command & 0xf, family) {
        (0, _) => Header::Complete { len, addresses: None },
        (1, 0x11) => v2_addresses::<4>(body).map_or(Header::Invalid, complete),
        (1, 0x21) => v2_addresses::<16>(body).map_or(Header::Invalid, complete),
        // Any other family, such as a Unix socket, has no address that we can use.
        (1, _) => Header::Complete { len, addresses: None },
        _ => Header::Invalid,
    }
}

/// Parses an address block whose addresses have `N` bytes.
fn v2_addresses<const N: usize>(body: &[u8]) -> Option<Addresses>
where
    IpAddr: From<[u8; N]>,
{
    let (source, rest) = body.split_first_chunk::<N>()?;
    let (destination, rest) = rest.split_first_chunk::<N>()?;
    let (source_port, rest) = rest.split_first_chunk()?;
    let destination_port = rest.first_chunk()?;
    Some(Addresses {
        source: SocketAddr::new(IpAddr::from(*source), u16::from_be_bytes(*source_port)),
        destination: SocketAddr::new(IpAddr::from(*destination), u16::from_be_bytes(*destination_port)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(len: usize, source: &str, destination: &str) -> Header {
        let addresses =
            Addresses { source: source.parse().unwrap(), destination: destination.parse().unwrap() };
        Header::Complete { len, addresses: Some(addresses) }
    }

    #[test]
    fn version_1_names_the_client() {
        let text = b"PROXY TCP4 192.0.2.1 198.51.100.1 56324 443\r\nGET";
        assert_eq!(parse(text), complete(45, "192.0.2.1:56324", "198.51.100.1:443"));
        let text = b"PROXY TCP6 2001:db8::1 2001:db8::2 1 2\r\n";
        assert_eq!(parse(text), complete(text.len(), "[2001:db8::1]:1", "[2001:db8::2]:2"));
        assert_eq!(parse(b"PROXY UNKNOWN ff\r\n"), Header::Complete { len: 18, addresses: None });
    }

    #[test]
    fn version_2_names_the_client() {
        let mut text = V2_SIGNATURE.to_vec();
        text.extend_from_slice(&[0x21, 0x11, 0, 12, 192, 0, 2, 1, 198, 51, 100, 1, 0xdc, 4, 1, 0xbb]);
        assert_eq!(parse(&text), complete(28, "192.0.2.1:56324", "198.51.100.1:443"));
        for cut in 1..text.len() {
            assert_eq!(parse(&text[..cut]), Header::Partial, "{cut}");
        }
        let mut local = V2_SIGNATURE.to_vec();
        local.extend_from_slice(&[0x20, 0, 0, 0]);
        assert_eq!(parse(&local), Header::Complete { len: 16, addresses: None });
    }

    #[test]
    fn connections_without_the_header_are_refused() {
        for text in [
            &b"GET / HTTP/1.1\r\n"[..],
            b"\x16\x03\x01",
            b"PROXY TCP4 192.0.2.1\r\n",
            b"PROXY TCP4 2001:db8::1 2001:db8::2 1 2\r\n",
            b"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\n",
            b"PROXY TCP4 192.0.2.1 192.0.2.2 1 65536\r\n",
        ] {
            assert_eq!(parse(text), Header::Invalid, "{}", String::from_utf8_lossy(text));
        }
        assert_eq!(parse(&[b"PROXY ".to_vec(), vec![b'a'; 200]].concat()), Header::Invalid);
        assert_eq!(parse(b"PROX"), Header::Partial);
    }
}
