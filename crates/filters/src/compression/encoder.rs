//! One interface to the gzip, Brotli and Zstandard encoders, for compressing a response chunk by chunk. It also estimates each
//! encoder's memory, which is reserved before the encoder is created.

use std::cell::RefCell;
use std::io;

use brotli::enc::StandardAlloc;
use brotli::enc::backward_references::BrotliEncoderMode;
use brotli::enc::encode::{BrotliEncoderOperation, BrotliEncoderStateStruct};
use flate2::{FlushCompress, Status};
use portcullis_model::{ContentCoding, EncoderOptions, EncoderStrategy};
use zstd::zstd_safe::zstd_sys::ZSTD_EndDirective;
use zstd::zstd_safe::{CCtx, CParameter, ErrorCode, InBuffer, OutBuffer, Strategy};

use crate::limits::MAX_IDLE_ENCODERS;

/// The default gzip level. On HTML, its output is within 0.5 % of level 6, for 5 to 10 % less time.
const GZIP_LEVEL: u32 = 5;
/// 32 KiB, the most that the format allows.
const GZIP_WINDOW_BITS: u8 = 15;
// Envoy's defaults, which favour speed over size.
const BROTLI_QUALITY: u8 = 3;
const BROTLI_WINDOW_BITS: u32 = 18;
const ZSTD_LEVEL: u8 = 3;
/// 256 KiB, like Brotli's. The level's default of 2 MiB would be allocated for every open response.
const ZSTD_WINDOW_BITS: u32 = 18;
/// A Brotli window has at least 10 bits (RFC 7932 §9.1).
const BROTLI_MIN_WINDOW_BITS: u32 = 10;
/// A Brotli window of n bits holds this many bytes less than 2^n (RFC 7932 §9.1).
const BROTLI_WINDOW_GAP: u64 = 16;
/// The size of Brotli's hash table, in bits.
///
/// We set the table's dimensions ourselves. For quality 5 and above, with a window of up to 16 bits, the library would leave
/// them at a default that takes 32 MiB. This and `BROTLI_LAST_DISTANCES` are what it chooses for larger windows, which takes
/// 1 MiB at quality 5, and 2 MiB at quality 6.
const BROTLI_BUCKET_BITS: u32 = 14;
const BROTLI_LAST_DISTANCES: i32 = 4;
/// The least room for output that an encoder is called with, in bytes.
const MIN_OUTPUT_BYTES: usize = 256;
/// The memory of a gzip encoder. It is also the base of the estimate for Brotli and Zstandard.
const MIN_MEMORY_BYTES: usize = 400 << 10;
/// The memory of a Brotli or Zstandard encoder with the full window.
const MAX_BROTLI_MEMORY_BYTES: usize = 1280 << 10;
const MAX_ZSTD_MEMORY_BYTES: usize = 1792 << 10;
/// For a body that is shorter than the window, Brotli and Zstandard take at most `MIN_MEMORY_BYTES` plus this much for each
/// byte of the body. It includes a margin, because their tables grow in powers of two.
const MEMORY_PER_BODY_BYTE: usize = 12;
/// The most memory of an encoder with the highest settings that [`EncoderOptions`] allows.
const MAX_TUNED_MEMORY_BYTES: usize = 6 << 20;

type BrotliState = BrotliEncoderStateStruct<StandardAlloc>;

// Encoders whose stream has ended, kept for later responses. Brotli's cannot be reset, so they are not kept.
thread_local! {
    static IDLE_GZIP: RefCell<Vec<flate2::Compress>> = const { RefCell::new(Vec::new()) };
    static IDLE_ZSTD: RefCell<Vec<CCtx<'static>>> = const { RefCell::new(Vec::new()) };
}

pub(super) struct Encoder {
    codec: Codec,
    /// Only encoders with the default settings are kept for later responses.
    is_reusable: bool,
}

enum Codec {
    Gzip(flate2::Compress),
    Brotli(Box<BrotliState>),
    Zstd(CCtx<'static>),
}

impl Encoder {
    /// An encoder for one body. `length` is that of the whole body, if it is known. A short body needs a smaller window
    /// and smaller tables.
    pub(super) fn new(
        coding: ContentCoding,
        options: EncoderOptions,
        length: Option<u64>,
    ) -> io::Result<Encoder> {
        let is_reusable = options == EncoderOptions::default();
        let codec = match coding {
            ContentCoding::Gzip if is_reusable => {
                Codec::Gzip(idle_gzip().unwrap_or_else(|| new_gzip(options)))
            }
            ContentCoding::Gzip => Codec::Gzip(new_gzip(options)),
            ContentCoding::Brotli => Codec::Brotli(new_brotli(options, length)),
            ContentCoding::Zstd => {
                let idle = if is_reusable { IDLE_ZSTD.with_borrow_mut(Vec::pop) } else { None };
                let mut encoder = idle.or_else(CCtx::try_create).ok_or(io::ErrorKind::OutOfMemory)?;
                configure_zstd(&mut encoder, options, length).map_err(zstd_error)?;
                Codec::Zstd(encoder)
            }
        };
        Ok(Encoder { codec, is_reusable })
    }

    /// About the most memory that an encoder from [`new`](Encoder::new) takes, in bytes.
    pub(super) fn memory(coding: ContentCoding, options: EncoderOptions, length: Option<u64>) -> usize {
        let length = length.and_then(|length| usize::try_from(length).ok()).unwrap_or(usize::MAX);
        let for_length = length.saturating_mul(MEMORY_PER_BODY_BYTE).saturating_add(MIN_MEMORY_BYTES);

        // Settings above the defaults make the tables larger. An unset option is `None`, which is less than any `Some`.
        let has_larger_tables = options.level > Some(BROTLI_QUALITY.min(ZSTD_LEVEL))
            || options.window_bits.map(u32::from) > Some(BROTLI_WINDOW_BITS)
            || options.strategy.is_some();
        match coding {
            ContentCoding::Gzip => MIN_MEMORY_BYTES,
            ContentCoding::Brotli | ContentCoding::Zstd if has_larger_tables => MAX_TUNED_MEMORY_BYTES,
            ContentCoding::Brotli => for_length.min(MAX_BROTLI_MEMORY_BYTES),
            ContentCoding::Zstd => for_length.min(MAX_ZSTD_MEMORY_BYTES),
        }
    }

    /// Compresses a chunk and flushes, so that a streamed response is not held back.
    pub(super) fn compress(&mut self, data: &[u8]) -> io::Result<Vec<u8>> {
        let is_last = false;
        self.encode(data, is_last)
    }

    /// Compresses the last chunk and ends the stream.
    pub(super) fn finish(mut self, data: &[u8]) -> io::Result<Vec<u8>> {
        let is_last = true;
        let output = self.encode(data, is_last)?;
        match self.codec {
            Codec::Gzip(encoder) if self.is_reusable => {
                IDLE_GZIP.with_borrow_mut(|idle| keep_idle(idle, encoder));
            }
            Codec::Zstd(encoder) if self.is_reusable => {
                IDLE_ZSTD.with_borrow_mut(|idle| keep_idle(idle, encoder));
            }
            Codec::Gzip(_) | Codec::Brotli(_) | Codec::Zstd(_) => {}
        }
        Ok(output)
    }

    /// Calls the codec until it has written everything, and enlarges the output in between.
    fn encode(&mut self, mut data: &[u8], is_last: bool) -> io::Result<Vec<u8>> {
        // A first guess at the size of the output: text usually shrinks to less than half.
        let mut output = Vec::with_capacity(data.len() / 2 + MIN_OUTPUT_BYTES);
        loop {
            let is_done = match &mut self.codec {
                Codec::Gzip(encoder) => step_gzip(encoder, &mut data, &mut output, is_last)?,
                Codec::Brotli(encoder) => step_brotli(encoder, &mut data, &mut output, is_last)?,
                Codec::Zstd(encoder) => step_zstd(encoder, &mut data, &mut output, is_last)?,
            };
            if is_done {
                return Ok(output);
            }
            output.reserve(MIN_OUTPUT_BYTES);
        }
    }
}

/// Frees the encoders that this thread keeps for later responses. No route is charged for their memory.
pub(crate) fn free_idle_encoders() {
    IDLE_GZIP.take();
    IDLE_ZSTD.take();
}

fn keep_idle<T>(idle: &mut Vec<T>, encoder: T) {
    if idle.len() < MAX_IDLE_ENCODERS {
        idle.push(encoder);
    }
}

fn idle_gzip() -> Option<flate2::Compress> {
    let mut encoder = IDLE_GZIP.with_borrow_mut(Vec::pop)?;
    encoder.reset();
    Some(encoder)
}

/// A new gzip encoder. The level and the window are clamped, because the library panics on values out of range.
fn new_gzip(options: EncoderOptions) -> flate2::Compress {
    let level = options.level.map_or(GZIP_LEVEL, |level| level.min(9).into());
    let window_bits = options.window_bits.unwrap_or(GZIP_WINDOW_BITS).clamp(9, GZIP_WINDOW_BITS);
    flate2::Compress::new_gzip(flate2::Compression::new(level), window_bits)
}

/// A new Brotli encoder, whose window is no larger than a body of this length needs.
fn new_brotli(options: EncoderOptions, length: Option<u64>) -> Box<BrotliState> {
    let max_bits = options.window_bits.map_or(BROTLI_WINDOW_BITS, u32::from);
    let needed_window =
        length.and_then(|length| length.checked_add(BROTLI_WINDOW_GAP)?.checked_next_power_of_two());
    let needed_bits = needed_window.map_or(max_bits, u64::ilog2);
    let bits = needed_bits.min(max_bits).max(BROTLI_MIN_WINDOW_BITS);

    let mut encoder = Box::new(BrotliState::new(StandardAlloc::default()));
    let params = &mut encoder.params;
    params.quality = options.level.unwrap_or(BROTLI_QUALITY).into();
    params.lgwin = bits.cast_signed();
    params.hasher.bucket_bits = bits.min(BROTLI_BUCKET_BITS).cast_signed();
    params.hasher.block_bits = (params.quality - 1).max(0);
    params.hasher.num_last_distances_to_check = BROTLI_LAST_DISTANCES;
    params.lgblock = options.input_block_bits.map_or(0, i32::from);
    params.disable_literal_context_modeling = options.omits_context_modeling.into();
    params.mode = match options.strategy {
        Some(EncoderStrategy::Text) => BrotliEncoderMode::BROTLI_MODE_TEXT,
        Some(EncoderStrategy::Font) => BrotliEncoderMode::BROTLI_MODE_FONT,
        _ => BrotliEncoderMode::BROTLI_MODE_GENERIC,
    };
    encoder
}

fn configure_zstd(
    encoder: &mut CCtx<'_>,
    options: EncoderOptions,
    length: Option<u64>,
) -> Result<(), ErrorCode> {
    encoder.set_parameter(CParameter::CompressionLevel(options.level.unwrap_or(ZSTD_LEVEL).into()))?;
    encoder.set_parameter(CParameter::WindowLog(ZSTD_WINDOW_BITS))?;
    encoder.set_parameter(CParameter::ChecksumFlag(options.has_checksum))?;
    if let Some(strategy) = options.strategy.and_then(zstd_strategy) {
        encoder.set_parameter(CParameter::Strategy(strategy))?;
    }
    encoder.set_pledged_src_size(length)?;
    Ok(())
}

fn zstd_strategy(strategy: EncoderStrategy) -> Option<Strategy> {
    match strategy {
        EncoderStrategy::Fast => Some(Strategy::ZSTD_fast),
        EncoderStrategy::DoubleFast => Some(Strategy::ZSTD_dfast),
        EncoderStrategy::Greedy => Some(Strategy::ZSTD_greedy),
        EncoderStrategy::Lazy => Some(Strategy::ZSTD_lazy),
        EncoderStrategy::Lazy2 => Some(Strategy::ZSTD_lazy2),
        // The other strategies are for gzip or Brotli.
        _ => None,
    }
}

fn zstd_error(code: ErrorCode) -> io::Error {
    io::Error::other(zstd::zstd_safe::get_error_name(code))
}

/// Calls the encoder once: takes from `input`, and fills the spare capacity of `output`. Returns whether all has been
/// written.
fn step_gzip(
    encoder: &mut flate2::Compress,
    input: &mut &[u8],
    output: &mut Vec<u8>,
    is_last: bool,
) -> io::Result<bool> {
    let total_in_before = encoder.total_in();
    let flush = if is_last { FlushCompress::Finish } else { FlushCompress::Sync };
    let status = encoder.compress_vec(input, output, flush)?;
    *input = input.get((encoder.total_in() - total_in_before) as usize..).unwrap_or_default();

    if is_last {
        return Ok(status == Status::StreamEnd);
    }
    // If the output is full, more of it may be pending.
    Ok(input.is_empty() && output.len() < output.capacity())
}

/// Calls the encoder once: takes from `input`, and fills the spare capacity of `output`. Returns whether all has been
/// written.
fn step_brotli(
    encoder: &mut BrotliState,
    input: &mut &[u8],
    output: &mut Vec<u8>,
    is_last: bool,
) -> io::Result<bool> {
    use BrotliEncoderOperation::{BROTLI_OPERATION_FINISH, BROTLI_OPERATION_FLUSH};

    // The library writes only into initialized memory, so the spare capacity is filled with zeros. It reports its
    // progress through these counters.
    let mut read = 0;
    let mut written = output.len();
    let mut room = output.capacity() - output.len();
    output.resize(output.capacity(), 0);

    // The last two arguments are a counter of the total output and a callback for each meta-block. We need neither.
    let succeeded = encoder.compress_stream(
        if is_last { BROTLI_OPERATION_FINISH } else { BROTLI_OPERATION_FLUSH },
        &mut input.len(),
        input,
        &mut read,
        &mut room,
        output,
        &mut written,
        &mut None,
        &mut |_, _, _, _| {},
    );
    output.truncate(written);
    *input = input.get(read..).unwrap_or_default();

    if !succeeded {
        return Err(io::ErrorKind::InvalidData.into());
    }
    // The encoder stops early only when the output is full.
    Ok(if is_last { encoder.is_finished() } else { room > 0 })
}

/// Calls the encoder once: takes from `input`, and appends to `output`. Returns whether all has been written.
fn step_zstd(
    encoder: &mut CCtx<'static>,
    input: &mut &[u8],
    output: &mut Vec<u8>,
    is_last: bool,
) -> io::Result<bool> {
    let directive = if is_last { ZSTD_EndDirective::ZSTD_e_end } else { ZSTD_EndDirective::ZSTD_e_flush };
    // With room for the worst case, the library compresses a last chunk directly, without copying it to its own
    // buffers.
    output.reserve(zstd::zstd_safe::compress_bound(input.len()));

    let mut source = InBuffer::around(input);
    let written = output.len();
    let pending =
        encoder.compress_stream2(&mut OutBuffer::around_pos(output, written), &mut source, directive);
    *input = input.get(source.pos()..).unwrap_or_default();
    Ok(pending.map_err(zstd_error)? == 0 && input.is_empty())
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use portcullis_model::ContentCoding::{Brotli, Gzip, Zstd};

    use super::*;

    fn decode(coding: ContentCoding, encoded: &[u8]) -> Vec<u8> {
        let mut decoder: Box<dyn Read> = match coding {
            Gzip => Box::new(flate2::read::MultiGzDecoder::new(encoded)),
            Brotli => Box::new(brotli::Decompressor::new(encoded, 4096)),
            Zstd => Box::new(zstd::Decoder::new(encoded).unwrap()),
        };
        let mut decoded = Vec::new();
        decoder.read_to_end(&mut decoded).unwrap();
        decoded
    }

    /// Bytes that do not shrink, and so outgrow the first output buffer.
    fn noise(length: usize) -> Vec<u8> {
        let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        std::iter::successors(Some(length as u64), next)
            .take(length)
            .map(|state| (state >> 56) as u8)
            .collect()
    }

    #[test]
    fn a_reused_encoder_round_trips_any_chunks_whether_or_not_the_length_is_known() {
        let cases: [&[usize]; 6] = [&[70_000], &[0], &[1], &[1_008], &[20_000, 0, 0, 1, 40_000, 0], &[1_009]];
        for coding in [Gzip, Brotli, Zstd] {
            for (lengths, is_known) in cases.iter().flat_map(|lengths| [(lengths, true), (lengths, false)]) {
                let chunks: Vec<_> = lengths.iter().copied().map(noise).collect();
                let (body, (last, others)) = (chunks.concat(), chunks.split_last().unwrap());
                let mut encoder =
                    Encoder::new(coding, EncoderOptions::default(), is_known.then_some(body.len() as u64))
                        .unwrap();
                let mut encoded: Vec<u8> =
                    others.iter().flat_map(|chunk| encoder.compress(chunk).unwrap()).collect();
                encoded.extend(encoder.finish(last).unwrap());
                assert!(decode(coding, &encoded) == body, "{coding:?} {lengths:?} {is_known}");
            }
        }
    }

    #[test]
    fn a_tuned_encoder_round_trips_and_is_not_kept() {
        let highest = EncoderOptions { level: Some(EncoderOptions::MAX_LEVEL), ..EncoderOptions::default() };
        let lowest = |level| EncoderOptions { level: Some(level), window_bits: Some(10), ..highest };
        let body = b"the same words, the same words".repeat(5000);
        for (coding, options) in [
            (Gzip, highest),
            (Gzip, lowest(1)),
            (Brotli, lowest(0)),
            (Brotli, lowest(1)),
            (Brotli, lowest(5)),
            (Brotli, EncoderOptions { window_bits: Some(20), input_block_bits: Some(18), ..highest }),
            (Brotli, EncoderOptions { strategy: Some(EncoderStrategy::Font), ..highest }),
            (Zstd, EncoderOptions { strategy: Some(EncoderStrategy::Lazy2), has_checksum: true, ..highest }),
        ] {
            let mut encoder = Encoder::new(coding, options, None).unwrap();
            let mut encoded = encoder.compress(&body).unwrap();
            encoded.extend(encoder.finish(&noise(3000)).unwrap());
            assert!(
                decode(coding, &encoded) == [body.clone(), noise(3000)].concat(),
                "{coding:?} {options:?}"
            );
        }
        assert_eq!([IDLE_GZIP.with_borrow(Vec::len), IDLE_ZSTD.with_borrow(Vec::len)], [0, 0]);
    }

    #[test]
    fn a_response_does_not_depend_on_earlier_ones_and_few_encoders_are_kept() {
        let body = b"the same secret, the same secret".repeat(20);
        for coding in [Gzip, Zstd] {
            let encode =
                || Encoder::new(coding, EncoderOptions::default(), None).unwrap().finish(&body).unwrap();
            let first = encode();
            assert_eq!(encode(), first, "{coding:?} after a finished response");
            Encoder::new(coding, EncoderOptions::default(), None).unwrap().compress(&body).unwrap();
            assert_eq!(encode(), first, "{coding:?} after an abandoned response");

            let open = [(); MAX_IDLE_ENCODERS + 1]
                .map(|()| Encoder::new(coding, EncoderOptions::default(), None).unwrap());
            assert_eq!(
                open.map(|encoder| encoder.finish(&body).unwrap() == first),
                [true; MAX_IDLE_ENCODERS + 1]
            );
        }
        let idle = [IDLE_GZIP.with_borrow(Vec::len), IDLE_ZSTD.with_borrow(Vec::len)];
        assert_eq!(idle, [MAX_IDLE_ENCODERS; 2]);
    }

    /// What an encoder holds after it has compressed this, in bytes. Zstandard allocates in C, and keeps its own count.
    fn allocated(coding: ContentCoding, options: EncoderOptions, body: &[u8], length: Option<u64>) -> usize {
        let mut open = None;
        let counted = allocation_counter::measure(|| {
            let encoder = open.insert(Encoder::new(coding, options, length).unwrap());
            for step in body.chunks(crate::limits::MAX_COMPRESSION_STEP_BYTES) {
                encoder.compress(step).unwrap();
            }
        });
        match open.unwrap().codec {
            Codec::Zstd(context) => context.sizeof(),
            Codec::Gzip(_) | Codec::Brotli(_) => usize::try_from(counted.bytes_current).unwrap(),
        }
    }

    #[test]
    fn no_encoder_holds_more_than_it_reserves() {
        let mut settings = Vec::new();
        for level in 0..=EncoderOptions::MAX_LEVEL {
            let plain = EncoderOptions { level: Some(level), ..EncoderOptions::default() };
            let largest = EncoderOptions {
                window_bits: Some(EncoderOptions::MAX_WINDOW_BITS),
                input_block_bits: Some(EncoderOptions::MAX_INPUT_BLOCK_BITS),
                strategy: Some(EncoderStrategy::Lazy2),
                ..plain
            };
            settings.extend([
                (Gzip, plain),
                (Brotli, plain),
                (Brotli, largest),
                (Zstd, plain),
                (Zstd, largest),
            ]);
        }

        let body = noise(3_000).repeat(100);
        let mut excesses = Vec::new();
        for (coding, options) in settings {
            for length in [Some(1_000), Some(17_000), Some(53_000), Some(70_000), Some(140_000), None] {
                let sent = &body[..length.map_or(body.len(), |length| length as usize)];
                let held = allocated(coding, options, sent, length);
                let reserved = Encoder::memory(coding, options, length);
                if held > reserved {
                    let EncoderOptions { level, window_bits, .. } = options;
                    excesses.push(format!(
                        "{coding:?} {level:?} {window_bits:?} {length:?}: {held} > {reserved}"
                    ));
                }
            }
        }
        assert_eq!(excesses, [""; 0]);
    }
}
