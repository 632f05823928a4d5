//! A cluster's load balancer, and the hash keys of the proxies that use it.

use envoy_types::pb::envoy::config::cluster::v3::cluster::LbPolicy;
use envoy_types::pb::envoy::config::route::v3::route_action::HashPolicy;
use envoy_types::pb::envoy::config::route::v3::route_action::hash_policy::{
    ConnectionProperties, Header, PolicySpecifier,
};
use portcullis_model::{Cluster, HashKey, LoadBalancer, UpstreamProtocol};

/// Envoy's load balancer. Consistent hashing is Maglev, as in Envoy Gateway.
pub(super) fn policy(balancer: &LoadBalancer) -> LbPolicy {
    match balancer {
        LoadBalancer::ConsistentHash(_) => LbPolicy::Maglev,
        _ => LbPolicy::LeastRequest, // TODO(17)
    }
}

/// The policy of a cluster of DNS names, whose addresses no readiness probe checks. Envoy's TCP proxy may retry the
/// address that has just failed, unless round robin moves it on.
pub(super) fn policy_for_dns_names(cluster: &Cluster) -> LbPolicy {
    match (&cluster.policy.load_balancer, cluster.key.protocol) {
        (LoadBalancer::EngineDefault, UpstreamProtocol::Tcp | UpstreamProtocol::Tls) => LbPolicy::RoundRobin,
        (balancer, _) => policy(balancer),
    }
}

/// The hash key of HTTP requests. It is set on the cluster, so that changing it touches no route table.
pub(super) fn http_hash_policy(balancer: &LoadBalancer) -> Vec<HashPolicy> {
    let LoadBalancer::ConsistentHash(hash) = balancer else { return Vec::new() };
    let key = match hash.keys.first() {
        None | Some(HashKey::Cookie(_) | HashKey::QueryParameter(_)) => return Vec::new(), // TODO(17)
        Some(HashKey::Header(name)) => {
            PolicySpecifier::Header(Header { header_name: name.as_str().to_owned(), regex_rewrite: None })
        }
        Some(HashKey::SourceAddress) => {
            PolicySpecifier::ConnectionProperties(ConnectionProperties { source_ip: true })
        }
    };
    vec![HashPolicy { policy_specifier: Some(key), terminal: false }]
}

/// Whether TCP and UDP listeners have to hash the client's address for this balancer. They have no other key.
pub(crate) fn hashes_source_address(balancer: &LoadBalancer) -> bool {
    *balancer == LoadBalancer::ConsistentHash(portcullis_model::ConsistentHash::by(HashKey::SourceAddress))
}
