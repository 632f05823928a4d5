//! Decodes the chunked transfer coding (RFC 9112 §7.1).
//!
//! Decoding is strict, because parsers that disagree about where a chunk ends allow request smuggling. A size is only
//! hexadecimal digits, and lines and data end with CRLF. Chunk extensions are limited in size, and are dropped.
//!
//! A *lenient* decoder, for responses, also *repairs* two faults that have only one interpretation: white space after a size
//! (*padding*), and a bare LF in place of CRLF.

use crate::error::BodyError;
use crate::fields::Fields;
use crate::limits::ChunkLimits;
use crate::trailers::TrailerParser;

/// The result of one decoding step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<'a> {
    /// Body data, borrowed from the input.
    Data(&'a [u8]),
    /// More input is needed.
    More,
    /// The body is complete.
    End,
}

/// Decodes a chunked body from input that may be split anywhere.
#[derive(Debug, Clone, Default)]
pub struct ChunkDecoder {
    limits: ChunkLimits,
    state: State,
    /// The size being parsed, then the chunk's remaining data bytes.
    remaining: u64,
    /// The bytes of extensions so far in this chunk's line.
    line_extension_bytes: usize,
    /// The bytes of extensions so far in the whole body.
    body_extension_bytes: usize,
    trailers: TrailerParser,
    is_lenient: bool,
    /// This body's framing was accepted only because of `is_lenient`.
    was_repaired: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// In the size, after this many digits.
    Size(u8),
    /// In white space after the size (`BWS`, RFC 9110 §5.6.3). Strictly, an extension must follow.
    BeforeExtension,
    /// In the extensions, after a `;`.
    Extension,
    /// Expecting the LF of the size line.
    LineLf,
    /// In a chunk's data.
    Data,
    /// Expecting the CR after a chunk's data.
    DataCr,
    /// Expecting the LF after that CR.
    DataLf,
    /// After the last chunk, in the trailer section.
    Trailers,
    End,
}

impl Default for State {
    fn default() -> Self {
        Self::Size(0)
    }
}

impl ChunkDecoder {
    /// A decoder with these limits.
    #[must_use]
    pub fn new(limits: ChunkLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// A decoder that also accepts the faults that leave only one interpretation.
    pub(crate) fn lenient(limits: ChunkLimits) -> Self {
        Self { is_lenient: true, ..Self::new(limits) }
    }

    /// Whether this body had a fault that only a lenient decoder accepts.
    pub(crate) fn was_repaired(&self) -> bool {
        self.was_repaired || self.trailers.has_bare_lf()
    }

    /// Resets the decoder for another body, keeping its buffers.
    pub fn reset(&mut self) {
        self.state = State::default();
        self.remaining = 0;
        self.line_extension_bytes = 0;
        self.body_extension_bytes = 0;
        self.was_repaired = false;
        self.trailers.clear();
    }

    /// Returns the number of bytes of `input` consumed and the next piece. Bytes after [`Piece::End`] belong to the
    /// next message.
    ///
    /// # Errors
    /// If the framing is invalid. The connection must be closed.
    pub fn decode<'a>(&mut self, input: &'a [u8]) -> Result<(usize, Piece<'a>), BodyError> {
        let mut used = 0;
        loop {
            let rest = input.get(used..).unwrap_or_default();
            match (self.state, rest) {
                (State::End, _) => return Ok((used, Piece::End)),
                (_, []) => return Ok((used, Piece::More)),
                (State::Trailers, _) => {
                    let fed = self.trailers.feed(rest, self.limits.trailers, self.is_lenient);
                    let (consumed, is_complete) = fed.map_err(BodyError::Trailer)?;
                    used += consumed;
                    if is_complete {
                        self.state = State::End;
                    }
                }
                (State::Data, _) => {
                    let len = usize::try_from(self.remaining)
                        .map_or(rest.len(), |remaining| remaining.min(rest.len()));
                    self.remaining -= len as u64;
                    if self.remaining == 0 {
                        self.state = State::DataCr;
                    }
                    return Ok((used + len, Piece::Data(rest.get(..len).unwrap_or_default())));
                }
                (state, [byte, ..]) => {
                    self.state = self.step(state, *byte)?;
                    used += 1;
                }
            }
        }
    }

    /// Whether the body was read to its end.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.state == State::End
    }

    /// The trailers, once the body has ended. Forbidden trailers are left out.
    #[must_use]
    pub fn trailers(&self) -> &Fields {
        self.trailers.fields()
    }

    /// The state after `byte` of a chunk's framing.
    fn step(&mut self, state: State, byte: u8) -> Result<State, BodyError> {
        match (state, byte) {
            (State::Size(digits), _) if byte.is_ascii_hexdigit() => self.add_size_digit(digits, byte),
            // `Size(1..)` means that at least one digit has been read.
            (State::Size(1..), b'\r') | (State::Extension, b'\r') => Ok(State::LineLf),
            (State::Size(1..) | State::BeforeExtension, b';') => self.count_extension_byte(State::Extension),
            (State::Size(1..) | State::BeforeExtension, b' ' | b'\t') => {
                self.count_extension_byte(State::BeforeExtension)
            }
            (State::Size(_) | State::BeforeExtension, _) => self.repair(state, byte, BodyError::ChunkSize),
            (State::Extension, b'\t' | 0x20..=0x7e | 0x80..) => self.count_extension_byte(State::Extension),
            (State::Extension, _) => Err(BodyError::ChunkExtension),
            (State::LineLf, b'\n') => Ok(self.end_size_line()),
            (State::DataCr, b'\r') => Ok(State::DataLf),
            (State::DataLf, b'\n') => Ok(State::Size(0)),
            _ => self.repair(state, byte, BodyError::ChunkEnd),
        }
    }

    /// Handles a byte that a strict decoder rejects with `error`. A lenient decoder returns the next state instead, if the
    /// fault is one that it repairs. A bare LF inside an extension never gets here and stays an error, because parsers
    /// disagree about whether it ends the line.
    #[cold]
    fn repair(&mut self, state: State, byte: u8, error: BodyError) -> Result<State, BodyError> {
        if !self.is_lenient {
            return Err(error);
        }
        self.was_repaired = true;
        match (state, byte) {
            (State::BeforeExtension, b'\r' | b'\n') => {
                // The white space was padding, but has been counted as extension bytes. A server that pads one size pads
                // them all, so a long body would exceed the limit on extensions. We therefore take it off the count.
                self.body_extension_bytes -= self.line_extension_bytes;
                Ok(if byte == b'\r' { State::LineLf } else { self.end_size_line() })
            }
            (State::Size(1..), b'\n') => Ok(self.end_size_line()),
            (State::DataCr, b'\n') => Ok(State::Size(0)),
            _ => Err(error),
        }
    }

    /// Adds a hexadecimal digit to the size, which had this many `digits` before.
    fn add_size_digit(&mut self, digits: u8, byte: u8) -> Result<State, BodyError> {
        if digits >= ChunkLimits::SIZE_DIGITS {
            return Err(BodyError::ChunkSizeOverflow);
        }
        let digit = match byte {
            b'0'..=b'9' => byte - b'0',
            b'a'..=b'f' => byte - b'a' + 10,
            _ => byte - b'A' + 10,
        };
        let higher_digits = if digits == 0 { 0 } else { self.remaining << 4 };
        self.remaining = higher_digits | u64::from(digit);
        Ok(State::Size(digits + 1))
    }

    /// Counts a byte after the size against the limits on extensions, and moves to `next`.
    fn count_extension_byte(&mut self, next: State) -> Result<State, BodyError> {
        self.line_extension_bytes += 1;
        self.body_extension_bytes += 1;
        if self.line_extension_bytes > self.limits.extensions
            || self.body_extension_bytes > self.limits.total_extensions
        {
            return Err(BodyError::ChunkExtensionsTooLarge);
        }
        Ok(next)
    }

    /// The state after a size line. Size 0 is the last chunk, which the trailers follow.
    fn end_size_line(&mut self) -> State {
        self.line_extension_bytes = 0;
        if self.remaining == 0 { State::Trailers } else { State::Data }
    }
}
