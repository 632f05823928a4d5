//! Exports telemetry over OTLP: sends a worker's batches of access logs, spans and metrics to their collectors. They take
//! the same path to a backend as proxied requests do.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use portcullis_filters::grpc;
use portcullis_telemetry::{Batch, MetricReader};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::exchange;
use crate::tables::ExportChannel;
use crate::telemetry::metrics;
use crate::worker::Worker;

/// How long a batch waits for more items, and how long a stopping worker waits for its last exports.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Sends a worker's batches until its queue is closed. The first worker also exports the metrics of all workers.
pub(crate) async fn export(worker: Rc<Worker>) {
    let queue = &worker.exports;
    let mut metric_reader = (worker.index == 0).then(MetricReader::start);
    let mut in_flight = JoinSet::new();
    while !queue.is_closed() {
        // Wait until a batch is full, but at most `MAX_WAIT`. What has been queued is sent in either case.
        let _ = timeout(MAX_WAIT, queue.ready()).await;

        if let Some(metric_reader) = &mut metric_reader
            && (metric_reader.is_due() || queue.is_closed())
        {
            // Some metrics, such as the open requests, are counted only on demand: `surveys` asks all workers to count
            // them. The last export skips that, because the other workers may already have stopped.
            if worker.config().sinks().exports_metrics() && !queue.is_closed() {
                worker.shared.surveys.recount().await;
            }
            metric_reader.export(worker.config().sinks(), queue, || metrics::collect(&worker.shared));
        }

        // Finished exports leave the set, so that its length is the number in flight.
        while in_flight.try_join_next().is_some() {}
        for batch in queue.take() {
            if in_flight.len() < worker.shared.options.limits.telemetry_batches {
                in_flight.spawn_local(send(Rc::clone(&worker), batch));
            } else {
                worker.metrics.telemetry_lost.add(batch.count());
            }
        }
    }
    // The worker is stopping. Exports that do not finish in time are not counted as lost, because no later export would
    // report that count.
    let _ = timeout(MAX_WAIT, in_flight.join_all()).await;
}

/// Sends one batch to its collector, and counts the items that were lost.
async fn send(worker: Rc<Worker>, batch: Batch<ExportChannel>) {
    let collector = Arc::clone(&batch.collector);
    let count = batch.count();
    let request = (collector.channel.head.clone(), grpc::frame(&batch.encode()));
    let timeout = worker.shared.options.limits.telemetry_timeout;

    // An export belongs to no route, so it has no route's overload account (`None`).
    match exchange::call(&worker, None, &collector.channel.backend, request, timeout).await {
        // A collector may reject some items of a batch that it accepts. `report_response` returns their number.
        Ok(response) => worker.metrics.telemetry_lost.add(collector.report_response(&response)),
        Err(cause) => {
            worker.metrics.telemetry_lost.add(count);
            collector.report(Some(&cause));
        }
    }
}
