//! Percent-encodes request targets on their way to `h2`.
//!
//! Clients send `"`, `<`, `>`, `` ` `` and non-UTF-8 bytes in `:path` as they do in HTTP/1. `h2` resets such a stream,
//! or closes the connection, before the request can be seen. So header blocks with such a `:path` are rewritten
//! first. All other frames are passed on in place.
//!
//! Read in this order: [`frames`] (finding header blocks), [`block`] (rewriting one), [`table`] (indexed targets).

mod block;
mod frames;
mod table;
#[cfg(test)]
mod tests;

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::frames::{BlockError, Frame, HeaderBlock, MAX_PAYLOAD};
use self::table::DynamicTable;
use crate::connection::PREFACE;
use crate::connection::hpack::DecodingError;
use crate::limits::Limits;

/// `h2` accepts a header block of this many frames, however low the head limit is.
const MIN_BLOCK_FRAMES: usize = 5;

/// A client connection whose request targets `h2` accepts.
pub(super) struct EncodeTargets<S> {
    stream: S,
    encoder: TargetEncoder,
    /// Output that did not fit the last read.
    output: Bytes,
}

impl<S> EncodeTargets<S> {
    /// `stream` starts with the connection preface.
    pub(super) fn new(stream: S, limits: &Limits) -> EncodeTargets<S> {
        EncodeTargets { stream, encoder: TargetEncoder::new(limits), output: Bytes::new() }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for EncodeTargets<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        loop {
            if this.output.is_empty() && !this.encoder.input.is_empty() {
                this.output =
                    this.encoder.next_output().map_err(|DecodingError| io::ErrorKind::InvalidData)?;
            }
            if !this.output.is_empty() {
                // Unlike advancing, this frees the buffer with its last bytes.
                let rest = this.output.split_off(this.output.len().min(buf.remaining()));
                buf.put_slice(&std::mem::replace(&mut this.output, rest));
                return Poll::Ready(Ok(()));
            }
            ready!(Pin::new(&mut this.stream).poll_read(cx, buf))?;
            let read = buf.filled().get(before..).unwrap_or_default();
            let (is_closed, unchanged) = (read.is_empty(), this.encoder.receive(read));
            buf.set_filled(before + unchanged);
            if is_closed || unchanged > 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

crate::stream::delegate_writes!(EncodeTargets);

/// The part of [`EncodeTargets`] that does no I/O.
struct TargetEncoder {
    /// How many of the next bytes belong to frames that need no change.
    skip: usize,
    /// Input from the first frame that is incomplete or may need a change.
    input: BytesMut,
    /// The most frames of a header block that is buffered or written.
    max_frames: usize,
    /// Exists once the client has indexed a target that was changed.
    table: Option<Box<DynamicTable>>,
}

impl TargetEncoder {
    fn new(limits: &Limits) -> TargetEncoder {
        let max_frames = (limits.head_bytes.0.saturating_mul(2) / MAX_PAYLOAD).max(MIN_BLOCK_FRAMES);
        TargetEncoder { skip: PREFACE.len(), input: BytesMut::new(), max_frames, table: None }
    }

    /// Returns how many bytes at the start can be passed on as they are, and buffers the others.
    fn receive(&mut self, bytes: &[u8]) -> usize {
        let unchanged = if self.input.is_empty() { self.skip_unchanged(bytes) } else { 0 };
        if let Some(rest @ [_, ..]) = bytes.get(unchanged..) {
            self.input.extend_from_slice(rest);
        }
        unchanged
    }

    /// How many bytes at the start need no change.
    fn skip_unchanged(&mut self, bytes: &[u8]) -> usize {
        let mut rest = bytes;
        loop {
            let skipped = self.skip.min(rest.len());
            self.skip -= skipped;
            rest.advance(skipped);
            match Frame::parse(rest) {
                Some(frame) if !frame.starts_block() || self.is_unchanged(&frame) => self.skip = frame.size(),
                _ => return bytes.len() - rest.len(),
            }
        }
    }

    fn is_unchanged(&self, headers: &Frame<'_>) -> bool {
        self.table.is_none() && headers.whole_block().is_some_and(|block| !block::needs_encoding(block))
    }

    /// The output for the next buffered frames. It is empty if more input is needed.
    ///
    /// An invalid header block is passed on for `h2` to reject. Once there is a table, `h2` would misread it, so it
    /// is an error, and the connection must be closed.
    fn next_output(&mut self) -> Result<Bytes, DecodingError> {
        let mut input = std::mem::take(&mut self.input);
        let output = self.take_output(&mut input);
        if !input.is_empty() {
            self.input = input; // an idle connection keeps no buffer
        }
        output
    }

    fn take_output(&mut self, input: &mut BytesMut) -> Result<Bytes, DecodingError> {
        let unchanged = self.skip_unchanged(input);
        if unchanged > 0 {
            return Ok(Bytes::copy_from_slice(&input.split_to(unchanged)));
        }
        let had_table = self.table.is_some();
        let rewritten = match HeaderBlock::parse(input, self.max_frames) {
            Err(BlockError::Incomplete) => return Ok(Bytes::new()),
            Err(BlockError::Invalid) => None,
            Ok(headers) if !had_table && !block::needs_encoding(&headers.fields) => None,
            Ok(headers) => block::rewrite(&headers.fields, &mut self.table, self.max_frames * MAX_PAYLOAD)
                .ok()
                .map(|fields| (headers.size, headers.frames_with(&fields))),
        };
        match rewritten {
            Some((size, frames)) => {
                input.advance(size);
                Ok(frames.into())
            }
            None if had_table => Err(DecodingError),
            None => {
                (self.table, self.skip) = (None, Frame::parse(input).ok_or(DecodingError)?.size());
                self.take_output(input)
            }
        }
    }
}

/// For fuzz targets: what `h2` reads of the frames that follow a client's preface, if they arrive in pieces of
/// `piece` bytes. The output ends where the connection would be closed.
#[must_use]
pub fn http2_with_encoded_targets(frames: &[u8], piece: usize) -> Vec<u8> {
    let mut encoder = TargetEncoder { skip: 0, ..TargetEncoder::new(&Limits::default()) };
    let mut output = Vec::new();
    for piece in frames.chunks(piece.max(1)) {
        output.extend(piece.iter().take(encoder.receive(piece)));
        loop {
            match encoder.next_output() {
                Ok(more) if more.is_empty() => break,
                Ok(more) => output.extend_from_slice(&more),
                Err(DecodingError) => return output,
            }
        }
    }
    output
}
