//! The frames that wait to be written. All streams append to one buffer, so that they share system calls, TLS records
//! and packets.

use std::task::Waker;

use crate::error::ErrorCode;
use crate::frame::{FrameHeader, HEADER_BYTES, MAX_PAYLOAD, SETTING_BYTES, StreamId, flag, kind};
use crate::pool;

/// The position of the flags in a frame.
const FLAGS_OFFSET: usize = 4;

/// A connection's output buffer, with a method to append each kind of frame.
#[derive(Default)]
pub(crate) struct Output {
    buffer: Vec<u8>,
    /// How many bytes at the start of `buffer` have been written to the transport.
    written: usize,
    /// The stream of the last DATA frame, and that frame's position in `buffer`, so that `end_stream` can still set its
    /// flag. Any write to the transport clears this, because the frame may be gone.
    last_data: Option<(StreamId, usize)>,
    /// The number of acknowledgements and WINDOW_UPDATE frames that were queued since the peer last kept up with the
    /// output. It is limited, so that a peer cannot fill our memory by causing replies that it never reads.
    pub(crate) replies: usize,
    /// How many control frames the peer may send before they count towards its flood limit. It earns one for each DATA
    /// and HEADERS frame that we send, because honest peers react to those: gRPC clients answer DATA with a PING to
    /// measure the path, and browsers reprioritize their requests.
    pub(crate) free_control_frames: u64,
    /// The last write found the transport full.
    pub(crate) is_blocked: bool,
    /// Counts the writes that succeeded after the transport had been full.
    pub(crate) resumed_writes: u32,
    /// The task that writes.
    waker: Option<Waker>,
    /// The writing task is running or about to, so it need not be woken.
    is_awake: bool,
}

impl Output {
    /// The bytes that are still to be written.
    pub(crate) fn pending(&self) -> &[u8] {
        self.buffer.get(self.written..).unwrap_or_default()
    }

    /// The memory that the buffer takes, in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    /// Drops bytes that have been written.
    pub(crate) fn advance(&mut self, bytes: usize) {
        self.written = self.buffer.len().min(self.written + bytes);
        self.last_data = None;

        if self.is_blocked {
            self.is_blocked = false;
            self.resumed_writes = self.resumed_writes.wrapping_add(1);
        }

        if self.written == self.buffer.len() {
            pool::give_back_buffer(std::mem::take(&mut self.buffer));
            self.written = 0;
        } else if self.written > self.buffer.len() / 2 {
            // Moving the rest to the front is worthwhile only once it is the smaller part.
            self.buffer.drain(..self.written);
            self.written = 0;
        }
    }

    /// Notes that the writing task is running, so that `wake` does nothing until `sleep` is called.
    pub(crate) fn stay_awake(&mut self) {
        self.is_awake = true;
    }

    /// Registers the writing task, to be woken by the next `wake`.
    pub(crate) fn sleep(&mut self, waker: &Waker) {
        register(&mut self.waker, waker);
        self.is_awake = false;
    }

    /// Wakes the writing task, unless it is awake already.
    pub(crate) fn wake(&mut self) {
        if self.is_awake {
            return;
        }

        self.is_awake = true;
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    /// The buffer to append to. This also wakes the writing task, which will find the new output.
    pub(crate) fn tail(&mut self) -> &mut Vec<u8> {
        self.wake();
        if self.buffer.capacity() == 0 {
            self.buffer = pool::take_buffer();
        }
        &mut self.buffer
    }

    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: StreamId, payload: &[u8]) {
        let buffer = self.tail();
        buffer.extend_from_slice(&FrameHeader { len: payload.len(), kind, flags, stream }.to_bytes());
        buffer.extend_from_slice(payload);
    }

    /// Appends `data` as DATA frames. The caller has checked the flow-control windows.
    pub(crate) fn data(&mut self, stream: StreamId, data: &[u8]) {
        for payload in data.chunks(MAX_PAYLOAD) {
            self.last_data = Some((stream, self.buffer.len()));
            self.free_control_frames += 1;
            self.frame(kind::DATA, 0, stream, payload);
        }
    }

    /// Sets END_STREAM on the stream's last DATA frame if that has not been written yet, or else adds an empty one.
    pub(crate) fn end_stream(&mut self, stream: StreamId) {
        if let Some((_, start)) = self.last_data.take_if(|(id, _)| *id == stream)
            && let Some(flags) = self.buffer.get_mut(start + FLAGS_OFFSET)
        {
            *flags |= flag::END_STREAM;
            return;
        }

        self.free_control_frames += 1;
        self.frame(kind::DATA, flag::END_STREAM, stream, &[]);
    }

    /// Adds a HEADERS frame with the block that `encode` appends. A block that is too large for one frame continues in
    /// CONTINUATION frames.
    pub(crate) fn headers(&mut self, stream: StreamId, ends_stream: bool, encode: impl FnOnce(&mut Vec<u8>)) {
        self.free_control_frames += 1;

        // The block is encoded in place, after room for the frame header, which needs its length.
        let buffer = self.tail();
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        encode(buffer);

        let len = (buffer.len() - start - HEADER_BYTES).min(MAX_PAYLOAD);
        let fits_one_frame = start + HEADER_BYTES + len == buffer.len();
        let mut flags = 0;
        if ends_stream {
            flags |= flag::END_STREAM;
        }
        if fits_one_frame {
            flags |= flag::END_HEADERS;
        }
        if let Some(header) = buffer.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
            *header = FrameHeader { len, kind: kind::HEADERS, flags, stream }.to_bytes();
        }

        if !fits_one_frame {
            let rest = buffer.split_off(start + HEADER_BYTES + len);
            self.continuations(stream, &rest);
        }
    }

    /// Appends the rest of a header block as CONTINUATION frames.
    #[cold]
    fn continuations(&mut self, stream: StreamId, rest: &[u8]) {
        let mut parts = rest.chunks(MAX_PAYLOAD).peekable();
        while let Some(part) = parts.next() {
            let flags = if parts.peek().is_none() { flag::END_HEADERS } else { 0 };
            self.frame(kind::CONTINUATION, flags, stream, part);
        }
    }

    /// Appends a SETTINGS frame with these pairs of identifier and value.
    pub(crate) fn settings(&mut self, settings: &[(u16, u32)]) {
        let mut payload = Vec::with_capacity(settings.len() * SETTING_BYTES);
        for (id, value) in settings {
            payload.extend_from_slice(&id.to_be_bytes());
            payload.extend_from_slice(&value.to_be_bytes());
        }
        self.frame(kind::SETTINGS, 0, 0, &payload);
    }

    pub(crate) fn window_update(&mut self, stream: StreamId, increment: u32) {
        self.replies += 1;
        self.frame(kind::WINDOW_UPDATE, 0, stream, &increment.to_be_bytes());
    }

    pub(crate) fn reset(&mut self, stream: StreamId, code: ErrorCode) {
        self.frame(kind::RST_STREAM, 0, stream, &code.0.to_be_bytes());
    }

    pub(crate) fn goaway(&mut self, last_stream: StreamId, code: ErrorCode) {
        self.frame(kind::GOAWAY, 0, 0, [last_stream.to_be_bytes(), code.0.to_be_bytes()].as_flattened());
    }
}

/// Stores a waker, unless the stored one wakes the same task.
pub(crate) fn register(slot: &mut Option<Waker>, waker: &Waker) {
    if slot.as_ref().is_none_or(|stored| !stored.will_wake(waker)) {
        *slot = Some(waker.clone());
    }
}
