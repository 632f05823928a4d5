//! Converts a BackendTrafficPolicy's fault injection, request buffering, bandwidth limits and compression to filters.

use portcullis_api::FieldPath;
use portcullis_api::backend_traffic_policy::bandwidth_limit::{
    self as bandwidth, BandwidthRate, BandwidthUnit,
};
use portcullis_api::backend_traffic_policy::{self as api, RequestBufferMode, fault_injection};
use portcullis_api::envoy_proxy::telemetry::metrics::CompressionType;
use portcullis_model::{
    AbortStatus, BandwidthLimit, Compression, Compressor, ContentCoding, FaultAbort, FaultDelay,
    FaultInjection, Filter, RequestBuffer, SamplingFraction,
};

use super::combined_spec::CombinedSpec;
use super::encoder_options::encoder_options;
use crate::base::validator::Validator;

pub(super) fn fault(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &fault_injection::FaultInjection,
) -> Filter {
    let delay = source.delay.as_ref().and_then(|delay| {
        let share = share(validator, &path.fields("delay.percentage"), delay.percentage)?;
        Some(FaultDelay { duration: delay.fixed_delay.get(), share })
            .filter(|delay| !delay.duration.is_zero())
    });
    let abort = source.abort.as_ref().and_then(|abort| {
        let status = match (abort.grpc_status, abort.http_status) {
            (Some(status), _) => AbortStatus::Grpc(status.into()),
            (None, status) => {
                let path = path.fields("abort.httpStatus");
                let status = validator.required(&path, status)?;
                AbortStatus::Http(validator.integer(&path, status, 200..=599)?)
            }
        };
        Some(FaultAbort {
            status,
            share: share(validator, &path.fields("abort.percentage"), abort.percentage)?,
        })
    });
    Filter::Fault(FaultInjection { delay, abort })
}

/// A percentage, in millionths.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked first")]
fn share(validator: &mut Validator<'_>, path: &FieldPath, percentage: f64) -> Option<SamplingFraction> {
    if !(0.0..=100.0).contains(&percentage) {
        return validator.invalid(path, "must be between 0 and 100");
    }
    SamplingFraction::new((percentage * 10_000.0).round() as u32, 1_000_000)
}

/// The filter of the mode `BufferAndLimit`.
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

/// The limit of the mode `LimitOnly`, in bytes.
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

fn buffer_limit(validator: &mut Validator<'_>, path: &FieldPath, source: &api::RequestBuffer) -> Option<u32> {
    let path = path.field("limit");
    let limit = validator.required(&path, source.limit.as_ref());
    validator.bytes(&path, limit, 1..=u32::MAX)
}

pub(super) fn bandwidth_limit(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &bandwidth::BandwidthLimit,
) -> Filter {
    let mut rate = |field, rate| kibibytes_per_second(validator, &path.field(field).field("limit"), rate);
    let trailers = source.response.as_ref().and_then(|response| response.response_trailers.as_ref());
    Filter::BandwidthLimit(BandwidthLimit {
        request: source.request.as_ref().and_then(|request| rate("request", &request.limit)),
        response: source.response.as_ref().and_then(|response| rate("response", &response.limit)),
        trailer_prefix: trailers.and_then(|trailers| {
            let prefix = trailers.prefix.as_ref().map_or("", |prefix| prefix.as_str());
            if !prefix.is_empty() {
                validator.header_name(&path.fields("response.responseTrailers.prefix"), prefix)?;
            }
            Some(prefix.into())
        }),
    })
}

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
    let rate = rate.value.bytes().map(|bytes| bytes / seconds / 1024).filter(|rate| *rate > 0);
    rate.or_else(|| {
        validator.invalid(&path.field("value"), "must be at least 1 KiB per second, and fit into 64 bits")
    })
}

/// `compressor` replaces the deprecated `compression`. Only in the former does an entry need its settings, such as
/// `gzip: {}`, to be enabled, as in Envoy Gateway. An entry without them is reported, unless it turns off an inherited
/// coding, which it can with `JSONMerge`.
pub(super) fn compression(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    combined: &CombinedSpec<'_>,
) -> Option<Filter> {
    let spec = &combined.spec;
    if !combined.own.1.spec.compression.is_empty() {
        validator.deprecated(&path.field("compression"), "compressor");
    }
    let is_deprecated = spec.compressor.is_empty();
    let (field, entries) =
        if is_deprecated { ("compression", &spec.compression) } else { ("compressor", &spec.compressor) };
    let mut codings = Vec::new();
    let compressors = validator.each(&path.field(field), entries, |validator, path, entry| {
        let (coding, block, has_settings) = match &entry.compression_type {
            CompressionType::Gzip => (ContentCoding::Gzip, "gzip", entry.gzip.is_some()),
            CompressionType::Brotli => (ContentCoding::Brotli, "brotli", entry.brotli.is_some()),
            CompressionType::Zstd => (ContentCoding::Zstd, "zstd", entry.zstd.is_some()),
            CompressionType::Other(other) => return validator.unknown(&path.field("type"), other),
        };
        if !has_settings && !is_deprecated {
            let mut inherited = combined.parent.iter().flat_map(|(_, parent)| &parent.spec.compressor);
            if !inherited.any(|other| other.compression_type == entry.compression_type) {
                validator.ignored(path, format_args!("the entry is off unless it has `{block}: {{}}`"));
            }
            return None;
        }
        if codings.contains(&coding) {
            validator.ignored(path, "an earlier entry has the same type");
            return None;
        }
        codings.push(coding);
        let min_length =
            validator.bytes(&path.field("minContentLength"), entry.min_content_length.as_ref(), 0..=u32::MAX);
        let options = encoder_options(validator, path, coding, entry);
        Some(Compressor {
            coding,
            min_length: min_length.unwrap_or(Compression::DEFAULT_MIN_LENGTH),
            options,
        })
    });
    (!compressors.is_empty()).then(|| Filter::Compression(Compression::from(compressors)))
}
