//! Finding the client's address behind other proxies.
//!
//! The *peer* is the other end of the connection. The *client* is who made the request: the peer itself, or someone
//! whose address a trusted peer reports in a header.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::HeaderName;
use crate::serial::is_default;

/// How the client's address is determined. Rate limits, hashing, authorization and logs use the result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientIpDetection {
    /// Where the client's address is read.
    #[serde(skip_serializing_if = "is_default")]
    pub source: ClientIpSource,
    /// Whether the peer's address is not appended to X-Forwarded-For.
    #[serde(skip_serializing_if = "is_default")]
    pub skip_xff_append: bool,
}

/// Where the client's address is read. If it is not there, the client is the peer, unless `fail_closed` rejects the
/// request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ClientIpSource {
    /// The connection's peer, or the source in its PROXY header.
    #[default]
    Peer,
    /// The entry of X-Forwarded-For at this position, counted from the right and from 1.
    TrustedHops(u32),
    /// X-Forwarded-For, if the peer is in these networks. The client is the rightmost entry outside the networks, or
    /// the leftmost entry if all are inside.
    TrustedCidrs(Vec<IpNet>),
    /// A header with one address.
    Header {
        /// The header's name.
        name: HeaderName,
        /// Whether a request without a valid address in the header gets 403.
        fail_closed: bool,
    },
    /// A header with one address, if the peer is in `networks`. Only the native engine supports this source.
    TrustedHeader {
        /// The header's name.
        name: HeaderName,
        /// The networks of the proxies that may set the header.
        networks: Vec<IpNet>,
    },
}

impl ClientIpSource {
    /// The header that holds the address, if any.
    #[must_use]
    pub fn header_name(&self) -> Option<&str> {
        match self {
            ClientIpSource::Peer => None,
            ClientIpSource::TrustedHops(_) | ClientIpSource::TrustedCidrs(_) => Some("x-forwarded-for"),
            ClientIpSource::Header { name, .. } | ClientIpSource::TrustedHeader { name, .. } => {
                Some(name.as_str())
            }
        }
    }

    /// Finds the client's address in a header. `value` is that of [`header_name`](Self::header_name) as the peer sent
    /// it, with repeated headers joined by commas. `None` if the peer is not trusted, or the value yields no address.
    #[must_use]
    pub fn detect(&self, peer: IpAddr, value: &str) -> Option<IpAddr> {
        match self {
            ClientIpSource::Peer => None,
            ClientIpSource::TrustedHops(hops) => {
                // With zero hops no proxy is trusted, so the subtraction fails and there is no address.
                let index_from_right = usize::try_from(*hops).ok()?.checked_sub(1)?;
                let entry = value.rsplit(',').nth(index_from_right)?;
                parse_address(entry)
            }
            ClientIpSource::TrustedCidrs(networks) => {
                let is_trusted =
                    |address: IpAddr| networks.iter().any(|net| net.contains(&address.to_canonical()));
                if !is_trusted(peer) {
                    return None;
                }

                // Each proxy appends the address of its own peer. An entry can be believed only if a trusted proxy wrote
                // it. So go from right to left, and stop at the first address that is not a trusted proxy.
                let mut client = peer;
                for entry in value.rsplit(',') {
                    client = parse_address(entry)?;
                    if !is_trusted(client) {
                        break;
                    }
                }
                Some(client)
            }
            ClientIpSource::Header { .. } | ClientIpSource::TrustedHeader { .. } => {
                let client = parse_address(value)?;
                self.trusts(peer).then_some(client)
            }
        }
    }

    /// Whether a trusted proxy has written an entry for the client into the header's `value`.
    ///
    /// This tells apart two cases in which [`detect`](Self::detect) finds no address. Without an entry, the peer itself
    /// is the client. With an entry that is not an address, such as `unknown`, the peer is forwarding the request for
    /// a client whose address we do not know.
    #[must_use]
    pub fn has_entry(&self, peer: IpAddr, value: &str) -> bool {
        if value.is_empty() || !self.trusts(peer) {
            return false;
        }
        match self {
            ClientIpSource::TrustedHops(hops) => value.split(',').count() >= *hops as usize,
            _ => true,
        }
    }

    /// Whether the peer counts as a proxy that may report the client's address.
    #[must_use]
    pub fn trusts(&self, peer: IpAddr) -> bool {
        match self {
            ClientIpSource::Peer => false,
            ClientIpSource::TrustedHops(hops) => *hops > 0,
            ClientIpSource::TrustedCidrs(networks) | ClientIpSource::TrustedHeader { networks, .. } => {
                networks.iter().any(|network| network.contains(&peer.to_canonical()))
            }
            ClientIpSource::Header { .. } => true,
        }
    }
}

/// Parses an IP address with an optional port, which is dropped. The range of the port is not checked, because the
/// configuration that we generate for Envoy accepts any digits there too.
fn parse_address(entry: &str) -> Option<IpAddr> {
    let entry = entry.trim_matches([' ', '\t']);
    if let Ok(address) = entry.parse() {
        return Some(address);
    }

    let (host, port) = entry.rsplit_once(':')?;
    if port.is_empty() || !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    match host.strip_prefix('[') {
        Some(bracketed) => bracketed.strip_suffix(']')?.parse().ok(),
        None => host.parse().ok().map(IpAddr::V4),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_written_by_trusted_proxies_name_the_client() {
        let cidrs = || ClientIpSource::TrustedCidrs(vec!["10.0.0.0/8".parse().unwrap()]);
        let header = ClientIpSource::Header { name: HeaderName::new("x-ip").unwrap(), fail_closed: false };
        for (source, peer, value, expected) in [
            (
                ClientIpSource::TrustedHops(2),
                "10.0.0.1",
                "192.0.2.1, 192.0.2.2, 192.0.2.3",
                Some("192.0.2.2"),
            ),
            (ClientIpSource::TrustedHops(2), "10.0.0.1", "192.0.2.1", None),
            (ClientIpSource::TrustedHops(0), "10.0.0.1", "192.0.2.1", None),
            (cidrs(), "10.0.0.1", "192.0.2.1, 192.0.2.2, 10.0.0.2", Some("192.0.2.2")),
            (cidrs(), "10.0.0.1", "10.0.0.3, 10.0.0.2", Some("10.0.0.3")),
            (cidrs(), "10.0.0.1", "192.0.2.1, unknown", None),
            (cidrs(), "192.0.2.9", "192.0.2.1", None),
            (header.clone(), "10.0.0.1", "[2001:db8::1]:443", Some("2001:db8::1")),
            (header, "10.0.0.1", "192.0.2.1, 192.0.2.2", None),
        ] {
            let detected = source.detect(peer.parse().unwrap(), value);
            assert_eq!(
                detected,
                expected.map(|address| address.parse().unwrap()),
                "{source:?} {peer} {value}"
            );
        }
    }
}
