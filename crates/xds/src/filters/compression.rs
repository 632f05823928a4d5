//! Response compression, as one Envoy compressor filter per coding.
//!
//! Envoy uses the coding with the highest q-value in the client's `Accept-Encoding`. If several codings share that
//! q-value, the rule's first coding wins if it is among them. Otherwise the client's order decides.

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::extensions::compression::brotli::compressor::v3::{Brotli, brotli};
use envoy_types::pb::envoy::extensions::compression::gzip::compressor::v3::{Gzip, gzip};
use envoy_types::pb::envoy::extensions::compression::zstd::compressor::v3::{Zstd, zstd};
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::compressor::{
    CommonDirectionConfig, ResponseDirectionConfig,
};
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::compressor_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::{
    Compressor, CompressorOverrides, CompressorPerRoute, ResponseDirectionOverrides,
};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use portcullis_model::{Compression, ContentCoding, EncoderOptions, EncoderStrategy, Rule};

use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, exact, number};

impl Translate for &Compression {
    fn http_filters(&self, _index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // Each filter reads `Accept-Encoding`, so only the last may remove it.
        let keeps_header = rule.keeps_accept_encoding(&context.extras.get(rule));
        let header_remover_position = if keeps_header { None } else { self.compressors.len().checked_sub(1) };
        let digest = names::digest(&(self, header_remover_position));

        let per_route = |choice| any(&CompressorPerRoute { r#override: Some(choice) });
        let enabled = CompressorOverrides {
            response_direction_config: Some(ResponseDirectionOverrides::default()),
            ..CompressorOverrides::default()
        };

        let mut filters = Vec::with_capacity(self.compressors.len());
        for (position, settings) in self.compressors.iter().enumerate() {
            filters.push(EnvoyFilter {
                name: format!("rule/compressor/{digest}/{position}"),
                // Envoy chooses among all compressor filters that were created for a request, even disabled ones. With the
                // scope of the virtual host, it could choose a compressor of another rule.
                scope: Scope::Route,
                config: SwitchedConfig {
                    config: any(&compressor(self, *settings, position, header_remover_position)),
                    per_route: Some(per_route(Override::Overrides(enabled.clone()))),
                    per_host: Some(per_route(Override::Disabled(true))),
                },
            });
        }
        filters
    }
}

/// The filter for the rule's compressor at `position`, counted from 0. The filter at `header_remover_position` also
/// removes `Accept-Encoding` from the request.
fn compressor(
    compression: &Compression,
    settings: portcullis_model::Compressor,
    position: usize,
    header_remover_position: Option<usize>,
) -> Compressor {
    let portcullis_model::Compressor { coding, min_length, options } = settings;
    let (name, library) = match coding {
        ContentCoding::Gzip => ("gzip", any(&gzip_library(options))),
        ContentCoding::Brotli => ("brotli", any(&brotli_library(options))),
        ContentCoding::Zstd => ("zstd", any(&zstd_library(options))),
    };

    let in_any_case = |name: &str| StringMatcher { ignore_case: true, ..exact(name) };
    let content_type_matcher = if compression.media_types.is_empty() {
        Compression::default_media_types().map(in_any_case).collect()
    } else {
        compression.media_types.iter().map(|name| in_any_case(name)).collect()
    };
    let common = CommonDirectionConfig {
        min_content_length: Some(number(min_length)),
        content_type_matcher,
        ..CommonDirectionConfig::default()
    };

    Compressor {
        compressor_library: Some(TypedExtensionConfig {
            name: format!("envoy.compression.{name}.compressor"),
            typed_config: Some(library),
        }),
        response_direction_config: Some(ResponseDirectionConfig {
            common_config: Some(common),
            remove_accept_encoding_header: header_remover_position == Some(position),
            // The Content-Range of a 206 response counts uncompressed bytes.
            uncompressible_response_codes: vec![206],
            weaken_etag_on_compress: true,
            ..ResponseDirectionConfig::default()
        }),
        choose_first: position == 0,
        ..Compressor::default()
    }
}

fn gzip_library(options: EncoderOptions) -> Gzip {
    let strategy = match options.strategy {
        Some(EncoderStrategy::Filtered) => gzip::CompressionStrategy::Filtered,
        Some(EncoderStrategy::HuffmanOnly) => gzip::CompressionStrategy::HuffmanOnly,
        Some(EncoderStrategy::Rle) => gzip::CompressionStrategy::Rle,
        Some(EncoderStrategy::Fixed) => gzip::CompressionStrategy::Fixed,
        _ => gzip::CompressionStrategy::DefaultStrategy,
    };
    Gzip {
        // The numbers of the enum are the levels, and 0 is the default.
        compression_level: options.level.map_or(0, i32::from),
        compression_strategy: strategy.into(),
        memory_level: options.memory_level.map(u32::from).map(number),
        window_bits: options.window_bits.map(u32::from).map(number),
        chunk_size: options.chunk_bytes.map(number),
    }
}

fn brotli_library(options: EncoderOptions) -> Brotli {
    let mode = match options.strategy {
        Some(EncoderStrategy::Text) => brotli::EncoderMode::Text,
        Some(EncoderStrategy::Font) => brotli::EncoderMode::Font,
        _ => brotli::EncoderMode::Default,
    };
    // Envoy's default input block is 16 MiB, and from quality 4 on Brotli allocates twice the block size. So if a quality
    // is configured, the block size defaults to our much lower maximum.
    let default_block_bits = options.level.map(|_| EncoderOptions::MAX_INPUT_BLOCK_BITS);
    Brotli {
        quality: options.level.map(u32::from).map(number),
        encoder_mode: mode.into(),
        window_bits: options.window_bits.map(u32::from).map(number),
        input_block_bits: options.input_block_bits.or(default_block_bits).map(u32::from).map(number),
        chunk_size: options.chunk_bytes.map(number),
        disable_literal_context_modeling: options.omits_context_modeling,
    }
}

fn zstd_library(options: EncoderOptions) -> Zstd {
    let strategy = match options.strategy {
        Some(EncoderStrategy::Fast) => zstd::Strategy::Fast,
        Some(EncoderStrategy::DoubleFast) => zstd::Strategy::Dfast,
        Some(EncoderStrategy::Greedy) => zstd::Strategy::Greedy,
        Some(EncoderStrategy::Lazy) => zstd::Strategy::Lazy,
        Some(EncoderStrategy::Lazy2) => zstd::Strategy::Lazy2,
        _ => zstd::Strategy::Default,
    };
    Zstd {
        compression_level: options.level.map(u32::from).map(number),
        enable_checksum: options.has_checksum,
        strategy: strategy.into(),
        chunk_size: options.chunk_bytes.map(number),
        dictionary: None,
    }
}
