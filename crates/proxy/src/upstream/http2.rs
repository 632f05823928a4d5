//! Multiplexed HTTP/2 connections to endpoints.
//!
//! A worker has one `Http2Pool` per endpoint. A request holds a `StreamSlot`, which counts against its connection's
//! stream limit until it is dropped. Each connection's I/O runs in a task of its own, the *driver*.
//!
//! The receive window of streams starts small, and grows if it slows large responses down. That growth is reserved in a
//! memory budget, and a window cannot shrink. So a connection whose grown window is no longer used is *retired*: it takes
//! no more requests, and closes.

mod driver;
mod opening;
mod tunnel;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_http2::{Config, Connection, ErrorCode, Field, RequestLine, Role, Stream, StreamError};

use self::opening::AwaitedSettings;
pub(super) use self::opening::{OpenDecision, Opener, PendingConnection};
pub(crate) use self::tunnel::UpstreamTunnel;
use super::balancer::Random;
use super::cluster::Target;
use super::connection::UpstreamStream;
use super::dns::AddressLease;
use super::settings::{ConnectionSettings, exhaustion_cause, is_exhausted};
use crate::error::{ProxyError, Replay, Stage};
use crate::events::{self, Cause};
use crate::http2::{BodyMeter, SEND_BUFFER, Transport};
use crate::limits::Limits;
use crate::overload::{OverloadManager, SharedConnection};
use crate::reason::Reason;
use crate::tasks::Tasks;
use crate::timer::Timer;
use crate::window::{UNMEASURED_BYTES, WindowBudget};

/// The first bytes of a response say nothing about how fast its client reads, because buffers take them even if the client
/// reads nothing. So they must not grow a window. This is the sum of those buffers: the largest send buffer of Linux
/// (`tcp_wmem`), the client's receive buffer, and the proxy's own buffers.
const UNMEASURED_RESPONSE_BYTES: u64 = (4 << 20) + UNMEASURED_BYTES;

/// If an endpoint leaves a connection's send window used up for this long, further requests take another connection.
/// Many servers return flow-control credit only for data that their application has read. A few uploads that it does not
/// read then block all other request bodies on that connection.
const MAX_CREDIT_WAIT: Duration = Duration::from_millis(100);

/// A worker's limits on the memory that its upstream connections use for received responses.
#[derive(Clone)]
pub(crate) struct ReceiveMemory {
    pub(crate) window_budget: Rc<WindowBudget>,
    pub(crate) overload: Rc<OverloadManager>,
}

/// The settings of upstream HTTP/2 connections.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    config: Config,
    /// The user has configured a window size, so we neither grow the stream window nor enlarge the connection window.
    has_fixed_windows: bool,
    /// The stream window may grow: the windows are not fixed, and the cluster has no circuit breaker.
    grows_window: bool,
    /// What the stream windows of a connection may grow by together, in bytes.
    max_growth: usize,
    pub(super) idle_timeout: Duration,
    /// The keepalive interval.
    ping_interval: Duration,
    ping_timeout: Duration,
    /// How long the endpoint's host has to acknowledge data. Zero leaves that to the system.
    ack_timeout: Duration,
    /// PINGs are sent even without open streams.
    pings_when_idle: bool,
}

/// What a new connection needs besides its socket.
pub(super) struct ConnectionSetup<'a> {
    /// The process-wide settings, which those of the target's cluster override.
    pub(super) defaults: &'a Settings,
    pub(super) target: &'a Arc<Target>,
    pub(super) memory: &'a ReceiveMemory,
    /// Runs the connection's driver.
    pub(super) tasks: &'a Tasks,
    pub(super) timer: Timer,
    /// Whether to wait for the endpoint's SETTINGS before sending a request. That costs a round trip, so it is done only
    /// for an extended CONNECT, which the endpoint must first allow in its SETTINGS.
    pub(super) waits_for_settings: bool,
}

/// An endpoint's HTTP/2 connections, oldest first.
#[derive(Default)]
pub(super) struct Http2Pool {
    connections: RefCell<Vec<Rc<Http2Connection>>>,
    /// The connection that is being opened, for which further requests wait instead of opening their own.
    opening: opening::NewestPending,
    /// The endpoint's limit on concurrent streams, as a former connection announced it.
    former_max_streams: Cell<Option<usize>>,
}

/// One HTTP/2 connection.
pub(crate) struct Http2Connection {
    target: Arc<Target>,
    connection: Connection,
    /// The memory and descriptor that the connection itself uses, which overload protection charges to its requests.
    permits: Rc<SharedConnection>,
    /// What requests wait on until the endpoint's first SETTINGS arrive, or the connection closes.
    settings_arrival: Rc<PendingConnection>,
    /// Our limit on concurrent streams, which is lowered when the window grows. The endpoint may set a lower limit.
    own_max_streams: Cell<usize>,
    /// The number of `StreamSlot`s that are held.
    streams: Cell<usize>,
    /// The connection takes no more requests, because its grown window is idle.
    retired: Cell<bool>,
    /// Counts the bytes of large responses, from which the stream window is tuned.
    downloads: BodyMeter,
    /// The connection has served a request before, so the endpoint may be about to close it.
    used: Cell<bool>,
    /// When the connection's last stream ended.
    last_stream_end: Cell<Instant>,
    /// Set if the cluster has connection settings.
    managed: Option<Box<ManagedState>>,
    /// Set if the endpoint's address is from DNS. It tells when the name no longer has that address.
    lease: Option<AddressLease>,
}

/// The state that a cluster's connection settings need: for the maximum duration and number of requests, and for PINGs.
struct ManagedState {
    settings: Arc<ConnectionSettings>,
    opened: Instant,
    requests: Cell<u32>,
    /// The connection is being used again after a long pause, so a PING is due.
    needs_ping: Cell<bool>,
}

/// A reservation for one stream on a connection.
pub(crate) struct StreamSlot {
    conn: Rc<Http2Connection>,
    /// The connection has served a request before.
    reused: bool,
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
                // HTTP/2 counts 32 more bytes for each field than our head limit does, so the codec gets a generous
                // limit. The exact head limit is checked once the head is decoded.
                max_header_list: limits.upstream_head_bytes.0.saturating_mul(2),
                send_buffer: SEND_BUFFER,
                max_interim_responses: limits.interim_responses,
                ..Config::default()
            },
            has_fixed_windows: !limits.growing_windows.upstream_h2,
            grows_window: limits.growing_windows.upstream_h2,
            max_growth: limits.upstream_h2_connection_window_bytes.0 / 2,
            idle_timeout: limits.upstream_h2_idle_timeout,
            ping_interval: limits.upstream_h2_ping,
            ping_timeout: limits.upstream_h2_ping_timeout,
            ack_timeout: limits.upstream_h2_ping_timeout,
            pings_when_idle: false,
        }
    }

    /// These defaults, overridden by a cluster's settings. It is called for each connection, so that each gets its own
    /// random jitter for the keepalive interval.
    fn overridden_by(self, settings: &ConnectionSettings) -> Settings {
        let options = settings.http2;
        let keepalive = options.keepalive.unwrap_or_default();
        let max_jitter = f64::from(keepalive.jitter_percent.unwrap_or(0).min(100)) / 100.0;
        let jitter = max_jitter * Random::default().fraction();
        let sets_window = options.stream_window.is_some() || options.connection_window.is_some();
        let at_least_one = |value: Option<u32>, default| value.map_or(default, |value| value.max(1) as usize);
        Settings {
            config: Config {
                max_streams: at_least_one(options.max_streams, self.config.max_streams),
                stream_window: at_least_one(options.stream_window, self.config.stream_window),
                connection_window: at_least_one(options.connection_window, self.config.connection_window),
                send_buffer: settings.buffer_bytes().unwrap_or(self.config.send_buffer),
                ..self.config
            },
            has_fixed_windows: self.has_fixed_windows || sets_window,
            // A connection with a grown window takes fewer streams, so more connections are needed. A circuit breaker
            // (`counters`) may not allow those, so with one the window does not grow.
            grows_window: self.grows_window && !sets_window && settings.counters.is_none(),
            ping_interval: keepalive.interval.unwrap_or(self.ping_interval).mul_f64(1.0 + jitter),
            ping_timeout: keepalive.timeout.unwrap_or(self.ping_timeout),
            pings_when_idle: keepalive.interval.is_some(),
            ..self
        }
    }

    /// The codec's configuration for a new connection. `endpoint_max_streams` is the endpoint's limit on concurrent
    /// streams, if an earlier connection has learned it.
    fn codec_config(&self, endpoint_max_streams: Option<usize>) -> Config {
        let mut config = self.config;
        if !self.has_fixed_windows {
            // The connection window gets room for all stream windows and their growth. Otherwise responses that wait
            // for slow clients could fill it, and block the other streams. The stream windows still bound the memory.
            let all_streams = config.max_streams.saturating_mul(config.stream_window);
            config.connection_window =
                config.connection_window.max(all_streams.saturating_add(self.max_growth));
        }

        // Until SETTINGS arrive, we assume the endpoint's known limit, or else one stream. Guessing higher is not safe:
        // the endpoint would refuse the excess requests, and a request with a large body cannot be sent again.
        config.max_streams = config.max_streams.min(endpoint_max_streams.unwrap_or(1)).max(1);
        config
    }
}

impl Http2Pool {
    /// Reserves a stream on the oldest connection with capacity, so that newer ones can become idle and close.
    pub(super) fn slot(&self) -> Option<StreamSlot> {
        // Every connection that takes no more requests has a cause of its own, so `IdleTimeout` is only a fallback.
        self.retain(Http2Connection::takes_requests, Cause::IdleTimeout);
        self.connections.borrow().iter().find(|conn| conn.has_capacity()).map(Http2Connection::slot)
    }

    /// Like [`Self::slot`], but also takes a connection whose flow-control window is used up. This is the last resort for
    /// a request that may not open another connection.
    pub(super) fn stalled_slot(&self) -> Option<StreamSlot> {
        let connections = self.connections.borrow();
        connections
            .iter()
            .find(|conn| conn.takes_requests() && conn.free_streams() > 0)
            .map(Http2Connection::slot)
    }

    /// Removes the connections for which `is_kept` is false, and remembers the stream limit that they announced. Each
    /// removal is logged with the reason why that connection takes no more requests, or with `idle_cause` if it still would.
    fn retain(&self, is_kept: impl Fn(&Http2Connection) -> bool, idle_cause: Cause) {
        self.connections.borrow_mut().retain(|conn| {
            if is_kept(conn) {
                return true;
            }
            conn.log_draining(idle_cause);
            if let Some(max_streams) = conn.announced_max_streams() {
                self.former_max_streams.set(Some(max_streams));
            }
            false
        });
    }

    /// The endpoint's limit on concurrent streams, if any connection has announced it.
    fn endpoint_max_streams(&self) -> Option<usize> {
        let announced = self.connections.borrow().iter().rev().find_map(|conn| conn.announced_max_streams());
        announced.or(self.former_max_streams.get())
    }

    /// Lets a request wait for a connection's SETTINGS, if the endpoint has never announced its stream limit. Until they
    /// arrive we allow only one stream. Requests should wait for the real limit, instead of each opening a connection of
    /// its own.
    fn awaited_first_settings(&self) -> Option<Rc<PendingConnection>> {
        if self.endpoint_max_streams().is_some() {
            return None;
        }
        let connections = self.connections.borrow();
        connections.iter().find(|conn| conn.takes_requests()).map(|conn| Rc::clone(&conn.settings_arrival))
    }

    /// Reserves a stream for extended CONNECT, which the endpoint must have enabled (RFC 8441 §3).
    pub(super) fn tunnel(&self) -> TunnelSlot {
        self.retain(Http2Connection::takes_requests, Cause::IdleTimeout);
        let connections = self.connections.borrow();
        let usable = connections.iter().find(|conn| conn.supports_extended_connect() && conn.has_capacity());
        if let Some(conn) = usable {
            return TunnelSlot::StreamSlot(conn.slot());
        }

        let is_unsupported = connections
            .iter()
            .any(|conn| conn.connection.has_settings() && !conn.supports_extended_connect());
        if is_unsupported { TunnelSlot::Unsupported } else { TunnelSlot::Unknown }
    }

    /// Decides whether a request opens a new connection, or waits for one that is being opened. At most as many requests
    /// wait for a connection as it will have streams.
    pub(super) fn open_or_wait(&self) -> OpenDecision<'_> {
        if let Some(settings) = self.awaited_first_settings() {
            return OpenDecision::Wait(settings);
        }
        let max_streams = self.endpoint_max_streams().unwrap_or(usize::MAX);
        PendingConnection::open_or_wait(&self.opening, max_streams)
    }

    /// The connection that is being opened, if any.
    pub(super) fn pending(&self) -> Option<Rc<PendingConnection>> {
        self.opening.borrow().clone().or_else(|| self.awaited_first_settings())
    }

    /// How many more streams can be opened on the connections that take requests.
    pub(super) fn free_streams(&self) -> usize {
        self.connections
            .borrow()
            .iter()
            .filter(|conn| conn.takes_requests())
            .map(|conn| conn.free_streams())
            .sum()
    }

    /// Starts HTTP/2 on a new connection, spawns its driver, adds it to the pool and reserves a stream.
    pub(super) async fn establish(
        &self,
        mut stream: UpstreamStream,
        ConnectionSetup { defaults, target, memory, tasks, timer, waits_for_settings }: ConnectionSetup<'_>,
    ) -> Result<StreamSlot, ProxyError> {
        let cluster_settings = target.settings.as_ref();
        let settings =
            cluster_settings.map_or(*defaults, |cluster_settings| defaults.overridden_by(cluster_settings));

        // If the endpoint's host vanishes, we would keep sending it requests: PINGs are rare, and TCP gives up only after
        // minutes. So we make TCP give up sooner.
        stream.limit_unacknowledged_time(settings.ack_timeout);
        let lease = stream.managed().and_then(|managed| managed.lease.clone());
        let permits = SharedConnection::http2(stream.is_tls());

        let config = settings.codec_config(self.endpoint_max_streams());
        let connection = Connection::new(Role::Client, &config, Instant::now());
        let mut transport = Transport::new(connection.clone(), stream);
        if waits_for_settings {
            driver::await_settings(&mut transport).await?;
        }

        let conn = Rc::new(Http2Connection {
            target: Arc::clone(target),
            connection,
            permits,
            settings_arrival: Rc::default(),
            own_max_streams: Cell::new(settings.config.max_streams),
            streams: Cell::new(0),
            retired: Cell::new(false),
            downloads: BodyMeter::default(),
            used: Cell::new(false),
            last_stream_end: Cell::new(Instant::now()),
            managed: cluster_settings.map(|cluster_settings| Box::new(ManagedState::new(cluster_settings))),
            lease,
        });

        tasks.spawn(driver::drive(
            transport,
            Arc::clone(target),
            Rc::downgrade(&conn),
            AwaitedSettings(Rc::clone(&conn.settings_arrival)),
            settings,
            Rc::clone(&memory.window_budget),
            timer,
        ));

        let slot = conn.slot();
        self.connections.borrow_mut().push(conn);
        Ok(slot)
    }

    /// Closes connections that have been idle for too long, and logs `cause` for them.
    pub(super) fn sweep(&self, idle_timeout: Duration, cause: Cause) {
        self.retain(|conn| conn.takes_requests() && !conn.is_idle_for(idle_timeout), cause);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.borrow().is_empty()
    }
}

impl ManagedState {
    fn new(settings: &Arc<ConnectionSettings>) -> ManagedState {
        ManagedState {
            settings: Arc::clone(settings),
            opened: Instant::now(),
            requests: Cell::new(0),
            needs_ping: Cell::new(false),
        }
    }

    /// Whether the connection has reached its cluster's maximum duration or number of requests.
    fn is_exhausted(&self) -> bool {
        is_exhausted(&self.settings.options, self.opened.elapsed(), self.requests.get())
    }

    /// Counts a new stream. If nothing has been received since `last_received` for the configured time, the connection may
    /// be dead, so a PING is requested.
    fn count_stream(&self, last_received: Instant) {
        self.requests.set(self.requests.get().saturating_add(1));
        let idle_interval = self.settings.http2.keepalive.and_then(|keepalive| keepalive.idle_interval);
        if idle_interval.is_some_and(|interval| last_received.elapsed() >= interval) {
            self.needs_ping.set(true);
        }
    }
}

impl Http2Connection {
    /// Whether the connection takes new requests. It does not if it is retired, has reached its cluster's maximum duration
    /// or number of requests, or has an address that is no longer in DNS. Nor does it if it has closed, has received a
    /// GOAWAY, or has much output that the endpoint does not read.
    fn takes_requests(&self) -> bool {
        !self.retired.get()
            && !self.managed.as_ref().is_some_and(|managed| managed.is_exhausted())
            && !self.lease.as_ref().is_some_and(AddressLease::has_ended)
            && self.connection.accepts_requests()
            && !self.connection.is_backlogged()
    }

    /// Logs why the connection leaves its pool. If the connection has already ended, its driver logs that instead.
    #[cold]
    fn log_draining(&self, idle_cause: Cause) {
        if !self.connection.is_finished() {
            events::upstream_draining(&self.target.label, || self.drain_cause().unwrap_or(idle_cause));
        }
    }

    /// Which of the conditions of `takes_requests` has failed, if any.
    fn drain_cause(&self) -> Option<Cause> {
        if let Some(managed) = &self.managed
            && managed.is_exhausted()
        {
            return Some(exhaustion_cause(&managed.settings.options, managed.requests.get()));
        }

        if self.retired.get() {
            Some(Cause::WindowIdle)
        } else if self.lease.as_ref().is_some_and(AddressLease::has_ended) {
            Some(Cause::DnsChanged)
        } else if !self.connection.accepts_requests() {
            Some(Cause::Goaway)
        } else if self.connection.is_backlogged() {
            Some(Cause::EndpointNotReading)
        } else {
            None
        }
    }

    fn has_capacity(&self) -> bool {
        self.free_streams() > 0 && !self.is_stalled()
    }

    /// Whether the connection's flow-control window is used up, in either direction, by bodies that are not being read. A
    /// new request on this connection could not move its body.
    fn is_stalled(&self) -> bool {
        self.connection.is_window_full()
            || self.connection.without_credit_since().is_some_and(|since| since.elapsed() > MAX_CREDIT_WAIT)
    }

    /// The endpoint's limit on concurrent streams, once its SETTINGS have arrived.
    fn announced_max_streams(&self) -> Option<usize> {
        self.connection.has_settings().then(|| self.connection.max_streams())
    }

    /// Whether a request was refused only because this connection is at a limit of the endpoint: on concurrent streams,
    /// or on requests in total (a GOAWAY after some requests). The endpoint is healthy then, and another connection will do.
    fn is_at_endpoint_limit(&self) -> bool {
        let max_streams = self.connection.max_streams();
        let is_full = max_streams > 0 && self.streams.get() >= max_streams;
        (is_full && self.connection.has_settings()) || self.connection.has_goaway_after_requests()
    }

    fn free_streams(&self) -> usize {
        self.own_max_streams.get().min(self.connection.max_streams()).saturating_sub(self.streams.get())
    }

    fn supports_extended_connect(&self) -> bool {
        self.connection.allows_extended_connect()
    }

    fn is_idle_for(&self, time: Duration) -> bool {
        self.streams.get() == 0 && self.last_stream_end.get().elapsed() >= time
    }

    /// Whether a new stream has asked for a PING since the last call.
    fn take_ping_request(&self) -> bool {
        self.managed.as_ref().is_some_and(|managed| managed.needs_ping.take())
    }

    /// Reserves a stream, without checking for capacity.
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
    /// The cost of this slot's connection, for which overload protection charges the routes that use it.
    pub(crate) fn connection_permits(&self) -> &Rc<SharedConnection> {
        &self.conn.permits
    }

    /// Sends a request head. Fails if the connection has closed since the slot was reserved, or the endpoint has lowered
    /// its limit on streams.
    pub(crate) fn send<'f>(
        &self,
        line: &RequestLine<'_>,
        fields: impl Iterator<Item = Field<'f>>,
        has_no_body: bool,
    ) -> Result<Stream, ProxyError> {
        self.conn.connection.send_request(line, fields, has_no_body).ok_or_else(|| {
            let replay =
                if self.conn.is_at_endpoint_limit() { Replay::ConnectionLimit } else { Replay::NothingSent };
            ProxyError::upstream(Stage::SendRequest, replay, Reason::UpstreamReset)
        })
    }

    /// Converts an error of this slot's stream, and decides whether the request may be retried. `response_started` means
    /// that part of a response has arrived.
    pub(crate) fn stream_error(
        &self,
        error: StreamError,
        stage: Stage,
        response_started: bool,
    ) -> ProxyError {
        let (replay, reason) = match error {
            // RFC 9113 §8.7: the endpoint has not processed these.
            StreamError::Unprocessed | StreamError::Reset(ErrorCode::REFUSED_STREAM) if !response_started => {
                let replay = if self.conn.is_at_endpoint_limit() {
                    Replay::ConnectionLimit
                } else {
                    Replay::Unprocessed
                };
                (replay, Reason::UpstreamRefused)
            }
            StreamError::Closed if self.reused && !response_started => {
                (Replay::ReusedClosed, Reason::UpstreamReset)
            }
            StreamError::Unprocessed | StreamError::Reset(_) | StreamError::Closed => {
                (Replay::Never, Reason::UpstreamReset)
            }
            StreamError::Malformed | StreamError::ConnectionFailed => {
                (Replay::Never, Reason::UpstreamProtocol)
            }
        };
        let code = if let StreamError::Reset(code) = error { Some(code) } else { None };
        ProxyError { code, ..ProxyError::upstream(stage, replay, reason) }
    }

    /// Gives back a reservation on which no request was sent, so that it does not count towards the maximum of requests.
    pub(super) fn release_unused(self) {
        if let Some(managed) = &self.conn.managed {
            managed.requests.set(managed.requests.get().saturating_sub(1));
        }
    }

    /// Closes the whole connection after a malformed response, if the cluster's settings say so.
    pub(crate) fn on_error(&self, error: &ProxyError) {
        if error.reason != Reason::UpstreamProtocol {
            return;
        }
        let Some(managed) = &self.conn.managed else { return };
        if managed.settings.http2.close_on_invalid_message == Some(true) {
            self.conn.connection.close();
        }
    }

    /// Counts `bytes` of a response that are passed on to the client, for growing the window. `received` is the
    /// response's total so far.
    pub(crate) fn count_data(&self, bytes: usize, received: u64) {
        if received > UNMEASURED_RESPONSE_BYTES {
            self.conn.downloads.count(bytes);
        }
    }

    /// Whether the endpoint's SETTINGS have arrived and allow extended CONNECT.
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
