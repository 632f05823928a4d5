//! Metrics: per-worker counters, which are summed into metric families only when they are scraped or exported.

mod catalog;
mod counters;
mod family;
mod prometheus;
mod route;
mod xds;

pub use catalog::MetricSources;
pub use counters::{Counter, WorkerMetrics};
pub use family::MetricFamily;
pub(crate) use family::{Durations, MetricValue, Series};
pub use prometheus::encode_prometheus;
pub use route::RouteCounters;
pub use xds::XdsMetrics;
