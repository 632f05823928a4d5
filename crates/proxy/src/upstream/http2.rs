//! Multiplexed HTTP/2 connections to endpoints.
//!
//! A worker has one `Http2Pool` per endpoint. A request holds a `StreamSlot`, which counts against its connection's
//! stream limit until it is dropped. Each connection's I/O runs in a task of its own, the driver.

mod driver;
mod opening;
mod tunnel;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_http2::{Config, Connection, ErrorCode, Field, RequestLine, Role, Stream, StreamError};

pub(super) use self::opening::{OpenDecision, Opener, PendingConnection};
pub(crate) use self::tunnel::UpstreamTunnel;
use super::balancer::Random;
use super::connection::UpstreamStream;
use super::settings::{ConnectionSettings, is_exhausted};
use crate::error::{ProxyError, Replay, Stage};
use crate::http2::{BodyMeter, SEND_BUFFER, Transport};
use crate::limits::Limits;
use crate::reason::Reason;
use crate::tasks::Tasks;
use crate::timer::Timer;
use crate::window::{UNMEASURED_BYTES, WindowBudget};

/// The bytes of a response that are not measured, because a client that does not read takes them too: the largest
/// send buffer of Linux (`tcp_wmem`), then the client's receive buffer and the proxy's own.
const UNMEASURED_RESPONSE_BYTES: u64 = (4 << 20) + UNMEASURED_BYTES;

/// The settings of upstream HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    config: Config,
    /// The stream window may grow.
    grows_window: bool,
    pub(super) idle_timeout: Duration,
    /// The keepalive interval.
    ping: Duration,
    ping_timeout: Duration,
    /// PINGs are sent even without open streams.
    pings_when_idle: bool,
}

/// An endpoint's HTTP/2 connections, oldest first.
#[derive(Default)]
pub(super) struct Http2Pool {
    connections: RefCell<Vec<Rc<Http2Connection>>>,
    opening: opening::Slot,
}

/// One HTTP/2 connection.
pub(crate) struct Http2Connection {
    connection: Connection,
    /// Our limit on concurrent streams. The endpoint may set a lower one, and so does a grown window.
    limit: Cell<usize>,
    /// The slots that are held.
    streams: Cell<usize>,
    /// It takes no more requests, because its grown window is idle.
    retired: Cell<bool>,
    downloads: BodyMeter,
    /// It has served a request before, so the endpoint may be about to close it.
    used: Cell<bool>,
    /// When its last stream ended.
    last_stream_end: Cell<Instant>,
    /// Set if its cluster has connection settings.
    managed: Option<Box<ManagedState>>,
}

/// What a cluster's settings need to know about a connection.
struct ManagedState {
    settings: Arc<ConnectionSettings>,
    opened: Instant,
    requests: Cell<u32>,
    /// It is being used again after a long pause, so a PING is due.
    needs_ping: Cell<bool>,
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
        Settings {
            config: Config {
                max_streams: limits.upstream_h2_streams,
                stream_window: limits.upstream_h2_window_bytes.0,
                connection_window: limits.upstream_h2_connection_window_bytes.0,
                // A header list counts 32 more bytes for each field. The head limit itself is checked afterwards.
                max_header_list: limits.upstream_head_bytes.0.saturating_mul(2),
                send_buffer: SEND_BUFFER,
                max_interim_responses: limits.interim_responses,
                ..Config::default()
            },
            grows_window: limits.growing_windows.upstream_h2,
            idle_timeout: limits.upstream_h2_idle_timeout,
            ping: limits.upstream_h2_ping,
            ping_timeout: limits.upstream_h2_ping_timeout,
            pings_when_idle: false,
        }
    }

    /// These defaults, overridden by a cluster's settings. The jitter is drawn once for each connection.
    fn with(self, settings: &ConnectionSettings) -> Settings {
        let (options, keepalive) = (settings.http2, settings.http2.keepalive.unwrap_or_default());
        let at_least_one = |value: Option<u32>, default| value.map_or(default, |value| value.max(1) as usize);
        let jitter =
            f64::from(keepalive.jitter_percent.unwrap_or(0).min(100)) / 100.0 * Random::default().fraction();
        let sets_window = options.stream_window.or(options.connection_window).is_some();
        Settings {
            config: Config {
                max_streams: at_least_one(options.max_streams, self.config.max_streams),
                stream_window: at_least_one(options.stream_window, self.config.stream_window),
                connection_window: at_least_one(options.connection_window, self.config.connection_window),
                send_buffer: settings.buffer_bytes().unwrap_or(self.config.send_buffer),
                ..self.config
            },
            // Growth moves requests to further connections, which a circuit breaker may not allow.
            grows_window: self.grows_window && !sets_window && settings.counters.is_none(),
            ping: keepalive.interval.unwrap_or(self.ping).mul_f64(1.0 + jitter),
            ping_timeout: keepalive.timeout.unwrap_or(self.ping_timeout),
            pings_when_idle: keepalive.interval.is_some(),
            ..self
        }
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
                .any(|conn| conn.connection.has_settings() && !conn.supports_extended_connect()) =>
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

    /// The connection that is being opened, if any.
    pub(super) fn pending(&self) -> Option<Rc<PendingConnection>> {
        self.opening.borrow().clone()
    }

    /// How many more streams the open connections can take.
    pub(super) fn free_streams(&self) -> usize {
        self.connections.borrow().iter().filter(|conn| conn.is_open()).map(|conn| conn.free_streams()).sum()
    }

    /// Performs the HTTP/2 handshake and reserves a stream. With `wait_for_settings` it waits for the endpoint's
    /// SETTINGS, which costs a round trip that only extended CONNECT needs.
    pub(super) async fn establish(
        &self,
        stream: UpstreamStream,
        (defaults, cluster): (&Settings, Option<&Arc<ConnectionSettings>>),
        (window_budget, tasks): (&Rc<WindowBudget>, &Tasks),
        timer: Timer,
        wait_for_settings: bool,
    ) -> Result<StreamSlot, ProxyError> {
        let settings = cluster.map_or(*defaults, |cluster| defaults.with(cluster));
        let connection = Connection::new(Role::Client, &settings.config, Instant::now());
        let mut transport = Transport::new(connection.clone(), stream);
        if wait_for_settings {
            driver::await_settings(&mut transport).await?;
        }
        let conn = Rc::new(Http2Connection {
            connection,
            limit: Cell::new(settings.config.max_streams),
            streams: Cell::new(0),
            retired: Cell::new(false),
            downloads: BodyMeter::default(),
            used: Cell::new(false),
            last_stream_end: Cell::new(Instant::now()),
            managed: cluster.map(|cluster| Box::new(ManagedState::new(cluster))),
        });
        tasks.spawn(driver::drive(
            transport,
            Rc::downgrade(&conn),
            settings,
            Rc::clone(window_budget),
            timer,
        ));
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

impl ManagedState {
    fn new(settings: &Arc<ConnectionSettings>) -> ManagedState {
        let (requests, needs_ping) = Default::default();
        ManagedState { settings: Arc::clone(settings), opened: Instant::now(), requests, needs_ping }
    }

    fn is_exhausted(&self) -> bool {
        is_exhausted(&self.settings.options, self.opened.elapsed(), self.requests.get())
    }

    /// Counts a new stream, on a connection that has been silent since this instant.
    fn count_stream(&self, last_received: Instant) {
        self.requests.set(self.requests.get().saturating_add(1));
        let idle_interval = self.settings.http2.keepalive.and_then(|keepalive| keepalive.idle_interval);
        if idle_interval.is_some_and(|interval| last_received.elapsed() >= interval) {
            self.needs_ping.set(true);
        }
    }
}

impl Http2Connection {
    /// Whether it accepts requests: it is not closed, has received no GOAWAY, is being read, and is within its cluster's limits.
    fn is_open(&self) -> bool {
        !self.retired.get()
            && !self.managed.as_ref().is_some_and(|managed| managed.is_exhausted())
            && self.connection.accepts_requests()
            && !self.connection.is_backlogged()
    }

    fn has_capacity(&self) -> bool {
        self.free_streams() > 0
    }

    fn free_streams(&self) -> usize {
        self.limit.get().min(self.connection.max_streams()).saturating_sub(self.streams.get())
    }

    fn supports_extended_connect(&self) -> bool {
        self.connection.allows_extended_connect()
    }

    fn is_idle_for(&self, time: Duration) -> bool {
        self.streams.get() == 0 && self.last_stream_end.get().elapsed() >= time
    }

    fn take_ping_request(&self) -> bool {
        self.managed.as_ref().is_some_and(|managed| managed.needs_ping.take())
    }

    fn slot(self: &Rc<Http2Connection>) -> StreamSlot {
        self.streams.set(self.streams.get() + 1);
        if let Some(managed) = &self.managed {
            managed.count_stream(self.connection.last_received());
        }
        StreamSlot { conn: Rc::clone(self), reused: self.used.replace(true) }
    }
}

impl Drop for Http2Connection {
    fn drop(&mut self) {
        self.connection.shut_down();
    }
}

impl StreamSlot {
    /// Sends a request head. That fails if the connection has closed since the slot was reserved, or the endpoint has
    /// lowered its limit.
    pub(crate) fn send<'f>(
        &self,
        line: &RequestLine<'_>,
        fields: impl Iterator<Item = Field<'f>>,
        ended: bool,
    ) -> Result<Stream, ProxyError> {
        let unsent = ProxyError::upstream(Stage::SendRequest, Replay::NothingSent, Reason::UpstreamReset);
        self.conn.connection.send_request(line, fields, ended).ok_or(unsent)
    }

    /// Gives back a reservation on which no request was sent.
    pub(super) fn release_unused(self) {
        if let Some(managed) = &self.conn.managed {
            managed.requests.set(managed.requests.get().saturating_sub(1));
        }
    }

    /// Closes the whole connection after a malformed response, if the cluster's settings say so.
    pub(crate) fn on_error(&self, error: &ProxyError) {
        let closes = |managed: &ManagedState| managed.settings.http2.close_on_invalid_message == Some(true);
        if error.reason == Reason::UpstreamProtocol && self.conn.managed.as_deref().is_some_and(closes) {
            self.conn.connection.close();
        }
    }

    /// Counts data that is passed on, of a response with `received` bytes so far.
    pub(crate) fn count_data(&self, bytes: usize, received: u64) {
        if received > UNMEASURED_RESPONSE_BYTES {
            self.conn.downloads.count(bytes);
        }
    }

    /// Whether the endpoint is known to support extended CONNECT.
    pub(super) fn supports_extended_connect(&self) -> bool {
        self.conn.supports_extended_connect()
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.conn.streams.set(self.conn.streams.get().saturating_sub(1));
        if self.conn.streams.get() == 0 {
            self.conn.last_stream_end.set(Instant::now());
        }
    }
}

/// Converts a stream error. `response_started` means that part of a response has arrived; `reused` that the connection
/// served an earlier request.
pub(crate) fn stream_error(
    error: StreamError,
    stage: Stage,
    response_started: bool,
    reused: bool,
) -> ProxyError {
    let (replay, reason) = match error {
        // RFC 9113 §8.7: the endpoint has not processed these.
        StreamError::Unprocessed | StreamError::Reset(ErrorCode::REFUSED_STREAM) if !response_started => {
            (Replay::Unprocessed, Reason::UpstreamRefused)
        }
        StreamError::Closed if reused && !response_started => (Replay::ReusedClosed, Reason::UpstreamReset),
        StreamError::Unprocessed | StreamError::Reset(_) | StreamError::Closed => {
            (Replay::Never, Reason::UpstreamReset)
        }
        StreamError::Malformed | StreamError::ConnectionFailed => (Replay::Never, Reason::UpstreamProtocol),
    };
    let code = if let StreamError::Reset(code) = error { Some(code) } else { None };
    ProxyError { code, ..ProxyError::upstream(stage, replay, reason) }
}
