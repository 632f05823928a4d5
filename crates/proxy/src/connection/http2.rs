//! Downstream HTTP/2: one task per connection and one per stream.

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
use super::{Connection, ConnectionPolicy, linger};
use crate::exchange::Client;
use crate::http2::{BodyMeter, Keepalive, SEND_BUFFER, Transport, WindowTuner};
use crate::overload::{SharedConnection, UnroutedRequest, costs};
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
    uploads: BodyMeter,
    permits: Rc<SharedConnection>,
}

/// The state of a connection.
struct Driver {
    transport: Transport<Stream>,
    shared: Rc<SharedConnectionState>,
    timer: Timer,
    keepalive: Option<Keepalive>,
    tuner: Option<Box<WindowTuner>>,
    /// This connection's last read reached the worker's limit of unrouted requests, so all others read before it does again.
    skips_turn: bool,
    /// It was evicted while it was idle.
    is_evicted: bool,
    /// The client's fault has been counted.
    is_reported: bool,
    /// A graceful GOAWAY was sent.
    draining: bool,
    /// It was accepted during a drain and has had no request. A GOAWAY now would only make the client connect again.
    awaits_first_request: bool,
    /// What the timer was set for.
    timer_state: RunningTimeout,
    /// When draining last left the connection without streams.
    drained_since: Option<Instant>,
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
    /// None: streams have their own timeouts.
    Streams,
}

/// How a connection has ended.
enum Ending {
    /// With a graceful GOAWAY, after its last stream.
    Graceful,
    /// With a GOAWAY that has an error.
    Rejected,
    /// Nothing more is sent. It is counted if there is a reason.
    Dropped(Option<Reason>),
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
        // Boxed, so that an idle connection has no room for it.
        Box::pin(driver.close(ending)).await;
    }
}

/// The keepalive interval of one connection, lengthened at random by up to the listener's jitter.
fn jittered(interval: Duration, policy: &ConnectionPolicy, random: u64) -> Duration {
    let percent = policy.options().and_then(|options| options.http2.keepalive?.jitter_percent).unwrap_or(0);
    let share = f64::from(percent.min(100)) / 100.0 * (random as f64 / u64::MAX as f64);
    interval.saturating_add(Duration::try_from_secs_f64(interval.as_secs_f64() * share).unwrap_or_default())
}

fn closes_on_invalid_message(policy: &ConnectionPolicy) -> bool {
    policy.options().is_some_and(|options| options.http2.close_on_invalid_message == Some(true))
}

fn config(worker: &Worker, policy: &ConnectionPolicy) -> Config {
    let limits = policy.limits(worker);
    Config {
        max_streams: limits.h2_streams,
        stream_window: limits.h2_window_bytes.0,
        connection_window: limits.h2_connection_window_bytes.0,
        // A header list counts 32 more bytes for each field. The head limit itself is checked afterwards.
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
        let permits = SharedConnection::new(costs::http2_connection(matches!(stream, Stream::Tls(_))));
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
            skips_turn: false,
            is_evicted: false,
            is_reported: false,
            draining: false,
            timer_state: RunningTimeout::Preface,
            drained_since: None,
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
            let _ = self.transport.poll_send(cx); // it may have closed only its own side
            let reason = (!self.shared.connection.has_preface()).then_some(Reason::Http2Protocol);
            return Poll::Ready(Ending::Dropped(reason));
        }
        let SharedConnectionState { worker, client, policy, .. } = &*self.shared;
        if (worker.draining() && !self.awaits_first_request)
            || client.is_revoked()
            || policy.retired_port().is_some()
            || policy.poll_expired(cx).is_ready()
        {
            self.start_draining();
        }
        if self.poll_alive(cx).is_ready() {
            return Poll::Ready(Ending::Dropped(None));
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
        Poll::Ready(match self.transport.poll_send(cx).map_err(drop) {
            _ if has_failed => Ending::Rejected,
            Poll::Ready(Err(())) => Ending::Dropped(None),
            Poll::Ready(Ok(())) if self.shared.connection.is_finished() => Ending::Graceful,
            _ => return Poll::Pending,
        })
    }

    /// Ready when the connection may read.
    fn poll_turn(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.shared.worker.overload.is_short_of_memory() {
            self.transport.stream.shrink_receive_buffer();
        }
        if std::mem::take(&mut self.skips_turn) || UnroutedRequest::are_too_many() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Counts the connection's error once, and logs the limit that caused it.
    #[cold]
    fn report_fault(&mut self) {
        if std::mem::replace(&mut self.is_reported, true) {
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

    async fn close(&mut self, ending: Ending) {
        let SharedConnectionState { worker, connection, policy, .. } = &*self.shared;
        connection.close();
        if let Ending::Dropped(Some(reason)) = ending {
            worker.metrics.refused(reason);
        }
        if matches!(ending, Ending::Dropped(_)) {
            return;
        }
        self.timer.set(policy.limits(worker).drain_idle_timeout.max(linger::LINGER));
        let is_shut = with_timeout(&self.timer, poll_fn(|cx| self.transport.poll_shutdown(cx))).await;
        let stream = &mut self.transport.stream;
        match (ending, is_shut) {
            (Ending::Graceful, Some(Ok(()))) => linger::wait_for_close(stream, worker, &self.timer).await,
            // A client that is at fault cannot extend the wait by sending more.
            (_, Some(Ok(()))) => {
                self.timer.set_for_client(ClientWait::NextRequest, linger::LINGER);
                linger::discard_input(stream, worker, &self.timer).await;
            }
            _ => {}
        }
    }

    fn start_streams(&mut self) {
        while let Some(request) = self.shared.connection.accept() {
            let unrouted = UnroutedRequest::new(request.head.fields().text_len());
            self.skips_turn = UnroutedRequest::are_too_many();
            // Boxed, because spawning copies a future several times.
            self.shared.worker.tasks.spawn(Box::pin(stream::serve(
                Rc::clone(&self.shared),
                request,
                unrouted,
            )));
            self.awaits_first_request = false;
            self.shared.policy.count_request();
            if self.shared.policy.must_drain() {
                self.start_draining();
            }
        }
    }

    /// Grows the stream and connection windows by the same amount, and drains the connection once they are idle.
    #[inline(never)]
    fn tune_windows(&mut self, cx: &mut Context<'_>) {
        let SharedConnectionState { worker, policy, uploads, connection, .. } = &*self.shared;
        let limits = policy.limits(worker);
        if !limits.growing_windows.h2 {
            return;
        }
        let (budget, initial) = (&worker.window_budget, limits.h2_window_bytes.0);
        let tuner = self.tuner.get_or_insert_with(|| {
            let window = GrowingWindow::new(budget, initial, Progress::now(uploads.total()));
            Box::new(WindowTuner::new(window, budget.idle_timeout, worker.timer()))
        });
        // The connection window bounds all streams together, so they count as one buffer.
        if let Some(size) = tuner.tune(connection, uploads, 1) {
            connection.grow_windows(size, limits.h2_connection_window_bytes.0 + (size - initial));
        }
        // Not with open streams: some clients fail those on any GOAWAY.
        if !connection.has_streams() && tuner.is_idle(cx) {
            self.start_draining();
        }
    }

    /// Keeps room in the connection window beside the bodies that are not read. Their routes hold the permits for those.
    #[cold]
    fn extend_window(&self, wanted: usize) {
        let SharedConnectionState { worker, policy, connection, .. } = &*self.shared;
        if policy.limits(worker).growing_windows.h2 {
            connection.extend_window(wanted);
        }
    }

    /// Ready when the client fails the keepalive. Unless the listener configures that, only clients with open
    /// streams are checked.
    fn poll_alive(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let SharedConnectionState { policy, connection, .. } = &*self.shared;
        let checks_idle = policy.options().is_some_and(|options| options.http2.keepalive.is_some());
        self.keepalive.as_mut().map_or(Poll::Pending, |keepalive| keepalive.poll(cx, connection, checks_idle))
    }

    /// Sends a graceful GOAWAY. Open streams continue.
    fn start_draining(&mut self) {
        self.draining = true;
        self.shared.connection.shut_down();
    }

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

    /// An idle connection gets a GOAWAY, and is closed if the client ignores it. One with an unfinished head is
    /// ended.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<Ending> {
        let has_had_streams = self.timer_state == RunningTimeout::Streams;
        if has_had_streams
            && self.shared.worker.overload.disables_keepalive()
            && !self.shared.connection.has_streams()
        {
            self.start_draining();
        }
        let running = self.running_timeout();
        let SharedConnectionState { worker, policy, connection, .. } = &*self.shared;
        let limits = policy.limits(worker);
        let drain_timeout = if self.is_evicted { EVICTED_DRAIN_TIMEOUT } else { limits.drain_idle_timeout };
        if std::mem::replace(&mut self.timer_state, running) != running {
            self.drained_since = (running == RunningTimeout::Draining).then(Instant::now);
            let or_no_timeout = |timeout: Duration| if timeout.is_zero() { NO_TIMEOUT } else { timeout };
            let start = |wait, timeout| self.timer.set_for_client(wait, or_no_timeout(timeout));
            // Never cleared: draining wakes connections through the timer wheel.
            match running {
                // Evicting it would end the requests of other routes.
                RunningTimeout::Head(_) if connection.has_streams() => {
                    self.timer.set(or_no_timeout(limits.head_timeout));
                }
                RunningTimeout::Preface | RunningTimeout::Head(_) => {
                    worker.overload.on_memory_without_permit();
                    start(ClientWait::Head, limits.head_timeout);
                }
                RunningTimeout::Idle => start(ClientWait::NextRequest, limits.idle_timeout),
                RunningTimeout::Draining => start(ClientWait::NextRequest, drain_timeout),
                RunningTimeout::Streams => self.timer.set_distant(),
            }
        }
        ready!(self.timer.poll_expired(cx));
        match running {
            RunningTimeout::Preface => return Poll::Ready(Ending::Dropped(Some(Reason::ClientTimeout))),
            // Its room is needed now, so it does not wait for the client to read a GOAWAY.
            RunningTimeout::Head(_) if self.timer.is_evicted() => {
                return Poll::Ready(Ending::Dropped(Some(Reason::ClientTimeout)));
            }
            RunningTimeout::Head(_) => {
                connection.fail(ConnectionError::ExcessiveLoad);
                worker.report_limit(ClosingLimit::HeadTimeout, self.shared.client.address);
                return Poll::Ready(Ending::Rejected);
            }
            RunningTimeout::Idle => {
                self.is_evicted = self.timer.is_evicted();
                self.start_draining();
            }
            // The client may still be reading responses that are complete on our side.
            RunningTimeout::Draining
                if !self.timer.is_evicted()
                    && connection.last_received().elapsed() < drain_timeout
                    && self.drained_since.is_some_and(|since| since.elapsed() < limits.body_timeout) =>
            {
                self.timer.set_for_client(ClientWait::NextRequest, drain_timeout);
            }
            // The client does not even react to the GOAWAY.
            RunningTimeout::Draining => return Poll::Ready(Ending::Dropped(None)),
            RunningTimeout::Streams => self.timer.set_distant(),
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
