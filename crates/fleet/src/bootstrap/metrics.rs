//! Which metrics an Envoy keeps, and how it exports them.

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::metrics::{
    Compression, CompressionType, StringMatch, StringMatchType,
};
use portcullis_api::quantity::ByteQuantity;
use serde_json::{Map, Value, json};

use super::MetricSink;

/// The name suffixes of the stats that are kept even if the user selects only some. Envoy itself relies on most of them. We read
/// `downstream_cx_active` to tell when a drain has finished.
const REQUIRED_STATS: [&str; 5] = [
    "cluster_manager.warming_clusters",
    ".membership_total",
    ".membership_healthy",
    ".membership_degraded",
    ".downstream_cx_active",
];

/// The prefix of the overload manager's stats. They are always kept too, because one of our Prometheus alerts uses them.
const OVERLOAD_STATS: &str = "overload.";

/// The smallest response that is compressed, in bytes, unless the EnvoyProxy sets `minContentLength`.
const MIN_COMPRESSED_BYTES: u64 = 30;

/// Which metrics an Envoy keeps, and how it exports them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metrics {
    /// Whether the Prometheus endpoint is disabled.
    pub hidden: bool,
    /// The compression of Prometheus responses.
    pub compression: Option<Compression>,
    /// The stats to keep, besides those that are always needed. If empty, all are kept.
    pub kept: Vec<StringMatch>,
    /// The sinks that metrics are pushed to.
    pub sinks: Vec<MetricSink>,
}

impl Metrics {
    /// Reads an EnvoyProxy's settings. Sinks are left empty, because they depend on other objects too.
    #[must_use]
    pub fn of(settings: Option<&EnvoyProxySpec>) -> Metrics {
        let telemetry = settings.and_then(|settings| settings.telemetry.as_ref());
        let Some(metrics) = telemetry.and_then(|telemetry| telemetry.metrics.as_ref()) else {
            return Metrics::default();
        };
        let prometheus = metrics.prometheus.as_ref();
        Metrics {
            hidden: prometheus.is_some_and(|prometheus| prometheus.disable == Some(true)),
            compression: prometheus.and_then(|prometheus| prometheus.compression.clone()),
            kept: metrics.matches.clone(),
            sinks: Vec::new(),
        }
    }

    /// The bootstrap's `stats_config`. `None` if all stats are kept.
    pub(super) fn stats_config(&self) -> Option<Value> {
        if self.kept.is_empty() {
            return None;
        }

        let mut patterns: Vec<Value> = self.kept.iter().filter_map(pattern).collect();
        patterns.extend(REQUIRED_STATS.map(|suffix| json!({ "suffix": suffix })));
        patterns.push(json!({ "prefix": OVERLOAD_STATS }));
        Some(json!({ "stats_matcher": { "inclusion_list": { "patterns": patterns } } }))
    }

    /// The filter that compresses responses. `None` without compression, or for an unknown algorithm.
    pub(super) fn compressor(&self) -> Option<Value> {
        let compression = self.compression.as_ref()?;
        let (algorithm, settings) = match &compression.compression_type {
            CompressionType::Gzip => ("gzip.compressor.v3.Gzip", json!(compression.gzip)),
            CompressionType::Brotli => ("brotli.compressor.v3.Brotli", json!(compression.brotli)),
            CompressionType::Zstd => ("zstd.compressor.v3.Zstd", json!(compression.zstd)),
            CompressionType::Other(_) => return None,
        };

        let mut library = library_settings(&settings);
        library.insert(
            "@type".to_owned(),
            format!("type.googleapis.com/envoy.extensions.compression.{algorithm}").into(),
        );

        let min_length = compression.min_content_length.as_ref().and_then(ByteQuantity::bytes);
        Some(json!({
            "name": "envoy.filters.http.compressor",
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor",
                "response_direction_config": {
                    "common_config": { "min_content_length": min_length.unwrap_or(MIN_COMPRESSED_BYTES) },
                },
                "compressor_library": { "name": "metrics", "typed_config": library },
            },
        }))
    }
}

/// Converts an EnvoyProxy's settings for a compressor to Envoy's. The field names are the same, but Envoy writes enum values in capitals.
fn library_settings(settings: &Value) -> Map<String, Value> {
    let mut translated = Map::new();
    let Some(fields) = settings.as_object() else { return translated };
    for (name, value) in fields {
        let envoy_value = match value.as_str() {
            None => value.clone(),
            // Left out, so that Envoy's own default applies.
            Some("Default") => continue,
            Some("HuffmanOnly") => "HUFFMAN_ONLY".into(),
            Some(other) => other.to_ascii_uppercase().into(),
        };
        translated.insert(name.clone(), envoy_value);
    }
    translated
}

/// A matcher for stat names, in Envoy's format. `None` for an unknown type of match.
fn pattern(matcher: &StringMatch) -> Option<Value> {
    let value = &*matcher.value;
    Some(match &matcher.match_type {
        None | Some(StringMatchType::Exact) => json!({ "exact": value }),
        Some(StringMatchType::Prefix) => json!({ "prefix": value }),
        Some(StringMatchType::Suffix) => json!({ "suffix": value }),
        Some(StringMatchType::RegularExpression) => json!({ "safe_regex": { "regex": value } }),
        Some(StringMatchType::Other(_)) => return None,
    })
}
