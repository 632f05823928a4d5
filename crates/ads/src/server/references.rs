//! Finds the resources that Envoy fetches while it warms a cluster or listener.
//!
//! Envoy does not use a new cluster until it has the cluster's endpoints, nor a new listener until it has the listener's
//! route tables. The server needs these references to know when warming is over.

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::config::listener::v3::{Filter, Listener};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use prost::{Message, Name};

use crate::resource::{Resource, ResourceType};

/// A resource that another one depends on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Reference {
    pub(crate) kind: ResourceType,
    pub(crate) name: String,
}

/// The endpoints of a cluster, or the route tables of a listener.
pub(crate) fn references(kind: ResourceType, resource: &Resource) -> Vec<Reference> {
    let body = resource.body.value.as_slice();
    match kind {
        ResourceType::Cluster => match Cluster::decode(body) {
            Ok(cluster) => eds_reference(cluster).into_iter().collect(),
            Err(_) => Vec::new(),
        },
        ResourceType::Listener => match Listener::decode(body) {
            Ok(listener) => rds_references(&listener),
            Err(_) => Vec::new(),
        },
        // Native proxies subscribe to everything and resolve references themselves.
        _ => Vec::new(),
    }
}

/// The endpoints that a cluster fetches by EDS. `None` if it does not use EDS.
fn eds_reference(cluster: Cluster) -> Option<Reference> {
    let service_name = cluster.eds_cluster_config?.service_name;
    let name = if service_name.is_empty() { cluster.name } else { service_name };
    Some(Reference { kind: ResourceType::Endpoints, name })
}

/// The route tables that the filter chains of a listener fetch by RDS.
fn rds_references(listener: &Listener) -> Vec<Reference> {
    let chains = listener.filter_chains.iter().chain(&listener.default_filter_chain);
    let names = chains.flat_map(|chain| &chain.filters).filter_map(route_table_name);
    names.map(|name| Reference { kind: ResourceType::Routes, name }).collect()
}

/// The name of the route table that a network filter fetches. `None` unless it is an HTTP connection manager with RDS.
fn route_table_name(filter: &Filter) -> Option<String> {
    let Some(ConfigType::TypedConfig(config)) = &filter.config_type else { return None };
    if config.type_url != HttpConnectionManager::type_url() {
        return None;
    }
    let manager = HttpConnectionManager::decode(config.value.as_slice()).ok()?;
    match manager.route_specifier {
        Some(RouteSpecifier::Rds(rds)) => Some(rds.route_config_name),
        _ => None,
    }
}
