//! What a worker has to tell collectors, and its way there.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Collector;
use super::metrics::Readings;
use crate::exchange;
use crate::worker::Worker;

/// How long items wait for others, and how long the last ones are waited for when a worker ends.
const LINGER: Duration = Duration::from_secs(1);
/// Bytes from which on a batch is sent at once: far below the 4 MiB that gRPC servers take.
const BATCH_BYTES: usize = 256 * 1024;

/// Items that wait.
#[derive(Default)]
pub(crate) struct Outbox {
    batches: RefCell<Vec<Batch>>,
    due: Notify,
    closed: Cell<bool>,
}

struct Batch {
    collector: Arc<Collector>,
    items: Vec<Vec<u8>>,
    bytes: usize,
}

impl Outbox {
    /// Adds a record, span or metric.
    pub(in crate::telemetry) fn add(&self, collector: &Arc<Collector>, item: &impl prost::Message) {
        let item = item.encode_to_vec();
        let mut batches = self.batches.borrow_mut();
        match batches.iter_mut().rfind(|batch| Arc::ptr_eq(&batch.collector, collector)) {
            Some(batch) if batch.bytes < BATCH_BYTES => {
                batch.bytes += item.len();
                return batch.items.push(item);
            }
            Some(_) => self.due.notify_one(),
            None => {}
        }
        batches.push(Batch { collector: Arc::clone(collector), bytes: item.len(), items: vec![item] });
    }

    /// Has [`export`] send what is left, and end.
    pub(crate) fn close(&self) {
        self.closed.set(true);
        self.due.notify_one();
    }
}

/// Sends what comes into a worker's outbox, until that is closed. The first worker adds the metrics of all.
pub(crate) async fn export(worker: Rc<Worker>) {
    let outbox = &worker.outbox;
    let mut readings = (worker.index == 0).then(Readings::new);
    let mut sending = JoinSet::new();
    while !outbox.closed.get() {
        let _ = timeout(LINGER, outbox.due.notified()).await; // either is a reason to send
        if let Some(readings) = readings.as_mut().filter(|readings| readings.are_due() || outbox.closed.get())
        {
            readings.tell(&worker);
        }
        while sending.try_join_next().is_some() {}
        for batch in outbox.batches.take() {
            if sending.len() < worker.shared.options.limits.telemetry_batches {
                sending.spawn_local(send(Rc::clone(&worker), batch));
            } else {
                worker.metrics.telemetry_lost.add(batch.items.len() as u64);
            }
        }
    }
    let _ = timeout(LINGER, sending.join_all()).await; // nobody is left to count what is lost
}

async fn send(worker: Rc<Worker>, Batch { collector, items, .. }: Batch) {
    let (count, patience) = (items.len() as u64, worker.shared.options.limits.telemetry_timeout);
    let called = exchange::call(&worker, &collector.backend, collector.call(items), patience).await;
    let has_failed_before = collector.fails.swap(called.is_err(), Ordering::Relaxed);
    if let Err(cause) = called {
        worker.metrics.telemetry_lost.add(count);
        if !has_failed_before {
            tracing::warn!(collector = %collector.origin, cause, "telemetry is lost");
        }
    }
}
