//! Resolves an EnvoyProxy's `telemetry.metrics.sinks`: the OpenTelemetry collectors to which the proxy pushes its metrics.

use std::sync::Arc;

use portcullis_api::envoy_proxy::telemetry::metrics::OpenTelemetryMetrics;
use portcullis_model::{Cluster, MetricSink};

use super::backend_settings::collector_cluster;
use super::settings::ProxyConfig;
use super::{collectors, tracing, upstream_tls};
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;

/// The metric sinks whose backend is usable.
pub(super) fn resolve(view: &View<'_>, config: &ProxyConfig) -> Vec<MetricSink> {
    let metrics = config.spec.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    let Some(metrics) = metrics else { return Vec::new() };
    let open_telemetry_sinks = metrics.sinks.iter().filter_map(|sink| sink.open_telemetry.as_ref());
    open_telemetry_sinks.filter_map(|sink| metric_sink(view, config, sink)).collect()
}

/// Converts an OpenTelemetry sink. Returns `None` if it has no usable backend.
fn metric_sink(view: &View<'_>, config: &ProxyConfig, sink: &OpenTelemetryMetrics) -> Option<MetricSink> {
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

/// Returns the usable metric sinks, each with its cluster. The clusters have the EnvoyProxy's `backendTLS` defaults.
pub(crate) fn metric_sinks_with_clusters(
    view: &View<'_>,
    config: &ProxyConfig,
) -> Vec<(MetricSink, Arc<Cluster>)> {
    let defaults = upstream_tls::defaults(&config.spec, &view.engine().capabilities);
    let with_cluster = |sink: MetricSink| {
        let base_cluster = collector_cluster(view, config, &sink.cluster);
        let tls = base_cluster.tls.as_ref().map(|tls| Arc::new(tls.with_defaults(defaults.as_deref())));
        (sink, Arc::new(Cluster { tls, ..Cluster::clone(&base_cluster) }))
    };
    resolve(view, config).into_iter().map(with_cluster).collect()
}
