//! Where a cluster's endpoints come from, if not from EDS: its own list, DNS, or the host of each request.

use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::cluster::{
    self, ClusterDiscoveryType, CustomClusterType, DiscoveryType,
};
use envoy_types::pb::envoy::extensions::clusters::common::dns::v3::DnsLookupFamily;
use envoy_types::pb::envoy::extensions::clusters::dns::v3::DnsCluster;
use envoy_types::pb::envoy::extensions::clusters::dynamic_forward_proxy::v3::ClusterConfig;
use envoy_types::pb::envoy::extensions::clusters::dynamic_forward_proxy::v3::cluster_config::ClusterImplementationSpecifier;
use envoy_types::pb::envoy::extensions::common::dynamic_forward_proxy::v3::DnsCacheConfig;
use envoy_types::pb::google::protobuf::{self, Any};
use portcullis_model::{DnsFamily, DnsOptions, UpstreamScope};

use super::blocked_addresses;
use crate::names;
use crate::values::{any, duration};

/// The shortest DNS refresh rate. Envoy rejects a millisecond or less.
const MIN_REFRESH_RATE: Duration = Duration::from_millis(2);

/// The type of a cluster that lists its addresses.
pub(super) fn inline() -> ClusterDiscoveryType {
    ClusterDiscoveryType::Type(DiscoveryType::Static.into())
}

/// The type of a cluster that lists DNS names.
pub(super) fn dns(options: &DnsOptions) -> ClusterDiscoveryType {
    // Each address of a name becomes a host of its own, so that Envoy balances among them. The alternative, one logical
    // host for all addresses, would give Happy Eyeballs but no load balancing.
    let config = DnsCluster {
        dns_lookup_family: lookup_family(options).for_cluster.into(),
        respect_dns_ttl: !options.ignore_ttl,
        dns_refresh_rate: refresh_rate(options),
        ..DnsCluster::default()
    };
    custom_cluster_type("envoy.clusters.dns", any(&config))
}

/// The type of a *dynamic resolver*: a cluster that connects to the host that each request names. The cluster resolves
/// that host itself, so it needs no dynamic forward proxy filter in the connection manager.
pub(super) fn dynamic_resolver(options: &DnsOptions, scope: &UpstreamScope) -> ClusterDiscoveryType {
    let cache = dns_cache(options, scope);
    let config = ClusterConfig {
        // Without this, Envoy insists on verifying the backend's certificate against the request's host, even if the
        // backend's TLS settings name another host, or the backend has no TLS settings.
        allow_insecure_cluster_options: true,
        allow_coalesced_connections: false,
        cluster_implementation_specifier: Some(ClusterImplementationSpecifier::DnsCacheConfig(cache)),
    };
    custom_cluster_type("envoy.clusters.dynamic_forward_proxy", any(&config))
}

/// A dynamic resolver's DNS cache, which drops blocked addresses.
pub(crate) fn dns_cache(options: &DnsOptions, scope: &UpstreamScope) -> DnsCacheConfig {
    // Clients choose the hosts, so local addresses are blocked even where other backends may have any address.
    let restricted = UpstreamScope::Network { allowed: [].into(), unix: false };
    let scope = if matches!(scope, UpstreamScope::Anywhere) { &restricted } else { scope };

    // A DNS cache cannot be told to ignore the TTL. It only has a minimum refresh rate, which overrides shorter TTLs and
    // must be a second or more. So the closest to ignoring the TTL is to raise that minimum to the refresh rate.
    let fixed_rate = if options.ignore_ttl { options.refresh_rate } else { None };

    DnsCacheConfig {
        // Clusters and filters that name the same cache share it, and Envoy rejects them if their settings differ. So
        // the name includes a digest of the settings.
        name: format!("portcullis_{}", names::digest(&(options, format!("{scope:?}")))),
        dns_lookup_family: lookup_family(options).for_cache.into(),
        dns_refresh_rate: refresh_rate(options),
        dns_min_refresh_rate: fixed_rate.map(|rate| duration(rate.max(Duration::from_secs(1)))),
        resolved_address_filter: blocked_addresses::matcher(scope),
        ..DnsCacheConfig::default()
    }
}

/// The type of a cluster that the extension with this name implements.
fn custom_cluster_type(name: &str, config: Any) -> ClusterDiscoveryType {
    ClusterDiscoveryType::ClusterType(CustomClusterType { name: name.to_owned(), typed_config: Some(config) })
}

fn refresh_rate(options: &DnsOptions) -> Option<protobuf::Duration> {
    options.refresh_rate.map(|rate| duration(rate.max(MIN_REFRESH_RATE)))
}

/// An address family. Envoy has one enum for DNS clusters and another for DNS caches.
struct LookupFamily {
    for_cluster: DnsLookupFamily,
    for_cache: cluster::DnsLookupFamily,
}

/// The address family to look up. The default prefers IPv4: Envoy's own default prefers IPv6, which most pod networks
/// lack.
fn lookup_family(options: &DnsOptions) -> LookupFamily {
    let (for_cluster, for_cache) = match options.family.unwrap_or(DnsFamily::Ipv4Preferred) {
        DnsFamily::Ipv4 => (DnsLookupFamily::V4Only, cluster::DnsLookupFamily::V4Only),
        DnsFamily::Ipv6 => (DnsLookupFamily::V6Only, cluster::DnsLookupFamily::V6Only),
        DnsFamily::Ipv4Preferred => (DnsLookupFamily::V4Preferred, cluster::DnsLookupFamily::V4Preferred),
        DnsFamily::Ipv6Preferred => (DnsLookupFamily::Auto, cluster::DnsLookupFamily::Auto),
        DnsFamily::Both => (DnsLookupFamily::All, cluster::DnsLookupFamily::All),
    };
    LookupFamily { for_cluster, for_cache }
}
