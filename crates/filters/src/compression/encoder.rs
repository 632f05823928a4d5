//! Streaming encoders that write to memory.

use std::io::{self, Write};
use std::mem::take;

use portcullis_model::ContentCoding;

// Envoy's defaults, which favour speed over size.
const BROTLI_QUALITY: u32 = 3;
const BROTLI_WINDOW_BITS: u32 = 18;
const ZSTD_LEVEL: i32 = 3;
/// 256 KiB, like Brotli's. The level's default of 2 MiB would be allocated for every open response.
const ZSTD_WINDOW_BITS: u32 = 18;
/// The size of Brotli's output buffer.
const BUFFER_BYTES: usize = 4096;

pub(super) enum Encoder {
    Gzip(Box<flate2::write::GzEncoder<Vec<u8>>>),
    Brotli(Box<brotli::CompressorWriter<Vec<u8>>>),
    Zstd(Box<zstd::Encoder<'static, Vec<u8>>>),
}

impl Encoder {
    pub(super) fn new(coding: ContentCoding) -> io::Result<Encoder> {
        let output = Vec::new();
        Ok(match coding {
            ContentCoding::Gzip => {
                Encoder::Gzip(Box::new(flate2::write::GzEncoder::new(output, flate2::Compression::default())))
            }
            ContentCoding::Brotli => Encoder::Brotli(Box::new(brotli::CompressorWriter::new(
                output,
                BUFFER_BYTES,
                BROTLI_QUALITY,
                BROTLI_WINDOW_BITS,
            ))),
            ContentCoding::Zstd => {
                let mut encoder = zstd::Encoder::new(output, ZSTD_LEVEL)?;
                encoder.window_log(ZSTD_WINDOW_BITS)?;
                Encoder::Zstd(Box::new(encoder))
            }
        })
    }

    /// Compresses a chunk and flushes, so that a streamed response is not held back.
    pub(super) fn compress(&mut self, data: &[u8]) -> io::Result<Vec<u8>> {
        self.writer().write_all(data)?;
        self.writer().flush()?;
        Ok(take(match self {
            Encoder::Gzip(encoder) => encoder.get_mut(),
            Encoder::Brotli(encoder) => encoder.get_mut(),
            Encoder::Zstd(encoder) => encoder.get_mut(),
        }))
    }

    /// Compresses the last chunk and ends the stream.
    pub(super) fn finish(mut self, data: &[u8]) -> io::Result<Vec<u8>> {
        self.writer().write_all(data)?;
        match self {
            Encoder::Gzip(encoder) => encoder.finish(),
            Encoder::Brotli(encoder) => Ok(encoder.into_inner()),
            Encoder::Zstd(encoder) => encoder.finish(),
        }
    }

    fn writer(&mut self) -> &mut dyn Write {
        match self {
            Encoder::Gzip(encoder) => encoder,
            Encoder::Brotli(encoder) => encoder,
            Encoder::Zstd(encoder) => encoder,
        }
    }
}
