//! The state of a connection and its streams, and how it starts and ends.

mod control;
mod headers;
mod limits;
mod receive;
mod send;
mod stream;

use std::collections::VecDeque;
use std::time::Instant;

use hashbrown::HashMap;

use self::headers::UnfinishedBlock;
pub(crate) use self::stream::StreamState;
use crate::config::{Config, Role};
use crate::error::{ConnectionError, ErrorCode, ExceededLimit, StreamError};
use crate::flood::{FloodCounter, ResetLimit};
use crate::frame::{FrameReader, MAX_U31, PREFACE, StreamId, kind, saturating_u31, setting};
use crate::header_block::HeaderBlock;
use crate::hpack::{Decoder, Encoder};
use crate::output::Output;
use crate::priority::Precedence;
use crate::window::{DEFAULT_WINDOW, ReceiveWindow};

/// The payload of the PING that `Connection::ping` sends.
const USER_PING: [u8; 8] = *b"\0\0\0\0ping";
/// The payload of the PING that measures the round trip of a graceful shutdown.
const SHUTDOWN_PING: [u8; 8] = *b"shutdown";

/// Where a connection is in its life cycle. The phases are in the order in which they occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Open,
    /// A server has sent a GOAWAY that still allows the streams in flight, and waits one round trip for them (RFC 9113
    /// §6.8).
    ShutdownAnnounced,
    /// No more streams start, and the open ones continue.
    Draining,
    /// Nothing more is read, and all streams have failed.
    Closed,
}

/// What the peer has announced.
pub(crate) struct PeerSettings {
    /// The peer's first SETTINGS frame has arrived.
    pub(crate) has_arrived: bool,
    pub(crate) max_streams: usize,
    pub(crate) allows_extended_connect: bool,
    /// The last stream that a server processes, according to its GOAWAY.
    pub(crate) goaway_stream: Option<StreamId>,
    /// The peer's SETTINGS_INITIAL_WINDOW_SIZE: the send window that a new stream starts with.
    stream_window: u32,
}

/// The state that a `Connection` and its `Stream`s share. The fields are grouped by the connection as a whole,
/// receiving, sending, and the streams.
pub(crate) struct State {
    pub(crate) role: Role,
    config: Config,
    pub(crate) phase: Phase,
    pub(crate) error: Option<ConnectionError>,
    pub(crate) exceeded_limit: Option<ExceededLimit>,
    pub(crate) peer: PeerSettings,
    /// The peer has acknowledged this end's SETTINGS. Until then it may use the default stream window.
    are_settings_acknowledged: bool,
    pub(crate) is_ping_outstanding: bool,

    pub(crate) reader: FrameReader,
    unfinished_block: Option<Box<UnfinishedBlock>>,
    /// When the header block that is arriving started.
    pub(crate) head_since: Option<Instant>,
    pub(crate) last_received: Instant,
    decoder: Decoder,
    /// The size of each stream's receive window, in bytes.
    stream_window_size: u32,
    /// The size of the connection's receive window, in bytes.
    window_size: u32,
    window: ReceiveWindow,
    pub(crate) resets: ResetLimit,
    control_frames: FloodCounter,

    pub(crate) output: Output,
    encoder: Encoder,
    /// The connection's send window, in bytes.
    send_window: i64,
    /// When the peer last added to `send_window`.
    last_credit: Instant,
    /// The streams that wait to send, ordered by their precedence, and then by how long they have waited.
    blocked: VecDeque<(Precedence, StreamId)>,
    /// The number of the current *round*. A new round begins whenever the output has drained to half the send buffer.
    /// Even while the buffer is full, a stream may add one frame per round, unless it must yield to a stream that waits.
    round: u32,

    /// The streams that have a handle, or wait in `incoming` for one.
    pub(crate) streams: HashMap<StreamId, StreamState>,
    /// The number of `streams` that are not closed, and so count against the limit (RFC 9113 §5.1.2).
    open_streams: usize,
    /// The requests that a server has received and not yet handed to the application.
    incoming: VecDeque<(StreamId, HeaderBlock)>,
    /// The highest stream that the client has started.
    last_stream: StreamId,
    /// The highest stream that a server has accepted.
    last_accepted: StreamId,
    /// The highest stream that this end has reset or ignored. The peer may have sent more frames before it learned of
    /// that, so frames on closed streams up to this one are not errors (RFC 9113 §5.1).
    last_reset: StreamId,
}

impl State {
    /// A connection whose preface is queued.
    pub(crate) fn new(role: Role, config: &Config, now: Instant) -> State {
        let mut state = State {
            role,
            config: Config { send_buffer: config.send_buffer.max(1), ..*config },
            phase: Phase::Open,
            error: None,
            exceeded_limit: None,
            peer: PeerSettings {
                has_arrived: false,
                max_streams: config.max_streams,
                allows_extended_connect: false,
                goaway_stream: None,
                stream_window: DEFAULT_WINDOW,
            },
            are_settings_acknowledged: false,
            is_ping_outstanding: false,
            reader: FrameReader::new(if role == Role::Server { PREFACE } else { b"" }),
            unfinished_block: None,
            head_since: None,
            last_received: now,
            decoder: Decoder::new(),
            stream_window_size: saturating_u31(config.stream_window),
            window_size: DEFAULT_WINDOW,
            window: ReceiveWindow::default(),
            resets: ResetLimit::new(config.max_resets),
            control_frames: FloodCounter::new(config.max_control_frames),
            output: Output::default(),
            encoder: Encoder::new(role),
            send_window: DEFAULT_WINDOW.into(),
            last_credit: now,
            blocked: VecDeque::new(),
            round: 0,
            streams: HashMap::new(),
            open_streams: 0,
            incoming: VecDeque::new(),
            last_stream: 0,
            last_accepted: 0,
            last_reset: 0,
        };
        state.send_preface();
        state
    }

    /// Queues this end's connection preface (RFC 9113 §3.4).
    fn send_preface(&mut self) {
        let window = (setting::INITIAL_WINDOW_SIZE, self.stream_window_size);
        let header_list = (setting::MAX_HEADER_LIST_SIZE, saturating_u31(self.config.max_header_list));
        match self.role {
            Role::Client => {
                self.output.tail().extend_from_slice(PREFACE);
                self.output.settings(&[(setting::ENABLE_PUSH, 0), window, header_list]);
            }
            Role::Server => {
                let streams = (setting::MAX_CONCURRENT_STREAMS, saturating_u31(self.config.max_streams));
                self.output.settings(&[streams, window, header_list, (setting::ENABLE_CONNECT_PROTOCOL, 1)]);
            }
        }

        // No setting changes the connection's window, so that takes a WINDOW_UPDATE.
        self.resize_window(saturating_u31(self.config.connection_window));
    }

    /// Sets the size of the connection's receive window, and gives the peer any credit that results.
    fn resize_window(&mut self, size: u32) {
        self.window.resize(self.window_size, size);
        self.window_size = size;
        if let Some(credit) = self.window.take_credit() {
            self.output.window_update(0, credit);
        }
    }

    /// Raises the receive windows of the streams and of the connection to these sizes, in bytes. Neither shrinks.
    pub(crate) fn grow_windows(&mut self, stream_bytes: usize, connection_bytes: usize) {
        let stream_size = saturating_u31(stream_bytes);
        if stream_size > self.stream_window_size {
            self.stream_window_size = stream_size;
            self.output.settings(&[(setting::INITIAL_WINDOW_SIZE, stream_size)]);
        }

        let connection_size = saturating_u31(connection_bytes);
        if connection_size > self.window_size {
            self.resize_window(connection_size);
        }
    }

    /// By how much the connection's receive window should exceed its size. Data that slow readers leave unread uses up
    /// the window, and would stall the other streams. This extension lets the peer send half the configured window on
    /// top of the unread data.
    #[inline]
    pub(crate) fn wanted_window_extension(&self) -> usize {
        let headroom = self.config.connection_window / 2;
        self.window.wanted_extension(self.window_size, saturating_u31(headroom).into())
    }

    /// Extends the connection's receive window to `bytes` beyond its size.
    pub(crate) fn extend_window(&mut self, bytes: usize) {
        if self.phase != Phase::Closed
            && let Some(credit) = self.window.extend(bytes)
        {
            self.output.window_update(0, credit);
        }
    }

    /// Whether unread data leaves too little of the connection's receive window for another stream.
    pub(crate) fn is_window_full(&self) -> bool {
        let needed = self.stream_window_size.min(self.window_size / 2);
        self.window.unread() > i64::from(self.window_size - needed)
    }

    /// When the peer last added to the connection's send window. `None` unless that window is used up.
    pub(crate) fn without_credit_since(&self) -> Option<Instant> {
        (self.send_window <= 0).then_some(self.last_credit)
    }

    /// Sends a PING, unless one is outstanding.
    pub(crate) fn ping(&mut self) {
        if !self.is_ping_outstanding {
            self.is_ping_outstanding = true;
            self.output.frame(kind::PING, 0, 0, &USER_PING);
        }
    }

    /// Begins a graceful shutdown. A server first announces it, and drains once its PING is acknowledged, by which time
    /// the requests that were in flight have arrived. A client drains at once.
    pub(crate) fn shut_down(&mut self) {
        match (self.phase, self.role) {
            (Phase::Open, Role::Server) => {
                self.phase = Phase::ShutdownAnnounced;
                self.output.goaway(MAX_U31, ErrorCode::NO_ERROR);
                self.output.frame(kind::PING, 0, 0, &SHUTDOWN_PING);
            }
            (Phase::Open, Role::Client) => self.drain(),
            _ => {}
        }
    }

    /// Sends the final GOAWAY of a graceful shutdown.
    fn drain(&mut self) {
        if self.phase < Phase::Draining {
            self.phase = Phase::Draining;
            self.output.goaway(self.last_accepted, ErrorCode::NO_ERROR);
        }
    }

    /// Sends a GOAWAY for the error, and fails all streams.
    pub(crate) fn fail(&mut self, error: ConnectionError) {
        if self.phase != Phase::Closed {
            self.error = Some(error);
            self.output.goaway(self.last_accepted, error.code());
            self.close(StreamError::ConnectionFailed);
        }
    }

    /// Closes the connection, and fails all streams with `error`.
    pub(crate) fn close(&mut self, error: StreamError) {
        self.phase = Phase::Closed;
        self.output.wake();
        self.unfinished_block = None;
        self.head_since = None;

        // A stream is normally removed when its `Stream` handle is dropped. These have no handle yet, so they are
        // removed here.
        for (id, _) in self.incoming.drain(..) {
            self.streams.remove(&id);
        }
        for stream in self.streams.values_mut() {
            stream.fail(error, &mut self.open_streams);
        }
    }

    /// The next request, and whether it has no body. One that the client has already cancelled is skipped.
    pub(crate) fn accept(&mut self) -> Option<(StreamId, HeaderBlock, bool)> {
        loop {
            let (id, head) = self.incoming.pop_front()?;
            match self.streams.get(&id) {
                Some(stream) if !matches!(stream.error, Some(StreamError::Reset(_))) => {
                    return Some((id, head, stream.has_ended_with_head));
                }
                _ => self.remove_stream(id),
            }
        }
    }

    /// Resets a stream, unless it is closed.
    pub(crate) fn reset(&mut self, id: StreamId, code: ErrorCode, error: StreamError) {
        if let Some(stream) = self.streams.get_mut(&id)
            && stream.is_open
        {
            stream.fail(error, &mut self.open_streams);
            self.send_reset(id, code);
        }
    }

    fn send_reset(&mut self, id: StreamId, code: ErrorCode) {
        self.last_reset = self.last_reset.max(id);
        self.output.reset(id, code);
    }

    /// Forgets a stream, and resets it if it is open.
    pub(crate) fn remove_stream(&mut self, id: StreamId) {
        let Some(stream) = self.streams.remove(&id) else { return };

        if stream.is_open {
            self.open_streams -= 1;
            // RFC 9113 §8.1: a server may respond before the request ends.
            let has_responded = self.role == Role::Server && stream.has_sent_end;
            self.send_reset(id, if has_responded { ErrorCode::NO_ERROR } else { ErrorCode::CANCEL });
        }

        if stream.is_blocked {
            self.blocked.retain(|(_, blocked)| *blocked != id);
        }
        if stream.buffered() > 0 {
            self.consume(stream.buffered());
        }

        if self.streams.is_empty() {
            // An idle connection holds no memory for streams.
            self.streams = HashMap::new();
            self.incoming = VecDeque::new();
            self.blocked = VecDeque::new();
            self.output.wake();

            // If the connection was draining because the peer exceeded a limit, it can now fail with that error. But not
            // right after a complete response: on a connection error, Node.js drops the data that its application has
            // not read yet.
            if let Some(error) = self.error
                && !stream.has_sent_end
            {
                self.fail(error);
            }
        }
    }
}
