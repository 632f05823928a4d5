//! Local IP addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::sync::Arc;

/// The addresses to listen on for Gateways whose spec names no address. These are the configured addresses in `bind`, or the wildcard
/// addresses if `bind` is empty.
pub(crate) fn default_addresses(bind: &[IpAddr]) -> Arc<[IpAddr]> {
    if !bind.is_empty() {
        return bind.into();
    }
    let wildcards = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
    // A trial bind tells whether the machine has this IP family. If not, the family is skipped, because otherwise every
    // listener would report a failure.
    wildcards.into_iter().filter(|ip| TcpListener::bind((*ip, 0)).is_ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_the_wildcard_address_unless_bind_is_given() {
        let one = IpAddr::from([192, 0, 2, 1]);
        assert_eq!(*default_addresses(&[one]), [one]);
        assert!(default_addresses(&[]).contains(&Ipv4Addr::UNSPECIFIED.into()));
    }
}
