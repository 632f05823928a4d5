//! Services that metrics are pushed to. Envoy needs them at startup, so they are part of its bootstrap.

use std::sync::Arc;

use portcullis_api::envoy_proxy::telemetry::metrics::OpenTelemetryMetrics;
use portcullis_model::{Cluster, Endpoints, MetricSink};
use portcullis_store::Store;

use super::backend_settings::collector_cluster;
use super::process::ProcessConfig;
use super::settings::ProxyConfig;
use super::{collectors, tracing, upstream_tls};
use crate::base::engine::Engine;
use crate::base::memo::Memo;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backends::EndpointsOf;

/// A service that metrics are sent to, and how it is reached.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricCollector {
    /// The sink's settings.
    pub sink: MetricSink,
    /// The cluster used to reach it.
    pub cluster: Arc<Cluster>,
    /// Its endpoints, if they include DNS names. IP endpoints are sent by endpoint discovery.
    pub named: Option<Arc<Endpoints>>,
}

/// The metric sinks whose backend is usable.
pub(super) fn resolve(view: &View<'_>, config: &ProxyConfig) -> Vec<MetricSink> {
    let metrics = config.spec.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    let sinks = metrics.iter().flat_map(|metrics| &metrics.sinks);
    let configured = sinks.filter_map(|sink| sink.open_telemetry.as_ref());
    configured.filter_map(|sink| service(view, config, sink)).collect()
}

fn service(view: &View<'_>, config: &ProxyConfig, sink: &OpenTelemetryMetrics) -> Option<MetricSink> {
    Some(MetricSink {
        cluster: collectors::cluster(
            view,
            config,
            &sink.backend_refs,
            sink.backend_settings.as_ref(),
            RouteProtocol::Grpc,
        )?,
        headers: tracing::headers(&sink.headers),
        attributes: sink.resource_attributes.clone(),
        prefix: sink.prefix.clone().filter(|prefix| !prefix.is_empty()),
        counter_deltas: sink.report_counters_as_deltas == Some(true),
        histogram_deltas: sink.report_histograms_as_deltas == Some(true),
    })
}

/// The usable metric sinks, with their clusters.
pub(crate) fn metric_collectors(view: &View<'_>, config: &ProxyConfig) -> Vec<MetricCollector> {
    let defaults = upstream_tls::defaults(&config.spec, &view.engine().capabilities);
    let collector = |sink: MetricSink| {
        let endpoints = view.get(&EndpointsOf { key: sink.cluster.endpoints.clone() });
        let named = endpoints.endpoints.iter().any(|endpoint| endpoint.address.dns_name().is_some());
        let base_cluster = collector_cluster(view, config, &sink.cluster);
        let tls = base_cluster.tls.as_ref().map(|tls| Arc::new(tls.with_defaults(defaults.as_deref())));
        let cluster = Arc::new(Cluster { tls, ..Cluster::clone(&base_cluster) });
        MetricCollector { sink, cluster, named: named.then(|| Arc::clone(&*endpoints)) }
    };
    resolve(view, config).into_iter().map(collector).collect()
}

/// The metric collectors of a process that serves all Gateways. Empty unless all Gateways have the same EnvoyProxy
/// settings.
#[must_use]
pub fn process_metric_collectors(store: &Store, engine: &Engine) -> Vec<MetricCollector> {
    let memo = Memo::default();
    let view = View::new(store, engine, &memo);
    let config = view.get(&ProcessConfig);
    config.as_ref().as_ref().map(|config| metric_collectors(&view, config)).unwrap_or_default()
}
