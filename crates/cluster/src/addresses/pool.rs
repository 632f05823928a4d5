//! [`AddressPool`]: the addresses available for allocation.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

/// The addresses to allocate from, in order of preference (`--address-pool`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressPool {
    networks: Vec<IpNet>,
}

impl AddressPool {
    /// Creates a pool of these networks. A single address is a `/32` or `/128` network.
    #[must_use]
    pub fn new(networks: Vec<IpNet>) -> AddressPool {
        AddressPool { networks }
    }

    /// Whether the address can be allocated from this pool.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&address) && is_host(network, address))
    }

    /// Whether the pool has addresses of this IP family. A Gateway gets one address for each family in the pool.
    pub(super) fn has(&self, family: Family) -> bool {
        self.networks.iter().any(|network| Family::for_address(network.addr()) == family)
    }

    /// The host addresses of a family, lowest first within each network.
    pub(super) fn hosts(&self, family: Family) -> impl Iterator<Item = IpAddr> + use<'_> {
        let networks =
            self.networks.iter().filter(move |network| Family::for_address(network.addr()) == family);
        networks.flat_map(|network| network.hosts().filter(move |address| is_host(network, *address)))
    }
}

/// IPv4 or IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    V4,
    V6,
}

impl Family {
    pub(super) const ALL: [Family; 2] = [Family::V4, Family::V6];

    pub(super) fn for_address(address: IpAddr) -> Family {
        if address.is_ipv4() { Family::V4 } else { Family::V6 }
    }
}

/// Whether an address of `network` can be given to a host. The network address and the IPv4 broadcast address cannot,
/// except in point-to-point and single-address networks (RFC 3021, RFC 6164).
fn is_host(network: &IpNet, address: IpAddr) -> bool {
    match network {
        IpNet::V4(network) if network.prefix_len() < 31 => {
            address != network.network() && address != network.broadcast()
        }
        IpNet::V6(network) if network.prefix_len() < 127 => address != network.network(),
        IpNet::V4(_) | IpNet::V6(_) => true,
    }
}

/// Advances `hosts` to the first address that is not in `used`, adds that address to `used`, and returns it.
pub(super) fn claim_next_free(
    hosts: &mut impl Iterator<Item = IpAddr>,
    used: &mut BTreeSet<IpAddr>,
) -> Option<IpAddr> {
    hosts.find(|address| used.insert(*address))
}
