//! Resolves and validates the metrics settings of an EnvoyProxy.

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::metrics::{CompressionType, Metrics, StringMatchType};
use portcullis_api::quantity::ByteQuantity;
use portcullis_model::{Exposition, Pattern};

use crate::base::causes::{INVALID_ENVOY_PROXY_VALUE, UNSUPPORTED_TELEMETRY_FORMAT};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;

/// The default and lowest response size, in bytes, at which compression starts.
///
/// Source: `Compression.minContentLength` field documentation.
const MIN_COMPRESSED_BYTES: u64 = 30;

/// The settings of the Prometheus endpoint: disabled or compressed. Envoy gets them from its bootstrap.
pub(super) fn exposition(spec: &EnvoyProxySpec) -> Option<Exposition> {
    let prometheus = spec.telemetry.as_ref()?.metrics.as_ref()?.prometheus.as_ref()?;
    if prometheus.disable == Some(true) {
        return Some(Exposition::Hidden);
    }
    let compression = prometheus.compression.as_ref()?;
    let min_length = compression.min_content_length.as_ref().and_then(ByteQuantity::bytes);
    let min_length = min_length.unwrap_or(MIN_COMPRESSED_BYTES);
    match compression.compression_type {
        CompressionType::Gzip => Some(Exposition::Gzip(min_length)),
        CompressionType::Brotli => Some(Exposition::Brotli(min_length)),
        CompressionType::Zstd => Some(Exposition::Zstd(min_length)),
        CompressionType::Other(_) => None,
    }
}

/// Reports values with which Envoy would not start, and those that the engine does not support.
pub(super) fn findings(spec: &EnvoyProxySpec, engine: &Capabilities) -> Vec<Finding> {
    let metrics = spec.telemetry.as_ref().and_then(|telemetry| telemetry.metrics.as_ref());
    let Some(metrics) = metrics else { return Vec::new() };
    let path = FieldPath::of("spec").fields("telemetry.metrics");
    let matcher_findings = metrics.matches.iter().enumerate().filter_map(|(index, matcher)| {
        let is_pattern = matcher.match_type == Some(StringMatchType::RegularExpression);
        let is_exact = matches!(matcher.match_type, None | Some(StringMatchType::Exact));
        // Only Envoy has `every_telemetry_format`, and it rejects an empty value unless the match is exact.
        let error = match matcher.value.is_empty() && !is_exact && engine.every_telemetry_format {
            true => "must not be empty".to_owned(),
            false => is_pattern.then(|| Pattern::validate(&matcher.value).err()).flatten()?.to_string(),
        };
        let path = path.field("matches").index(index).field("value");
        let message = format!("{path}: {error}");
        Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
    });
    matcher_findings
        .chain(invalid_min_length(metrics, &path))
        .chain(unknown_compression(metrics, &path))
        .collect()
}

fn unknown_compression(metrics: &Metrics, path: &FieldPath) -> Option<Finding> {
    let kind = &metrics.prometheus.as_ref()?.compression.as_ref()?.compression_type;
    let path = path.fields("prometheus.compression.type");
    let message = format!("{path}: only Gzip, Brotli and Zstd are supported, so metrics are not compressed");
    matches!(kind, CompressionType::Other(_))
        .then(|| Finding::new(&UNSUPPORTED_TELEMETRY_FORMAT, path, message))
}

fn invalid_min_length(metrics: &Metrics, path: &FieldPath) -> Option<Finding> {
    let min_length = metrics.prometheus.as_ref()?.compression.as_ref()?.min_content_length.as_ref()?;
    let too_large = |bytes| u32::try_from(bytes).is_err();
    if min_length.bytes().is_some_and(|bytes| bytes >= MIN_COMPRESSED_BYTES && !too_large(bytes)) {
        return None;
    }
    let path = path.fields("prometheus.compression.minContentLength");
    let message = format!("{path} must be from {MIN_COMPRESSED_BYTES} to {} bytes", u32::MAX);
    Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
}
