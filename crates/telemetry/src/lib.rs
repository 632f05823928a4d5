//! Telemetry of Portcullis's own (*native*) proxy: access logs, metrics and traces, and their export to files, Prometheus
//! and OTLP.
//!
//! Recording never blocks a request. Output that cannot keep up is dropped and counted. This crate does no routing
//! and opens no sockets: the proxy describes a finished request or connection, and sends the OTLP batches itself.
//! The type parameter `C` is the proxy's channel to an OTLP collector.
//!
//! Read in this order: `entry` (what is reported about a request), `access_log` and `writer` (log lines), `metrics`
//! (counters and exposition), `capture` and `trace` (headers and spans), `sinks` and `otlp` (export), `in_flight`
//! (format operators outside of logs). `endpoints`, `mesh`, `outcome`, `outcome_report`, `tap_filter`, `traffic_reader`
//! and `traffic_report` hold the types that the proxy shares with the tools that display its state.
#![forbid(unsafe_code)]

mod access_log;
mod capture;
mod endpoints;
mod entry;
pub mod escape;
mod in_flight;
mod mesh;
mod metrics;
mod otlp;
mod outcome;
mod outcome_report;
mod request_id;
mod sinks;
mod tap_filter;
mod trace;
mod traffic_reader;
mod traffic_report;
mod writer;

pub use access_log::{
    AccessLogFormat, AccessLogOptions, BuiltinLog, ConfiguredLogs, ExpansionBudget, OpenLogError, json_fields,
};
pub use capture::{CapturePlan, RequestCapture};
pub use endpoints::{EndpointsReport, ReportedBackend, ReportedEndpoint};
pub use entry::{L4Protocol, RequestEntry, RequestSummary, SessionEntry, TlsFingerprints};
pub use in_flight::InFlightRequest;
pub use mesh::{MeshReport, PodState, ReportedPod};
pub use metrics::{
    ControllerMetrics, Counter, Decision, Decisions, Durations, Fault, FleetProxyCounts, MetricFamily,
    MetricSources, NginxMetricSources, NginxPathKey, NginxPathSeries, NginxRequest, NginxSeriesLimit,
    OpenKey, OverloadAction, OverloadReport, RequestOutcome, Resource, RouteCounters, SeriesId, SeriesSlot,
    StatusWriteMetrics, Traffic, TrafficCounters, TrafficKey, TrafficReading, TrafficRegistry, TrafficSeries,
    TrafficTotals, UnmatchedCounts, WorkerMetrics, XdsMetrics, encode_prometheus,
};
pub use otlp::{Batch, Collector, ExportQueue, ExportTarget, Exporter, MetricReader};
pub use outcome::{Outcome, OutcomeClass};
pub use outcome_report::{EndpointFault, OutcomeKey, OutcomeReport, Stage, Unobserved};
pub use request_id::RequestId;
pub use sinks::Sinks;
pub use tap_filter::{TapFilter, TapFilterError};
pub use trace::{RuleTracer, Trace};
pub use traffic_reader::TrafficReader;
pub use traffic_report::{
    MissingFigure, OpenRequests, SeriesKey, SeriesReport, TrafficCoverage, TrafficReport,
    TrafficReportReader, UnmatchedRequests, UnreadProxy, add_by_reason,
};
pub use writer::{Destination, LogWriter};
