//! The addresses that backends may have.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::IpNet;

/// The addresses that backends may have.
///
/// Configuration from files is trusted and may name any address. In a cluster, a user who can write a `Backend` or an
/// EndpointSlice must not gain access to what only the proxy's machine can reach: its loopback, its Unix sockets and
/// its cloud's metadata service (as in CVE-2021-25740).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum UpstreamScope {
    /// Any address.
    #[default]
    Anywhere,
    /// No loopback or link-local address, unless it is explicitly allowed.
    Network {
        /// Networks that are explicitly allowed.
        allowed: Arc<[IpNet]>,
        /// Whether Unix sockets are allowed.
        unix: bool,
    },
}

/// The IPv6 address of EC2's instance metadata service. It needs its own check, because it is not link-local.
const EC2_METADATA_V6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);

impl UpstreamScope {
    /// Whether a backend may have this address. For DNS names, every resolved address is checked.
    #[must_use]
    pub fn admits(&self, address: IpAddr) -> bool {
        let Self::Network { allowed, .. } = self else { return true };
        // An IPv4-mapped IPv6 address is the same host.
        let address = address.to_canonical();
        !is_blocked_by_default(address) || allowed.iter().any(|network| network.contains(&address))
    }

    /// Whether no IP address is blocked.
    #[must_use]
    pub fn admits_every_address(&self) -> bool {
        let Self::Network { allowed, .. } = self else { return true };

        // `family_address` is any address of the family in question. It tells `0.0.0.0/0` from `::/0`.
        let allows_whole_family = |family_address: IpAddr| {
            allowed.iter().any(|network| network.prefix_len() == 0 && network.contains(&family_address))
        };
        allows_whole_family(Ipv4Addr::UNSPECIFIED.into()) && allows_whole_family(Ipv6Addr::UNSPECIFIED.into())
    }

    /// Whether a backend may be a Unix socket.
    #[must_use]
    pub fn admits_unix(&self) -> bool {
        match self {
            Self::Anywhere => true,
            Self::Network { unix, .. } => *unix,
        }
    }
}

/// Whether an address is blocked by default: it is loopback, link-local, EC2's metadata service, or not that of a single
/// host (unspecified, multicast or broadcast).
fn is_blocked_by_default(address: IpAddr) -> bool {
    if address.is_loopback() || address.is_unspecified() || address.is_multicast() {
        return true;
    }
    match address {
        IpAddr::V4(address) => {
            // `0.0.0.0/8` stands for "this network" (RFC 1122 §3.2.1.3).
            let is_this_network = address.octets()[0] == 0;
            address.is_link_local() || address.is_broadcast() || is_this_network
        }
        IpAddr::V6(address) => address.is_unicast_link_local() || address == EC2_METADATA_V6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(allowed: &[&str], unix: bool) -> UpstreamScope {
        UpstreamScope::Network { allowed: allowed.iter().map(|net| net.parse().unwrap()).collect(), unix }
    }

    fn admits(scope: &UpstreamScope, address: &str) -> bool {
        scope.admits(address.parse().unwrap())
    }

    #[test]
    fn local_addresses_are_blocked_in_a_cluster() {
        let scope = network(&[], false);
        for outside in ["10.244.0.7", "192.168.1.1", "203.0.113.9", "fd00::7", "2001:db8::1"] {
            assert!(admits(&scope, outside), "{outside}");
        }
        for local in [
            "127.0.0.1",
            "127.8.0.1",
            "::1",
            "::ffff:127.0.0.1",
            "0.0.0.0",
            "0.1.2.3",
            "::",
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "fe80::1",
            "fd00:ec2::254",
            "224.0.0.1",
            "ff02::1",
            "255.255.255.255",
        ] {
            assert!(!admits(&scope, local), "{local}");
            assert!(admits(&UpstreamScope::Anywhere, local), "{local}");
        }
        assert!(!scope.admits_unix());
    }

    #[test]
    fn only_the_listed_networks_are_allowed() {
        let scope = network(&["127.0.0.0/8"], true);
        assert!(admits(&scope, "127.0.0.1") && admits(&scope, "::ffff:127.0.0.1") && scope.admits_unix());
        assert!(!admits(&scope, "::1") && !admits(&scope, "169.254.169.254"));
        assert!(!network(&["0.0.0.0/0"], true).admits_every_address());
        assert!(network(&["0.0.0.0/0", "::/0"], false).admits_every_address());
    }
}
