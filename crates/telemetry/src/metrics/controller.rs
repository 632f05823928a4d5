//! Metrics of the control loop, in a cluster or from files.

use std::collections::BTreeMap;
use std::time::Duration;

use super::histogram::DurationHistogram;
use super::{MetricFamily, MetricValue, series};

/// The state of a control loop.
#[derive(Debug, Default)]
pub struct ControllerMetrics {
    reconcile_durations: DurationHistogram,
    /// How many objects have an error, by the object's kind and the error's diagnostic code.
    object_errors: BTreeMap<(&'static str, &'static str), u64>,
    /// Errors in reading the configuration: in files, or from the API server.
    pub read_errors: u64,
}

/// The state of a controller's writes to its cluster.
#[derive(Clone, Copy, Debug)]
pub struct StatusWriteMetrics {
    /// Whether this controller holds the Lease. Only the leader writes.
    pub is_leader: bool,
    /// Statuses that were written.
    pub written: u64,
    /// Writes that met a newer version of the object.
    pub conflicts: u64,
    /// Writes that failed otherwise.
    pub failures: u64,
    /// Objects whose status is queued or being written.
    pub pending: u64,
}

impl ControllerMetrics {
    /// Counts a reconcile step.
    pub fn reconciled(&mut self, elapsed: Duration) {
        self.reconcile_durations.observe(elapsed);
    }

    /// Updates the counts for an object whose diagnostic codes have changed from `before` to `now`. Neither list may have
    /// duplicates, because the metric counts objects.
    pub fn replace_errors(&mut self, kind: &'static str, before: &[&'static str], now: &[&'static str]) {
        for code in before {
            self.object_errors.entry((kind, code)).and_modify(|count| *count = count.saturating_sub(1));
        }
        for code in now {
            *self.object_errors.entry((kind, code)).or_default() += 1;
        }
    }

    /// The current value of each metric.
    #[must_use]
    pub fn collect(&self) -> Vec<MetricFamily> {
        let errors = self
            .object_errors
            .iter()
            .filter(|(_, count)| **count > 0)
            .map(|((kind, code), count)| series(&[("kind", kind), ("code", code)], *count));
        vec![
            MetricFamily::new(
                "reconcile_duration_seconds",
                "Time to resolve a batch of changes and hand the result to the engine.",
                MetricValue::Durations(vec![series(&[], self.reconcile_durations.read())]),
            ),
            MetricFamily::new(
                "object_errors",
                "Objects that are rejected in whole or in part, by kind and diagnostic code.",
                MetricValue::Gauge(errors.collect()),
            ),
            MetricFamily::gauge(
                "read_errors",
                "Current errors in reading the files or the cluster.",
                self.read_errors,
            ),
        ]
    }
}

impl StatusWriteMetrics {
    /// The value of each metric.
    #[must_use]
    pub fn collect(&self) -> Vec<MetricFamily> {
        let results = [("written", self.written), ("conflict", self.conflicts), ("failed", self.failures)];
        let writes = results.map(|(result, count)| series(&[("result", result)], count));
        vec![
            MetricFamily::new(
                "status_writes",
                "Status writes by their result.",
                MetricValue::Counter(writes.into()),
            ),
            MetricFamily::gauge(
                "status_writes_pending",
                "Objects whose status is yet to be written.",
                self.pending,
            ),
            MetricFamily::gauge(
                "leader",
                "1 while this controller is the leader, else 0.",
                self.is_leader.into(),
            ),
        ]
    }
}
