//! What a routing rule adds to a backend's cluster: credentials to inject, and other clusters to fall back to.
//!
//! Envoy configures these on the cluster, not on the route. So a rule with such an addition gets a cluster of its own.

use envoy_types::pb::envoy::config::cluster::v3::Cluster as EnvoyCluster;
use envoy_types::pb::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, CustomClusterType, LbPolicy,
};
use envoy_types::pb::envoy::extensions::clusters::aggregate::v3::ClusterConfig as AggregateConfig;
use envoy_types::pb::envoy::extensions::clusters::composite::v3::ClusterConfig as CompositeConfig;
use envoy_types::pb::envoy::extensions::clusters::composite::v3::cluster_config::ClusterEntry;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use portcullis_model::CredentialInjection;
use serde::Serialize;

use crate::filters::credential;
use crate::values::{any, http_filter};

/// What a rule adds to a backend's cluster. The cluster's name includes a digest of this struct. The digest does not
/// depend on a credential's value, so rotating a credential does not rename the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct ClusterExtension {
    /// The credentials that upstream filters inject, in this order.
    pub(crate) credentials: Vec<CredentialInjection>,
    /// The clusters to choose among. If set, the cluster has no endpoints of its own.
    pub(crate) members: Option<ClusterMembers>,
    /// Whether requests may go only to the endpoints that an InferencePool's endpoint picker lists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_exclusive: bool,
}

/// The names of the clusters whose endpoints a cluster uses.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) enum ClusterMembers {
    /// Each cluster gets the traffic that the earlier ones are not healthy enough for (an aggregate cluster).
    ByHealth(Vec<String>),
    /// Each attempt of a request goes to the next cluster (a composite cluster).
    ByAttempt(Vec<String>),
}

impl ClusterExtension {
    /// The upstream filters that inject the credentials.
    pub(super) fn credential_injectors(&self) -> impl Iterator<Item = HttpFilter> {
        self.credentials.iter().map(|injection| {
            http_filter("envoy.filters.http.credential_injector", &credential::injector(injection))
        })
    }
}

impl ClusterMembers {
    /// The aggregate or composite cluster over these members. `template` is a cluster with the first member's settings,
    /// and with the name that the result is to have. Envoy's router reads some settings, such as the retry policy and
    /// hash key, from the cluster that a route names, so they are copied from `template`. Connections, load balancing
    /// and health checks remain each member's own.
    pub(super) fn cluster(&self, template: EnvoyCluster) -> EnvoyCluster {
        let (name, config) = match self {
            ClusterMembers::ByHealth(names) => {
                ("envoy.clusters.aggregate", any(&AggregateConfig { clusters: names.clone() }))
            }
            ClusterMembers::ByAttempt(names) => {
                let clusters = names.iter().map(|name| ClusterEntry { name: name.clone() }).collect();
                ("envoy.clusters.composite", any(&CompositeConfig { clusters }))
            }
        };
        let kind = CustomClusterType { name: name.to_owned(), typed_config: Some(config) };

        EnvoyCluster {
            name: template.name,
            cluster_discovery_type: Some(ClusterDiscoveryType::ClusterType(kind)),
            lb_policy: LbPolicy::ClusterProvided.into(),
            connect_timeout: template.connect_timeout,
            circuit_breakers: template.circuit_breakers,
            typed_extension_protocol_options: template.typed_extension_protocol_options,
            // Without a transport socket, Envoy rejects protocol options that rely on ALPN.
            transport_socket: template.transport_socket,
            ..EnvoyCluster::default()
        }
    }
}
