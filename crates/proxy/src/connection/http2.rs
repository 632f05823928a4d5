//! Downstream HTTP/2: one task per connection and one per stream. This file is the connection's task.
//!
//! A connection ends gracefully by *draining*: it sends a GOAWAY, and lets its open streams finish. Under overload, a
//! connection without streams can be *evicted* to make room for others. An eviction expires the connection's timer early.

mod downstream;
mod early_response;
mod stream;

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use portcullis_http2::{self as codec, Config, ConnectionError, ExceededLimit, Role};
use portcullis_model::BindAddress;

use super::http1::NO_TIMEOUT;
use super::{Connection, ConnectionPolicy, drain_cause, linger};
use crate::events::{Cause, DownstreamConnection};
use crate::exchange::Client;
use crate::http2::{BodyMeter, Keepalive, SEND_BUFFER, Transport, WindowTuner};
use crate::overload::{LimitedReceiveBuffer, ReceiveBuffer, SharedConnection, UnroutedRequest};
use crate::reason::Reason;
use crate::shared::ClosingLimit;
use crate::stream::Stream;
use crate::timer::{ClientWait, Timer, with_timeout};
use crate::window::{GrowingWindow, Progress};
use crate::worker::Worker;

/// How long a client has to react to the GOAWAY of an eviction: one round trip around the world.
const EVICTED_DRAIN_TIMEOUT: Duration = Duration::from_millis(300);

/// What the streams of a connection share.
struct SharedConnectionState {
    worker: Rc<Worker>,
    client: Client,
    address: BindAddress,
    policy: ConnectionPolicy,
    connection: codec::Connection,
    /// Counts the bytes of large request bodies, from which the receive windows are tuned.
    uploads: BodyMeter,
    /// The memory and descriptor that the connection itself uses. Overload protection charges resources to routes, so
    /// the connection's requests hold the permits for them.
    permits: Rc<SharedConnection>,
}

/// The state of a connection's task, which moves frames, starts streams and enforces timeouts.
struct Driver {
    transport: Transport<Stream>,
    shared: Rc<SharedConnectionState>,
    timer: Timer,
    keepalive: Option<Keepalive>,
    /// Grows the receive windows. Created by the first large upload.
    tuner: Option<Box<WindowTuner>>,
    /// Set while the socket's receive buffer is limited, because a request was rejected for overload.
    limited_buffer: Option<LimitedReceiveBuffer>,
    /// This connection's last read has brought the worker to its limit of requests that wait to be routed. The task
    /// yields once more before it reads again, so that the other connections can read first.
    yields_before_reading: bool,
    /// The connection was evicted while it was idle.
    is_evicted: bool,
    /// The connection error that the client caused has been counted, so `report_fault` does not count it again.
    is_error_counted: bool,
    /// A graceful GOAWAY was sent.
    draining: bool,
    /// The connection was accepted during a drain and has had no request. A GOAWAY now would only make the client
    /// connect again.
    awaits_first_request: bool,
    /// What the timer was set for.
    current_timeout: RunningTimeout,
    /// When the `Draining` timeout started, which is when the draining connection was left without streams. `None`
    /// while another timeout runs.
    draining_idle_since: Option<Instant>,
}

/// Which timeout is running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunningTimeout {
    /// The head timeout that started with the connection.
    Preface,
    /// The head timeout, for a header block that started at this time.
    Head(Instant),
    /// The idle timeout of a connection without streams.
    Idle,
    /// The shorter idle timeout after a graceful GOAWAY.
    Draining,
    /// No timeout runs, because the open streams have their own.
    Streams,
}

/// How a connection has ended.
enum Ending {
    /// With a graceful GOAWAY, after its last stream.
    Graceful,
    /// With a GOAWAY that has an error.
    Rejected,
    /// Without sending anything more.
    Dropped {
        cause: Cause,
        /// Set if the connection is counted as refused.
        refusal: Option<Reason>,
    },
}

impl Ending {
    /// A connection that is dropped, and not counted as refused.
    fn dropped(cause: Cause) -> Ending {
        Ending::Dropped { cause, refusal: None }
    }
}

impl SharedConnectionState {
    fn events(&self) -> DownstreamConnection<'_> {
        DownstreamConnection { client: &self.client.address, address: &self.address, protocol: "http2" }
    }
}

/// Serves a connection until it ends. `prefix` is what has already been read from it.
pub(super) fn serve(
    connection: Connection,
    stream: Stream,
    prefix: &[u8],
) -> impl Future<Output = ()> + use<> {
    let mut driver = Driver::new(connection, stream, prefix);
    async move {
        let ending = poll_fn(|cx| driver.poll(cx)).await;
        // Boxed, so that an idle connection keeps no room for the state of closing.
        Box::pin(driver.close(ending)).await;
    }
}

/// The keepalive interval of one connection, lengthened at random by up to the listener's jitter.
fn jittered(interval: Duration, policy: &ConnectionPolicy, random: u64) -> Duration {
    let keepalive = policy.options().and_then(|options| options.http2.keepalive);
    let max_percent = keepalive.and_then(|keepalive| keepalive.jitter_percent).unwrap_or(0);
    let random_fraction = random as f64 / u64::MAX as f64;
    let jitter_fraction = f64::from(max_percent.min(100)) / 100.0 * random_fraction;
    let jitter = Duration::try_from_secs_f64(interval.as_secs_f64() * jitter_fraction).unwrap_or_default();
    interval.saturating_add(jitter)
}

fn closes_on_invalid_message(policy: &ConnectionPolicy) -> bool {
    policy.options().is_some_and(|options| options.http2.close_on_invalid_message == Some(true))
}

/// The codec's settings for a connection, from its listener's limits and options.
fn config(worker: &Worker, policy: &ConnectionPolicy) -> Config {
    let limits = policy.limits(worker);
    Config {
        max_streams: limits.h2_streams,
        stream_window: limits.h2_window_bytes.0,
        connection_window: limits.h2_connection_window_bytes.0,
        // HTTP/2 counts 32 more bytes for each field than our head limit does, so the codec gets a generous limit. The
        // exact head limit is checked once the head is decoded.
        max_header_list: limits.head_bytes.0.saturating_mul(2),
        send_buffer: policy.buffer_bytes().unwrap_or(SEND_BUFFER),
        max_resets: limits.h2_resets,
        max_control_frames: limits.h2_control_frames,
        closes_on_malformed_message: closes_on_invalid_message(policy),
        ..Config::default()
    }
}

impl Driver {
    fn new(
        Connection { worker, client, address, timer, policy }: Connection,
        stream: Stream,
        prefix: &[u8],
    ) -> Driver {
        let now = Instant::now();
        let connection = codec::Connection::new(Role::Server, &config(&worker, &policy), now);
        connection.receive(prefix, now);

        let limits = policy.limits(&worker);
        let interval = jittered(limits.h2_ping, &policy, worker.random());
        let keepalive = Keepalive::new(interval, limits.h2_ping_timeout, timer.new_timer());
        let uploads = BodyMeter::default();
        let permits = SharedConnection::http2(matches!(stream, Stream::Tls(_)));

        Driver {
            awaits_first_request: worker.draining() && worker.is_accepting(),
            transport: Transport::new(connection.clone(), stream),
            shared: Rc::new(SharedConnectionState {
                worker,
                client,
                address,
                policy,
                connection,
                uploads,
                permits,
            }),
            timer,
            keepalive,
            tuner: None,
            limited_buffer: None,
            yields_before_reading: false,
            is_evicted: false,
            is_error_counted: false,
            draining: false,
            current_timeout: RunningTimeout::Preface,
            draining_idle_since: None,
        }
    }

    /// Starts a task for each new stream, and enforces timeouts. Ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Ending> {
        ready!(self.poll_turn(cx));
        let is_closed = self.transport.poll_receive_in_turns(cx).is_ready();
        self.start_streams();

        let mut has_failed = false;
        if self.shared.connection.error().is_some() {
            self.report_fault();
            has_failed = self.shared.connection.has_failed();
        }
        if is_closed && !has_failed {
            let _ = self.transport.poll_send(cx); // the client may have closed only its sending side

            // A client that closes before it has sent the preface is counted as refused.
            let refusal =
                if self.shared.connection.has_preface() { None } else { Some(Reason::Http2Protocol) };
            return Poll::Ready(Ending::Dropped { cause: Cause::Code(Reason::ClientClosed), refusal });
        }

        let SharedConnectionState { worker, client, policy, .. } = &*self.shared;
        let must_drain = (worker.draining() && !self.awaits_first_request)
            || client.is_revoked()
            || policy.retired_port().is_some()
            || policy.poll_expired(cx).is_ready();
        if must_drain {
            self.drain_by_policy();
        }

        if self.poll_keepalive_failed(cx).is_ready() {
            return Poll::Ready(Ending::dropped(Cause::KeepaliveTimeout));
        }

        if self.shared.uploads.total() > 0 {
            self.tune_windows(cx);
        }
        let wanted_extension = self.shared.connection.wanted_window_extension();
        if wanted_extension > 0 {
            self.extend_window(wanted_extension);
        }

        if let Poll::Ready(ending) = self.poll_timeout(cx) {
            return Poll::Ready(ending);
        }

        // This also sends the GOAWAY of a failed connection, so it comes before the return for that failure.
        let sent = self.transport.poll_send(cx).map_err(drop);
        if has_failed {
            return Poll::Ready(Ending::Rejected);
        }
        match ready!(sent) {
            Err(()) => Poll::Ready(Ending::dropped(Cause::Code(Reason::ClientClosed))),
            Ok(()) if self.shared.connection.is_finished() => Poll::Ready(Ending::Graceful),
            Ok(()) => Poll::Pending,
        }
    }

    /// Ready when the connection may read. It yields while the worker has too many requests that are not routed yet.
    /// Under overload, it also shrinks the socket's receive buffer.
    fn poll_turn(&mut self, cx: &Context<'_>) -> Poll<()> {
        // The kernel's receive buffer counts as memory too.
        if self.shared.permits.has_shed_request.get() {
            self.limit_receive_buffer();
        }
        if self.shared.worker.overload.is_short_of_memory() {
            self.transport.stream.shrink_receive_buffer();
        }
        if std::mem::take(&mut self.yields_before_reading) || UnroutedRequest::are_too_many() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Limits the socket's receive buffer until the overload ends.
    #[cold]
    fn limit_receive_buffer(&mut self) {
        let SharedConnectionState { worker, permits, .. } = &*self.shared;
        let socket = self.transport.stream.socket();

        if !worker.overload.is_short_of_socket_buffers() {
            permits.has_shed_request.set(false);
            if let Some(buffer) = self.limited_buffer.take() {
                buffer.restore(socket);
            }
            return;
        }

        // A small buffer also delays the requests of other routes on this connection, so it is a last resort.
        let needs_small_buffer = worker.overload.is_short_of_memory() && !permits.has_receive_permit();
        let limit = if needs_small_buffer { ReceiveBuffer::Small } else { ReceiveBuffer::Default };
        match &mut self.limited_buffer {
            Some(buffer) => buffer.set_limit(socket, limit),
            None => self.limited_buffer = Some(LimitedReceiveBuffer::new(socket, limit)),
        }
    }

    /// Counts the connection's error once, and logs the limit that caused it.
    #[cold]
    fn report_fault(&mut self) {
        if std::mem::replace(&mut self.is_error_counted, true) {
            return;
        }

        let SharedConnectionState { worker, client, connection, .. } = &*self.shared;
        let limit = match connection.exceeded_limit() {
            Some(ExceededLimit::Resets) => ClosingLimit::H2Resets,
            Some(ExceededLimit::ControlFrames) => ClosingLimit::H2ControlFrames,
            Some(ExceededLimit::HeaderBlock) => ClosingLimit::HeadBytes,
            None => return worker.metrics.refused(Reason::Http2Protocol),
        };
        worker.report_limit(limit, client.address);
    }

    /// Logs why the connection has ended, with the error of its GOAWAY if that has one.
    #[cold]
    fn log_close(&self, ending: &Ending) {
        let error = self.shared.connection.error();
        let cause = || match ending {
            _ if error.is_some() => Cause::ProtocolError,
            Ending::Dropped { cause, .. } => *cause,
            Ending::Rejected => Cause::ProtocolError,
            Ending::Graceful if self.draining => Cause::Drained,
            Ending::Graceful => Cause::Goaway,
        };
        self.shared.events().closed(error.as_ref().map(|error| error as _), cause);
    }

    /// Ends the streams. Unless the connection is dropped, sends the remaining output and lingers, so that the client
    /// can read it.
    async fn close(&mut self, ending: Ending) {
        let SharedConnectionState { worker, connection, policy, .. } = &*self.shared;
        self.log_close(&ending);
        connection.close();
        if let Ending::Dropped { refusal: Some(reason), .. } = ending {
            worker.metrics.refused(reason);
        }
        if matches!(ending, Ending::Dropped { .. }) {
            return;
        }

        self.timer.set(policy.limits(worker).drain_idle_timeout.max(linger::LINGER));
        let shutdown = with_timeout(&self.timer, poll_fn(|cx| self.transport.poll_shutdown(cx))).await;
        let stream = &mut self.transport.stream;
        match (ending, shutdown) {
            (Ending::Graceful, Some(Ok(()))) => linger::wait_for_close(stream, worker, &self.timer).await,
            // After a connection error the wait has a fixed length, so that the client cannot extend it by sending more.
            (_, Some(Ok(()))) => {
                self.timer.set_for_client(ClientWait::NextRequest, linger::LINGER);
                linger::discard_input(stream, worker, &self.timer).await;
            }
            _ => {}
        }
    }

    /// Spawns a task for each stream that the client has opened.
    fn start_streams(&mut self) {
        while let Some(request) = self.shared.connection.accept() {
            let unrouted = UnroutedRequest::new(request.head.fields().text_len());
            self.yields_before_reading = UnroutedRequest::are_too_many();

            // Boxed, because spawning copies a future several times.
            let serving = Box::pin(stream::serve(Rc::clone(&self.shared), request, unrouted));
            self.shared.worker.tasks.spawn(serving);

            self.awaits_first_request = false;
            self.shared.policy.count_request();
            if self.shared.policy.must_drain() {
                self.drain_by_policy();
            }
        }
    }

    /// Grows the receive windows of the streams and of the connection by the same amount, if they slow an upload down.
    ///
    /// A grown window takes from the worker's budget, and cannot shrink again. So once the grown windows are no longer
    /// used, the connection is drained to get that budget back.
    #[inline(never)]
    fn tune_windows(&mut self, cx: &mut Context<'_>) {
        let SharedConnectionState { worker, policy, uploads, connection, .. } = &*self.shared;
        let limits = policy.limits(worker);
        if !limits.growing_windows.h2 {
            return;
        }

        let budget = &worker.window_budget;
        let initial = limits.h2_window_bytes.0;
        let tuner = self.tuner.get_or_insert_with(|| {
            let window = GrowingWindow::new(budget, initial, Progress::now(uploads.total()));
            Box::new(WindowTuner::new(window, budget.idle_timeout, worker.timer()))
        });

        // The tuner reserves the growth once for each buffer that can fill independently. The connection window bounds
        // all streams together, so they count as one buffer.
        let independent_buffers = 1;
        if let Some(size) = tuner.tune(connection, uploads, independent_buffers) {
            connection.grow_windows(size, limits.h2_connection_window_bytes.0 + (size - initial));
        }

        // No GOAWAY is sent while streams are open, because some clients fail their open streams on any GOAWAY.
        if !connection.has_streams() && tuner.is_idle(cx) {
            self.start_draining(Cause::WindowIdle);
        }
    }

    /// Extends the connection window, so that request bodies that are not being read do not block the other streams.
    /// The extra memory is accounted for, because each such request holds an overload permit for its unread body.
    #[cold]
    fn extend_window(&self, wanted: usize) {
        let SharedConnectionState { worker, policy, connection, .. } = &*self.shared;
        if policy.limits(worker).growing_windows.h2 {
            connection.extend_window(wanted);
        }
    }

    /// Ready when the client has not answered a keepalive PING. Only clients with open streams are checked, unless the
    /// listener configures a keepalive.
    fn poll_keepalive_failed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let SharedConnectionState { policy, connection, .. } = &*self.shared;
        let pings_when_idle = policy.options().is_some_and(|options| options.http2.keepalive.is_some());
        match &mut self.keepalive {
            Some(keepalive) => keepalive.poll(cx, connection, pings_when_idle),
            None => Poll::Pending,
        }
    }

    /// Sends a graceful GOAWAY. Open streams continue.
    fn start_draining(&mut self, cause: Cause) {
        if !self.draining {
            self.shared.events().draining(cause);
        }
        self.draining = true;
        self.shared.connection.shut_down();
    }

    /// Sends a graceful GOAWAY because the proxy, the client's certificate or the listener's policy asks for that.
    #[cold]
    fn drain_by_policy(&mut self) {
        let SharedConnectionState { worker, client, policy, .. } = &*self.shared;

        // The only reason to drain for which `drain_cause` may be `None` is the connection's age.
        self.start_draining(drain_cause(worker, client, policy).unwrap_or(Cause::MaxDuration));
    }

    /// The timeout that applies to the connection's current state.
    fn running_timeout(&self) -> RunningTimeout {
        let connection = &self.shared.connection;
        match connection.head_since() {
            Some(since) => RunningTimeout::Head(since),
            None if connection.has_streams() => RunningTimeout::Streams,
            None if self.draining => RunningTimeout::Draining,
            None if connection.has_preface() => RunningTimeout::Idle,
            None => RunningTimeout::Preface,
        }
    }

    /// Sets the timer to the timeout that the connection's state calls for. Ready when a timeout ends the connection.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<Ending> {
        // Under overload, a connection is not kept alive after its last stream. `current_timeout` is still what the
        // previous poll has set.
        let had_streams_before = self.current_timeout == RunningTimeout::Streams;
        if had_streams_before
            && self.shared.worker.overload.disables_keepalive()
            && !self.shared.connection.has_streams()
        {
            self.start_draining(Cause::Code(Reason::Overloaded));
        }

        let running = self.running_timeout();
        if self.current_timeout != running {
            self.start_timeout(running);
        }
        ready!(self.timer.poll_expired(cx));

        if let Some(ending) = self.on_timeout(running) {
            return Poll::Ready(ending);
        }
        cx.waker().wake_by_ref(); // the next poll sends a GOAWAY, if there is one, and waits for the timer again
        Poll::Pending
    }

    /// Sets the timer for the timeout that applies from now on.
    ///
    /// The timer is never cleared, even if no timeout applies. When the proxy starts to drain, it wakes the tasks whose
    /// timers are set, and this task must be among them.
    #[inline]
    fn start_timeout(&mut self, running: RunningTimeout) {
        self.current_timeout = running;
        self.draining_idle_since = (running == RunningTimeout::Draining).then(Instant::now);

        let SharedConnectionState { worker, policy, connection, .. } = &*self.shared;
        let limits = policy.limits(worker);
        let or_no_timeout = |timeout: Duration| if timeout.is_zero() { NO_TIMEOUT } else { timeout };
        match running {
            // `set_for_client` would make the connection eligible for eviction. An eviction would also end the open
            // streams, so a connection that has streams gets a plain timeout.
            RunningTimeout::Head(_) if connection.has_streams() => {
                self.timer.set(or_no_timeout(limits.head_timeout));
            }
            RunningTimeout::Preface | RunningTimeout::Head(_) => {
                worker.overload.on_memory_without_permit();
                self.timer.set_for_client(ClientWait::Head, or_no_timeout(limits.head_timeout));
            }
            RunningTimeout::Idle => {
                self.timer.set_for_client(ClientWait::NextRequest, or_no_timeout(limits.idle_timeout));
            }
            // A second eviction would cut off a distant client's request that has crossed the GOAWAY.
            RunningTimeout::Draining if self.is_evicted => self.timer.set(self.drain_timeout()),
            RunningTimeout::Draining => {
                self.timer.set_for_client(ClientWait::NextRequest, or_no_timeout(self.drain_timeout()));
            }

            // A distant deadline keeps the timer set, in place of no timeout.
            RunningTimeout::Streams => self.timer.set_distant(),
        }
    }

    /// How long the client has to react to a graceful GOAWAY.
    fn drain_timeout(&self) -> Duration {
        let SharedConnectionState { worker, policy, .. } = &*self.shared;
        if self.is_evicted { EVICTED_DRAIN_TIMEOUT } else { policy.limits(worker).drain_idle_timeout }
    }

    /// Acts on an expired timer, and returns how the connection ends, if it does.
    ///
    /// An idle connection gets a GOAWAY, and is closed if the client ignores the GOAWAY. A connection with an unfinished
    /// request head is ended at once.
    #[cold]
    fn on_timeout(&mut self, expired: RunningTimeout) -> Option<Ending> {
        let SharedConnectionState { worker, client, policy, connection, .. } = &*self.shared;
        match expired {
            RunningTimeout::Preface => {
                let cause =
                    if self.timer.is_evicted() { Cause::Evicted } else { Cause::Code(Reason::ClientTimeout) };
                Some(Ending::Dropped { cause, refusal: Some(Reason::ClientTimeout) })
            }
            // The connection was evicted to free its resources, so we do not wait for the client to read a GOAWAY.
            RunningTimeout::Head(_) if self.timer.is_evicted() => {
                Some(Ending::Dropped { cause: Cause::Evicted, refusal: Some(Reason::ClientTimeout) })
            }
            RunningTimeout::Head(_) => {
                connection.fail(ConnectionError::ExcessiveLoad);
                worker.report_limit(ClosingLimit::HeadTimeout, client.address);
                Some(Ending::Rejected)
            }
            RunningTimeout::Idle => {
                self.is_evicted = self.timer.is_evicted();
                self.start_draining(if self.is_evicted { Cause::Evicted } else { Cause::IdleTimeout });
                None
            }
            RunningTimeout::Draining => {
                // A client that still sends frames may be reading responses that are complete on our side. It gets more
                // time, but no more than the body timeout in all.
                let drain_timeout = self.drain_timeout();
                let body_timeout = policy.limits(worker).body_timeout;
                let may_be_reading = !self.timer.is_evicted()
                    && connection.last_received().elapsed() < drain_timeout
                    && self.draining_idle_since.is_some_and(|since| since.elapsed() < body_timeout);
                if !may_be_reading {
                    return Some(Ending::dropped(Cause::Drained));
                }
                self.timer.set_for_client(ClientWait::NextRequest, drain_timeout);
                None
            }
            RunningTimeout::Streams => {
                self.timer.set_distant();
                None
            }
        }
    }
}
