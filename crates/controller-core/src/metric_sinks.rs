//! The metric sinks in Envoy's bootstrap.
//!
//! Each OTLP collector gets a static cluster, because Envoy looks up the clusters of sinks at startup.

use portcullis_ads::JsonError;
use portcullis_fleet::bootstrap::MetricSink;
use portcullis_resolve::MetricCollector;
use portcullis_xds::{Settings, static_cluster};

/// The sinks for these collectors. One that cannot be translated is logged and skipped.
pub fn of(collectors: &[MetricCollector], settings: &Settings) -> Vec<MetricSink> {
    let sink = |(index, collector): (usize, &MetricCollector)| {
        let service = &collector.sink.cluster;
        sink(index, collector, settings)
            .inspect_err(|error| tracing::error!(%service, "skipping this metric sink: {error}"))
            .ok()
    };
    collectors.iter().enumerate().filter_map(sink).collect()
}

fn sink(index: usize, collector: &MetricCollector, settings: &Settings) -> Result<MetricSink, JsonError> {
    let MetricCollector { sink, cluster, named } = collector;
    let origin = &sink.cluster.endpoints.origin;
    let header = |(name, value): &(portcullis_model::HeaderName, std::sync::Arc<str>)| {
        (name.as_str().to_owned(), value.to_string())
    };
    Ok(MetricSink {
        cluster: static_cluster(&format!("portcullis_metrics_{index}"), cluster, named.as_deref(), settings)?,
        authority: format!("{}.{}", origin.name, origin.namespace),
        headers: sink.headers.iter().map(header).collect(),
        attributes: sink.attributes.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
        prefix: sink.prefix.as_deref().map(str::to_owned),
        counter_deltas: sink.counter_deltas,
        histogram_deltas: sink.histogram_deltas,
    })
}
