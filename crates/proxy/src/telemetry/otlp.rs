//! Logs, spans and metrics by OpenTelemetry's protocol, over gRPC.
//!
//! A [`Collector`] is a backend like any other, with its endpoints, their health and its TLS. Each worker gathers what is for it
//! in its [`Outbox`] and sends that itself; no request waits for it, and what cannot be sent is lost and counted.

pub(super) mod messages;
mod metrics;
mod outbox;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Instant, SystemTime};

use bytes::Bytes;
use portcullis_http1::RequestHead;
use portcullis_model::{ClusterKey, HeaderName, Listener, LogService, LogServiceKind, Origin};

pub(crate) use outbox::{Outbox, export};

use super::logs::format::filled;
use super::logs::{HOSTNAME, Values};
use crate::tables::Clusters;
use crate::tables::rule::Backend;
use crate::upstream::GatewayTls;
use crate::worker::Worker;
use messages::{Export, KeyValue, LogRecord, OfResource, OfScope, Resource, Scope};
use portcullis_filters::grpc;

/// What a collector is told of.
#[derive(Clone, Copy, Debug)]
pub(super) enum Signal {
    Logs,
    Metrics,
    Traces,
}

/// Who is told of one signal, and what is said each time.
#[derive(Debug)]
pub(super) struct Collector {
    backend: Backend,
    head: RequestHead,
    resource: Resource,
    origin: Origin,
    /// Whether the last call has failed: the log tells when that begins.
    fails: AtomicBool,
}

/// Headers that are sent along, and what is said of the proxy.
type Told<'t> = (&'t [(HeaderName, Arc<str>)], BTreeMap<Arc<str>, Arc<str>>);

impl Collector {
    /// A cluster as a listener speaks to it; none, which is logged, where no call can have these headers.
    pub(super) fn new(
        signal: Signal,
        cluster: &ClusterKey,
        (headers, mut resource): Told<'_>,
        listener: &Listener,
        clusters: &Clusters,
    ) -> Option<Arc<Collector>> {
        let path = match signal {
            Signal::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
            Signal::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
            Signal::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
        };
        let origin = &cluster.endpoints.origin;
        let headers = headers.iter().map(|(name, value)| (name.as_str(), &**value));
        let head = grpc::call(&format!("{}.{}", origin.name, origin.namespace), path, headers)
            .inspect_err(|error| tracing::error!(collector = %origin, %error, "telemetry cannot be sent"))
            .ok()?;
        // The counters of a fleet's proxies would else be taken for one that goes up and down.
        for (name, value) in [("service.name", "portcullis"), ("service.instance.id", &HOSTNAME)] {
            resource.entry(name.into()).or_insert_with(|| value.into());
        }
        let attributes = resource.iter().map(|(name, value)| KeyValue::new(name, &**value)).collect();
        let gateway = GatewayTls::of(listener);
        let backend = Backend::plain(cluster, clusters, &gateway);
        Some(Arc::new(Collector {
            backend,
            head,
            resource: Resource { attributes },
            origin: origin.clone(),
            fails: AtomicBool::new(false),
        }))
    }

    /// The call that tells of these records, spans or metrics, each encoded.
    fn call(&self, items: Vec<Vec<u8>>) -> (RequestHead, Bytes) {
        let scope = Scope { name: "portcullis".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned() };
        let of_resource = OfResource { resource: self.resource.clone(), of_scope: OfScope { scope, items } };
        (self.head.clone(), grpc::framed(&Export { of_resource }))
    }
}

/// Tells a service of a request, connection or flow.
pub(super) fn log(service: &LogService, values: &Values<'_>, worker: &Worker) {
    let LogServiceKind::OpenTelemetry { body, attributes, .. } = &service.kind else { return };
    let config = worker.config();
    let Some(collector) = config.sinks().of_log(service) else { return worker.metrics.telemetry_lost.add(1) };
    let (started, span) = match values {
        Values::Request(record, seen) => (record.started, seen.trace.as_ref().map(|trace| trace.own)),
        Values::Session(record) => (record.started, None),
    };
    let record = LogRecord {
        time: unix_nanos(started),
        body: body.as_ref().map(|body| filled(body, values).into()),
        attributes: attributes.iter().map(|(name, one)| KeyValue::new(name, filled(one, values))).collect(),
        trace_id: span.map(|span| span.trace.to_be_bytes().into()).unwrap_or_default(),
        span_id: span.map(|span| span.span.to_be_bytes().into()).unwrap_or_default(),
    };
    worker.outbox.add(collector, &record);
}

/// A moment of the past in nanoseconds since 1970.
pub(super) fn unix_nanos(moment: Instant) -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(now.saturating_sub(moment.elapsed()).as_nanos()).unwrap_or(u64::MAX)
}
