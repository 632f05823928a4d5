//! The proxy's side of [`portcullis_telemetry`]: records of requests in progress, and metrics.

mod connection;
mod date;
pub(crate) mod endpoints;
mod exporter;
pub(crate) mod metrics;
mod nginx_metrics;
mod outcomes;
mod record;
pub(crate) mod report;
mod session;
mod survey;
mod tap;
pub(crate) mod traffic;
pub(crate) mod waiting;

pub(crate) use connection::ConnectionLog;
pub(crate) use date::http_date;
use exporter::with_exporter;
pub(crate) use portcullis_telemetry::{L4Protocol, RequestId, RequestSummary};
pub(crate) use record::{LogContext, Record};
pub(crate) use session::SessionRecord;
pub(crate) use survey::answer_surveys;
