//! Decodes an HTTP/1 message body, whichever way its end is marked: by a length, by chunked encoding, or by the close of the
//! connection.

use crate::chunked::decode::{ChunkDecoder, Piece};
use crate::error::BodyError;
use crate::fields::Fields;
use crate::framing::Framing;
use crate::limits::ChunkLimits;

/// Decodes the bodies of successive messages, reusing its trailer buffer.
#[derive(Debug, Clone, Default)]
pub struct BodyDecoder {
    state: State,
    chunks: ChunkDecoder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// A body with this many bytes remaining. 0 is the end.
    Length(u64),
    Chunked,
    UntilClose,
}

impl Default for State {
    fn default() -> Self {
        Self::Length(0)
    }
}

impl BodyDecoder {
    /// A decoder with these limits. Until `start` is called, it behaves as if an empty body had just ended.
    #[must_use]
    pub fn new(limits: ChunkLimits) -> Self {
        Self { state: State::default(), chunks: ChunkDecoder::new(limits) }
    }

    /// A decoder for response bodies. It also accepts white space after a chunk size, and a bare LF after a size,
    /// a chunk or a trailer; see [`was_repaired`](Self::was_repaired).
    #[must_use]
    pub fn for_responses(limits: ChunkLimits) -> Self {
        Self { state: State::default(), chunks: ChunkDecoder::lenient(limits) }
    }

    /// Whether this body's framing was malformed, but was accepted because it has only one interpretation. The sender is
    /// evidently faulty, so the connection must not be reused.
    #[must_use]
    pub fn was_repaired(&self) -> bool {
        self.chunks.was_repaired()
    }

    /// Starts a body. For [`Framing::Tunnel`] it is empty, because what follows is not HTTP.
    pub fn start(&mut self, framing: Framing) {
        self.chunks.reset();
        self.state = match framing {
            Framing::None | Framing::Tunnel => State::Length(0),
            Framing::Length(length) => State::Length(length),
            Framing::Chunked => State::Chunked,
            Framing::UntilClose => State::UntilClose,
        };
    }

    /// Returns the number of bytes of `input` consumed and the next piece; see [`ChunkDecoder::decode`].
    ///
    /// # Errors
    /// If the framing is invalid. The connection must be closed.
    pub fn decode<'a>(&mut self, input: &'a [u8]) -> Result<(usize, Piece<'a>), BodyError> {
        match &mut self.state {
            State::Chunked => self.chunks.decode(input),
            State::Length(0) => Ok((0, Piece::End)),
            _ if input.is_empty() => Ok((0, Piece::More)),
            State::UntilClose => Ok((input.len(), Piece::Data(input))),
            State::Length(left) => {
                let len = usize::try_from(*left).map_or(input.len(), |left| left.min(input.len()));
                *left -= len as u64;
                Ok((len, Piece::Data(input.get(..len).unwrap_or_default())))
            }
        }
    }

    /// Whether the body is complete. A close-delimited body is complete only after [`close`](Self::close).
    #[must_use]
    pub fn is_ended(&self) -> bool {
        match self.state {
            State::Length(left) => left == 0,
            State::Chunked => self.chunks.is_ended(),
            State::UntilClose => false,
        }
    }

    /// The number of bytes remaining, if known.
    #[must_use]
    pub fn remaining(&self) -> Option<u64> {
        match self.state {
            State::Length(left) => Some(left),
            State::Chunked if self.chunks.is_ended() => Some(0),
            State::Chunked | State::UntilClose => None,
        }
    }

    /// Signals that the connection has closed.
    ///
    /// # Errors
    /// [`BodyError::Incomplete`] unless the body is complete or close-delimited (RFC 9112 §8).
    pub fn close(&mut self) -> Result<(), BodyError> {
        if self.state == State::UntilClose {
            self.state = State::Length(0);
        }
        if self.is_ended() { Ok(()) } else { Err(BodyError::Incomplete) }
    }

    /// The trailers, once a chunked body has ended.
    #[must_use]
    pub fn trailers(&self) -> &Fields {
        self.chunks.trailers()
    }
}
