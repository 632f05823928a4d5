//! Resolves and validates the metrics settings of an EnvoyProxy.

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::telemetry::metrics::{
    CompressionType, Metrics, StringMatch, StringMatchType,
};
use portcullis_api::quantity::ByteQuantity;
use portcullis_model::{Exposition, Pattern};

use crate::base::causes::{INVALID_ENVOY_PROXY_VALUE, UNSUPPORTED_TELEMETRY_FORMAT};
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;

/// The response size, in bytes, at which compression starts by default. It is also the lowest size that may be
/// configured. See the API's documentation of `Compression.minContentLength`.
const MIN_COMPRESSED_BYTES: u64 = 30;

/// Returns how the Prometheus endpoint differs from the default: it is disabled, or its responses are compressed.
/// Returns `None` if it is neither. This is for our own proxy: Envoy gets the same settings from its bootstrap.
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

    let mut findings = Vec::new();
    for (index, matcher) in metrics.matches.iter().enumerate() {
        if let Some(error) = matcher_error(matcher, engine) {
            let path = path.field("matches").index(index).field("value");
            let message = format!("{path}: {error}");
            findings.push(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message));
        }
    }
    findings.extend(min_length_finding(metrics, &path));
    findings.extend(compression_type_finding(metrics, &path));
    findings
}

/// Returns why a matcher for the names of metrics is invalid, or `None` if it is valid.
fn matcher_error(matcher: &StringMatch, engine: &Capabilities) -> Option<String> {
    // Envoy rejects an empty value unless the match is exact. `every_telemetry_format` is true only for Envoy.
    let is_exact = matches!(matcher.match_type, None | Some(StringMatchType::Exact));
    if matcher.value.is_empty() && !is_exact && engine.every_telemetry_format {
        return Some("must not be empty".to_owned());
    }

    if matcher.match_type == Some(StringMatchType::RegularExpression)
        && let Err(error) = Pattern::validate(&matcher.value)
    {
        return Some(error.to_string());
    }
    None
}

fn compression_type_finding(metrics: &Metrics, path: &FieldPath) -> Option<Finding> {
    let kind = &metrics.prometheus.as_ref()?.compression.as_ref()?.compression_type;
    if !matches!(kind, CompressionType::Other(_)) {
        return None;
    }
    let path = path.fields("prometheus.compression.type");
    let message = format!("{path}: only Gzip, Brotli and Zstd are supported, so metrics are not compressed");
    Some(Finding::new(&UNSUPPORTED_TELEMETRY_FORMAT, path, message))
}

fn min_length_finding(metrics: &Metrics, path: &FieldPath) -> Option<Finding> {
    let min_length = metrics.prometheus.as_ref()?.compression.as_ref()?.min_content_length.as_ref()?;
    let valid_range = MIN_COMPRESSED_BYTES..=u64::from(u32::MAX);
    if min_length.bytes().is_some_and(|bytes| valid_range.contains(&bytes)) {
        return None;
    }
    let path = path.fields("prometheus.compression.minContentLength");
    let message = format!("{path} must be from {MIN_COMPRESSED_BYTES} to {} bytes", u32::MAX);
    Some(Finding::new(&INVALID_ENVOY_PROXY_VALUE, path, message))
}
