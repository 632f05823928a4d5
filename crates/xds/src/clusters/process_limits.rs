//! What the limits and the own ports of an Envoy process mean for its clusters.
//!
//! Envoy has no limit on all upstream connections together. Without a descriptor, a check that fails open lets every request pass,
//! so no cluster may take them all.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use portcullis_model::Endpoints;

use crate::routes::{ClusterVariant, UsedCluster, UsedClusters};

/// The hard limit that systemd gives a service. That of a fleet's pods is unknown, and container runtimes allow at least as many.
const USUAL_DESCRIPTORS: u64 = 524_288;
/// One cluster may hold one in this many descriptors. Clients may hold half.
const DESCRIPTORS_PER_CONNECTION: u64 = 3;
/// All mirrors together may hold one in this many. They outlive their requests, so the limit on clients does not bound them.
const DESCRIPTORS_PER_MIRROR: u64 = 16;
/// The most mirrored requests of one cluster, each of which holds its body.
const MAX_MIRRORED: u64 = 1024;

/// What is known of the Envoy process that gets the resources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessLimits {
    /// How many file descriptors it may open. `None` assumes 524,288.
    pub descriptors: Option<u64>,
    /// The ports of its admin address. An HTTP backend's DNS name with such a port may not resolve to a local address.
    pub admin_ports: Vec<u16>,
}

/// The limits of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterLimits {
    connections: u32,
    /// Whether that also limits its requests. Other clusters' requests wait for a connection.
    is_mirror: bool,
    pub(super) has_admin_port: bool,
}

/// Divides the descriptors among the clusters of one model.
pub(crate) struct DescriptorShares<'p> {
    process: &'p ProcessLimits,
    mirrors_by_namespace: BTreeMap<Arc<str>, u64>,
}

impl<'p> DescriptorShares<'p> {
    pub(crate) fn new(process: &'p ProcessLimits, clusters: &UsedClusters) -> DescriptorShares<'p> {
        let mut mirrors_by_namespace = BTreeMap::new();
        for (_, mirror) in clusters.iter().filter(|(_, used)| used.variant == ClusterVariant::Mirror) {
            *mirrors_by_namespace
                .entry(mirror.cluster.key.endpoints.origin.namespace.clone())
                .or_default() += 1;
        }
        DescriptorShares { process, mirrors_by_namespace }
    }

    pub(crate) fn of(&self, used: &UsedCluster, endpoints: Option<&Endpoints>) -> ClusterLimits {
        let descriptors = self.process.descriptors.unwrap_or(USUAL_DESCRIPTORS);
        let is_mirror = used.variant == ClusterVariant::Mirror;
        let connections = if is_mirror {
            let of_namespace = self
                .mirrors_by_namespace
                .get(&used.cluster.key.endpoints.origin.namespace)
                .map_or(1, |count| *count);
            // Rounded, so that a further mirror seldom changes the other clusters.
            let shares = (self.mirrors_by_namespace.len() as u64 * of_namespace).next_power_of_two();
            (descriptors / DESCRIPTORS_PER_MIRROR / shares).min(MAX_MIRRORED)
        } else {
            descriptors / DESCRIPTORS_PER_CONNECTION
        };

        let names = || {
            endpoints.iter().flat_map(|all| &all.endpoints).filter_map(|endpoint| endpoint.address.dns_name())
        };
        let has_admin_port =
            self.process.admin_ports.iter().any(|admin| names().any(|(_, port)| port == *admin));
        ClusterLimits {
            connections: u32::try_from(connections.max(1)).unwrap_or(u32::MAX),
            is_mirror,
            has_admin_port,
        }
    }
}

impl ClusterLimits {
    /// For a cluster that only the operator configures.
    pub(super) const NONE: ClusterLimits =
        ClusterLimits { connections: u32::MAX, is_mirror: false, has_admin_port: false };

    /// Lowers a circuit breaker, also that of a policy.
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
