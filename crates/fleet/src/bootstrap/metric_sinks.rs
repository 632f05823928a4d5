//! Envoy's stats sinks, through which it pushes metrics to OpenTelemetry collectors.
//!
//! Envoy looks up the cluster of a sink at startup, before xDS has delivered any cluster. So these clusters are static ones in the bootstrap.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// An OTLP collector that metrics are sent to.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricSink {
    /// The collector's cluster, in Envoy's JSON format.
    pub cluster: Value,
    /// The `:authority` of the gRPC requests.
    pub authority: String,
    /// Additional request headers.
    pub headers: Vec<(String, String)>,
    /// Resource attributes that describe the proxy.
    pub attributes: BTreeMap<String, String>,
    /// A prefix for the name of each metric. A dot separates it from the name.
    pub prefix: Option<String>,
    /// Whether counters are reported as deltas since the previous export.
    pub counter_deltas: bool,
    /// Whether histograms are reported as deltas.
    pub histogram_deltas: bool,
}

/// Adds sinks, and their clusters, to a bootstrap.
pub(super) fn add(bootstrap: &mut Value, sinks: &[MetricSink]) {
    if sinks.is_empty() {
        return;
    }

    let clusters = bootstrap.pointer_mut("/static_resources/clusters").and_then(Value::as_array_mut);
    if let Some(clusters) = clusters {
        clusters.extend(sinks.iter().map(|sink| sink.cluster.clone()));
    }
    if let Some(fields) = bootstrap.as_object_mut() {
        fields.insert("stats_sinks".to_owned(), sinks.iter().map(MetricSink::json).collect());
    }
}

impl MetricSink {
    /// The sink as an entry of the bootstrap's `stats_sinks`.
    fn json(&self) -> Value {
        let header = |(key, value): &(String, String)| json!({ "key": key, "value": value });
        let detector = json!({
            "name": "envoy.tracers.opentelemetry.resource_detectors.static_config",
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.tracers.opentelemetry.resource_detectors.v3.StaticConfigResourceDetectorConfig",
                "attributes": self.attributes,
            },
        });
        let detectors: Vec<Value> = if self.attributes.is_empty() { Vec::new() } else { vec![detector] };

        let mut sink = json!({
            "name": "envoy.stat_sinks.open_telemetry",
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.stat_sinks.open_telemetry.v3.SinkConfig",
                "grpc_service": {
                    "envoy_grpc": { "cluster_name": self.cluster.get("name"), "authority": self.authority },
                    "initial_metadata": self.headers.iter().map(header).collect::<Vec<_>>(),
                },
                "resource_detectors": detectors,
                "report_counters_as_deltas": self.counter_deltas,
                "report_histograms_as_deltas": self.histogram_deltas,
            },
        });

        if let Some(prefix) = &self.prefix
            && let Some(config) = sink.get_mut("typed_config").and_then(Value::as_object_mut)
        {
            config.insert("prefix".to_owned(), prefix.as_str().into());
        }
        sink
    }
}
