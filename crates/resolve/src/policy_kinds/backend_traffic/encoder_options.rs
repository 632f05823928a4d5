//! Converts the settings of a compressor. Those that would give each response tens of MiB, or a proxy's thread for long, are
//! lowered.

use portcullis_api::FieldPath;
use portcullis_api::compressor::{
    BrotliMode, BrotliSettings, GzipSettings, GzipStrategy, ZstdSettings, ZstdStrategy,
};
use portcullis_api::envoy_proxy::telemetry::metrics::Compression;
use portcullis_model::{ContentCoding, EncoderOptions, EncoderStrategy};

use crate::base::validator::Validator;

/// The settings that the entry at `path` has for its coding.
pub(super) fn encoder_options(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    coding: ContentCoding,
    entry: &Compression,
) -> EncoderOptions {
    let options = match coding {
        ContentCoding::Gzip => entry.gzip.as_ref().map(|it| gzip(validator, &path.field("gzip"), it)),
        ContentCoding::Brotli => entry.brotli.as_ref().map(|it| brotli(validator, &path.field("brotli"), it)),
        ContentCoding::Zstd => entry.zstd.as_ref().map(|it| zstd(validator, &path.field("zstd"), it)),
    };
    options.unwrap_or_default()
}

/// gzip's memory is small at any setting.
fn gzip(validator: &mut Validator<'_>, path: &FieldPath, source: &GzipSettings) -> EncoderOptions {
    let narrow = |value: Option<u32>| u8::try_from(value?).ok();
    EncoderOptions {
        level: narrow(source.compression_level),
        window_bits: narrow(source.window_bits),
        memory_level: narrow(source.memory_level),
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
    let mut lowered = |field, value, max| at_most(validator, &path.field(field), value, max);
    EncoderOptions {
        level: lowered("quality", source.quality, EncoderOptions::MAX_LEVEL),
        window_bits: lowered("windowBits", source.window_bits, EncoderOptions::MAX_WINDOW_BITS),
        input_block_bits: lowered(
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
    EncoderOptions {
        level: at_most(validator, &level_path, source.compression_level, EncoderOptions::MAX_LEVEL),
        chunk_bytes: source.chunk_size,
        has_checksum: source.enable_checksum == Some(true),
        strategy: source
            .strategy
            .as_ref()
            .and_then(|it| zstd_strategy(validator, &path.field("strategy"), it)),
        ..EncoderOptions::default()
    }
}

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

fn at_most(validator: &mut Validator<'_>, path: &FieldPath, value: Option<u32>, max: u8) -> Option<u8> {
    let value = u8::try_from(value?).unwrap_or(u8::MAX);
    if value > max {
        validator.partly_ignored(path, format_args!("it is lowered to the maximum of {max}"));
    }
    Some(value.min(max))
}
