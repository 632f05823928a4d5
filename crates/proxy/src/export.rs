//! Sends a worker's OTLP batches to their collectors, through the ordinary upstream path.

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
const LINGER: Duration = Duration::from_secs(1);

/// Sends a worker's batches until its queue is closed. The first worker also exports the metrics of all workers.
pub(crate) async fn export(worker: Rc<Worker>) {
    let queue = &worker.exports;
    let mut metric_reader = (worker.index == 0).then(MetricReader::start);
    let mut in_flight = JoinSet::new();
    while !queue.is_closed() {
        let _ = timeout(LINGER, queue.ready()).await; // send in either case

        if let Some(metric_reader) = &mut metric_reader
            && (metric_reader.is_due() || queue.is_closed())
        {
            // The last export asks for no recount, because the other workers may have stopped before it.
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
    let _ = timeout(LINGER, in_flight.join_all()).await; // losses can no longer be reported
}

/// Sends one batch to its collector, and counts the items that were lost.
async fn send(worker: Rc<Worker>, batch: Batch<ExportChannel>) {
    let collector = Arc::clone(&batch.collector);
    let count = batch.count();
    let request = (collector.channel.head.clone(), grpc::frame(&batch.encode()));
    let timeout = worker.shared.options.limits.telemetry_timeout;
    match exchange::call(&worker, None, &collector.channel.backend, request, timeout).await {
        Ok(response) => worker.metrics.telemetry_lost.add(collector.report_response(&response)),
        Err(cause) => {
            worker.metrics.telemetry_lost.add(count);
            collector.report(Some(&cause));
        }
    }
}
