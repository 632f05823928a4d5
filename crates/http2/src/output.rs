//! The frames that wait to be written. All streams append to one buffer, so that they share system calls, TLS records
//! and packets.

use std::task::Waker;

use crate::error::ErrorCode;
use crate::frame::{FrameHeader, HEADER_BYTES, MAX_PAYLOAD, StreamId, flag, kind};
use crate::pool;

/// The position of the flags in a frame.
const FLAGS_OFFSET: usize = 4;

#[derive(Default)]
pub(crate) struct Output {
    buffer: Vec<u8>,
    written: usize,
    /// The stream and position of the last DATA frame, while nothing has been written since.
    last_data: Option<(StreamId, usize)>,
    /// The acknowledgements and WINDOW_UPDATE frames since the peer last kept up with the output.
    pub(crate) replies: usize,
    /// The control frames that the peer may send without being counted: one for each DATA and HEADERS frame. gRPC
    /// clients answer DATA with a PING to measure the path, and browsers reprioritize their requests.
    pub(crate) free_control_frames: u64,
    /// The last write found the transport full.
    pub(crate) is_blocked: bool,
    /// Counts the writes that succeeded after that.
    pub(crate) resumed_writes: u32,
    /// The task that writes.
    waker: Option<Waker>,
    /// That task is running or about to.
    is_awake: bool,
}

impl Output {
    pub(crate) fn pending(&self) -> &[u8] {
        self.buffer.get(self.written..).unwrap_or_default()
    }

    /// The memory that it takes, in bytes.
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
            self.buffer.drain(..std::mem::take(&mut self.written));
        }
    }

    pub(crate) fn stay_awake(&mut self) {
        self.is_awake = true;
    }

    pub(crate) fn sleep(&mut self, waker: &Waker) {
        register(&mut self.waker, waker);
        self.is_awake = false;
    }

    pub(crate) fn wake(&mut self) {
        if !std::mem::replace(&mut self.is_awake, true)
            && let Some(waker) = &self.waker
        {
            waker.wake_by_ref();
        }
    }

    /// The buffer to append to.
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

    pub(crate) fn data(&mut self, stream: StreamId, data: &[u8]) {
        for payload in data.chunks(MAX_PAYLOAD) {
            self.last_data = Some((stream, self.buffer.len()));
            self.free_control_frames += 1;
            self.frame(kind::DATA, 0, stream, payload);
        }
    }

    /// Sets END_STREAM on the stream's last DATA frame if that is still here, or else adds an empty one.
    pub(crate) fn end_stream(&mut self, stream: StreamId) {
        let last = self.last_data.take_if(|(id, _)| *id == stream);
        match last.and_then(|(_, start)| self.buffer.get_mut(start + FLAGS_OFFSET)) {
            Some(flags) => *flags |= flag::END_STREAM,
            None => {
                self.free_control_frames += 1;
                self.frame(kind::DATA, flag::END_STREAM, stream, &[]);
            }
        }
    }

    /// Adds the header block that `encode` appends.
    pub(crate) fn headers(&mut self, stream: StreamId, ends_stream: bool, encode: impl FnOnce(&mut Vec<u8>)) {
        self.free_control_frames += 1;
        let buffer = self.tail();
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_BYTES]);
        encode(buffer);
        let len = (buffer.len() - start - HEADER_BYTES).min(MAX_PAYLOAD);
        let is_whole = start + HEADER_BYTES + len == buffer.len();
        let flags =
            if ends_stream { flag::END_STREAM } else { 0 } | if is_whole { flag::END_HEADERS } else { 0 };
        if let Some(header) = buffer.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
            *header = FrameHeader { len, kind: kind::HEADERS, flags, stream }.to_bytes();
        }
        if !is_whole {
            let rest = buffer.split_off(start + HEADER_BYTES + len);
            self.continuations(stream, &rest);
        }
    }

    #[cold]
    fn continuations(&mut self, stream: StreamId, rest: &[u8]) {
        let mut parts = rest.chunks(MAX_PAYLOAD).peekable();
        while let Some(part) = parts.next() {
            let flags = if parts.peek().is_none() { flag::END_HEADERS } else { 0 };
            self.frame(kind::CONTINUATION, flags, stream, part);
        }
    }

    pub(crate) fn settings(&mut self, settings: &[(u16, u32)]) {
        let bytes = |(id, value): &(u16, u32)| id.to_be_bytes().into_iter().chain(value.to_be_bytes());
        self.frame(kind::SETTINGS, 0, 0, &settings.iter().flat_map(bytes).collect::<Vec<u8>>());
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
