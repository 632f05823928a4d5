//! Response compression.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{Filter, Rule, RuleExtras};

/// The media types that we compress by default besides those that Envoy does, because they compress well too.
///
/// Event streams are deliberately left out. So are calendars and contacts: compression does not preserve a strong
/// `ETag`, and their clients need one to make updates.
const ADDITIONAL_MEDIA_TYPES: [&str; 13] = [
    "application/atom+xml",
    "application/geo+json",
    "application/ld+json",
    "application/manifest+json",
    "application/problem+json",
    "application/rss+xml",
    "application/wasm",
    "application/yaml",
    "font/otf",
    "font/ttf",
    "text/csv",
    "text/markdown",
    "text/tab-separated-values",
];

/// Compresses response bodies for clients that accept it.
///
/// Source: `BackendTrafficPolicy.spec.compressor` of Envoy Gateway; the behaviour is that of Envoy's compressor filter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compression {
    /// The codings on offer, in order of preference: among those with the highest q-value, the first is used.
    pub compressors: Vec<Compressor>,
    /// The media types that are compressed. If empty, [the default ones](Self::default_media_types) are. Responses
    /// without a Content-Type are compressed either way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub media_types: Vec<Arc<str>>,
}

impl Compression {
    /// Envoy's default for [`min_length`](Compressor::min_length), in bytes.
    pub const DEFAULT_MIN_LENGTH: u32 = 30;

    /// The media types that Envoy compresses by default.
    pub const DEFAULT_MEDIA_TYPES: [&str; 18] = [
        "application/ecmascript",
        "application/javascript",
        "application/json",
        "application/x-javascript",
        "application/x-json",
        "application/xhtml+xml",
        "application/xml",
        "image/svg+xml",
        "text/css",
        "text/ecmascript",
        "text/html",
        "text/javascript",
        "text/js",
        "text/jscript",
        "text/plain",
        "text/x-javascript",
        "text/x-js",
        "text/xml",
    ];

    /// The media types that are compressed unless others are listed: Envoy's defaults, plus `ADDITIONAL_MEDIA_TYPES`.
    pub fn default_media_types() -> impl Iterator<Item = &'static str> {
        Compression::DEFAULT_MEDIA_TYPES.into_iter().chain(ADDITIONAL_MEDIA_TYPES)
    }

    /// Compression that offers these codings, all with the same minimum length.
    #[must_use]
    pub fn new(codings: &[ContentCoding], min_length: u32) -> Compression {
        let compressors: Vec<_> = codings.iter().map(|&coding| Compressor::new(coding, min_length)).collect();
        Compression::from(compressors)
    }
}

impl Rule {
    /// Whether the rule's [`Compression`], if it has any, leaves `Accept-Encoding` in the request to the backend.
    ///
    /// Envoy Gateway removes the header, and so do we by default. A rule from an Ingress keeps it, as nginx does,
    /// because clients may have signed the header. A route can also ask to keep it. In both cases it is still removed if a
    /// filter may need to read the response's body, so that the backend does not compress that body.
    #[must_use]
    pub fn keeps_accept_encoding(&self, extras: &RuleExtras) -> bool {
        let is_from_ingress = self.proxying().is_some();
        let wants_to_keep = is_from_ingress || extras.keeps_accept_encoding;
        if !wants_to_keep {
            return false;
        }

        let backend_filters = self.backends().iter().flat_map(|backend| &backend.filters);
        !self.filters.iter().chain(backend_filters).any(may_read_response_body)
    }
}

/// Whether a filter may look into the response's body, so that the backend must not compress it.
fn may_read_response_body(filter: &Filter) -> bool {
    match filter {
        Filter::Directives(directives) => directives.body.is_some(),
        Filter::ExtProc(processor) => {
            let sends_body = processor.response.as_ref().is_some_and(|response| response.body.is_some());

            // With a mode override, the processor can ask for the body while it handles a request.
            processor.allow_mode_override || sends_body
        }

        // A script sees responses only if it defines this function.
        Filter::Lua(script) => script.source.contains("envoy_on_response"),
        // We cannot tell what the code of a module does. An endpoint picker is always sent the body.
        Filter::Wasm(_) | Filter::DynamicModule(_) | Filter::EndpointPicker(_) => true,
        _ => false,
    }
}

impl From<Vec<Compressor>> for Compression {
    /// Compression of the default media types.
    fn from(compressors: Vec<Compressor>) -> Compression {
        Compression { compressors, media_types: Vec::new() }
    }
}

/// One coding on offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compressor {
    /// The algorithm.
    pub coding: ContentCoding,
    /// If this coding is selected, responses with a smaller Content-Length, in bytes, are not compressed.
    pub min_length: u32,
    /// The settings of the coding's encoder.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: EncoderOptions,
}

impl Compressor {
    /// A coding with the engine's default settings.
    #[must_use]
    pub fn new(coding: ContentCoding, min_length: u32) -> Compressor {
        Compressor { coding, min_length, options: EncoderOptions::default() }
    }
}

/// The settings of an encoder. Whatever is unset keeps the engine's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EncoderOptions {
    /// The level of gzip or Zstandard, or the quality of Brotli.
    #[serde(skip_serializing_if = "is_default")]
    pub level: Option<u8>,
    /// gzip and Brotli: the base 2 logarithm of the window's size in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub window_bits: Option<u8>,
    /// The strategy of gzip or Zstandard, or the mode of Brotli.
    #[serde(skip_serializing_if = "is_default")]
    pub strategy: Option<EncoderStrategy>,
    /// The size of an output buffer, in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub chunk_bytes: Option<u32>,
    /// gzip: zlib's memory level.
    #[serde(skip_serializing_if = "is_default")]
    pub memory_level: Option<u8>,
    /// Brotli: the base 2 logarithm of an input block's size in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub input_block_bits: Option<u8>,
    /// Brotli: whether literal context modeling is off.
    #[serde(skip_serializing_if = "is_default")]
    pub omits_context_modeling: bool,
    /// Zstandard: whether a frame ends with a checksum.
    #[serde(skip_serializing_if = "is_default")]
    pub has_checksum: bool,
}

impl EncoderOptions {
    /// The highest level that we allow for Brotli and Zstandard. The encoder's tables, and so its memory, would double
    /// with each further level.
    pub const MAX_LEVEL: u8 = 6;
    /// Brotli's largest window: 1 MiB.
    pub const MAX_WINDOW_BITS: u8 = 20;
    /// Brotli's largest input block: 256 KiB.
    pub const MAX_INPUT_BLOCK_BITS: u8 = 18;
}

/// How an encoder models its input. The variants are named as in each compression library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EncoderStrategy {
    /// gzip: for the output of a predictor.
    Filtered,
    /// gzip: without matching strings.
    HuffmanOnly,
    /// gzip: run-length encoding.
    Rle,
    /// gzip: without dynamic Huffman codes.
    Fixed,
    /// Brotli: for UTF-8 text.
    Text,
    /// Brotli: for WOFF 2.0 fonts.
    Font,
    /// Zstandard: one hash table.
    Fast,
    /// Zstandard: two hash tables.
    DoubleFast,
    /// Zstandard: the first match of a hash chain.
    Greedy,
    /// Zstandard: looks one position ahead.
    Lazy,
    /// Zstandard: looks two positions ahead.
    Lazy2,
}

/// A compression algorithm (RFC 9110 §8.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ContentCoding {
    /// RFC 1952.
    Gzip,
    /// RFC 7932.
    Brotli,
    /// RFC 8878.
    Zstd,
}

impl ContentCoding {
    /// The coding's token in Accept-Encoding and Content-Encoding.
    #[must_use]
    pub const fn token(self) -> &'static str {
        match self {
            ContentCoding::Gzip => "gzip",
            ContentCoding::Brotli => "br",
            ContentCoding::Zstd => "zstd",
        }
    }
}
