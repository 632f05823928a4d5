//! Snapshots of small resources for tests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::cluster::v3::cluster::EdsClusterConfig;
use envoy_types::pb::envoy::config::endpoint::v3::ClusterLoadAssignment;
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use envoy_types::pb::envoy::config::route::v3::RouteConfiguration;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, Rds};
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::Secret;
use envoy_types::pb::google::protobuf::Any;
use prost::{Message, Name};

use crate::resource::{Resource, ResourceType, Snapshot};
use crate::resource_map::ResourceMap;

/// The variant that every client rejects.
pub(super) const POISON: u8 = 9;

/// The variant of a listener that refers to the route table of the same name.
pub(super) const HTTP: u8 = 8;

/// The resources of a snapshot: (type, name) → variant. A variant is a number that stands for the content.
pub(super) type Resources = BTreeMap<(ResourceType, &'static str), u8>;

/// A resource whose version depends on its variant.
pub(super) fn resource(kind: ResourceType, name: &str, variant: u8) -> Arc<Resource> {
    let key: Arc<str> = name.into();
    let (name, variant_text) = (name.to_owned(), variant.to_string());
    let encoded = match kind {
        ResourceType::Secret => {
            Resource::new(key, &Secret { name: name + &variant_text, r#type: None }, Vec::new())
        }
        ResourceType::Cluster => {
            let eds = EdsClusterConfig { service_name: name.clone(), eds_config: None };
            let cluster = Cluster {
                name,
                alt_stat_name: variant_text,
                eds_cluster_config: Some(eds),
                ..Cluster::default()
            };
            Resource::new(key, &cluster, Vec::new())
        }
        ResourceType::Endpoints => {
            let cluster_name = name + &variant_text;
            Resource::new(
                key,
                &ClusterLoadAssignment { cluster_name, ..ClusterLoadAssignment::default() },
                Vec::new(),
            )
        }
        ResourceType::Listener if variant == HTTP => Resource::new(key, &http_listener(name), Vec::new()),
        ResourceType::Listener => Resource::new(
            key,
            &Listener { name, stat_prefix: variant_text, ..Listener::default() },
            Vec::new(),
        ),
        ResourceType::Routes => {
            let routes = RouteConfiguration { name: name + &variant_text, ..RouteConfiguration::default() };
            Resource::new(key, &routes, Vec::new())
        }
        native => Resource::encoded(native, key, (name + &variant_text).into_bytes(), Vec::new()),
    };
    Arc::new(encoded)
}

fn http_listener(name: String) -> Listener {
    let rds = Rds { route_config_name: name.clone(), ..Rds::default() };
    let manager =
        HttpConnectionManager { route_specifier: Some(RouteSpecifier::Rds(rds)), ..Default::default() };
    let config = Any { type_url: HttpConnectionManager::type_url(), value: manager.encode_to_vec() };
    let filter = Filter { config_type: Some(ConfigType::TypedConfig(config)), ..Filter::default() };
    let chain = FilterChain { filters: vec![filter], ..FilterChain::default() };
    Listener { name, filter_chains: vec![chain], ..Listener::default() }
}

/// The version of that resource.
pub(super) fn version(kind: ResourceType, name: &str, variant: u8) -> String {
    resource(kind, name, variant).version.to_string()
}

/// The snapshot with these resources.
pub(super) fn snapshot(resources: &Resources) -> Arc<Snapshot> {
    let mut maps: BTreeMap<ResourceType, ResourceMap> = BTreeMap::new();
    for ((kind, name), variant) in resources {
        maps.entry(*kind).or_default().insert((*name).into(), resource(*kind, name, *variant));
    }
    let mut snapshot = Snapshot::default();
    for (kind, map) in maps {
        snapshot.replace(kind, Arc::new(map));
    }
    Arc::new(snapshot)
}

/// All versions that clients reject.
pub(super) fn poisoned(names: &[&str]) -> BTreeSet<String> {
    let kinds = ResourceType::ENVOY.into_iter().chain(ResourceType::NATIVE);
    let every = kinds.flat_map(|kind| names.iter().map(move |name| (kind, name)));
    every.map(|(kind, name)| version(kind, name, POISON)).collect()
}
