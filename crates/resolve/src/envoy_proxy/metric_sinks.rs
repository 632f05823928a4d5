//! Services that metrics are sent to. An Envoy knows them from its start on, so that they are a part of its bootstrap.

use std::sync::Arc;

use portcullis_api::envoy_proxy::telemetry::metrics::OpenTelemetryMetrics;
use portcullis_model::{Cluster, EndpointAddress, Endpoints, MetricSink};
use portcullis_store::Store;

use super::process::OfProcess;
use super::settings::Governing;
use super::{collectors, tracing, upstream_tls};
use crate::backends::{ClusterOf, EndpointsOf, Speech};
use crate::engine::Engine;
use crate::memo::Memo;
use crate::view::View;

/// A service that metrics are sent to, and how it is reached.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricCollector {
    /// What it is told.
    pub sink: MetricSink,
    /// How it is spoken to.
    pub cluster: Arc<Cluster>,
    /// Where it is, if that has to be resolved; addresses come by discovery.
    pub named: Option<Arc<Endpoints>>,
}

/// The services that can be had.
pub(super) fn of(view: &View<'_>, governing: &Governing) -> Vec<MetricSink> {
    let metrics = governing.spec.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    let sinks = metrics.iter().flat_map(|metrics| &metrics.sinks);
    let written = sinks.filter_map(|sink| sink.open_telemetry.as_ref());
    written.filter_map(|sink| service(view, governing, sink)).collect()
}

fn service(view: &View<'_>, governing: &Governing, sink: &OpenTelemetryMetrics) -> Option<MetricSink> {
    Some(MetricSink {
        cluster: collectors::cluster(view, &governing.proxy, &sink.backend_refs, Speech::Grpc)?,
        headers: tracing::headers(&sink.headers),
        attributes: sink.resource_attributes.clone(),
        counter_deltas: sink.report_counters_as_deltas == Some(true),
        histogram_deltas: sink.report_histograms_as_deltas == Some(true),
    })
}

/// The same, with how they are reached.
pub(crate) fn metric_collectors(view: &View<'_>, governing: &Governing) -> Vec<MetricCollector> {
    let defaults = upstream_tls::defaults(&governing.spec, &view.engine().capabilities);
    let collector = |sink: MetricSink| {
        let endpoints = view.get(&EndpointsOf { key: sink.cluster.endpoints.clone() });
        let is_name = |address: &EndpointAddress| matches!(address, EndpointAddress::Name { .. });
        let named = endpoints.endpoints.iter().any(|endpoint| is_name(&endpoint.address));
        let own = view.get(&ClusterOf { key: sink.cluster.clone() });
        let tls = own.tls.as_ref().map(|tls| Arc::new(tls.with_defaults(defaults.as_deref())));
        let cluster = Arc::new(Cluster::new(own.key.clone(), tls));
        MetricCollector { sink, cluster, named: named.then(|| Arc::clone(&*endpoints)) }
    };
    of(view, governing).into_iter().map(collector).collect()
}

/// Where the process that serves all Gateways of a store tells its metrics; nowhere unless one EnvoyProxy governs them all.
#[must_use]
pub fn process_metric_collectors(store: &Store, engine: &Engine) -> Vec<MetricCollector> {
    let memo = Memo::default();
    let view = View::new(store, engine, &memo);
    let governing = view.get(&OfProcess);
    governing.as_ref().as_ref().map(|governing| metric_collectors(&view, governing)).unwrap_or_default()
}
