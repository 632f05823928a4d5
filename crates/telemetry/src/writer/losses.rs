//! Counts and reports the lines that a log has lost, because its queue was full or a write failed.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::Destination;

/// The minimum interval between two reports about one log.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Counts the lines that one log has lost, and reports them in the process's log at a limited rate.
pub(super) struct Losses {
    path: String,
    /// Whether this is the process's own log rather than an access log. Reports go to the process's log, so a report about
    /// that log must wait until it can be written again.
    is_process_log: bool,
    /// The counter behind the metric. Several logs may share it.
    total: Arc<AtomicU64>,
    state: Mutex<State>,
}

/// What the next report on a log's losses needs, and when the last one was made.
#[derive(Default)]
struct State {
    /// Lines lost since the last report.
    unreported: u64,
    /// Whether the last write failed.
    is_failing: bool,
    /// Why the last line was lost; none if the queue was full.
    cause: Option<String>,
    reported_at: Option<Instant>,
}

impl Losses {
    pub(super) fn for_access_log(destination: &Destination, total: &Arc<AtomicU64>) -> Losses {
        Losses {
            path: destination.to_string(),
            is_process_log: false,
            total: Arc::clone(total),
            state: Mutex::default(),
        }
    }

    pub(super) fn for_process_log(destination: &Destination, total: &Arc<AtomicU64>) -> Losses {
        Losses { is_process_log: true, ..Losses::for_access_log(destination, total) }
    }

    /// Locks the state. The lock is never held during I/O.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts lines lost to `error`, or to a full queue if there is no error.
    pub(super) fn add(&self, lines: u64, error: Option<&io::Error>) {
        self.total.fetch_add(lines, Ordering::Relaxed);
        let mut state = self.state();
        state.unreported += lines;
        state.cause = error.map(ToString::to_string);
        if error.is_some() {
            state.is_failing = true;
        }
        if !self.is_process_log {
            self.report(state);
        }
    }

    /// Records that a write has succeeded.
    pub(super) fn note_success(&self) {
        self.state().is_failing = false;
    }

    /// Reports what is still unreported, if the last write has succeeded.
    pub(super) fn report_after_recovery(&self) {
        let state = self.state();
        if !state.is_failing {
            self.report(state);
        }
    }

    /// Logs a warning about the unreported losses, unless there are none or the last report is too recent.
    fn report(&self, mut state: MutexGuard<'_, State>) {
        if state.unreported == 0 || state.reported_at.is_some_and(|at| at.elapsed() < REPORT_INTERVAL) {
            return;
        }
        state.reported_at = Some(Instant::now());
        let lost = std::mem::take(&mut state.unreported);
        let error = state.cause.take();

        // Unlock before logging. If the warning is itself lost, `add` locks this state again, which would deadlock.
        drop(state);

        let path = &self.path;
        let cause = error.as_deref().unwrap_or("the queue is full");
        if self.is_process_log {
            tracing::warn!(%path, lost, cause, "log lines were lost");
        } else {
            tracing::warn!(%path, lost, cause, "access log lines were lost");
        }
    }
}
