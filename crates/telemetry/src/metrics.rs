//! Metrics: per-worker counters, which are summed into metric families only when they are scraped or exported.

mod catalog;
mod controller;
mod counters;
mod family;
mod fleets;
mod histogram;
mod nginx;
mod overload;
mod prometheus;
mod route;
mod sharded;
mod traffic;
mod xds;

pub use catalog::MetricSources;
pub use controller::{ControllerMetrics, StatusWriteMetrics};
pub use counters::{Counter, WorkerMetrics};
pub use family::MetricFamily;
use family::series;
pub(crate) use family::{Labels, MetricValue, Series};
pub use fleets::FleetProxyCounts;
pub use histogram::Durations;
pub use nginx::{NginxMetricSources, NginxPathKey, NginxPathSeries, NginxRequest, NginxSeriesLimit};
pub use overload::{OverloadAction, OverloadReport, Resource};
pub use prometheus::encode_prometheus;
pub use route::RouteCounters;
pub use traffic::{
    Decision, Decisions, Fault, OpenKey, RequestOutcome, SeriesId, SeriesSlot, Traffic, TrafficCounters,
    TrafficKey, TrafficReading, TrafficRegistry, TrafficSeries, TrafficTotals, UnmatchedCounts,
};
pub use xds::XdsMetrics;
