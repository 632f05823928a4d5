//! The proxy's side of [`portcullis_telemetry`]: records of requests in progress, OTLP export and the admin endpoint.

pub(crate) mod admin;
mod clock;
pub(crate) mod endpoints;
mod export;
mod metrics;
mod record;
mod session;

pub(crate) use clock::http_date;
use export::with_exporter;
pub(crate) use export::{ExportChannel, PortLogs, Sinks, export};
pub(crate) use portcullis_telemetry::{L4Protocol, RequestId, RequestSummary as Summary};
pub(crate) use record::{Record, Seen};
pub(crate) use session::SessionRecord;
