//! The limit on a filter chain's open connections.

use envoy_types::pb::envoy::config::listener::v3::{Filter, filter};
use envoy_types::pb::envoy::extensions::filters::network::connection_limit::v3::ConnectionLimit;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::Listener;

use crate::values::{any, duration};

/// The network filters of a chain: the listener's limit, if it has one, and then `next`.
pub(super) fn before(next: Filter, listener: &Listener) -> Vec<Filter> {
    let options = &listener.client.connection;
    let Some(max_connections) = options.max_connections else { return vec![next] };

    let config = ConnectionLimit {
        stat_prefix: format!("port_{}", listener.port),
        // Envoy rejects zero.
        max_connections: Some(UInt64Value { value: max_connections.max(1) }),
        delay: options.close_delay.map(duration),
        runtime_enabled: None,
    };
    let limit = Filter {
        name: "envoy.filters.network.connection_limit".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(&config))),
    };
    vec![limit, next]
}
