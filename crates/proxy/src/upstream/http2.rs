//! Multiplexed HTTP/2 connections to endpoints, using the `h2` crate.

mod driver;
mod opening;
mod tunnel;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Reason as Code, SendStream};
use http::Request;

pub(super) use self::opening::{OpenDecision, Opener, PendingConnection};
pub(crate) use self::tunnel::UpstreamTunnel;
use super::connect;
use super::connection::UpstreamStream;
use crate::error::{ProxyError, Replay, Stage};
use crate::limits::Limits;
use crate::reason::Reason;
use crate::timer::Timer;

/// The send buffer of a stream, in bytes.
const SEND_BUFFER: usize = 64 * 1024;

/// The settings of upstream HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    streams: usize,
    window: u32,
    connection_window: u32,
    head: u32,
    pub(super) idle_timeout: Duration,
    ping: Duration,
    ping_timeout: Duration,
}

/// An endpoint's HTTP/2 connections, oldest first.
#[derive(Default)]
pub(super) struct Http2Pool {
    connections: RefCell<Vec<Rc<Http2Connection>>>,
    opening: opening::Slot,
}

/// One HTTP/2 connection.
pub(crate) struct Http2Connection {
    send: SendRequest<Bytes>,
    limit: usize,
    streams: Cell<usize>,
    broken: Cell<bool>,
    /// It has served a request before, so the endpoint may be about to close it.
    used: Cell<bool>,
    /// The endpoint's SETTINGS have arrived; they precede all other frames.
    has_settings: Cell<bool>,
    /// When the endpoint last sent something. Cancelling a stream does not count.
    last_received: Cell<Instant>,
    /// When a stream last ended.
    last_stream_end: Cell<Instant>,
}

/// A reservation for one stream on a connection.
pub(crate) struct StreamSlot {
    conn: Rc<Http2Connection>,
    /// The connection has served a request before.
    pub(crate) reused: bool,
}

/// Whether an existing connection can take an extended CONNECT.
pub(super) enum TunnelSlot {
    StreamSlot(StreamSlot),
    /// The endpoint does not support it.
    Unsupported,
    /// A new connection is needed to find out.
    Unknown,
}

impl Settings {
    pub(super) fn new(limits: &Limits) -> Settings {
        let size = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX >> 1);
        Settings {
            streams: limits.upstream_h2_streams,
            window: size(limits.upstream_h2_window_bytes.0),
            connection_window: size(limits.upstream_h2_connection_window_bytes.0),
            // `h2` adds 32 bytes per field (RFC 9113 §10.5.1), which our own limit, checked afterwards, does not.
            head: size(limits.upstream_head_bytes.0.saturating_mul(2)),
            idle_timeout: limits.upstream_h2_idle_timeout,
            ping: limits.upstream_h2_ping,
            ping_timeout: limits.upstream_h2_ping_timeout,
        }
    }

    fn builder(&self) -> Builder {
        let mut builder = Builder::new();
        builder
            .enable_push(false)
            .initial_max_send_streams(self.streams)
            .max_header_list_size(self.head)
            .initial_window_size(self.window)
            .initial_connection_window_size(self.connection_window)
            .max_send_buffer_size(SEND_BUFFER);
        builder
    }
}

impl Http2Pool {
    /// Reserves a stream on the oldest connection with capacity, so that newer ones can become idle and close.
    pub(super) fn slot(&self) -> Option<StreamSlot> {
        let mut connections = self.connections.borrow_mut();
        connections.retain(|conn| conn.is_open());
        connections.iter().find(|conn| conn.has_capacity()).map(Http2Connection::slot)
    }

    /// Reserves a stream for extended CONNECT, which the endpoint must have enabled (RFC 8441 §3).
    pub(super) fn tunnel(&self) -> TunnelSlot {
        let mut connections = self.connections.borrow_mut();
        connections.retain(|conn| conn.is_open());
        let usable = connections.iter().find(|conn| conn.supports_extended_connect() && conn.has_capacity());
        match usable {
            Some(conn) => TunnelSlot::StreamSlot(conn.slot()),
            None if connections
                .iter()
                .any(|conn| conn.has_settings.get() && !conn.supports_extended_connect()) =>
            {
                TunnelSlot::Unsupported
            }
            None => TunnelSlot::Unknown,
        }
    }

    /// One request opens the next connection, and the others wait for it.
    pub(super) fn open_or_wait(&self) -> OpenDecision<'_> {
        PendingConnection::open_or_wait(&self.opening)
    }

    /// Performs the HTTP/2 handshake and reserves a stream. With `wait_for_settings` it waits for the endpoint's
    /// SETTINGS, which costs a round trip that only extended CONNECT needs.
    pub(super) async fn establish(
        &self,
        stream: UpstreamStream,
        settings: &Settings,
        timer: Timer,
        wait_for_settings: bool,
    ) -> Result<StreamSlot, ProxyError> {
        let handshake = settings.builder().handshake(stream).await;
        let (send, mut connection) = handshake.map_err(|_| connect::failed(Reason::ConnectFailed))?;
        let mut pings = connection.ping_pong();
        if let Some(pings) = pings.as_mut().filter(|_| wait_for_settings) {
            driver::await_settings(&mut connection, pings).await?;
        }
        let conn = Rc::new(Http2Connection {
            send,
            limit: settings.streams,
            streams: Cell::new(0),
            broken: Cell::new(false),
            used: Cell::new(false),
            has_settings: Cell::new(wait_for_settings),
            last_received: Cell::new(Instant::now()),
            last_stream_end: Cell::new(Instant::now()),
        });
        tokio::task::spawn_local(driver::drive(connection, pings, Rc::downgrade(&conn), *settings, timer));
        let slot = conn.slot();
        self.connections.borrow_mut().push(conn);
        Ok(slot)
    }

    /// Closes connections that have been idle for too long.
    pub(super) fn sweep(&self, idle_timeout: Duration) {
        self.connections.borrow_mut().retain(|conn| conn.is_open() && !conn.is_idle_for(idle_timeout));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.borrow().is_empty()
    }
}

impl Http2Connection {
    /// Whether it accepts requests: it is not closed and has received no GOAWAY.
    fn is_open(&self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        !self.broken.get() && !matches!(self.send.clone().poll_ready(&mut cx), Poll::Ready(Err(_)))
    }

    fn has_capacity(&self) -> bool {
        self.streams.get() < self.limit.min(self.send.current_max_send_streams())
    }

    fn supports_extended_connect(&self) -> bool {
        self.send.is_extended_connect_protocol_enabled()
    }

    fn is_idle_for(&self, time: Duration) -> bool {
        self.streams.get() == 0 && self.last_stream_end.get().elapsed() >= time
    }

    /// How long the endpoint has been silent. `None` without open streams.
    fn silent_for(&self) -> Option<Duration> {
        (self.streams.get() > 0).then(|| self.last_received.get().elapsed())
    }

    fn slot(self: &Rc<Http2Connection>) -> StreamSlot {
        self.streams.set(self.streams.get() + 1);
        StreamSlot { conn: Rc::clone(self), reused: self.used.replace(true) }
    }
}

impl StreamSlot {
    /// Sends a request head.
    pub(crate) fn send(
        &self,
        request: Request<()>,
        ended: bool,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), ProxyError> {
        let sent = self.conn.send.clone().send_request(request, ended);
        sent.map_err(|error| {
            // Another connection helps only if this one failed, not if the request itself is invalid.
            let replay =
                if error.is_io() || error.is_go_away() { Replay::NothingSent } else { Replay::Never };
            ProxyError::upstream(Stage::SendRequest, replay, Reason::UpstreamReset)
        })
    }

    /// Records activity from the endpoint.
    pub(crate) fn record_activity(&self) {
        self.conn.has_settings.set(true);
        self.conn.last_received.set(Instant::now());
    }

    /// Whether the endpoint is known to support extended CONNECT.
    pub(super) fn supports_extended_connect(&self) -> bool {
        self.conn.supports_extended_connect()
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.conn.streams.set(self.conn.streams.get().saturating_sub(1));
        self.conn.last_stream_end.set(Instant::now());
    }
}

/// Converts a stream error. `response_started` means that part of a response has arrived; `reused` that the connection
/// served an earlier request.
pub(crate) fn stream_error(
    error: &h2::Error,
    stage: Stage,
    response_started: bool,
    reused: bool,
) -> ProxyError {
    // RFC 9113 §8.7: a stream that was refused, or is above the last stream ID of a GOAWAY, was not processed. `h2`
    // reports the endpoint's GOAWAY as the error of such streams only.
    let refused = error.is_reset() && error.reason() == Some(Code::REFUSED_STREAM);
    if error.is_remote() && !response_started && (refused || error.is_go_away()) {
        let code = refused.then_some(Code::REFUSED_STREAM);
        return ProxyError {
            code,
            ..ProxyError::upstream(stage, Replay::Unprocessed, Reason::UpstreamRefused)
        };
    }
    let closed = error.is_io() && reused && !response_started;
    let replay = if closed { Replay::ReusedClosed } else { Replay::Never };
    let reason = match error.is_io() || error.is_remote() {
        true => Reason::UpstreamReset,
        false => Reason::UpstreamProtocol,
    };
    let code = error.reason().filter(|_| error.is_reset() && error.is_remote());
    ProxyError { code, ..ProxyError::upstream(stage, replay, reason) }
}
