//! Metrics settings.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Map, Value, json};

use super::sinks::{SinkBackend, SinkBackendRef, SinkHeader};
use crate::{
    cel::telemetry as rules,
    cluster_settings::ClusterSettings,
    compressor::{BrotliSettings, GzipSettings, ZstdSettings},
    quantity::ByteQuantity,
    schema::{ReadError, Schema, SchemaType, object, open_enum, serde_by_value},
};

object! {
    /// Metrics settings.
    pub struct Metrics {
        /// The Prometheus endpoint.
        pub prometheus: Option<Prometheus>,
        /// Where metrics are sent.
        pub sinks: Vec<MetricSink> [.max_items(16)],
        /// Additional Envoy stats to keep.
        pub matches: Vec<StringMatch> => unindexed,
        /// Whether to keep stats per virtual host.
        pub enable_virtual_host_stats as "enableVirtualHostStats": Option<bool>,
        /// Whether to keep stats per endpoint.
        pub enable_per_endpoint_stats as "enablePerEndpointStats": Option<bool>,
        /// Whether to keep histograms of request and response sizes.
        pub enable_request_response_sizes_stats as "enableRequestResponseSizesStats": Option<bool>,
        /// Whether to keep gauges of what circuit breakers still allow.
        pub enable_circuit_breaker_remaining_stats as "enableCircuitBreakerRemainingStats": Option<bool>,
        /// Whether to keep gRPC stats.
        pub enable_grpc_stats as "enableGRPCStats": Option<bool>,
        /// The name of a route's cluster stats. It may contain command operators, which are `%...%` placeholders.
        pub cluster_stat_name as "clusterStatName":
            Option<Arc<str>> [.max_length(1024).rules(&[&rules::CLUSTER_STAT_OPERATORS])],
    }
}

object! {
    /// The Prometheus endpoint.
    #[derive(Eq)]
    pub struct Prometheus {
        /// Whether the endpoint is disabled.
        pub disable: Option<bool>,
        /// The compression of the endpoint's responses.
        pub compression: Option<Compression>,
    }
}

object! {
    /// Response compression.
    #[derive(Eq)]
    pub struct Compression {
        /// The algorithm.
        pub compression_type as "type": CompressionType,
        /// Brotli settings.
        pub brotli: Option<BrotliSettings>,
        /// gzip settings.
        pub gzip: Option<GzipSettings>,
        /// Zstandard settings.
        pub zstd: Option<ZstdSettings>,
        /// Smaller responses are not compressed.
        pub min_content_length as "minContentLength": Option<ByteQuantity>,
    }
    rules crate::cel::backend_traffic::COMPRESSOR
}

open_enum! {
    /// Compression algorithms.
    pub enum CompressionType {
        /// gzip.
        Gzip = "Gzip",
        /// Brotli.
        Brotli = "Brotli",
        /// Zstandard.
        Zstd = "Zstd",
    }
}

/// An object without fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoSettings;

impl SchemaType for NoSettings {
    fn schema() -> Schema {
        Schema::object(Vec::new(), &[])
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        match value {
            Value::Object(_) => Ok(Self),
            other => Err(ReadError::mismatch("an object", &other)),
        }
    }

    fn write(&self) -> Option<Value> {
        Some(Value::Object(Map::new()))
    }
}

serde_by_value!(NoSettings);

object! {
    /// Where metrics are sent.
    pub struct MetricSink {
        /// Which of the fields applies.
        pub sink_type as "type": MetricSinkType = json!("OpenTelemetry"),
        /// An OTLP collector.
        pub open_telemetry as "openTelemetry": Option<OpenTelemetryMetrics>,
    }
    rules rules::METRIC_SINK
}

open_enum! {
    /// Where metrics may be sent.
    pub enum MetricSinkType {
        /// An OTLP collector.
        OpenTelemetry = "OpenTelemetry",
    }
}

object! {
    /// An OTLP collector for metrics.
    pub struct OpenTelemetryMetrics {
        /// The deprecated single backend, which is no longer accepted.
        pub backend_ref as "backendRef": Option<SinkBackendRef> => unindexed,
        /// The collector's backends.
        pub backend_refs as "backendRefs": Vec<SinkBackend> [.max_items(16)],
        /// The settings for connections to the collector.
        pub backend_settings as "backendSettings": Option<ClusterSettings>,
        /// Additional request headers.
        pub headers: Vec<SinkHeader> [.items(1, 32)],
        /// The collector's host. Deprecated in favour of `backendRefs`.
        pub host: Option<Arc<str>>,
        /// The collector's port. Deprecated in favour of `backendRefs`.
        pub port: Option<i32> [.range(0, 65_535)] = json!(4317),
        /// A prefix for the name of each metric. A dot separates the two.
        pub prefix: Option<Arc<str>>,
        /// Whether counters are reported as deltas.
        pub report_counters_as_deltas as "reportCountersAsDeltas": Option<bool>,
        /// Whether histograms are reported as deltas.
        pub report_histograms_as_deltas as "reportHistogramsAsDeltas": Option<bool>,
        /// Resource attributes that describe this proxy.
        pub resource_attributes as "resourceAttributes": BTreeMap<Arc<str>, Arc<str>>,
    }
    rules rules::OPEN_TELEMETRY_METRICS
}

object! {
    /// A string matcher.
    #[derive(Eq)]
    pub struct StringMatch {
        /// How a string is compared with `value`.
        pub match_type as "type": Option<StringMatchType> = json!("Exact"),
        /// The string, prefix, suffix or regular expression.
        pub value: Arc<str> [.lengths(1, 1024)],
    }
    patterns |this| (this.match_type == Some(StringMatchType::RegularExpression)).then_some(&*this.value);
}

open_enum! {
    /// How a string is matched.
    pub enum StringMatchType {
        /// The whole string.
        Exact = "Exact",
        /// The start of the string.
        Prefix = "Prefix",
        /// The end of the string.
        Suffix = "Suffix",
        /// By a regular expression.
        RegularExpression = "RegularExpression",
    }
}
