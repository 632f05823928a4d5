//! The addresses of the node that this process runs on.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// One documentation address per family (RFC 5737, RFC 3849). Traffic to them takes the default route.
const PROBE_TARGETS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// The node's address for each family that has a default route.
///
/// In a `hostNetwork` pod this equals `status.hostIPs`. No packet is sent.
#[must_use]
pub fn node_addresses() -> Vec<IpAddr> {
    PROBE_TARGETS.into_iter().filter_map(source_address_for).collect()
}

/// The source address that the kernel picks for traffic to `target`. `None` if there is no route off this node.
///
/// Connecting a UDP socket only selects a route and a source address. The port (9, discard) does not matter.
fn source_address_for(target: IpAddr) -> Option<IpAddr> {
    let wildcard: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(wildcard, 0)).ok()?;
    socket.connect(SocketAddr::new(target, 9)).ok()?;

    let address = socket.local_addr().ok()?.ip();
    (!address.is_loopback() && !address.is_unspecified()).then_some(address)
}
