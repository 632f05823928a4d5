//! Builds the sinks in Envoy's bootstrap through which Envoy pushes its metrics to OpenTelemetry (OTLP) collectors.
//!
//! Envoy looks up the cluster of a sink at startup, before xDS has delivered any cluster. So each collector gets a static
//! cluster in the bootstrap.

use portcullis_ads::JsonError;
use portcullis_fleet::bootstrap::MetricSink;
use portcullis_resolve::MetricCollector;
use portcullis_xds::{Settings, static_cluster};

/// The sinks for these collectors. A collector that cannot be translated is logged and skipped.
pub fn of(collectors: &[MetricCollector], settings: &Settings) -> Vec<MetricSink> {
    let mut sinks = Vec::new();
    for (index, collector) in collectors.iter().enumerate() {
        match sink_for(index, collector, settings) {
            Ok(sink) => sinks.push(sink),
            Err(error) => {
                let service = &collector.sink.cluster;
                tracing::error!(%service, "skipping this metric sink: {error}");
            }
        }
    }
    sinks
}

/// The sink for one collector. `index` makes the name of its static cluster unique.
fn sink_for(index: usize, collector: &MetricCollector, settings: &Settings) -> Result<MetricSink, JsonError> {
    let MetricCollector { sink, cluster, named: dns_endpoints } = collector;
    let origin = &sink.cluster.endpoints.origin;
    let header = |(name, value): &(portcullis_model::HeaderName, std::sync::Arc<str>)| {
        (name.as_str().to_owned(), value.to_string())
    };

    Ok(MetricSink {
        cluster: static_cluster(
            &format!("portcullis_metrics_{index}"),
            cluster,
            dns_endpoints.as_deref(),
            settings,
        )?,
        authority: format!("{}.{}", origin.name, origin.namespace),
        headers: sink.headers.iter().map(header).collect(),
        attributes: sink.attributes.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
        prefix: sink.prefix.as_deref().map(str::to_owned),
        counter_deltas: sink.counter_deltas,
        histogram_deltas: sink.histogram_deltas,
    })
}
