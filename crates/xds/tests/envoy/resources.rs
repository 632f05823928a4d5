//! Snapshots of a few small resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, EdsClusterConfig,
};
use envoy_types::pb::envoy::config::core::v3::config_source::ConfigSourceSpecifier;
use envoy_types::pb::envoy::config::core::v3::health_check::{HealthChecker, HttpHealthCheck};
use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::core::v3::{
    Address, AggregatedConfigSource, ApiVersion, ConfigSource, HealthCheck, SocketAddress, address,
};
use envoy_types::pb::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use envoy_types::pb::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints,
};
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use envoy_types::pb::envoy::config::route::v3::route::Action;
use envoy_types::pb::envoy::config::route::v3::route_action::ClusterSpecifier;
use envoy_types::pb::envoy::config::route::v3::route_match::PathSpecifier;
use envoy_types::pb::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use envoy_types::pb::envoy::extensions::filters::http::router::v3::Router;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3 as http;
use envoy_types::pb::google::protobuf::{Any, Duration, UInt32Value};
use portcullis_ads::{Resource, ResourceType, Snapshot};
use prost::{Message, Name};

/// A snapshot builder.
#[derive(Clone, Default)]
pub(crate) struct SnapshotBuilder {
    resources: BTreeMap<ResourceType, BTreeMap<Arc<str>, Arc<Resource>>>,
}

impl SnapshotBuilder {
    pub(crate) fn build(&self) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for (kind, resources) in &self.resources {
            snapshot.replace(*kind, Arc::new(resources.clone().into()));
        }
        snapshot
    }

    pub(crate) fn put<M: Message + Name>(
        mut self,
        kind: ResourceType,
        name: &str,
        message: &M,
    ) -> SnapshotBuilder {
        let resource = Arc::new(Resource::new(name.into(), message, Vec::new()));
        self.resources.entry(kind).or_default().insert(name.into(), resource);
        self
    }

    pub(crate) fn listener(self, name: &str, port: u16, routes: &str) -> SnapshotBuilder {
        self.put(ResourceType::Listener, name, &listener(name, port, routes))
    }

    pub(crate) fn routes(self, name: &str, cluster: &str) -> SnapshotBuilder {
        self.put(ResourceType::Routes, name, &routes(name, cluster))
    }

    pub(crate) fn cluster(self, name: &str) -> SnapshotBuilder {
        self.put(ResourceType::Cluster, name, &cluster(name, name))
    }

    pub(crate) fn endpoints(self, name: &str, ports: &[u16]) -> SnapshotBuilder {
        self.put(ResourceType::Endpoints, name, &endpoints(name, ports))
    }
}

/// An HTTP listener that gets its routes from RDS.
pub(crate) fn listener(name: &str, port: u16, routes: &str) -> Listener {
    let rds = http::Rds { config_source: Some(ads()), route_config_name: routes.to_owned() };
    let router = http::HttpFilter {
        name: "router".to_owned(),
        config_type: Some(http::http_filter::ConfigType::TypedConfig(any(&Router::default()))),
        ..http::HttpFilter::default()
    };
    let manager = http::HttpConnectionManager {
        stat_prefix: name.to_owned(),
        http_filters: vec![router],
        route_specifier: Some(http::http_connection_manager::RouteSpecifier::Rds(rds)),
        ..http::HttpConnectionManager::default()
    };
    let filter =
        Filter { name: "http".to_owned(), config_type: Some(ConfigType::TypedConfig(any(&manager))) };
    Listener {
        name: name.to_owned(),
        address: Some(local(port)),
        filter_chains: vec![FilterChain { filters: vec![filter], ..FilterChain::default() }],
        ..Listener::default()
    }
}

/// A route table that sends everything to one cluster.
pub(crate) fn routes(name: &str, cluster: &str) -> RouteConfiguration {
    let route = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
            ..RouteAction::default()
        })),
        ..Route::default()
    };
    let host = VirtualHost {
        name: "all".to_owned(),
        domains: vec!["*".to_owned()],
        routes: vec![route],
        ..VirtualHost::default()
    };
    RouteConfiguration { name: name.to_owned(), virtual_hosts: vec![host], ..RouteConfiguration::default() }
}

/// An EDS cluster.
pub(crate) fn cluster(name: &str, endpoints: &str) -> Cluster {
    Cluster {
        name: name.to_owned(),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into())),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(ads()),
            service_name: endpoints.to_owned(),
        }),
        ..Cluster::default()
    }
}

/// An EDS cluster that stays warming until its endpoint responds to `GET /` or the health check times out.
pub(crate) fn health_checked(name: &str, seconds: i64) -> Cluster {
    let time = Some(Duration { seconds, nanos: 0 });
    let once = Some(UInt32Value { value: 1 });
    let check = HttpHealthCheck { path: "/".to_owned(), ..HttpHealthCheck::default() };
    let check = HealthCheck {
        timeout: time,
        interval: time,
        unhealthy_threshold: once,
        healthy_threshold: once,
        health_checker: Some(HealthChecker::HttpHealthCheck(check)),
        ..HealthCheck::default()
    };
    Cluster { health_checks: vec![check], ..cluster(name, name) }
}

/// Endpoints at these loopback ports.
pub(crate) fn endpoints(name: &str, ports: &[u16]) -> ClusterLoadAssignment {
    let endpoint = |port: &u16| LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(local(*port)),
            ..Endpoint::default()
        })),
        ..LbEndpoint::default()
    };
    let locality = LocalityLbEndpoints {
        lb_endpoints: ports.iter().map(endpoint).collect(),
        ..LocalityLbEndpoints::default()
    };
    ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        endpoints: vec![locality],
        ..ClusterLoadAssignment::default()
    }
}

fn ads() -> ConfigSource {
    ConfigSource {
        config_source_specifier: Some(ConfigSourceSpecifier::Ads(AggregatedConfigSource {})),
        resource_api_version: ApiVersion::V3.into(),
        ..ConfigSource::default()
    }
}

fn local(port: u16) -> Address {
    Address {
        address: Some(address::Address::SocketAddress(SocketAddress {
            address: "127.0.0.1".to_owned(),
            port_specifier: Some(PortSpecifier::PortValue(port.into())),
            ..SocketAddress::default()
        })),
    }
}

fn any<M: Message + Name>(message: &M) -> Any {
    Any { type_url: M::type_url(), value: message.encode_to_vec() }
}
