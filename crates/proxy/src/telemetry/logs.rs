//! The access logs that the configuration asks for: [`PortLogs`] is what has to be known of a port's requests, [`Seen`] what
//! is known of one, [`Logs`] where lines go.

pub(super) mod format;
mod seen;
mod values;

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use arc_swap::ArcSwap;
use portcullis_model::{AccessLog, Listener};

pub(crate) use seen::{PortLogs, Seen};
pub(super) use values::{HOSTNAME, Values};

use super::record::Record;
use super::session::SessionRecord;
use super::{LogWriter, otlp};
use crate::limits::Limits;
use crate::worker::Worker;

/// The files that access logs are written to, by path.
pub(crate) struct Logs {
    files: ArcSwap<HashMap<Arc<str>, Arc<LogWriter>>>,
    /// The most bytes that wait for each file.
    queue_bytes: usize,
    lost: Arc<AtomicU64>,
}

impl Logs {
    pub(crate) fn new(limits: &Limits) -> Logs {
        Logs { files: ArcSwap::default(), queue_bytes: limits.access_log_bytes.0, lost: Arc::default() }
    }

    /// Starts the writer of an access log; none is standard output.
    pub(super) fn writer(&self, path: Option<&Path>) -> io::Result<LogWriter> {
        LogWriter::access_log(path, self.queue_bytes, &self.lost)
    }

    /// Has the files of listeners open, and closes others.
    pub(crate) fn open<'l>(&self, listeners: impl Iterator<Item = &'l Arc<Listener>>) {
        let before = self.files.load();
        let mut files = HashMap::new();
        for path in listeners.flat_map(|listener| &*listener.access_logs).flat_map(|log| &log.files) {
            if !files.contains_key(path) {
                let writer = before.get(path).cloned().or_else(|| self.start(path));
                files.extend(writer.map(|writer| (Arc::clone(path), writer)));
            }
        }
        if !(files.is_empty() && before.is_empty()) {
            self.files.store(Arc::new(files));
        }
    }

    /// A file that cannot be opened has its writer too, which counts its lines and tries again.
    fn start(&self, path: &str) -> Option<Arc<LogWriter>> {
        let log = |error: &io::Error| tracing::error!(%path, %error, "an access log cannot be written");
        let writer = self.writer(Some(Path::new(path))).inspect_err(log).ok()?;
        let _ = writer.reopen().inspect_err(log);
        Some(Arc::new(writer))
    }

    /// Opens all files anew; false if there are none. One that fails does not keep the others from it.
    pub(crate) fn reopen(&self) -> io::Result<bool> {
        let results: Vec<_> = self.files.load().values().map(|writer| writer.reopen()).collect();
        results.into_iter().try_fold(false, |any, result| Ok(result? || any))
    }

    /// Waits until the queued lines are written, but not past the deadline.
    pub(crate) fn flush(&self, deadline: Instant) {
        self.files.load().values().for_each(|writer| writer.flush(deadline));
    }

    /// Lines that were lost, of all access logs that there have been.
    pub(crate) fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Whether there are any.
    pub(crate) fn are_there(&self) -> bool {
        !self.files.load().is_empty()
    }

    /// Writes the lines and spans of a request; none if nothing was to be seen of it.
    pub(crate) fn write(&self, record: &Record, worker: &Worker) {
        let Some(seen) = &record.seen else { return };
        let values = Values::Request(record, seen);
        if let Some((tracer, trace)) = seen.traced() {
            tracer.tell(trace, record, &values, worker);
        }
        match &record.listener {
            Some(listener) => self.lines(&listener.access_logs, &values, worker),
            None => self.lines(seen.all(), &values, worker), // no listener takes it: it is for all of the port
        }
    }

    /// Writes the lines of a connection or flow.
    pub(crate) fn write_session(&self, record: &SessionRecord, worker: &Worker) {
        self.lines(&record.listener.access_logs, &Values::Session(record), worker);
    }

    fn lines(&self, logs: &[AccessLog], values: &Values<'_>, worker: &Worker) {
        let files = self.files.load();
        for log in logs.iter().filter(|log| log.subject.covers_requests()) {
            log.services.iter().for_each(|service| otlp::log(service, values, worker));
            for writer in log.files.iter().filter_map(|path| files.get(path)) {
                writer.write(format::line(&log.format, values));
            }
        }
    }
}

/// Whether something is to be seen of a listener's requests.
pub(crate) fn are_wanted(listener: &Listener) -> bool {
    listener.access_logs.iter().any(|log| log.subject.covers_requests())
}
