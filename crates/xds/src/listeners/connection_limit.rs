//! The limit on a filter chain's open connections.

use envoy_types::pb::envoy::config::listener::v3::{Filter, filter};
use envoy_types::pb::envoy::extensions::filters::network::connection_limit::v3::ConnectionLimit;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::Listener;

use crate::values::{any, duration};

/// The network filters of a chain: the listener's limit, if it has one, and then the filter that serves connections.
pub(super) fn before(terminal: Filter, listener: &Listener) -> Vec<Filter> {
    let options = &listener.client.connection;
    let limit = options.max_connections.map(|value| ConnectionLimit {
        stat_prefix: format!("port_{}", listener.port),
        // Envoy rejects zero.
        max_connections: Some(UInt64Value { value: value.max(1) }),
        delay: options.close_delay.map(duration),
        runtime_enabled: None,
    });
    let limit = limit.map(|config| Filter {
        name: "envoy.filters.network.connection_limit".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(&config))),
    });
    limit.into_iter().chain([terminal]).collect()
}
