//! Response compression, as one Envoy compressor filter per coding.
//!
//! Envoy prefers the first coding among those with the highest q-value. Between the others, the client's order decides.

use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::extensions::compression::brotli::compressor::v3::Brotli;
use envoy_types::pb::envoy::extensions::compression::gzip::compressor::v3::Gzip;
use envoy_types::pb::envoy::extensions::compression::zstd::compressor::v3::Zstd;
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::compressor::{
    CommonDirectionConfig, ResponseDirectionConfig,
};
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::compressor_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::compressor::v3::{
    Compressor, CompressorOverrides, CompressorPerRoute, ResponseDirectionOverrides,
};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use portcullis_model::{Compression, ContentCoding, Rule};

use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, exact, number};

impl Translate for &Compression {
    fn http_filters(&self, _index: usize, _rule: &Rule, _context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let digest = names::digest(self);
        let per_route = |choice| any(&CompressorPerRoute { r#override: Some(choice) });
        let enabled = CompressorOverrides {
            response_direction_config: Some(ResponseDirectionOverrides::default()),
            ..CompressorOverrides::default()
        };
        let filter = |(rank, offer): (usize, &portcullis_model::Compressor)| EnvoyFilter {
            name: format!("rule/compressor/{digest}/{rank}"),
            // Envoy negotiates among all compressors of a request, so a disabled one of another rule could be chosen.
            scope: Scope::Route,
            config: SwitchedConfig {
                config: any(&compressor(self, offer.coding, offer.min_length, rank)),
                per_route: Some(per_route(Override::Overrides(enabled.clone()))),
                per_host: Some(per_route(Override::Disabled(true))),
            },
        };
        self.compressors.iter().enumerate().map(filter).collect()
    }
}

/// The filter at position `rank`, from 0, of a rule's compressors.
fn compressor(all: &Compression, coding: ContentCoding, min_length: u32, rank: usize) -> Compressor {
    let (name, library) = match coding {
        ContentCoding::Gzip => ("gzip", any(&Gzip::default())),
        ContentCoding::Brotli => ("brotli", any(&Brotli::default())),
        ContentCoding::Zstd => ("zstd", any(&Zstd::default())),
    };
    let in_any_case = |name: &Arc<str>| StringMatcher { ignore_case: true, ..exact(name) };
    let common = CommonDirectionConfig {
        min_content_length: Some(number(min_length)),
        content_type_matcher: all.media_types.iter().map(in_any_case).collect(),
        ..CommonDirectionConfig::default()
    };
    Compressor {
        compressor_library: Some(TypedExtensionConfig {
            name: format!("envoy.compression.{name}.compressor"),
            typed_config: Some(library),
        }),
        response_direction_config: Some(ResponseDirectionConfig {
            common_config: Some(common),
            // The backend is not asked to compress. Each filter reads the header, so only the last may remove it.
            remove_accept_encoding_header: rank + 1 == all.compressors.len(),
            // Its Content-Range counts uncompressed bytes.
            uncompressible_response_codes: vec![206],
            weaken_etag_on_compress: true,
            ..ResponseDirectionConfig::default()
        }),
        choose_first: rank == 0,
        ..Compressor::default()
    }
}
