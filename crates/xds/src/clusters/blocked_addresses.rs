//! Denies HTTP requests to a backend whose DNS name has resolved to a blocked address, such as a loopback, link-local
//! or cloud metadata address. This prevents server-side request forgery (SSRF).
//!
//! The check is Envoy's upstream RBAC filter, which runs once a host is selected and before Envoy connects to it.
//! Envoy's TCP and UDP proxies have no such filter.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use envoy_types::pb::envoy::config::core::v3::{CidrRange, TypedExtensionConfig};
use envoy_types::pb::envoy::config::rbac::v3::permission::{Rule, Set};
use envoy_types::pb::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac, principal, rbac};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::Rbac as RbacFilter;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::extensions::rbac::matchers::upstream_ip_port::v3::UpstreamIpPortMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::AddressMatcher;
use envoy_types::pb::xds::core::v3::CidrRange as XdsRange;
use ipnet::IpNet;
use portcullis_model::UpstreamScope;

use crate::values::{any, http_filter, number};

/// The name of the RBAC policy, which access logs show in `%RESPONSE_CODE_DETAILS%`.
const POLICY: &str = "blocked-backend-address";

/// An address and a prefix length.
type Network = (IpAddr, u8);

/// The networks that [`UpstreamScope::admits`] blocks unless they are allowed.
const BLOCKED: [Network; 9] = [
    (IpAddr::V4(Ipv4Addr::UNSPECIFIED), 8),          // "this network"
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),    // loopback
    (IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16), // link-local, with cloud metadata
    (IpAddr::V4(Ipv4Addr::new(224, 0, 0, 0)), 4),    // multicast
    (IpAddr::V4(Ipv4Addr::BROADCAST), 32),
    (IpAddr::V6(Ipv6Addr::UNSPECIFIED), 127), // `::` and `::1`
    (IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)), 128), // EC2's metadata
    (IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10), // link-local
    (IpAddr::V6(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0)), 8), // multicast
];
/// IPv4-mapped IPv6 addresses, which are all blocked. Such an address could reach a blocked IPv4 address without matching
/// the IPv4 networks above, and no AAAA record has a good reason to hold one.
const IPV4_MAPPED: Network = (IpAddr::V6(Ipv4Addr::UNSPECIFIED.to_ipv6_mapped()), 96);

/// The upstream RBAC filter that denies requests to blocked addresses. `None` if no address is blocked.
pub(super) fn filter(scope: &UpstreamScope) -> Option<HttpFilter> {
    let UpstreamScope::Network { allowed, .. } = scope else { return None };

    // Denied: an address that is blocked and not allowed, or any IPv4-mapped address.
    let mut conditions = vec![in_any(BLOCKED)];
    if !allowed.is_empty() {
        let is_allowed = in_any(allowed.iter().map(|network| (network.network(), network.prefix_len())));
        conditions.push(permission(Rule::NotRule(Box::new(is_allowed))));
    }
    let permissions = vec![permission(Rule::AndRules(Set { rules: conditions })), in_any([IPV4_MAPPED])];

    let principals = vec![Principal { identifier: Some(principal::Identifier::Any(true)) }];
    let policies = [(POLICY.to_owned(), Policy { permissions, principals, ..Policy::default() })].into();
    let rules = Some(Rbac { action: rbac::Action::Deny.into(), policies, ..Rbac::default() });
    Some(http_filter("envoy.filters.http.upstream_rbac", &RbacFilter { rules, ..RbacFilter::default() }))
}

/// Matches the blocked addresses, so that a dynamic resolver (a dynamic forward proxy cluster) drops them from DNS
/// responses. [`filter`] is not enough there, because a host may have several addresses and the filter sees only the
/// first. `None` if no address is blocked.
pub(super) fn matcher(scope: &UpstreamScope) -> Option<AddressMatcher> {
    let UpstreamScope::Network { allowed, .. } = scope else { return None };

    // A matcher is a plain list of ranges, so the allowed networks are cut out of the blocked ones.
    let mut networks = Vec::new();
    for blocked in BLOCKED.into_iter().filter_map(to_ip_net) {
        networks.extend(without(blocked, allowed));
    }
    networks.extend(to_ip_net(IPV4_MAPPED));

    let ranges = networks.into_iter().map(|network| XdsRange {
        address_prefix: network.network().to_string(),
        prefix_len: Some(number(network.prefix_len().into())),
    });
    Some(AddressMatcher { ranges: ranges.collect(), invert_match: false })
}

fn to_ip_net((address, prefix_length): Network) -> Option<IpNet> {
    IpNet::new(address, prefix_length).ok()
}

/// The parts of `network` that lie outside the `allowed` networks. `network` is halved recursively, until each part is
/// either wholly allowed or not allowed at all.
fn without(network: IpNet, allowed: &[IpNet]) -> Vec<IpNet> {
    let is_wholly_allowed = allowed.iter().any(|exception| exception.contains(&network));
    if is_wholly_allowed {
        return Vec::new();
    }

    let is_partly_allowed = allowed.iter().any(|exception| network.contains(exception));
    if is_partly_allowed && let Ok(halves) = network.subnets(network.prefix_len() + 1) {
        return halves.flat_map(|half| without(half, allowed)).collect();
    }
    vec![network]
}

/// Matches if the selected host is in one of the networks.
fn in_any(networks: impl IntoIterator<Item = Network>) -> Permission {
    let in_network = |(address, length): Network| {
        let range =
            CidrRange { address_prefix: address.to_string(), prefix_len: Some(number(length.into())) };
        let matcher = UpstreamIpPortMatcher { upstream_ip: Some(range), upstream_port_range: None };
        let name = "envoy.rbac.matchers.upstream_ip_port".to_owned();
        permission(Rule::Matcher(TypedExtensionConfig { name, typed_config: Some(any(&matcher)) }))
    };
    permission(Rule::OrRules(Set { rules: networks.into_iter().map(in_network).collect() }))
}

fn permission(rule: Rule) -> Permission {
    Permission { rule: Some(rule) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address as an IPv6 number, and the mask of the network's host part.
    fn bits((address, length): Network) -> (u128, u128) {
        let (address, length) = match address {
            IpAddr::V4(address) => (address.to_ipv6_mapped(), length + 96),
            IpAddr::V6(address) => (address, length),
        };
        (address.to_bits(), u128::MAX.checked_shr(length.into()).unwrap_or(0))
    }

    #[test]
    fn allowed_networks_are_cut_out_of_a_blocked_one() {
        let networks =
            |list: &str| list.split_whitespace().map(|one| one.parse().unwrap()).collect::<Vec<IpNet>>();
        for (allowed, expected) in [
            ("10.0.0.0/8 ::/0", "127.0.0.0/8"),
            ("0.0.0.0/0", ""),
            ("127.64.0.0/10", "127.0.0.0/10 127.128.0.0/9"),
        ] {
            assert_eq!(without("127.0.0.0/8".parse().unwrap(), &networks(allowed)), networks(expected));
        }
    }

    #[test]
    fn the_blocked_networks_have_the_same_boundaries_as_upstream_scope() {
        let scope = UpstreamScope::Network { allowed: [].into(), unix: false };
        for (first, hosts) in BLOCKED.map(bits) {
            for probe in [first.wrapping_sub(1), first, first | hosts, (first | hosts).wrapping_add(1)] {
                let is_listed = BLOCKED.map(bits).iter().any(|(first, hosts)| probe & !hosts == *first);
                let address = Ipv6Addr::from_bits(probe);
                assert_eq!(is_listed, !scope.admits(address.into()), "{address}");
            }
        }
    }
}
