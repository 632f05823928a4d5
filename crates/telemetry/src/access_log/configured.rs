//! The access logs that listeners configure: their files, and the dispatch of entries to files and collectors.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use arc_swap::ArcSwap;
use portcullis_model::{AccessLog, Listener, LogSubject};

use super::conditions::LogConditions;
use super::{Values, format};
use crate::L4Protocol;
use crate::capture::RequestCapture;
use crate::entry::{RequestEntry, SessionEntry};
use crate::otlp::Exporter;
use crate::writer::LogWriter;

/// The access logs that listeners configure: their open files and their compiled conditions.
pub struct ConfiguredLogs {
    /// The writer of each open file, by path. `open` replaces the whole map, so that workers can read it without a lock.
    files: ArcSwap<HashMap<Arc<str>, Arc<LogWriter>>>,
    conditions: LogConditions,
    /// The queue size of each file, in bytes.
    queue_bytes: usize,
    /// The number of lines that were dropped, shared by all writers.
    lost: Arc<AtomicU64>,
}

impl ConfiguredLogs {
    /// Starts without any open file. `queue_bytes` bounds the queue of each file.
    #[must_use]
    pub fn new(queue_bytes: usize) -> ConfiguredLogs {
        ConfiguredLogs {
            files: ArcSwap::default(),
            conditions: LogConditions::default(),
            queue_bytes,
            lost: Arc::default(),
        }
    }

    /// Starts the writer of an access log. Without a `path`, it writes to standard output.
    pub(super) fn writer(&self, path: Option<&Path>) -> io::Result<LogWriter> {
        LogWriter::access_log(path, self.queue_bytes, &self.lost)
    }

    /// Opens the files that these listeners log to, closes all others, and compiles the conditions.
    pub fn open<'l>(&self, listeners: impl Iterator<Item = &'l Arc<Listener>>) {
        let logs: Vec<&AccessLog> = listeners.flat_map(|listener| &*listener.access_logs).collect();
        self.conditions.update(&logs);

        let previous = self.files.load();
        let mut files = HashMap::new();
        for path in logs.iter().flat_map(|log| &log.files) {
            if !files.contains_key(path) {
                let writer = previous.get(path).cloned().unwrap_or_else(|| self.start_writer(path));
                files.insert(Arc::clone(path), writer);
            }
        }

        // This runs for every configuration update, also if no listener logs to a file. Replacing one empty map by another would
        // change nothing, so that case saves the allocation and the write to the `ArcSwap`.
        if !files.is_empty() || !previous.is_empty() {
            // A file that is no longer listed is closed once the previous map, and with it the file's writer, is dropped.
            self.files.store(Arc::new(files));
        }
    }

    /// Starts the writer of a configured file. A file that cannot be opened still gets a writer, which counts lost
    /// lines and retries.
    fn start_writer(&self, path: &str) -> Arc<LogWriter> {
        let writer = LogWriter::retried_access_log(Path::new(path), self.queue_bytes, &self.lost);
        // The writer reports a failure itself, so the result is not needed.
        let _ = writer.reopen();
        Arc::new(writer)
    }

    /// Reopens all files after rotation. Returns whether there was any file to reopen, which a standard stream is not.
    ///
    /// # Errors
    /// If a file cannot be opened. The others are reopened regardless.
    pub fn reopen(&self) -> io::Result<bool> {
        // Every file is tried before the first error is returned.
        let results: Vec<_> = self.files.load().values().map(|writer| writer.reopen()).collect();
        let mut has_reopened = false;
        for result in results {
            has_reopened |= result?;
        }
        Ok(has_reopened)
    }

    /// Waits until the queued lines are written, or until the deadline.
    pub fn flush(&self, deadline: Instant) {
        for writer in self.files.load().values() {
            writer.flush(deadline);
        }
    }

    /// The number of lines lost by all access logs, including those since removed.
    pub fn lost(&self) -> u64 {
        self.lost.load(Ordering::Relaxed)
    }

    /// Whether no listener logs to a file. Listeners may still log to collectors.
    pub fn is_empty(&self) -> bool {
        self.files.load().is_empty()
    }

    /// Writes the log lines of a finished request, and queues its spans. `capture` holds what was copied from the request
    /// while it was in progress.
    pub fn write<C>(
        &self,
        entry: &RequestEntry<'_>,
        capture: &RequestCapture<C>,
        exporter: &Exporter<'_, C>,
    ) {
        let values = Values::Request(entry, capture.values());
        Self::export_spans(entry, capture, exporter);

        // A request that matched no listener goes to every log of the port.
        let logs = entry.listener.map_or(capture.port_logs(), |listener| &listener.access_logs);

        // A log of upstream attempts gets a line for the last attempt here. Earlier ones go through `write_attempt`.
        let wants_entry = |subject: LogSubject| {
            subject.covers_requests() || (subject == LogSubject::Attempts && entry.attempts > 0)
        };
        self.write_lines(logs, wants_entry, &values, exporter);
    }

    /// Exports a request's spans if the request was sampled for tracing. Unlike `write`, this writes no log line.
    #[inline]
    pub fn export_spans<C>(
        entry: &RequestEntry<'_>,
        capture: &RequestCapture<C>,
        exporter: &Exporter<'_, C>,
    ) {
        if let Some((tracer, trace)) = capture.sampled() {
            tracer.export(trace, entry, &Values::Request(entry, capture.values()), exporter.queue);
        }
    }

    /// Writes the log lines of an attempt that is retried. [`write`](Self::write) writes those of the last attempt.
    pub fn write_attempt<C>(
        &self,
        entry: &RequestEntry<'_>,
        capture: &RequestCapture<C>,
        exporter: &Exporter<'_, C>,
    ) {
        let logs = entry.listener.map_or(&[][..], |listener| &listener.access_logs);
        self.write_lines(
            logs,
            |subject| subject == LogSubject::Attempts,
            &Values::Request(entry, capture.values()),
            exporter,
        );
    }

    /// Writes the log lines of an L4 connection or UDP flow.
    pub fn write_session<C>(&self, entry: &SessionEntry<'_>, exporter: &Exporter<'_, C>) {
        // A log of requests has a line for each L4 session too. A log of connections has none for a UDP flow.
        let is_connection = !matches!(entry.protocol, L4Protocol::Udp);
        let wants_entry = |subject: LogSubject| {
            subject.covers_requests() || (subject == LogSubject::Connections && is_connection)
        };
        self.write_lines(&entry.listener.access_logs, wants_entry, &Values::Session(entry), exporter);
    }

    /// Writes the log lines of a connection that `write_session` does not cover, such as one that carried HTTP. Only the logs of
    /// connections get such a line.
    pub fn write_connection<C>(&self, entry: &SessionEntry<'_>, exporter: &Exporter<'_, C>) {
        self.write_lines(
            &entry.listener.access_logs,
            |subject| subject == LogSubject::Connections,
            &Values::Session(entry),
            exporter,
        );
    }

    /// Sends an entry to the collectors and files of each log whose subject passes `wants_entry` and whose conditions
    /// accept the entry.
    fn write_lines<C>(
        &self,
        logs: &[AccessLog],
        wants_entry: impl Fn(LogSubject) -> bool,
        values: &Values<'_>,
        exporter: &Exporter<'_, C>,
    ) {
        let files = self.files.load();
        for log in logs {
            if !wants_entry(log.subject) || !self.conditions.accepts(log, values) {
                continue;
            }
            for service in &*log.services {
                exporter.log(service, values);
            }
            for writer in log.files.iter().filter_map(|path| files.get(path)) {
                writer.write_with(|line| format::line(&log.format, values, line));
            }
        }
    }
}
