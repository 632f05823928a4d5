//! The proxy's side of [`portcullis_telemetry`]: records of requests in progress, metrics and OTLP export.

mod clock;
pub(crate) mod endpoints;
mod export;
pub(crate) mod metrics;
mod record;
mod session;

pub(crate) use clock::http_date;
pub(crate) use export::export;
use export::with_exporter;
pub(crate) use portcullis_telemetry::{L4Protocol, RequestId, RequestSummary as Summary};
pub(crate) use record::{Record, Seen};
pub(crate) use session::SessionRecord;
