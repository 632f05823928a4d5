//! Converts the settings of a compressor's encoder.
//!
//! Many tenants share one proxy. So a setting is lowered, with a warning, if it would make each response take tens of MiB
//! of memory, or keep a thread busy for long.

use portcullis_api::FieldPath;
use portcullis_api::compressor::{
    BrotliMode, BrotliSettings, GzipSettings, GzipStrategy, ZstdSettings, ZstdStrategy,
};
use portcullis_api::envoy_proxy::telemetry::metrics::Compression;
use portcullis_model::{ContentCoding, EncoderOptions, EncoderStrategy};

use crate::base::validator::Validator;

/// The encoder settings that the entry at `path` has for its coding.
pub(super) fn encoder_options(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    coding: ContentCoding,
    entry: &Compression,
) -> EncoderOptions {
    match (coding, entry) {
        (ContentCoding::Gzip, Compression { gzip: Some(settings), .. }) => {
            gzip(validator, &path.field("gzip"), settings)
        }
        (ContentCoding::Brotli, Compression { brotli: Some(settings), .. }) => {
            brotli(validator, &path.field("brotli"), settings)
        }
        (ContentCoding::Zstd, Compression { zstd: Some(settings), .. }) => {
            zstd(validator, &path.field("zstd"), settings)
        }
        _ => EncoderOptions::default(),
    }
}

/// Converts gzip's settings. No setting is lowered, because gzip needs little memory at any setting.
fn gzip(validator: &mut Validator<'_>, path: &FieldPath, source: &GzipSettings) -> EncoderOptions {
    let to_u8 = |value: Option<u32>| u8::try_from(value?).ok();
    EncoderOptions {
        level: to_u8(source.compression_level),
        window_bits: to_u8(source.window_bits),
        memory_level: to_u8(source.memory_level),
        chunk_bytes: source.chunk_size,
        strategy: match &source.compression_strategy {
            None | Some(GzipStrategy::Default) => None,
            Some(GzipStrategy::Filtered) => Some(EncoderStrategy::Filtered),
            Some(GzipStrategy::HuffmanOnly) => Some(EncoderStrategy::HuffmanOnly),
            Some(GzipStrategy::Rle) => Some(EncoderStrategy::Rle),
            Some(GzipStrategy::Fixed) => Some(EncoderStrategy::Fixed),
            Some(GzipStrategy::Other(other)) => validator.unknown(&path.field("compressionStrategy"), other),
        },
        ..EncoderOptions::default()
    }
}

fn brotli(validator: &mut Validator<'_>, path: &FieldPath, source: &BrotliSettings) -> EncoderOptions {
    let mut capped = |field, value, max| cap_with_warning(validator, &path.field(field), value, max);
    EncoderOptions {
        level: capped("quality", source.quality, EncoderOptions::MAX_LEVEL),
        window_bits: capped("windowBits", source.window_bits, EncoderOptions::MAX_WINDOW_BITS),
        input_block_bits: capped(
            "inputBlockBits",
            source.input_block_bits,
            EncoderOptions::MAX_INPUT_BLOCK_BITS,
        ),
        chunk_bytes: source.chunk_size,
        omits_context_modeling: source.disable_literal_context_modeling == Some(true),
        strategy: match &source.encoder_mode {
            None | Some(BrotliMode::Default | BrotliMode::Generic) => None,
            Some(BrotliMode::Text) => Some(EncoderStrategy::Text),
            Some(BrotliMode::Font) => Some(EncoderStrategy::Font),
            Some(BrotliMode::Other(other)) => validator.unknown(&path.field("encoderMode"), other),
        },
        ..EncoderOptions::default()
    }
}

fn zstd(validator: &mut Validator<'_>, path: &FieldPath, source: &ZstdSettings) -> EncoderOptions {
    let level_path = path.field("compressionLevel");
    let level = cap_with_warning(validator, &level_path, source.compression_level, EncoderOptions::MAX_LEVEL);
    let strategy = match &source.strategy {
        Some(strategy) => zstd_strategy(validator, &path.field("strategy"), strategy),
        None => None,
    };
    EncoderOptions {
        level,
        strategy,
        chunk_bytes: source.chunk_size,
        has_checksum: source.enable_checksum == Some(true),
        ..EncoderOptions::default()
    }
}

/// Converts a strategy of Zstandard, and lowers the slow ones. `None` is the encoder's default.
fn zstd_strategy(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &ZstdStrategy,
) -> Option<EncoderStrategy> {
    match source {
        ZstdStrategy::Default => None,
        ZstdStrategy::Fast => Some(EncoderStrategy::Fast),
        ZstdStrategy::DFast => Some(EncoderStrategy::DoubleFast),
        ZstdStrategy::Greedy => Some(EncoderStrategy::Greedy),
        ZstdStrategy::Lazy => Some(EncoderStrategy::Lazy),
        ZstdStrategy::Lazy2 => Some(EncoderStrategy::Lazy2),
        ZstdStrategy::BtLazy2 | ZstdStrategy::BtOpt | ZstdStrategy::BtUltra | ZstdStrategy::BtUltra2 => {
            validator.partly_ignored(path, "it is lowered to Lazy2, because the proxy is shared");
            Some(EncoderStrategy::Lazy2)
        }
        ZstdStrategy::Other(other) => validator.unknown(path, other),
    }
}

/// An optional setting, lowered to `max` with a warning if it is higher.
fn cap_with_warning(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    value: Option<u32>,
    max: u8,
) -> Option<u8> {
    let value = u8::try_from(value?).unwrap_or(u8::MAX);
    if value > max {
        validator.partly_ignored(path, format_args!("it is lowered to the maximum of {max}"));
    }
    Some(value.min(max))
}
