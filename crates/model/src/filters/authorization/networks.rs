//! A set of client addresses.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Networks, sorted and without overlaps, so that a lookup is a binary search.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(from = "Vec<IpNet>")]
pub struct ClientNetworks(Vec<IpNet>);

impl From<Vec<IpNet>> for ClientNetworks {
    fn from(networks: Vec<IpNet>) -> ClientNetworks {
        let mut networks: Vec<IpNet> = networks.iter().map(IpNet::trunc).collect();
        // After sorting, each network is directly followed by the networks that it contains. `dedup_by` drops those.
        networks.sort_unstable();
        networks.dedup_by(|next, kept| kept.contains(&*next));
        ClientNetworks(networks)
    }
}

impl ClientNetworks {
    /// The networks, IPv4 first.
    #[must_use]
    pub fn as_slice(&self) -> &[IpNet] {
        &self.0
    }

    /// Whether an address is in the set. An IPv4-mapped IPv6 address counts as its IPv4 address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.contains_network(address.to_canonical().into())
    }

    /// Whether all of `network` lies inside one of the set's networks.
    #[must_use]
    pub fn contains_network(&self, network: IpNet) -> bool {
        // The set's networks do not overlap, so only the last one that starts at or before `network` can contain it.
        let first_later = self.0.partition_point(|member| member.addr() <= network.network());
        let Some(index) = first_later.checked_sub(1) else { return false };
        self.0.get(index).is_some_and(|candidate| candidate.contains(&network))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_and_unsorted_networks_are_all_searched() {
        let written = ["2001:db8::/32", "10.1.0.0/16", "192.0.2.7/24", "10.0.0.0/24", "10.0.0.0/8"];
        let networks = ClientNetworks::from(written.map(|text| text.parse().unwrap()).to_vec());
        assert_eq!(networks.as_slice().len(), 3);
        for (address, expected) in [
            ("9.255.255.255", false),
            ("10.0.0.0", true),
            ("10.2.0.1", true),
            ("11.0.0.0", false),
            ("192.0.2.1", true),
            ("::ffff:192.0.2.1", true),
            ("::1", false),
            ("2001:db8::1", true),
        ] {
            assert_eq!(networks.contains(address.parse().unwrap()), expected, "{address}");
        }
    }
}
