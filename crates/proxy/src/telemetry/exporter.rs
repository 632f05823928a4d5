//! Queues log entries and spans for their collectors.

use portcullis_telemetry::Exporter;

use crate::tables::ExportChannel;
use crate::worker::Worker;

/// Calls `write` with the worker's queue and the collectors of the current configuration.
pub(super) fn with_exporter(worker: &Worker, write: impl FnOnce(&Exporter<'_, ExportChannel>)) {
    let config = worker.config();
    write(&Exporter { sinks: config.sinks(), queue: &worker.exports, lost: &worker.metrics.telemetry_lost });
}
