//! Compression of the admin endpoint's responses, at levels that favour speed.

use std::io::{self, Write};

use flate2::write::GzEncoder;
use http::HeaderMap;
use http::header::ACCEPT_ENCODING;
use portcullis_model::ContentCoding;

const BROTLI_QUALITY: i32 = 3;
const ZSTD_LEVEL: i32 = 1;

pub(super) fn compress(coding: ContentCoding, mut body: &[u8]) -> io::Result<Vec<u8>> {
    match coding {
        ContentCoding::Gzip => {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(body)?;
            encoder.finish()
        }
        ContentCoding::Brotli => {
            let parameters =
                brotli::enc::BrotliEncoderParams { quality: BROTLI_QUALITY, ..Default::default() };
            let mut compressed = Vec::new();
            brotli::BrotliCompress(&mut body, &mut compressed, &parameters)?;
            Ok(compressed)
        }
        ContentCoding::Zstd => zstd::bulk::compress(body, ZSTD_LEVEL),
    }
}

/// Whether `Accept-Encoding` lists a coding with a non-zero weight (RFC 9110 §12.5.3).
pub(super) fn is_accepted(coding: ContentCoding, headers: &HeaderMap) -> bool {
    let lists = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|entry| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
        let is_refused = weight.trim().trim_start_matches("q=").parse() == Ok(0.0);
        name.trim().eq_ignore_ascii_case(coding.token()) && !is_refused
    })
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use ContentCoding::{Brotli, Gzip, Zstd};

    use super::*;

    #[test]
    fn each_coding_is_read_by_its_decoder() {
        let text = "portcullis_connections_total 1\n".repeat(100);
        let [gzip, brotli, zstd] =
            [Gzip, Brotli, Zstd].map(|coding| compress(coding, text.as_bytes()).unwrap());
        let decoders: [Box<dyn Read>; 3] = [
            Box::new(flate2::read::GzDecoder::new(&*gzip)),
            Box::new(brotli::Decompressor::new(&*brotli, 4096)),
            Box::new(zstd::Decoder::new(&*zstd).unwrap()),
        ];
        for decoder in decoders {
            assert_eq!(io::read_to_string(decoder).unwrap(), text);
        }
    }

    #[test]
    fn a_coding_must_be_listed_with_a_weight_above_zero() {
        let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, "gzip;q=0, BR ;q=0.5".parse().unwrap())]);
        assert_eq!([Gzip, Brotli, Zstd].map(|coding| is_accepted(coding, &headers)), [false, true, false]);
    }
}
