//! Writes the PROXY protocol header that starts a connection to an endpoint, and tells the endpoint the client's address.
//!
//! Source: HAProxy's `proxy-protocol.txt`, §2.1 and §2.2.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use portcullis_model::ProxyProtocolVersion;

const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
// The byte with the version and the command.
const V2_LOCAL: u8 = 0x20;
const V2_PROXY: u8 = 0x21;
// The byte with the address family and the transport. The length of the addresses follows, in two bytes.
const V2_TCP4: u8 = 0x11;
const V2_TCP6: u8 = 0x21;

/// The two ends of a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ClientAddresses {
    pub(super) source: SocketAddr,
    pub(super) destination: SocketAddr,
}

/// The header that names a client. Without a client, it marks a connection of the proxy's own, such as a health check.
pub(super) fn encode(version: ProxyProtocolVersion, client: Option<ClientAddresses>) -> Vec<u8> {
    let Some(ClientAddresses { source, destination }) = client else {
        return match version {
            ProxyProtocolVersion::V1 => b"PROXY UNKNOWN\r\n".to_vec(),
            // No address family, and a length of zero.
            ProxyProtocolVersion::V2 => [V2_SIGNATURE, &[V2_LOCAL, 0, 0, 0]].concat(),
        };
    };

    let from_port = source.port();
    let to_port = destination.port();
    let ports = [from_port.to_be_bytes(), to_port.to_be_bytes()].concat();
    match (version, source.ip().to_canonical(), destination.ip().to_canonical()) {
        (ProxyProtocolVersion::V1, IpAddr::V4(from), IpAddr::V4(to)) => {
            format!("PROXY TCP4 {from} {to} {from_port} {to_port}\r\n").into_bytes()
        }
        (ProxyProtocolVersion::V1, from, to) => {
            format!("PROXY TCP6 {} {} {from_port} {to_port}\r\n", as_ipv6(from), as_ipv6(to)).into_bytes()
        }
        (ProxyProtocolVersion::V2, IpAddr::V4(from), IpAddr::V4(to)) => {
            // 12 bytes follow: two addresses of 4 bytes, and two ports.
            [V2_SIGNATURE, &[V2_PROXY, V2_TCP4, 0, 12], &from.octets(), &to.octets(), &ports].concat()
        }
        (ProxyProtocolVersion::V2, from, to) => {
            let from = as_ipv6(from).octets();
            let to = as_ipv6(to).octets();

            // 36 bytes follow: two addresses of 16 bytes, and two ports.
            [V2_SIGNATURE, &[V2_PROXY, V2_TCP6, 0, 36], &from, &to, &ports].concat()
        }
    }
}

/// An address as IPv6, because both addresses of a header must be of one family.
fn as_ipv6(address: IpAddr) -> Ipv6Addr {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_addresses_are_written_in_one_family() {
        for (source, destination, expected) in [
            ("10.0.0.1:1", "[::ffff:10.0.0.2]:2", "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n"),
            ("[fd00::1]:1", "10.0.0.2:2", "PROXY TCP6 fd00::1 ::ffff:10.0.0.2 1 2\r\n"),
        ] {
            let client = ClientAddresses {
                source: source.parse().unwrap(),
                destination: destination.parse().unwrap(),
            };
            assert_eq!(encode(ProxyProtocolVersion::V1, Some(client)), expected.as_bytes());
        }
    }
}
