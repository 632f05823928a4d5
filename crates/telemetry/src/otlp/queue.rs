//! A worker's queue of items to export, batched by collector.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::InstrumentationScope;
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::metrics::v1::{Metric, ResourceMetrics, ScopeMetrics};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use tokio::sync::Notify;

use super::Collector;

/// The encoded size at which a batch is full, in bytes. It is far below gRPC's default limit of 4 MiB.
const BATCH_BYTES: usize = 256 * 1024;

/// Log records, spans and metrics that wait for export.
pub struct ExportQueue<C> {
    batches: RefCell<Vec<Batch<C>>>,
    /// Wakes the worker's sending task, which takes the batches and exports them.
    ready: Notify,
    closed: Cell<bool>,
}

/// The items of one export call.
pub struct Batch<C> {
    /// The collector that the items go to.
    pub collector: Arc<Collector<C>>,
    items: Items,
    /// The encoded size of the items.
    bytes: usize,
}

/// The items of a batch. Each `Collector` value receives only logs, only spans or only metrics, so only one of these
/// lists is in use.
#[derive(Default)]
pub(crate) struct Items {
    log_records: Vec<LogRecord>,
    spans: Vec<Span>,
    metrics: Vec<Metric>,
}

/// A log record, span or metric.
pub(crate) trait Item: Message {
    fn add_to(self, items: &mut Items);
}

impl Item for LogRecord {
    fn add_to(self, items: &mut Items) {
        items.log_records.push(self);
    }
}

impl Item for Span {
    fn add_to(self, items: &mut Items) {
        items.spans.push(self);
    }
}

impl Item for Metric {
    fn add_to(self, items: &mut Items) {
        items.metrics.push(self);
    }
}

impl<C> Default for ExportQueue<C> {
    fn default() -> Self {
        ExportQueue { batches: RefCell::default(), ready: Notify::new(), closed: Cell::new(false) }
    }
}

impl<C> ExportQueue<C> {
    /// Adds an item to the collector's newest batch. If there is none, or it is full, starts a new batch. Finding it full
    /// also wakes the sending task, so that the full batch is sent at once.
    pub(crate) fn push(&self, collector: &Arc<Collector<C>>, item: impl Item) {
        let bytes = item.encoded_len();
        let mut batches = self.batches.borrow_mut();
        match batches.iter_mut().rfind(|batch| Arc::ptr_eq(&batch.collector, collector)) {
            Some(batch) if batch.bytes < BATCH_BYTES => {
                batch.bytes += bytes;
                item.add_to(&mut batch.items);
                return;
            }
            Some(_full_batch) => self.ready.notify_one(),
            None => {}
        }

        let mut items = Items::default();
        item.add_to(&mut items);
        batches.push(Batch { collector: Arc::clone(collector), items, bytes });
    }

    /// Waits until `push` finds a batch full, or the queue is closed.
    pub async fn ready(&self) {
        self.ready.notified().await;
    }

    /// Removes all batches, full or not.
    pub fn take(&self) -> Vec<Batch<C>> {
        self.batches.take()
    }

    /// Tells the sending task to flush the queue and stop.
    pub fn close(&self) {
        self.closed.set(true);
        self.ready.notify_one();
    }

    /// Whether [`close`](Self::close) was called.
    pub fn is_closed(&self) -> bool {
        self.closed.get()
    }
}

impl<C> Batch<C> {
    /// The number of items.
    #[must_use]
    pub fn count(&self) -> u64 {
        (self.items.log_records.len() + self.items.spans.len() + self.items.metrics.len()) as u64
    }

    /// The encoded `Export…ServiceRequest`.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let Items { log_records, spans, metrics } = self.items;
        let resource = Some(self.collector.resource.clone());
        let scope = Some(InstrumentationScope {
            name: "portcullis".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..InstrumentationScope::default()
        });

        if !log_records.is_empty() {
            let scope_logs = vec![ScopeLogs { scope, log_records, ..Default::default() }];
            let resource_logs = vec![ResourceLogs { resource, scope_logs, ..Default::default() }];
            ExportLogsServiceRequest { resource_logs }.encode_to_vec()
        } else if !spans.is_empty() {
            let scope_spans = vec![ScopeSpans { scope, spans, ..Default::default() }];
            let resource_spans = vec![ResourceSpans { resource, scope_spans, ..Default::default() }];
            ExportTraceServiceRequest { resource_spans }.encode_to_vec()
        } else {
            let scope_metrics = vec![ScopeMetrics { scope, metrics, ..Default::default() }];
            let resource_metrics = vec![ResourceMetrics { resource, scope_metrics, ..Default::default() }];
            ExportMetricsServiceRequest { resource_metrics }.encode_to_vec()
        }
    }
}
