//! The access logs that the configuration asks for: [`PortLogs`] is what has to be known of a port's requests, [`Seen`] what
//! is known of one, [`Logs`] where lines go.

pub(super) mod format;
mod seen;
mod values;

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portcullis_model::{AccessLog, Listener};

pub(crate) use seen::{PortLogs, Seen};
pub(super) use values::{HOSTNAME, Values};

use super::lines::Lines;
use super::otlp;
use super::record::Record;
use super::session::SessionRecord;
use crate::worker::Worker;

/// The files that access logs are written to, by path.
#[derive(Default)]
pub(crate) struct Logs {
    files: ArcSwap<HashMap<Arc<str>, Arc<Lines>>>,
}

impl Logs {
    /// Has the files of listeners open, and closes others. One that cannot be opened is told, and tried again with the next
    /// model.
    pub(crate) fn open<'l>(&self, listeners: impl Iterator<Item = &'l Arc<Listener>>) {
        let before = self.files.load();
        let mut files = HashMap::new();
        for path in listeners.flat_map(|listener| &*listener.access_logs).flat_map(|log| &log.files) {
            if files.contains_key(path) {
                continue;
            }
            let opened = match before.get(path) {
                Some(lines) => Ok(Arc::clone(lines)),
                None => Lines::open(Some(Path::new(&**path))).map(Arc::new),
            };
            match opened {
                Ok(lines) => drop(files.insert(Arc::clone(path), lines)),
                Err(error) => tracing::error!(%path, %error, "an access log cannot be written"),
            }
        }
        if !(files.is_empty() && before.is_empty()) {
            self.files.store(Arc::new(files));
        }
    }

    /// Opens the files anew; false if there are none.
    pub(crate) fn reopen(&self) -> io::Result<bool> {
        self.files.load().values().try_fold(false, |any, lines| Ok(lines.reopen()? || any))
    }

    /// Lines that were lost because the disk was too slow.
    pub(crate) fn lost(&self) -> u64 {
        self.files.load().values().map(|lines| lines.lost()).sum()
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
            for lines in log.files.iter().filter_map(|path| files.get(path)) {
                lines.add(format::line(&log.format, values));
            }
        }
    }
}

/// Whether something is to be seen of a listener's requests.
pub(crate) fn are_wanted(listener: &Listener) -> bool {
    listener.access_logs.iter().any(|log| log.subject.covers_requests())
}
