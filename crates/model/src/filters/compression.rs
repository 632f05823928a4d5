//! Response compression.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Compresses response bodies for clients that accept it.
///
/// Source: `BackendTrafficPolicy.spec.compressor` of Envoy Gateway; the behaviour is that of Envoy's compressor filter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compression {
    /// The codings on offer, in order of preference: among those with the highest q-value, the first is used.
    pub compressors: Vec<Compressor>,
    /// The media types that are compressed, in place of [the default ones](Self::DEFAULT_MEDIA_TYPES). So are responses
    /// without a Content-Type.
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

    /// These codings, all with one minimum length.
    #[must_use]
    pub fn new(codings: &[ContentCoding], min_length: u32) -> Compression {
        codings.iter().map(|&coding| Compressor { coding, min_length }).collect::<Vec<_>>().into()
    }
}

impl From<Vec<Compressor>> for Compression {
    /// For the default media types.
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
    /// If it is selected, responses with a smaller Content-Length, in bytes, are not compressed.
    pub min_length: u32,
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
    /// Its token in Accept-Encoding and Content-Encoding.
    #[must_use]
    pub const fn token(self) -> &'static str {
        match self {
            ContentCoding::Gzip => "gzip",
            ContentCoding::Brotli => "br",
            ContentCoding::Zstd => "zstd",
        }
    }
}
