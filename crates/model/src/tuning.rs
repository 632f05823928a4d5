//! What a proxy does for a listener beside serving it.

mod log_service;
mod metric_sink;
mod tracing;

use serde::{Deserialize, Serialize};

pub use log_service::{LogService, LogServiceKind};
pub use metric_sink::MetricSink;
pub use tracing::{Sampler, Share, SpanNames, Tag, Tracer, Tracing};

use crate::{AccessLog, ClusterKey, FilterMove};

/// What a proxy does for a listener beside serving it, as far as its engine can. Listeners of one port are tuned alike.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Tuning {
    /// Filters that are moved from their places, one after the other.
    pub filter_order: Vec<FilterMove>,
    /// What is counted beside what always is.
    pub statistics: Statistics,
    /// How metrics are told to those who ask, where that is not simply as they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exposition: Option<Exposition>,
    /// Services that metrics are sent to.
    pub metric_sinks: Vec<MetricSink>,
    /// What is traced.
    pub tracing: Option<Tracing>,
    /// What a request's identifier has to do with traces.
    pub request_id: RequestIdUse,
}

impl Tuning {
    /// Whether it asks for nothing.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        *self == Tuning::default()
    }

    /// The clusters that its telemetry, and these logs, are sent to.
    pub fn collectors<'t>(&'t self, logs: &'t [AccessLog]) -> impl Iterator<Item = &'t ClusterKey> {
        let logs = logs.iter().flat_map(|log| &log.services).map(|service| &service.cluster);
        let metrics = self.metric_sinks.iter().map(|sink| &sink.cluster);
        logs.chain(metrics).chain(self.tracing.iter().map(|tracing| &tracing.collector))
    }
}

/// How metrics are told to Prometheus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Exposition {
    /// Not at all.
    Hidden,
    /// Compressed by gzip for those who take it, from so many bytes on.
    Gzip(u64),
}

/// What is counted beside what always is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Statistics {
    /// Requests by virtual host.
    pub hosts: bool,
    /// Requests by endpoint.
    pub endpoints: bool,
    /// Sizes of requests and responses.
    pub sizes: bool,
    /// Calls of gRPC by service and method.
    pub calls: bool,
}

/// What a request's `x-request-id` has to do with traces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestIdUse {
    /// It is changed to say whether the request is traced.
    pub packs: bool,
    /// It decides whether the request is traced.
    pub samples: bool,
}

impl Default for RequestIdUse {
    fn default() -> RequestIdUse {
        RequestIdUse { packs: true, samples: true }
    }
}
