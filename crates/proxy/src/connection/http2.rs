//! Downstream HTTP/2 with the `h2` crate: one task per connection and one per stream.

mod batch;
mod downstream;
mod guard;
mod request;
mod targets;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::server::{Builder, SendResponse};
use h2::{Reason as Http2Reason, RecvStream};
use http::Request;
use portcullis_http1::Version;
use portcullis_model::BindAddress;

use self::batch::BatchedStream;
use self::downstream::Http2;
use self::guard::{FloodGuard, FrameStats};
use self::targets::EncodeTargets;
pub use self::targets::http2_with_encoded_targets;
use super::http1::NO_TIMEOUT;
use super::resets::ResetCounter;
use super::{Connection, ConnectionPolicy, PREFACE, linger};
use crate::buffers::InBuf;
use crate::exchange::{Client, ConnectionContext, ExchangeOutcome, run};
use crate::http2::{BodyMeter, Keepalive, Pinger, WindowTuner, setting};
use crate::limits::Limits;
use crate::reason::Reason;
use crate::stream::{PrefixedStream, Stream};
use crate::telemetry::Record;
use crate::timer::{Timer, with_timeout};
use crate::tunnel;
use crate::upstream::UpstreamStream;
use crate::window::{GrowingWindow, Progress};
use crate::worker::Worker;

/// The default send buffer of each stream, in bytes.
const SEND_BUFFER: usize = 64 * 1024;

/// What the streams of a connection share.
struct SharedConnectionState {
    worker: Rc<Worker>,
    client: Client,
    address: BindAddress,
    policy: ConnectionPolicy,
    /// A stream had a malformed request, and the listener closes the connection for that.
    has_invalid_request: Cell<bool>,
    streams: Cell<usize>,
    resets: RefCell<ResetCounter>,
    uploads: BodyMeter,
}

/// The state of a connection.
struct Driver {
    h2: h2::server::Connection<EncodeTargets<FloodGuard<PrefixedStream<BatchedStream>>>, Bytes>,
    stats: Rc<FrameStats>,
    shared: Rc<SharedConnectionState>,
    timer: Timer,
    pinger: Pinger,
    keepalive: Option<Keepalive>,
    tuner: Option<Box<WindowTuner>>,
    /// A graceful GOAWAY was sent.
    draining: bool,
    /// A GOAWAY with an error was sent.
    ending: bool,
    /// The connection ended gracefully.
    closed_gracefully: bool,
    /// What the timer was set for.
    timer_state: Option<RunningTimeout>,
    /// When `timer_state` last changed.
    since: Instant,
}

/// Which timeout is running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunningTimeout {
    /// The head timeout, for a header block that started at this time.
    Head(Instant),
    /// The idle timeout of a connection without streams.
    Idle,
    /// The shorter idle timeout after a graceful GOAWAY.
    Draining,
    /// None: streams have their own timeouts.
    Streams,
}

/// Serves a connection until it ends. `prefix` is what has already been read from it.
pub(super) fn serve(connection: Connection, stream: Stream, prefix: Vec<u8>) -> impl Future<Output = ()> {
    let stream = BatchedStream::new(stream, &connection.worker.buffers);
    // Boxed, so that an idle connection does not hold the handshake's state.
    let opening = Box::pin(open(connection, PrefixedStream::new(prefix, stream.clone())));
    async move {
        let Some(mut driver) = opening.await else { return };
        poll_fn(|cx| stream.batch_writes(cx, |cx| driver.poll(cx))).await;
        if driver.closed_gracefully {
            Box::pin(linger::wait_for_close(stream, &driver.shared.worker, &driver.timer)).await;
        }
    }
}

/// Exchanges the prefaces. A failure is counted by its reason.
async fn open(connection: Connection, stream: PrefixedStream<BatchedStream>) -> Option<Box<Driver>> {
    let Connection { worker, client, address, timer, policy } = connection;
    let limits = policy.limits(&worker);
    let guard = FloodGuard::new(stream, PREFACE.len(), limits.h2_control_frames);
    let stats = guard.stats();
    let handshake = builder(limits, &policy).handshake(EncodeTargets::new(guard, limits));
    let opened = with_timeout(&timer, handshake).await.ok_or(Reason::ClientTimeout);
    let opened = opened.and_then(|h2| h2.map_err(|_| Reason::Http2Protocol));
    let mut h2 = opened.inspect_err(|reason| worker.metrics.refused(*reason)).ok()?;
    let interval = jittered(limits.h2_ping, &policy, worker.random());
    let pinger = Pinger::new(h2.ping_pong());
    let keepalive = Keepalive::new(interval, limits.h2_ping_timeout, timer.new_timer());
    let resets = RefCell::new(ResetCounter::new(worker.shared.options.limits.h2_resets));
    let shared = SharedConnectionState {
        worker,
        client,
        address,
        policy,
        has_invalid_request: Cell::new(false),
        streams: Cell::new(0),
        resets,
        uploads: BodyMeter::default(),
    };
    let shared = Rc::new(shared);
    Some(Box::new(Driver {
        h2,
        stats,
        shared,
        timer,
        pinger,
        keepalive,
        tuner: None,
        draining: false,
        ending: false,
        closed_gracefully: false,
        timer_state: None,
        since: Instant::now(),
    }))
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

fn builder(limits: &Limits, policy: &ConnectionPolicy) -> Builder {
    let tolerated_errors = if closes_on_invalid_message(policy) { 0 } else { limits.h2_resets };
    let mut builder = Builder::new();
    builder
        .enable_connect_protocol()
        .max_concurrent_streams(setting(limits.h2_streams))
        // Twice the head limit: heads between the two get a 431 from us and are counted. `h2` responds to larger
        // ones with 431 itself, without reporting a stream or an error, so those are not counted.
        .max_header_list_size(setting(limits.head_bytes.0.saturating_mul(2)))
        .initial_window_size(setting(limits.h2_window_bytes.0))
        .initial_connection_window_size(setting(limits.h2_connection_window_bytes.0))
        .max_local_error_reset_streams(Some(tolerated_errors))
        .max_concurrent_reset_streams(limits.h2_resets)
        // Streams of small messages consist of frames much smaller than their overhead. The default of `h2`, half a
        // window, is less than one such stream can have queued for a slow backend.
        .data_frame_budget(limits.h2_connection_window_bytes.0.saturating_mul(2))
        .max_send_buffer_size(policy.buffer_bytes().unwrap_or(SEND_BUFFER));
    builder
}

impl Driver {
    /// Starts a task for each new stream, and enforces limits and timeouts. Ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let worker = &self.shared.worker;
        if worker.draining()
            || self.shared.client.is_revoked()
            || self.shared.policy.retired_port().is_some()
            || self.shared.policy.poll_expired(cx).is_ready()
        {
            self.start_draining();
        }
        if self.shared.has_invalid_request.get() {
            self.end_with(Reason::Http2Protocol, Http2Reason::PROTOCOL_ERROR);
        }
        loop {
            match self.h2.poll_accept(cx) {
                Poll::Ready(Some(Ok((request, respond)))) => self.start(request, respond),
                Poll::Ready(Some(Err(error))) => {
                    if !error.is_io() {
                        self.shared.worker.metrics.refused(Reason::Http2Protocol);
                    }
                    return Poll::Ready(());
                }
                Poll::Ready(None) => {
                    self.closed_gracefully = !self.ending;
                    return Poll::Ready(());
                }
                Poll::Pending => break,
            }
            self.enforce_limits();
        }
        self.enforce_limits();
        if self.poll_alive(cx).is_ready() {
            return Poll::Ready(());
        }
        if self.shared.uploads.total() > 0 {
            self.tune_windows(cx);
        }
        self.poll_timeout(cx)
    }

    /// Grows the stream and connection windows by the same amount, and drains the connection once they are idle.
    #[inline(never)]
    fn tune_windows(&mut self, cx: &mut Context<'_>) {
        let SharedConnectionState { worker, policy, uploads, streams, .. } = &*self.shared;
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
        tuner.tune(cx, &mut self.pinger, uploads, 1, |size| {
            let is_queued = self.h2.set_initial_window_size(setting(size)).is_ok();
            if is_queued {
                self.h2
                    .set_target_window_size(setting(limits.h2_connection_window_bytes.0 + (size - initial)));
            }
            is_queued
        });
        // Not with open streams: some clients fail those on any GOAWAY.
        if !self.draining && streams.get() == 0 && tuner.is_idle(cx) {
            self.start_draining();
            cx.waker().wake_by_ref();
        }
    }

    /// Ready when the client fails the keepalive. Unless the listener configures that, only clients with open
    /// streams are checked.
    fn poll_alive(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let (streams, stats) = (&self.shared.streams, &self.stats);
        let checks_idle =
            || self.shared.policy.options().is_some_and(|options| options.http2.keepalive.is_some());
        let silent_for = || (streams.get() > 0 || checks_idle()).then(|| stats.last_read().elapsed());
        self.keepalive
            .as_mut()
            .map_or(Poll::Pending, |keepalive| keepalive.poll(cx, &mut self.pinger, silent_for))
    }

    /// Ends a connection that floods control frames or resets.
    fn enforce_limits(&mut self) {
        if self.stats.flooded() {
            self.end(Reason::Http2Protocol);
        } else if self.shared.resets.borrow().exceeded() {
            self.end(Reason::StreamResets);
        }
    }

    /// Sends a GOAWAY with an error, once, and counts the reason.
    fn end(&mut self, reason: Reason) {
        self.end_with(reason, Http2Reason::ENHANCE_YOUR_CALM);
    }

    fn end_with(&mut self, reason: Reason, code: Http2Reason) {
        if !std::mem::replace(&mut self.ending, true) {
            self.shared.worker.metrics.refused(reason);
            self.h2.abrupt_shutdown(code);
        }
    }

    /// Sends a graceful GOAWAY. Open streams continue.
    fn start_draining(&mut self) {
        if !std::mem::replace(&mut self.draining, true) {
            self.h2.graceful_shutdown();
        }
    }

    fn start(&mut self, request: Request<RecvStream>, respond: SendResponse<Bytes>) {
        self.shared.streams.set(self.shared.streams.get() + 1);
        let open = OpenStream(Rc::clone(&self.shared));
        self.shared.worker.tasks.spawn(async move { stream(&open.0, request, respond).await });
        self.shared.policy.count_request();
        if self.shared.policy.must_drain() {
            self.start_draining();
        }
    }

    fn waiting(&self) -> RunningTimeout {
        match self.stats.head_since() {
            Some(since) => RunningTimeout::Head(since),
            None if self.shared.streams.get() > 0 => RunningTimeout::Streams,
            None if self.draining => RunningTimeout::Draining,
            None => RunningTimeout::Idle,
        }
    }

    /// An idle connection gets a GOAWAY, and is closed if the client ignores it. One with an unfinished head is
    /// ended.
    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let waiting = self.waiting();
        let limits = self.shared.policy.limits(&self.shared.worker);
        if self.timer_state.replace(waiting) != Some(waiting) {
            self.since = Instant::now();
            let timeout = match waiting {
                RunningTimeout::Head(_) => limits.head_timeout,
                RunningTimeout::Idle => limits.idle_timeout,
                RunningTimeout::Draining => limits.drain_idle_timeout,
                RunningTimeout::Streams => Duration::ZERO,
            };
            // Never cleared: draining wakes connections through the timer wheel.
            self.timer.set(if timeout.is_zero() { NO_TIMEOUT } else { timeout });
        }
        std::task::ready!(self.timer.poll_expired(cx));
        match waiting {
            RunningTimeout::Head(_) if !self.ending => self.end(Reason::ClientTimeout),
            RunningTimeout::Idle => self.start_draining(),
            // The client may still be reading responses that are complete on our side.
            RunningTimeout::Draining
                if self.stats.last_read().elapsed() < limits.drain_idle_timeout
                    && self.since.elapsed() < limits.body_timeout =>
            {
                self.timer.set(limits.drain_idle_timeout);
            }
            // The client does not even react to the GOAWAY.
            RunningTimeout::Head(_) | RunningTimeout::Draining => return Poll::Ready(()),
            RunningTimeout::Streams => self.timer.set(NO_TIMEOUT),
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

/// A stream, counted while it is open.
struct OpenStream(Rc<SharedConnectionState>);

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.streams.set(self.0.streams.get().saturating_sub(1));
    }
}

/// Serves one stream.
async fn stream(shared: &SharedConnectionState, request: Request<RecvStream>, respond: SendResponse<Bytes>) {
    let worker = &shared.worker;
    let timer = worker.timer();
    let mut scratch = worker.scratches.take();
    let mut record = Record::new(shared.client.address, Version::Http2);
    let (parts, body) = request.into_parts();
    let limits = shared.policy.limits(worker);
    let read = request::read(&mut scratch.request, &parts, &body, limits, || worker.nonce());
    let mut http2 = Http2::new(respond, body, &scratch.request, &shared.uploads);
    if let Err(rejection) = read {
        (record.status, record.reason) = (rejection.status, rejection.reason);
        record.prepare_unparsed_log(worker, &shared.address);
        if rejection.reason == Reason::BadRequest && closes_on_invalid_message(&shared.policy) {
            shared.has_invalid_request.set(true); // the response wakes the connection
        }
        http2.reject(rejection.status);
        record.count(&worker.metrics);
    } else {
        let config = worker.config();
        let served = shared.policy.retired_port().or_else(|| config.port(&shared.address));
        let ctx = ConnectionContext { worker, timer: &timer, client: &shared.client, served };
        let ended = run(&ctx, &mut scratch, &mut http2, &mut record).await;
        match ended {
            Ok(ended) => {
                worker.scratches.give_back(scratch);
                if let ExchangeOutcome::Switched(endpoint, received) = ended {
                    drop(config);
                    Box::pin(run_tunnel(worker, http2, endpoint, received, &mut record)).await;
                    return record.log(worker);
                }
            }
            Err(error) => {
                if error.is_client_fault() && !http2.ended() {
                    shared.resets.borrow_mut().count();
                }
                http2.abort(error.code);
            }
        }
        if record.status >= 400 && http2.ended() && http2.is_uploading() {
            drop(config);
            record.log(worker);
            return Box::pin(linger::discard_upload(http2.into_body(), &timer)).await;
        }
    }
    record.log(worker);
}

/// Serves a tunnel to its end.
async fn run_tunnel(
    worker: &Worker,
    http2: Http2<'_>,
    mut endpoint: UpstreamStream,
    received: tunnel::TunnelStart,
    record: &mut Record,
) {
    let Some(mut stream) = http2.into_tunnel() else { return };
    let moved = tunnel::upgraded(
        &worker.splicer,
        &worker.metrics,
        &mut stream,
        InBuf::new(&worker.buffers),
        &mut endpoint,
        received,
    );
    (record.received, record.sent) = moved.await;
}
