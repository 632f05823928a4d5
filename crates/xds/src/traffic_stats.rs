//! The statistics from which a controller reads an Envoy's traffic by route, and their names.
//!
//! They come from Envoy's stats access logger. Envoy's built-in statistics of routes and clusters do not suffice: they cannot
//! tell why a request failed, and do not count the requests that a filter refuses. The logger also needs nothing in the route
//! tables, and creates each statistic only on first use.

use std::sync::Arc;

use envoy_types::pb::envoy::config::accesslog::v3::access_log::ConfigType;
use envoy_types::pb::envoy::config::accesslog::v3::{AccessLog, AccessLogFilter};
use envoy_types::pb::envoy::extensions::access_loggers::stats::v3::Config;
use envoy_types::pb::envoy::extensions::access_loggers::stats::v3::config::{
    Counter, Histogram, Stat, Tag, histogram,
};
use envoy_types::pb::envoy::r#type::v3::Scope;
use envoy_types::pb::google::protobuf::UInt64Value;
use portcullis_model::{Exposition, HostPattern, Listener};

use crate::values::{any, number};

/// The first part of the statistics' names.
pub const PREFIX: &str = "portcullis";
/// The counter of finished requests. It has all the five tags below.
pub const REQUESTS: &str = "rq_total";
/// The counter of the requests that got 404 and had a bare IP address as their host, by [`ROUTE_TAG`].
pub const BARE_ADDRESS_REQUESTS: &str = "rq_bare_address";
/// The histogram of the requests' durations in milliseconds, by [`ROUTE_TAG`] and [`CLUSTER_TAG`].
pub const DURATIONS: &str = "rq_time";

/// The name of Envoy's route: `KIND/NAMESPACE/NAME/RULE/MATCH`. Empty if no rule matched.
pub const ROUTE_TAG: &str = "route_name";
/// The name of the route's cluster, even if the request did not get that far.
pub const CLUSTER_TAG: &str = "upstream_cluster";
/// The status, or 0 without a response.
pub const STATUS_TAG: &str = "response_code";
/// Envoy's response flags, separated by commas, or `-`.
pub const FLAGS_TAG: &str = "response_flags";
/// The status of a gRPC call as a number. Other requests have none.
pub const GRPC_STATUS_TAG: &str = "grpc_status";

/// The most counters. Envoy keeps those of deleted routes until it restarts.
pub const MAX_COUNTERS: u32 = 10_000;
/// The most histograms. Each is 22 time series, and Envoy's main thread merges them all every five seconds.
pub const MAX_HISTOGRAMS: u32 = 1_000;

/// The loggers for the connection manager of these listeners, unless their metrics are disabled. `is_for_bare_address`
/// selects the [`BARE_ADDRESS_REQUESTS`].
pub(crate) fn loggers(listeners: &[&Arc<Listener>], is_for_bare_address: AccessLogFilter) -> Vec<AccessLog> {
    if listeners.iter().all(|listener| listener.tuning.exposition == Some(Exposition::Hidden)) {
        return Vec::new();
    }
    let mut loggers = vec![logger(requests(), vec![durations()])];

    // A TLS listener with a hostname gets only clients that send that name, and so never a request for a bare address.
    let is_reachable_by_address = listeners
        .iter()
        .any(|listener| listener.protocol.tls().is_none() || listener.hostname == HostPattern::Any);
    if is_reachable_by_address {
        let bare_address_logger = logger(counter(BARE_ADDRESS_REQUESTS, vec![route_tag()]), Vec::new());
        loggers.push(AccessLog { filter: Some(is_for_bare_address), ..bare_address_logger });
    }
    loggers
}

fn logger(counter: Counter, histograms: Vec<Histogram>) -> AccessLog {
    let config =
        Config { stats_scope: Some(scope()), counters: vec![counter], histograms, ..Config::default() };
    AccessLog {
        name: "envoy.access_loggers.stats".to_owned(),
        filter: None,
        config_type: Some(ConfigType::TypedConfig(any(&config))),
    }
}

/// The scope of the statistics. All listeners share it, so that the limits hold for the process, and counts outlive a
/// listener's update.
fn scope() -> Scope {
    Scope {
        prefix: PREFIX.to_owned(),
        sharing_name: PREFIX.to_owned(),
        max_counters: Some(number(MAX_COUNTERS)),
        max_histograms: Some(number(MAX_HISTOGRAMS)),
        ..Scope::default()
    }
}

/// The counter of finished requests. The cause of a failure is tagged by the response flags. `%RESPONSE_CODE_DETAILS%` would
/// be more exact, but clients can vary it, and so could create counters without bound.
fn requests() -> Counter {
    let mut tags = route_and_cluster_tags();
    tags.extend([
        tag(STATUS_TAG, "%RESPONSE_CODE%"),
        tag(FLAGS_TAG, "%RESPONSE_FLAGS%"),
        tag(GRPC_STATUS_TAG, "%GRPC_STATUS_NUMBER%"),
    ]);
    counter(REQUESTS, tags)
}

fn counter(name: &str, tags: Vec<Tag>) -> Counter {
    Counter {
        stat: Some(Stat { name: name.to_owned(), tags }),
        value_fixed: Some(UInt64Value { value: 1 }),
        ..Counter::default()
    }
}

fn durations() -> Histogram {
    Histogram {
        stat: Some(Stat { name: DURATIONS.to_owned(), tags: route_and_cluster_tags() }),
        unit: histogram::Unit::Milliseconds.into(),
        value_format: "%DURATION%".to_owned(),
    }
}

fn route_tag() -> Tag {
    tag(ROUTE_TAG, "%ROUTE_NAME%")
}

fn route_and_cluster_tags() -> Vec<Tag> {
    vec![route_tag(), tag(CLUSTER_TAG, "%UPSTREAM_CLUSTER_RAW%")]
}

fn tag(name: &str, format: &str) -> Tag {
    Tag { name: name.to_owned(), value_format: format.to_owned(), rules: None }
}
