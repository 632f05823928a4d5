//! Multiplexed HTTP/2 connections to endpoints, using the `h2` crate.
//!
//! A worker has one `Http2Pool` per endpoint. A request holds a `StreamSlot`, which counts against its connection's
//! stream limit until it is dropped. Each connection's I/O runs in a task of its own, the driver.

mod driver;
mod opening;
mod tunnel;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Reason as Code, SendStream};
use http::Request;
use tokio::task::AbortHandle;

pub(super) use self::opening::{OpenDecision, Opener, PendingConnection};
pub(crate) use self::tunnel::UpstreamTunnel;
use super::balancer::Random;
use super::connect;
use super::connection::UpstreamStream;
use super::settings::{ConnectionSettings, is_exhausted};
use crate::error::{ProxyError, Replay, Stage};
use crate::http2::{BodyMeter, Pinger, setting};
use crate::limits::Limits;
use crate::reason::Reason;
use crate::tasks::Tasks;
use crate::timer::Timer;
use crate::window::WindowBudget;

/// The send buffer of a stream, in bytes.
const SEND_BUFFER: usize = 64 * 1024;

/// The bytes of a response that are not measured: what Linux buffers for a client that does not read (`tcp_wmem`).
const UNMEASURED_RESPONSE_BYTES: u64 = 4 << 20;

/// The settings of upstream HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// The most concurrent streams on a connection.
    streams: usize,
    window: u32,
    connection_window: u32,
    /// The stream window may grow.
    grows_window: bool,
    /// The limit of `h2` on a response's header list, in bytes.
    head: u32,
    send_buffer: usize,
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
    send: SendRequest<Bytes>,
    /// Our limit on concurrent streams. The endpoint may set a lower one, and so does a grown window.
    limit: Cell<usize>,
    /// The slots that are held.
    streams: Cell<usize>,
    /// It takes no more requests: it has failed, or its grown window is idle.
    retired: Cell<bool>,
    downloads: BodyMeter,
    /// It has served a request before, so the endpoint may be about to close it.
    used: Cell<bool>,
    /// The endpoint's SETTINGS have arrived; they precede all other frames.
    has_settings: Cell<bool>,
    /// When the endpoint last sent something. Cancelling a stream does not count.
    last_received: Cell<Instant>,
    /// When a stream last ended.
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
    /// Aborting the driver's task closes the connection.
    driver: OnceCell<AbortHandle>,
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
            streams: limits.upstream_h2_streams,
            window: setting(limits.upstream_h2_window_bytes.0),
            connection_window: setting(limits.upstream_h2_connection_window_bytes.0),
            grows_window: limits.growing_windows.upstream_h2,
            // `h2` adds 32 bytes per field (RFC 9113 §10.5.1), which our own limit, checked afterwards, does not.
            head: setting(limits.upstream_head_bytes.0.saturating_mul(2)),
            idle_timeout: limits.upstream_h2_idle_timeout,
            ping: limits.upstream_h2_ping,
            ping_timeout: limits.upstream_h2_ping_timeout,
            send_buffer: SEND_BUFFER,
            pings_when_idle: false,
        }
    }

    /// These defaults, overridden by a cluster's settings. The jitter is drawn once for each connection.
    fn with(self, settings: &ConnectionSettings) -> Settings {
        let (options, keepalive) = (settings.http2, settings.http2.keepalive.unwrap_or_default());
        let window =
            |bytes: Option<u32>, default| bytes.map_or(default, |bytes| bytes.clamp(1, u32::MAX >> 1));
        let jitter =
            f64::from(keepalive.jitter_percent.unwrap_or(0).min(100)) / 100.0 * Random::default().fraction();
        let sets_window = options.stream_window.or(options.connection_window).is_some();
        Settings {
            streams: options.max_streams.map_or(self.streams, |streams| streams.max(1) as usize),
            window: window(options.stream_window, self.window),
            connection_window: window(options.connection_window, self.connection_window),
            // Growth moves requests to further connections, which a circuit breaker may not allow.
            grows_window: self.grows_window && !sets_window && settings.counters.is_none(),
            send_buffer: settings.buffer_bytes().unwrap_or(self.send_buffer),
            ping: keepalive.interval.unwrap_or(self.ping).mul_f64(1.0 + jitter),
            ping_timeout: keepalive.timeout.unwrap_or(self.ping_timeout),
            pings_when_idle: keepalive.interval.is_some(),
            ..self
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
            .max_send_buffer_size(self.send_buffer);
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
        let handshake = settings.builder().handshake(stream).await;
        let (send, mut connection) = handshake.map_err(|_| connect::failed(Reason::ConnectFailed))?;
        let mut pings = connection.ping_pong();
        if let Some(pings) = pings.as_mut().filter(|_| wait_for_settings) {
            driver::await_settings(&mut connection, pings).await?;
        }
        let conn = Rc::new(Http2Connection {
            send,
            limit: Cell::new(settings.streams),
            streams: Cell::new(0),
            retired: Cell::new(false),
            downloads: BodyMeter::default(),
            used: Cell::new(false),
            has_settings: Cell::new(wait_for_settings),
            last_received: Cell::new(Instant::now()),
            last_stream_end: Cell::new(Instant::now()),
            managed: cluster.map(|cluster| Box::new(ManagedState::new(cluster))),
        });
        let (pinger, budget) = (Pinger::new(pings), Rc::clone(window_budget));
        let driver = driver::drive(connection, pinger, Rc::downgrade(&conn), settings, budget, timer);
        let driver = tasks.spawn(driver);
        if let Some(managed) = &conn.managed {
            managed.driver.get_or_init(|| driver.abort_handle());
        }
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
        let (requests, needs_ping, driver) = Default::default();
        ManagedState { settings: Arc::clone(settings), opened: Instant::now(), requests, needs_ping, driver }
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
    /// Whether it accepts requests: it is not closed, has received no GOAWAY, and is within its cluster's limits.
    fn is_open(&self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        !self.retired.get()
            && !self.managed.as_ref().is_some_and(|managed| managed.is_exhausted())
            && !matches!(self.send.clone().poll_ready(&mut cx), Poll::Ready(Err(_)))
    }

    fn has_capacity(&self) -> bool {
        self.free_streams() > 0
    }

    fn free_streams(&self) -> usize {
        self.limit.get().min(self.send.current_max_send_streams()).saturating_sub(self.streams.get())
    }

    fn supports_extended_connect(&self) -> bool {
        self.send.is_extended_connect_protocol_enabled()
    }

    fn is_idle_for(&self, time: Duration) -> bool {
        self.streams.get() == 0 && self.last_stream_end.get().elapsed() >= time
    }

    /// How long the endpoint has been silent. `None` without open streams, unless `even_if_idle`.
    fn silent_for(&self, even_if_idle: bool) -> Option<Duration> {
        (even_if_idle || self.streams.get() > 0).then(|| self.last_received.get().elapsed())
    }

    fn take_ping_request(&self) -> bool {
        self.managed.as_ref().is_some_and(|managed| managed.needs_ping.take())
    }

    fn slot(self: &Rc<Http2Connection>) -> StreamSlot {
        self.streams.set(self.streams.get() + 1);
        if let Some(managed) = &self.managed {
            managed.count_stream(self.last_received.get());
        }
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

    /// Gives back a reservation on which no request was sent.
    pub(super) fn release_unused(self) {
        if let Some(managed) = &self.conn.managed {
            managed.requests.set(managed.requests.get().saturating_sub(1));
        }
    }

    /// Closes the whole connection after a malformed response, if the cluster's settings say so.
    pub(crate) fn on_error(&self, error: &ProxyError) {
        let Some(managed) = self.conn.managed.as_ref().filter(|_| error.reason == Reason::UpstreamProtocol)
        else {
            return;
        };
        if let Some(driver) =
            managed.driver.get().filter(|_| managed.settings.http2.close_on_invalid_message == Some(true))
        {
            self.conn.retired.set(true);
            driver.abort();
        }
    }

    /// Records activity from the endpoint.
    pub(crate) fn record_activity(&self) {
        self.conn.has_settings.set(true);
        self.conn.last_received.set(Instant::now());
    }

    /// Counts a DATA frame that is passed on, of a response with `received` bytes so far.
    pub(crate) fn count_frame(&self, bytes: usize, received: u64) {
        if received > UNMEASURED_RESPONSE_BYTES {
            self.conn.downloads.count_frame(bytes);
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
