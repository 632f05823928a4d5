//! Exports logs, spans and metrics to OpenTelemetry collectors, with OTLP over gRPC. OpenTelemetry calls these three
//! kinds of data *signals*.
//!
//! A [`Collector`] is reached like any other backend, with endpoints, health and TLS. The type parameter `C` is the
//! proxy's gRPC channel to it. Each worker batches log records, spans and metrics in its own [`ExportQueue`] and sends
//! them itself. No request waits for an export; items that cannot be sent are dropped and counted.

mod metrics;
mod queue;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceResponse;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::logs::v1::LogRecord;
use opentelemetry_proto::tonic::resource::v1::Resource;
use portcullis_model::{ClusterKey, HeaderName, Listener, LogService, LogServiceKind, Origin};
use prost::Message;

pub use metrics::MetricReader;
pub use queue::{Batch, ExportQueue};

use crate::access_log::format::{ExpansionBudget, render};
use crate::access_log::{HOSTNAME, Values};
use crate::metrics::Counter;
use crate::sinks::Sinks;

/// The gRPC methods of the three signals.
pub(crate) const EXPORT_LOGS: &str = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
pub(crate) const EXPORT_METRICS: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
pub(crate) const EXPORT_TRACES: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

/// The minimum time between two log lines about a collector's partial successes.
const PARTIAL_SUCCESS_LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Where one signal is exported to. The proxy creates a channel from it when the configuration changes.
pub struct ExportTarget<'t> {
    /// The path of the gRPC method.
    pub path: &'static str,
    /// The collector's cluster.
    pub cluster: &'t ClusterKey,
    /// The gRPC metadata of every call.
    pub headers: &'t [(HeaderName, Arc<str>)],
    /// The listener whose backend TLS settings apply.
    pub listener: &'t Listener,
}

/// Creates the channel for a target; `None` if the target is unusable.
pub(crate) type OpenChannel<'o, C> = &'o dyn Fn(&ExportTarget<'_>) -> Option<C>;

/// An OTLP collector for one signal.
#[derive(Debug)]
pub struct Collector<C> {
    /// The proxy's channel to the collector.
    pub channel: C,
    /// The attributes that describe this proxy in every export.
    resource: Resource,
    /// The collector's backend, for log lines.
    origin: Origin,
    /// Whether the last export failed. Only the first of consecutive failures is logged.
    failing: AtomicBool,
    /// When a partial success was last logged.
    partial_success_logged: Mutex<Option<Instant>>,
}

impl<C> Collector<C> {
    /// Opens the channel to `target`. `resource` has the attributes that describe this proxy. `None` if the target is
    /// unusable.
    pub(crate) fn new(
        target: &ExportTarget<'_>,
        mut resource: BTreeMap<Arc<str>, Arc<str>>,
        open: OpenChannel<'_, C>,
    ) -> Option<Arc<Collector<C>>> {
        // These are defaults, which the configured attributes override. The instance ID tells the replicas of a proxy
        // apart. Without it, the collector would take their counters for one counter that goes up and down.
        for (name, value) in [("service.name", "portcullis"), ("service.instance.id", &HOSTNAME)] {
            resource.entry(name.into()).or_insert_with(|| value.into());
        }

        let attributes = resource.iter().map(|(name, value)| attribute(name, &**value)).collect();
        Some(Arc::new(Collector {
            channel: open(target)?,
            resource: Resource { attributes, ..Resource::default() },
            origin: target.cluster.endpoints.origin.clone(),
            failing: AtomicBool::new(false),
            partial_success_logged: Mutex::default(),
        }))
    }

    /// Records the outcome of an export: the cause of its failure, if it failed.
    pub fn report(&self, failure: Option<&str>) {
        let was_failing = self.failing.swap(failure.is_some(), Ordering::Relaxed);
        if let Some(cause) = failure
            && !was_failing
        {
            tracing::warn!(collector = %self.origin, cause, "telemetry export failed");
        }
    }

    /// Records the response message of a successful export. Returns the number of log records, spans or data points
    /// that the collector rejected.
    ///
    /// Source: OTLP, "Partial Success". A response may have an error message although nothing was rejected. That
    /// message is a warning from the collector, and is logged too.
    pub fn report_response(&self, response: &[u8]) -> u64 {
        self.report(None);

        // The responses for logs, spans and metrics have the same wire format, so the type for logs decodes all three.
        let response = ExportLogsServiceResponse::decode(response).unwrap_or_default();
        let partial = response.partial_success.unwrap_or_default();
        let rejected = u64::from(u32::try_from(partial.rejected_log_records).unwrap_or(0));
        if rejected == 0 && partial.error_message.is_empty() {
            return 0;
        }

        let mut last_logged = self.partial_success_logged.lock().unwrap_or_else(PoisonError::into_inner);
        if last_logged.is_none_or(|logged_at| logged_at.elapsed() >= PARTIAL_SUCCESS_LOG_INTERVAL) {
            *last_logged = Some(Instant::now());
            // Only the first 200 characters of the collector's message are logged.
            let cause = format!("{:.200}", partial.error_message);
            tracing::warn!(collector = %self.origin, rejected, cause, "telemetry export partially succeeded");
        }
        rejected
    }
}

/// What a worker needs to export logs and spans.
pub struct Exporter<'w, C> {
    /// The collectors of the current configuration.
    pub sinks: &'w Sinks<C>,
    /// The worker's queue.
    pub queue: &'w ExportQueue<C>,
    /// Counts items that have no collector.
    pub lost: &'w Counter,
}

impl<C> Exporter<'_, C> {
    /// Queues the log record of an HTTP request, a connection or a UDP flow. Does nothing if `service` is not an
    /// OpenTelemetry service.
    pub(crate) fn log(&self, service: &LogService, values: &Values<'_>) {
        let LogServiceKind::OpenTelemetry { body, attributes, .. } = &service.kind else { return };
        let Some(collector) = self.sinks.log_collector(service) else {
            self.lost.add(1);
            return;
        };
        let (started, span) = match values {
            Values::Request(entry, captured) => (entry.started, captured.span),
            Values::InFlight(request) => (request.entry.started, None),
            Values::Session(entry) => (entry.started, None),
        };
        let budget = &ExpansionBudget::default();
        let record = LogRecord {
            time_unix_nano: unix_nanos(started),
            body: body.as_ref().map(|body| string_value(render(body, values, budget))),
            attributes: attributes
                .iter()
                .map(|(name, format)| attribute(name, render(format, values, budget)))
                .collect(),
            trace_id: span.map_or_default(|span| span.trace.to_be_bytes().into()),
            span_id: span.map_or_default(|span| span.span.to_be_bytes().into()),
            ..LogRecord::default()
        };
        self.queue.push(collector, record);
    }
}

pub(crate) fn attribute(key: &str, value: impl Into<String>) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(string_value(value.into())), ..KeyValue::default() }
}

fn string_value(text: String) -> AnyValue {
    AnyValue { value: Some(any_value::Value::StringValue(text)) }
}

/// A past instant in nanoseconds since the Unix epoch.
pub(crate) fn unix_nanos(instant: Instant) -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(now.saturating_sub(instant.elapsed()).as_nanos()).unwrap_or(u64::MAX)
}
