//! The metrics of Ingresses under the names, labels and buckets of ingress-nginx 1.15: `nginx_ingress_controller_*`.
//!
//! They cannot be derived from our own [`traffic`](super::traffic) metrics, which know neither paths, methods nor exact
//! statuses.
//!
//! In these modules, a *series* is the set of all counters for one combination of labels. The module `counters` has what a
//! worker writes. The module `series` creates the series and limits their number. The module `page` writes the Prometheus
//! text, including the metrics about this process that the module `process` reads.

mod counters;
mod page;
mod process;
mod series;

pub use counters::NginxRequest;
pub use page::NginxMetricSources;
pub use series::{NginxPathKey, NginxPathSeries, NginxSeriesLimit};
