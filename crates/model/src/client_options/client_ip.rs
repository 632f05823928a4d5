//! Finding the client's address behind other proxies.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::HeaderName;
use crate::serial::is_default;

/// How the client's address is determined. Rate limits, hashing, authorization and logs use the result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientIpDetection {
    /// Where it is read.
    #[serde(skip_serializing_if = "is_default")]
    pub source: ClientIpSource,
    /// Whether the peer's address is not appended to X-Forwarded-For.
    #[serde(skip_serializing_if = "is_default")]
    pub skip_xff_append: bool,
}

/// Where the client's address is read. If it is not there, the client is the peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ClientIpSource {
    /// The connection's peer, or the source in its PROXY header.
    #[default]
    Peer,
    /// This entry of X-Forwarded-For, counted from the right and from 1.
    TrustedHops(u32),
    /// If the peer is in these networks: the rightmost entry of X-Forwarded-For that is not, or else the leftmost.
    TrustedCidrs(Vec<IpNet>),
    /// A header with one address.
    Header {
        /// Its name.
        name: HeaderName,
        /// Whether a request without a valid one gets 403.
        fail_closed: bool,
    },
    /// If the peer is in these networks: a header with one address. Only the native engine has it.
    TrustedHeader {
        /// Its name.
        name: HeaderName,
        /// The networks of the proxies that set it.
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

    /// The client's address, given the value of [`header_name`](Self::header_name) as the peer sent it, with repeated headers
    /// joined by commas. `None` if the value does not yield one.
    #[must_use]
    pub fn detect(&self, peer: IpAddr, value: &str) -> Option<IpAddr> {
        match self {
            ClientIpSource::Peer => None,
            ClientIpSource::TrustedHops(hops) => {
                parse(value.rsplit(',').nth(usize::try_from(*hops).ok()?.checked_sub(1)?)?)
            }
            ClientIpSource::TrustedCidrs(networks) => {
                let is_trusted =
                    |address: IpAddr| networks.iter().any(|net| net.contains(&address.to_canonical()));
                let mut client = is_trusted(peer).then_some(peer)?;
                for entry in value.rsplit(',') {
                    client = parse(entry)?;
                    if !is_trusted(client) {
                        break;
                    }
                }
                Some(client)
            }
            ClientIpSource::Header { .. } | ClientIpSource::TrustedHeader { .. } => {
                parse(value).filter(|_| self.trusts(peer))
            }
        }
    }

    /// Whether a trusted proxy has written the client's entry in the value. If [`detect`](Self::detect) finds no address
    /// there, as in `unknown`, the client is not the peer, and may be anyone.
    #[must_use]
    pub fn has_entry(&self, peer: IpAddr, value: &str) -> bool {
        let has_enough = |hops: u32| value.split(',').count() >= hops as usize;
        !value.is_empty()
            && self.trusts(peer)
            && !matches!(self, ClientIpSource::TrustedHops(hops) if !has_enough(*hops))
    }

    /// Whether it takes the peer for a proxy that reports the client's address.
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

/// An address, with or without a port. Any digits count as a port, as they do in Envoy's configuration.
fn parse(entry: &str) -> Option<IpAddr> {
    let entry = entry.trim_matches([' ', '\t']);
    entry.parse().ok().or_else(|| {
        let is_port = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let (host, _) = entry.rsplit_once(':').filter(|(_, port)| is_port(port))?;
        match host.strip_prefix('[') {
            Some(bracketed) => bracketed.strip_suffix(']')?.parse().ok(),
            None => host.parse().ok().map(IpAddr::V4),
        }
    })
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
