//! Denies HTTP requests to a DNS name that has resolved to a blocked address.
//!
//! Envoy's upstream RBAC filter runs once a host is selected, before it connects. Its TCP and UDP proxies have none.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use envoy_types::pb::envoy::config::core::v3::{CidrRange, TypedExtensionConfig};
use envoy_types::pb::envoy::config::rbac::v3::permission::{Rule, Set};
use envoy_types::pb::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac, principal, rbac};
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::Rbac as RbacFilter;
use envoy_types::pb::envoy::extensions::filters::http::upstream_codec::v3::UpstreamCodec;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::envoy::extensions::rbac::matchers::upstream_ip_port::v3::UpstreamIpPortMatcher;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::UpstreamScope;

use crate::values::{any, number};

/// What access logs show in `%RESPONSE_CODE_DETAILS%`.
const POLICY: &str = "blocked-backend-address";

/// An address and a prefix length.
type Network = (IpAddr, u8);

/// The networks that [`UpstreamScope::admits`] blocks unless they are allowed.
const BLOCKED: [Network; 9] = [
    (IpAddr::V4(Ipv4Addr::UNSPECIFIED), 8),
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    (IpAddr::V4(Ipv4Addr::new(224, 0, 0, 0)), 4),
    (IpAddr::V4(Ipv4Addr::BROADCAST), 32),
    (IpAddr::V6(Ipv6Addr::UNSPECIFIED), 127),
    (IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)), 128),
    (IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
    (IpAddr::V6(Ipv6Addr::new(0xff00, 0, 0, 0, 0, 0, 0, 0)), 8),
];
/// IPv4-mapped addresses would bypass the IPv4 networks, and no AAAA record has a reason to hold one.
const IPV4_MAPPED: Network = (IpAddr::V6(Ipv4Addr::UNSPECIFIED.to_ipv6_mapped()), 96);

/// Adds the filter to a cluster's upstream filters, unless no address is blocked.
pub(super) fn add_filter(filters: &mut Vec<HttpFilter>, scope: &UpstreamScope) {
    let UpstreamScope::Network { allowed, .. } = scope else { return };
    let mut conditions = vec![in_any(BLOCKED)];
    if !allowed.is_empty() {
        let is_allowed = in_any(allowed.iter().map(|network| (network.network(), network.prefix_len())));
        conditions.push(permission(Rule::NotRule(Box::new(is_allowed))));
    }
    let permissions = vec![permission(Rule::AndRules(Set { rules: conditions })), in_any([IPV4_MAPPED])];
    let principals = vec![Principal { identifier: Some(principal::Identifier::Any(true)) }];
    let policies = [(POLICY.to_owned(), Policy { permissions, principals, ..Policy::default() })].into();
    let rules = Some(Rbac { action: rbac::Action::Deny.into(), policies, ..Rbac::default() });
    if filters.is_empty() {
        filters.push(filter("envoy.filters.http.upstream_codec", any(&UpstreamCodec {})));
    }
    filters.insert(
        0,
        filter("envoy.filters.http.upstream_rbac", any(&RbacFilter { rules, ..RbacFilter::default() })),
    );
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

fn filter(name: &str, config: Any) -> HttpFilter {
    let config_type = Some(http_filter::ConfigType::TypedConfig(config));
    HttpFilter { name: name.to_owned(), config_type, ..HttpFilter::default() }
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
