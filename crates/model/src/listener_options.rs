//! Listener options that come from EnvoyProxy: filter order, metrics and tracing.

mod log_service;
mod metric_sink;
mod tracing;
mod xds_patch;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use log_service::{LogService, LogServiceKind};
pub use metric_sink::MetricSink;
pub use tracing::{Sampler, SamplingFraction, SpanNames, Tag, Tracer, Tracing};
pub use xds_patch::{XdsPatch, XdsPatchSet};

use crate::{AccessLog, ClusterKey, ContentCoding, FilterMove};

/// Filter order, metrics and tracing of a listener, as far as its engine supports them. All listeners of a port
/// have the same options, except for `patches`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ListenerOptions {
    /// Changes to the default filter order, applied one by one.
    pub filter_order: Vec<FilterMove>,
    /// Optional metrics.
    pub statistics: Statistics,
    /// How metrics are exposed to Prometheus. `None` serves them uncompressed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exposition: Option<Exposition>,
    /// Services that metrics are sent to.
    pub metric_sinks: Vec<MetricSink>,
    /// Tracing, if enabled.
    pub tracing: Option<Tracing>,
    /// How the request ID interacts with tracing.
    pub request_id: RequestIdUse,
    /// The xDS patches of the listener's Gateway. Only Envoy has any, and they may differ between the listeners of a
    /// port.
    #[serde(skip)]
    pub patches: Vec<Arc<XdsPatchSet>>,
}

impl ListenerOptions {
    /// Whether nothing is set.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == ListenerOptions::default()
    }

    /// The clusters that receive the listener's telemetry: its access `logs`, its metrics and its traces.
    pub fn collectors<'t>(&'t self, logs: &'t [AccessLog]) -> impl Iterator<Item = &'t ClusterKey> {
        let log_clusters = logs.iter().flat_map(|log| &log.services).map(|service| &service.cluster);
        let metric_clusters = self.metric_sinks.iter().map(|sink| &sink.cluster);
        let trace_cluster = self.tracing.as_ref().map(|tracing| &tracing.collector);
        log_clusters.chain(metric_clusters).chain(trace_cluster)
    }
}

/// How metrics are exposed to Prometheus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Exposition {
    /// The metrics are not exposed.
    Hidden,
    /// Responses of at least this many bytes are compressed with gzip, for clients that accept it.
    Gzip(u64),
    /// Responses of at least this many bytes are compressed with Brotli, for clients that accept it.
    Brotli(u64),
    /// Responses of at least this many bytes are compressed with Zstandard, for clients that accept it.
    Zstd(u64),
}

impl Exposition {
    /// The coding of compressed responses, and the size in bytes from which they are compressed. `None` if the metrics
    /// are not exposed.
    #[must_use]
    pub fn compression(self) -> Option<(ContentCoding, u64)> {
        match self {
            Exposition::Hidden => None,
            Exposition::Gzip(min_bytes) => Some((ContentCoding::Gzip, min_bytes)),
            Exposition::Brotli(min_bytes) => Some((ContentCoding::Brotli, min_bytes)),
            Exposition::Zstd(min_bytes) => Some((ContentCoding::Zstd, min_bytes)),
        }
    }
}

/// Which of the optional metrics are collected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Statistics {
    /// Requests by virtual host.
    pub hosts: bool,
    /// Requests by endpoint.
    pub endpoints: bool,
    /// Sizes of requests and responses.
    pub sizes: bool,
    /// gRPC calls by service and method.
    pub calls: bool,
    /// The remaining capacity of circuit breakers.
    #[serde(default, skip_serializing_if = "crate::serial::is_default")]
    pub circuit_breakers: bool,
}

/// How `x-request-id` interacts with tracing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestIdUse {
    /// The sampling decision is packed into the ID (Envoy's `pack_trace_reason`).
    pub packs: bool,
    /// The ID determines the sampling decision (Envoy's `use_request_id_for_trace_sampling`).
    pub samples: bool,
}

impl Default for RequestIdUse {
    fn default() -> RequestIdUse {
        RequestIdUse { packs: true, samples: true }
    }
}
