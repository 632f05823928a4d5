//! How an Envoy process's file descriptor limit and its admin ports restrict its clusters.
//!
//! Envoy has no limit on all upstream connections together, so one busy cluster could use up the file descriptors. Envoy
//! could then not reach an authorization service, and a check that fails open would let every request pass. So each
//! cluster's connections are limited to a share of the descriptors.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use portcullis_model::Endpoints;

use crate::routes::{ClusterVariant, UsedCluster, UsedClusters};

/// The descriptor limit to assume if it is unknown, as it is for Envoys in Kubernetes pods. It is the hard limit that
/// systemd gives a service, and container runtimes allow at least as many.
const ASSUMED_DESCRIPTORS: u64 = 524_288;
/// One cluster's connections may use a third of the descriptors. Client connections may use up to half.
const CLUSTER_SHARE_DIVISOR: u64 = 3;
/// The clusters for mirrored requests may together use a sixteenth of the descriptors. They need a limit of their own:
/// mirrored requests outlive the original requests, so the limit on client connections does not bound them.
const MIRRORS_SHARE_DIVISOR: u64 = 16;
/// The most concurrent mirrored requests of one cluster. Each of them keeps its body in memory.
const MAX_MIRRORED: u64 = 1024;

/// What is known of the Envoy process that gets the resources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessLimits {
    /// How many file descriptors the process may open. `None` assumes 524,288.
    pub descriptors: Option<u64>,
    /// The ports of Envoy's admin address. If an HTTP backend is a DNS name with such a port, the name is not allowed to
    /// resolve to a local address, because requests would then reach the admin interface.
    pub admin_ports: Vec<u16>,
}

/// The limits of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterLimits {
    /// The most connections that the cluster may have.
    connections: u32,
    /// Whether the cluster receives mirrored requests. If so, `connections` also limits its active and pending requests.
    /// In other clusters, excess requests wait for a connection.
    is_mirror: bool,
    /// Whether an endpoint is a DNS name with one of Envoy's admin ports.
    pub(super) has_admin_port: bool,
}

/// Divides the descriptors among the clusters of one model.
pub(crate) struct DescriptorShares<'p> {
    process: &'p ProcessLimits,
    /// How many mirror clusters each namespace has. Namespaces without any are left out.
    mirrors_by_namespace: BTreeMap<Arc<str>, u64>,
}

impl<'p> DescriptorShares<'p> {
    pub(crate) fn new(process: &'p ProcessLimits, clusters: &UsedClusters) -> DescriptorShares<'p> {
        let mut mirrors_by_namespace = BTreeMap::new();
        for (_, used) in clusters {
            if used.variant == ClusterVariant::Mirror {
                let namespace = used.cluster.key.endpoints.origin.namespace.clone();
                *mirrors_by_namespace.entry(namespace).or_default() += 1;
            }
        }
        DescriptorShares { process, mirrors_by_namespace }
    }

    /// The limits of a cluster that has these endpoints.
    pub(crate) fn limits_for(&self, used: &UsedCluster, endpoints: Option<&Endpoints>) -> ClusterLimits {
        let descriptors = self.process.descriptors.unwrap_or(ASSUMED_DESCRIPTORS);
        let is_mirror = used.variant == ClusterVariant::Mirror;
        let connections = if is_mirror {
            self.mirror_connections(used, descriptors)
        } else {
            descriptors / CLUSTER_SHARE_DIVISOR
        };

        ClusterLimits {
            connections: u32::try_from(connections.max(1)).unwrap_or(u32::MAX),
            is_mirror,
            has_admin_port: endpoints.is_some_and(|endpoints| self.has_dns_name_with_admin_port(endpoints)),
        }
    }

    /// The connections that one mirror cluster may have. The mirrors' descriptors are divided equally among the
    /// namespaces, and then among each namespace's mirrors.
    fn mirror_connections(&self, mirror: &UsedCluster, descriptors: u64) -> u64 {
        let namespace = &mirror.cluster.key.endpoints.origin.namespace;
        let mirrors_in_namespace = self.mirrors_by_namespace.get(namespace).copied().unwrap_or(1);
        let namespaces = self.mirrors_by_namespace.len() as u64;

        // Rounded up to a power of two, so that adding a mirror seldom changes the limits of the other mirrors' clusters.
        let shares = (namespaces * mirrors_in_namespace).next_power_of_two();
        (descriptors / MIRRORS_SHARE_DIVISOR / shares).min(MAX_MIRRORED)
    }

    fn has_dns_name_with_admin_port(&self, endpoints: &Endpoints) -> bool {
        self.process.admin_ports.iter().any(|admin_port| {
            let mut dns_names = endpoints.endpoints.iter().filter_map(|endpoint| endpoint.address.dns_name());
            dns_names.any(|(_, port)| port == *admin_port)
        })
    }
}

impl ClusterLimits {
    /// No limits, for a cluster that only the operator configures.
    pub(super) const NONE: ClusterLimits =
        ClusterLimits { connections: u32::MAX, is_mirror: false, has_admin_port: false };

    /// Lowers a circuit breaker's thresholds to these limits, even if a policy set them.
    pub(super) fn apply(self, thresholds: &mut Thresholds) {
        let mut limits = vec![&mut thresholds.max_connections];
        if self.is_mirror {
            limits.extend([&mut thresholds.max_pending_requests, &mut thresholds.max_requests]);
        }
        for limit in limits.into_iter().flatten() {
            limit.value = limit.value.min(self.connections);
        }
    }
}
