//! The log of health check events: one JSON object per line.

use std::io;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use hashbrown::HashMap;
use portcullis_model::{ClusterKey, HealthCheckLog, HealthEvent, Probe};
use portcullis_telemetry::LogWriter;

use super::client::ProbeError;
use crate::upstream::cluster::Target;
use crate::upstream::health::CheckOutcome;

type Writers = HashMap<Arc<str>, Weak<LogWriter>, foldhash::fast::RandomState>;

/// The open files. Each has one writer, however many clusters log to it.
pub(crate) struct HealthLogs {
    writers: Mutex<Writers>,
    queue_bytes: usize,
    /// Counts the lines that were dropped because a writer's queue was full.
    lost: Arc<AtomicU64>,
}

/// Which of one cluster's health check events are logged, and to which files.
pub(super) struct EventLog {
    cluster: ClusterKey,
    events: Vec<HealthEvent>,
    writers: Vec<Arc<LogWriter>>,
}

impl HealthLogs {
    pub(in crate::upstream) fn new(queue_bytes: usize) -> HealthLogs {
        HealthLogs { writers: Mutex::default(), queue_bytes, lost: Arc::default() }
    }

    fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn open(&self, log: &HealthCheckLog, cluster: &ClusterKey) -> EventLog {
        let writers = log.files.iter().map(|path| self.writer(path)).collect();
        EventLog { cluster: cluster.clone(), events: log.events.clone(), writers }
    }

    /// The writer of a file. If another cluster already logs to that file, its writer is shared. Otherwise the file is opened.
    fn writer(&self, path: &Arc<str>) -> Arc<LogWriter> {
        let mut writers = self.writers();
        if let Some(writer) = writers.get(path).and_then(Weak::upgrade) {
            return writer;
        }

        let writer =
            Arc::new(LogWriter::retried_access_log(Path::new(&**path), self.queue_bytes, &self.lost));
        writers.retain(|_, other| other.strong_count() > 0);
        writers.insert(Arc::clone(path), Arc::downgrade(&writer));
        writer
    }

    /// Reopens all files after rotation. Returns false if there are none.
    pub(crate) fn reopen(&self) -> io::Result<bool> {
        // All files are reopened before the first error is returned.
        let results: Vec<_> =
            self.writers().values().filter_map(Weak::upgrade).map(|writer| writer.reopen()).collect();

        let mut has_reopened = false;
        for result in results {
            has_reopened |= result?;
        }
        Ok(has_reopened)
    }
}

impl EventLog {
    /// Logs the result of a check, if it is one of the configured events. `error` is `None` for a success.
    pub(super) fn write(
        &self,
        probe: &Probe,
        target: &Target,
        outcome: CheckOutcome,
        error: Option<&ProbeError>,
    ) {
        let is_selected = |event: &HealthEvent| match event {
            HealthEvent::Failure => error.is_some(),
            HealthEvent::FailureSeriesStart => error.is_some() && outcome.streak == 1,
            HealthEvent::Success => error.is_none(),
            HealthEvent::HealthyTransition => error.is_none() && outcome.is_transition,
        };
        if !self.events.iter().any(is_selected) {
            return;
        }

        let line = serde_json::json!({
            "timestamp": jiff::Timestamp::now().to_string(),
            "cluster_name": self.cluster.to_string(),
            "endpoint": target.label,
            "health_checker_type": match probe {
                Probe::Http(_) => "HTTP",
                Probe::Tcp { .. } => "TCP",
                Probe::Grpc { .. } => "GRPC",
            },
            "result": if error.is_some() { "failure" } else { "success" },
            "healthy": outcome.is_healthy,
            "error": error.map(ToString::to_string),
        });
        for writer in &self.writers {
            writer.write(format!("{line}\n").into_bytes());
        }
    }
}
