//! What operators see: counters, access logs, traces and the admin endpoint.

mod access_log;
pub(crate) mod admin;
mod clock;
pub(crate) mod endpoints;
mod exposition;
mod families;
mod logs;
mod metrics;
mod otlp;
mod record;
mod request_id;
mod session;
mod session_lines;
mod sinks;
mod taken;
mod trace;
mod writer;

pub(crate) use access_log::AccessLog;
pub(crate) use clock::http_date;
pub(crate) use logs::{Logs, PortLogs, Seen};
pub(crate) use metrics::WorkerMetrics;
pub(crate) use otlp::{Outbox, export};
pub(crate) use record::{Record, Summary};
pub(crate) use request_id::RequestId;
pub(crate) use session::{Session, SessionRecord};
pub(crate) use sinks::Sinks;
pub(crate) use taken::Taken;
pub use writer::{Destination, LogWriter};
