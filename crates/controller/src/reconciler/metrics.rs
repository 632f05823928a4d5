//! The control loop's metrics, which the admin endpoint reads from another thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portcullis_api::{Diagnostic, ObjectKey};
use portcullis_telemetry::{ControllerMetrics, MetricFamily};

/// Keeps the metrics up to date, at a cost that depends only on the objects that change.
#[derive(Debug, Default)]
pub(crate) struct MetricsRecorder {
    metrics: Arc<Mutex<ControllerMetrics>>,
    /// The distinct error codes of each object that has any.
    errors: BTreeMap<ObjectKey, Vec<&'static str>>,
}

impl MetricsRecorder {
    /// Counts a reconcile step.
    pub(super) fn reconciled(&self, elapsed: Duration) {
        lock(&self.metrics).reconciled(elapsed);
    }

    /// Records an object's current diagnostics. A deleted object has none.
    pub(super) fn set_diagnostics(&mut self, object: &ObjectKey, diagnostics: &[Diagnostic]) {
        let errors = diagnostics.iter().filter(|diagnostic| diagnostic.is_error());
        let mut codes: Vec<&'static str> = errors.map(|error| error.rule.code).collect();
        codes.sort_unstable();
        codes.dedup();

        let before = self.errors.remove(object).unwrap_or_default();
        if before != codes {
            lock(&self.metrics).replace_errors(object.kind.as_str(), &before, &codes);
        }
        if !codes.is_empty() {
            self.errors.insert(object.clone(), codes);
        }
    }

    /// Records the number of current errors in reading the files or the cluster.
    pub(crate) fn set_read_errors(&self, count: usize) {
        lock(&self.metrics).read_errors = count as u64;
    }

    /// A function that reads the metrics.
    pub(crate) fn reader(&self) -> impl Fn() -> Vec<MetricFamily> + Send + Sync + use<> {
        let metrics = Arc::clone(&self.metrics);
        move || lock(&metrics).collect()
    }
}

fn lock(metrics: &Mutex<ControllerMetrics>) -> MutexGuard<'_, ControllerMetrics> {
    // A poisoned lock is safe to use, because each single operation leaves the metrics valid.
    metrics.lock().unwrap_or_else(PoisonError::into_inner)
}
