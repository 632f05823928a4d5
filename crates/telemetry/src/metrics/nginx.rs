//! The metrics of Ingresses under the names, labels and buckets of ingress-nginx 1.15: `nginx_ingress_controller_*`.
//!
//! They cannot be derived from [`traffic`](super::traffic), which knows neither paths, methods nor exact statuses.
//! A *series* here is all counters of one combination of labels. `counters` is what a worker writes, `series` creates
//! and caps them, and `page` writes the Prometheus text, with what `process` reads about the process.

mod counters;
mod page;
mod process;
mod series;

pub use counters::NginxRequest;
pub use page::NginxMetricSources;
pub use series::{NginxPathKey, NginxPathSeries, NginxSeriesLimit};
