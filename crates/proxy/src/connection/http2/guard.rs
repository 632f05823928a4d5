//! Limits that `h2` lacks, enforced on the frames on their way to it: floods of control frames, each of which it
//! acknowledges, and header blocks that are never finished, for which it would wait forever.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The window in which frames are counted.
const WINDOW: Duration = Duration::from_secs(10);
/// A frame's header, in bytes (RFC 9113 §4.1).
const HEADER: usize = 9;

/// A header block starts with HEADERS and continues with CONTINUATION until the END_HEADERS flag (RFC 9113 §6.10).
const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;
const END_HEADERS: u8 = 0x4;

/// The frame types that carry a request or its flow control: DATA, HEADERS, RST_STREAM, WINDOW_UPDATE. `h2` and
/// [`ResetCounter`](crate::connection::resets::ResetCounter) limit these.
const REQUEST_FRAMES: [u8; 4] = [0x0, HEADERS, 0x3, 0x8];

/// A connection whose frames are counted as they come in.
pub(super) struct FloodGuard<S> {
    stream: S,
    frames: Frames,
    stats: Rc<FrameStats>,
}

/// What the guard has observed, for the connection's task to act on.
pub(super) struct FrameStats {
    flooded: Cell<bool>,
    last_read: Cell<Instant>,
    head_since: Cell<Option<Instant>>,
}

impl FrameStats {
    /// Whether the client is flooding. Nothing more is read then.
    pub(super) fn flooded(&self) -> bool {
        self.flooded.get()
    }

    /// When data was last received.
    pub(super) fn last_read(&self) -> Instant {
        self.last_read.get()
    }

    /// When the unfinished header block started, if there is one. No other frame can arrive until it ends.
    pub(super) fn head_since(&self) -> Option<Instant> {
        self.head_since.get()
    }
}

impl<S> FloodGuard<S> {
    /// `prefix` is how many bytes come before the first frame.
    pub(super) fn new(stream: S, prefix: usize, limit: usize) -> FloodGuard<S> {
        let stats = FrameStats {
            flooded: Cell::new(false),
            last_read: Cell::new(Instant::now()),
            head_since: Cell::new(None),
        };
        FloodGuard { stream, frames: Frames::new(prefix, limit), stats: Rc::new(stats) }
    }

    pub(super) fn stats(&self) -> Rc<FrameStats> {
        Rc::clone(&self.stats)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for FloodGuard<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.stats.flooded() {
            return Poll::Pending;
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.stream).poll_read(cx, buf))?;
        this.frames.feed(buf.filled().get(before..).unwrap_or_default());
        this.stats.head_since.set(this.frames.head_since);
        this.stats.last_read.set(Instant::now());
        if this.frames.exceeded() {
            this.stats.flooded.set(true);
            buf.set_filled(before);
            cx.waker().wake_by_ref(); // so that the connection's task notices
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

crate::stream::delegate_writes!(FloodGuard);

/// Finds frame boundaries in a byte stream, counts control frames and times header blocks.
struct Frames {
    limit: usize,
    /// Bytes until the next frame's header.
    skip: usize,
    header: [u8; HEADER],
    header_len: usize,
    since: Instant,
    count: usize,
    /// A header block has started, and its last frame is not complete.
    in_head: bool,
    /// The current frame is the last of a header block.
    ends_head: bool,
    /// When the unfinished header block started.
    head_since: Option<Instant>,
}

impl Frames {
    fn new(prefix: usize, limit: usize) -> Frames {
        Frames {
            limit,
            skip: prefix,
            header: [0; HEADER],
            header_len: 0,
            since: Instant::now(),
            count: 0,
            in_head: false,
            ends_head: false,
            head_since: None,
        }
    }

    fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let skipped = self.skip.min(bytes.len());
            self.skip -= skipped;
            if self.skip == 0 {
                self.end_payload();
            }
            bytes = bytes.get(skipped..).unwrap_or_default();
            let missing = (HEADER - self.header_len).min(bytes.len());
            let (part, rest) = bytes.split_at_checked(missing).unwrap_or_default();
            for (to, from) in self.header.iter_mut().skip(self.header_len).zip(part) {
                *to = *from;
            }
            self.header_len += missing;
            bytes = rest;
            if self.header_len == HEADER {
                let [high, middle, low, kind, flags, ..] = self.header;
                self.skip = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
                self.header_len = 0;
                self.record_frame(kind, flags);
                if self.skip == 0 {
                    self.end_payload();
                }
            }
        }
        self.head_since = self.in_head.then(|| self.head_since.unwrap_or_else(Instant::now));
    }

    fn end_payload(&mut self) {
        if std::mem::take(&mut self.ends_head) {
            (self.in_head, self.head_since) = (false, None);
        }
    }

    fn record_frame(&mut self, kind: u8, flags: u8) {
        if matches!(kind, HEADERS | CONTINUATION) {
            self.in_head |= kind == HEADERS;
            self.ends_head = flags & END_HEADERS != 0;
        }
        if REQUEST_FRAMES.contains(&kind) {
            return;
        }
        if self.count == 0 || self.since.elapsed() > WINDOW {
            (self.since, self.count) = (Instant::now(), 0);
        }
        self.count += 1;
    }

    fn exceeded(&self) -> bool {
        self.count > self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: u8 = 0x0;
    const SETTINGS: u8 = 0x4;
    const PING: u8 = 0x6;

    /// A frame on stream 0, without flags.
    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let mut frame = vec![0, 0, u8::try_from(payload.len()).unwrap(), kind, 0, 0, 0, 0, 0];
        frame.extend_from_slice(payload);
        frame
    }

    #[test]
    fn frames_are_found_however_the_bytes_are_split() {
        let bytes = [
            b"preface".to_vec(),
            frame(SETTINGS, b""),
            frame(HEADERS, b"\x06\x06\x06"),
            frame(PING, &[6; 8]),
            frame(DATA, b""),
        ]
        .concat();
        for piece_size in 1..bytes.len() {
            let mut frames = Frames::new(7, 10);
            bytes.chunks(piece_size).for_each(|part| frames.feed(part));
            assert_eq!(frames.count, 2, "{piece_size}");
        }
    }

    #[test]
    fn a_header_block_is_unfinished_until_its_last_frame_is_complete() {
        let with = |kind, flags| {
            let mut frame = frame(kind, b"head");
            frame[4] = flags;
            frame
        };
        let mut frames = Frames::new(0, 10);
        let mut feed = |bytes: &[u8]| {
            frames.feed(bytes);
            frames.head_since
        };
        assert_eq!(feed(&with(HEADERS, END_HEADERS)), None);
        let since = feed(&with(HEADERS, 0));
        assert!(since.is_some());
        assert_eq!(feed(&with(CONTINUATION, 0)), since);
        let (part, rest) = (&with(CONTINUATION, END_HEADERS)[..12], &with(CONTINUATION, END_HEADERS)[12..]);
        assert_eq!(feed(part), since);
        assert_eq!(feed(rest), None);
        assert_eq!(feed(&frame(DATA, b"data")), None);
        let next = [with(HEADERS, 0), with(CONTINUATION, END_HEADERS), with(HEADERS, 0)].concat();
        assert!(feed(&next) > since, "a new header block restarts the timer");
    }

    #[test]
    fn more_than_the_limit_in_a_window_is_a_flood() {
        let mut frames = Frames::new(0, 2);
        frames.feed(&frame(PING, &[0; 8]).repeat(2));
        assert!(!frames.exceeded());
        frames.feed(&frame(PING, &[0; 8]));
        assert!(frames.exceeded());
        let mut data_frames = Frames::new(0, 2);
        data_frames.feed(&frame(DATA, b"x").repeat(9));
        assert!(!data_frames.exceeded());
    }
}
