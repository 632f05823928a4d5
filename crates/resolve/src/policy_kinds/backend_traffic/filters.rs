//! Converts a BackendTrafficPolicy's fault injection, request buffering, bandwidth limits and compression to filters.

use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::bandwidth_limit::{
    self as bandwidth, BandwidthRate, BandwidthUnit,
};
use portcullis_api::backend_traffic_policy::{self as api, RequestBufferMode, fault_injection};
use portcullis_api::envoy_proxy::telemetry::metrics::{Compression as CompressionEntry, CompressionType};
use portcullis_model::{
    AbortStatus, BandwidthLimit, Compression, Compressor, ContentCoding, FaultAbort, FaultDelay,
    FaultInjection, Filter, RequestBuffer, SamplingFraction,
};

use super::combined_spec::CombinedSpec;
use super::encoder_options::encoder_options;
use crate::base::validator::Validator;

/// Converts `faultInjection`.
pub(super) fn fault(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &fault_injection::FaultInjection,
) -> Filter {
    let delay = fault_delay(validator, path, source);
    let abort = fault_abort(validator, path, source);
    Filter::Fault(FaultInjection { delay, abort })
}

/// The delay of a fault injection. `None` if it has none, or one that is invalid or zero.
fn fault_delay(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &fault_injection::FaultInjection,
) -> Option<FaultDelay> {
    let delay = source.delay.as_ref()?;
    let share = fraction(validator, &path.fields("delay.percentage"), delay.percentage)?;
    let duration = delay.fixed_delay.get();
    if duration.is_zero() { None } else { Some(FaultDelay { duration, share }) }
}

/// The abort of a fault injection. If it has both a gRPC and an HTTP status, the gRPC status is used. `None` if there is
/// no abort, or an invalid one.
fn fault_abort(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &fault_injection::FaultInjection,
) -> Option<FaultAbort> {
    let abort = source.abort.as_ref()?;
    let status = if let Some(grpc_status) = abort.grpc_status {
        AbortStatus::Grpc(grpc_status.into())
    } else {
        let status_path = path.fields("abort.httpStatus");
        let http_status = validator.required(&status_path, abort.http_status)?;
        AbortStatus::Http(validator.integer(&status_path, http_status, 200..=599)?)
    };
    let share = fraction(validator, &path.fields("abort.percentage"), abort.percentage)?;
    Some(FaultAbort { status, share })
}

/// Converts a percentage to a fraction, rounded to millionths.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked first")]
fn fraction(validator: &mut Validator<'_>, path: &FieldPath, percentage: f64) -> Option<SamplingFraction> {
    if !(0.0..=100.0).contains(&percentage) {
        return validator.invalid(path, "must be between 0 and 100");
    }
    SamplingFraction::new((percentage * 10_000.0).round() as u32, 1_000_000)
}

/// The filter for `requestBuffer` in the mode `BufferAndLimit`, which is the default. `LimitOnly` needs no filter.
pub(super) fn request_buffer(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::RequestBuffer,
) -> Option<Filter> {
    match &source.mode {
        None | Some(RequestBufferMode::BufferAndLimit) => {
            buffer_limit(validator, path, source).map(|limit| Filter::RequestBuffer(RequestBuffer { limit }))
        }
        Some(RequestBufferMode::LimitOnly) => None,
        Some(RequestBufferMode::Other(other)) => validator.unknown(&path.field("mode"), other),
    }
}

/// The limit of `requestBuffer` in the mode `LimitOnly`, in bytes. `None` in any other mode.
pub(super) fn limit_only(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::RequestBuffer,
) -> Option<u32> {
    if source.mode == Some(RequestBufferMode::LimitOnly) {
        buffer_limit(validator, path, source)
    } else {
        None
    }
}

/// The required field `limit`, in bytes.
fn buffer_limit(validator: &mut Validator<'_>, path: &FieldPath, source: &api::RequestBuffer) -> Option<u32> {
    let path = path.field("limit");
    let limit = validator.required(&path, source.limit.as_ref());
    validator.bytes(&path, limit, 1..=u32::MAX)
}

/// Converts `bandwidthLimit`.
pub(super) fn bandwidth_limit(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &bandwidth::BandwidthLimit,
) -> Filter {
    let mut limit = BandwidthLimit { request: None, response: None, trailer_prefix: None };
    if let Some(request) = &source.request {
        limit.request =
            kibibytes_per_second(validator, &path.field("request").field("limit"), &request.limit);
    }

    if let Some(response) = &source.response {
        limit.response =
            kibibytes_per_second(validator, &path.field("response").field("limit"), &response.limit);
        if let Some(trailers) = &response.response_trailers {
            let prefix = trailers.prefix.as_ref().map_or("", |prefix| prefix.as_str());
            let prefix_path = path.fields("response.responseTrailers.prefix");
            if prefix.is_empty() || validator.header_name(&prefix_path, prefix).is_some() {
                limit.trailer_prefix = Some(prefix.into());
            }
        }
    }
    Filter::BandwidthLimit(limit)
}

/// Converts a rate to KiB per second, rounded down. It is invalid if that gives zero.
fn kibibytes_per_second(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    rate: &BandwidthRate,
) -> Option<u64> {
    let seconds = match &rate.unit {
        BandwidthUnit::Second => 1,
        BandwidthUnit::Minute => 60,
        BandwidthUnit::Hour => 3600,
        BandwidthUnit::Other(other) => return validator.unknown(&path.field("unit"), other),
    };
    match rate.value.bytes().map(|bytes| bytes / seconds / 1024) {
        Some(kibibytes) if kibibytes > 0 => Some(kibibytes),
        _ => {
            validator.invalid(&path.field("value"), "must be at least 1 KiB per second, and fit into 64 bits")
        }
    }
}

/// Converts `compressor`, or else the deprecated `compression`. `None` if no coding is enabled.
///
/// As in Envoy Gateway, an entry of `compressor` is enabled only if it has its block of settings, such as `gzip: {}`.
pub(super) fn compression(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Option<Filter> {
    if !combined.own.spec().compression.is_empty() {
        validator.deprecated(&path.field("compression"), "compressor");
    }
    let spec = &combined.spec;
    let uses_deprecated_field = spec.compressor.is_empty();
    let (field, entries) = if uses_deprecated_field {
        ("compression", &spec.compression)
    } else {
        ("compressor", &spec.compressor)
    };

    let mut codings = Vec::new();
    let compressors = validator.each(&path.field(field), entries, |validator, path, entry| {
        let (coding, block, has_settings_block) = match &entry.compression_type {
            CompressionType::Gzip => (ContentCoding::Gzip, "gzip", entry.gzip.is_some()),
            CompressionType::Brotli => (ContentCoding::Brotli, "brotli", entry.brotli.is_some()),
            CompressionType::Zstd => (ContentCoding::Zstd, "zstd", entry.zstd.is_some()),
            CompressionType::Other(other) => return validator.unknown(&path.field("type"), other),
        };

        if !has_settings_block && !uses_deprecated_field {
            // An entry without its block is probably a mistake. The exception is when the parent policy enables this
            // coding: with `JSONMerge`, such an entry is the way to turn the inherited coding off.
            if !parent_has_compressor(combined, &entry.compression_type) {
                validator.ignored(path, format_args!("the entry is off unless it has `{block}: {{}}`"));
            }
            return None;
        }
        if codings.contains(&coding) {
            validator.ignored(path, "an earlier entry has the same type");
            return None;
        }
        codings.push(coding);
        Some(compressor(validator, path, coding, entry))
    });

    if compressors.is_empty() {
        return None;
    }
    Some(Filter::Compression(Compression::from(compressors)))
}

fn parent_has_compressor(combined: &CombinedSpec<'_>, compression_type: &CompressionType) -> bool {
    let Some(parent) = &combined.parent else { return false };
    parent.spec().compressor.iter().any(|entry| entry.compression_type == *compression_type)
}

/// Converts an entry that enables a coding.
fn compressor(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    coding: ContentCoding,
    entry: &CompressionEntry,
) -> Compressor {
    let min_length =
        validator.bytes(&path.field("minContentLength"), entry.min_content_length.as_ref(), 0..=u32::MAX);
    let options = encoder_options(validator, path, coding, entry);
    Compressor { coding, min_length: min_length.unwrap_or(Compression::DEFAULT_MIN_LENGTH), options }
}
