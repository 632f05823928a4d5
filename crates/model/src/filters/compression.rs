//! Response compression.

use serde::{Deserialize, Serialize};

/// Compresses response bodies for clients that accept it.
///
/// Source: `BackendTrafficPolicy.spec.compressor` of Envoy Gateway; the behaviour is that of Envoy's compressor filter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compression {
    /// The codings on offer, in order of preference: among those with the highest q-value, the first is used.
    pub compressors: Vec<Compressor>,
}

impl Compression {
    /// Envoy's default for [`min_length`](Compressor::min_length), in bytes.
    pub const DEFAULT_MIN_LENGTH: u32 = 30;

    /// These codings, all with one minimum length.
    #[must_use]
    pub fn new(codings: &[ContentCoding], min_length: u32) -> Compression {
        Compression { compressors: codings.iter().map(|&coding| Compressor { coding, min_length }).collect() }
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
