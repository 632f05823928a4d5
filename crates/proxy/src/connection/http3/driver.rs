//! The main loop of an established HTTP/3 connection: it accepts streams, applies timeouts and shuts down gracefully.
//!
//! Shutdown, or *draining*, takes two GOAWAY frames (RFC 9114 §5.2). The first tells the client to start no more
//! requests. The second, a few round trips later, tells it which requests were accepted. The connection ends when the
//! accepted requests have finished.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::rc::{self, Rc};
use std::task::Poll;
use std::time::Duration;

use quinn::{RecvStream, SendStream};

use super::SharedConnectionState;
use super::control::{Control, MAX_REQUEST_STREAM_ID};
use super::frame::Code;
use super::{stream, unidirectional};
use crate::connection::drain_cause;
use crate::connection::http1::NO_TIMEOUT;
use crate::events::Cause;
use crate::shared::ClosingLimit;
use crate::timer::{ClientWait, Timer};
use crate::view::ConfigSnapshot;
use crate::window::GrowingWindow;
use crate::worker::Worker;

/// The round trips between the first and the final GOAWAY, for requests that are already in flight.
const GOAWAY_ROUND_TRIPS: u32 = 3;
/// The least time between the two GOAWAY frames.
const MIN_GOAWAY_DELAY: Duration = Duration::from_millis(100);

/// The phases of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    /// The first GOAWAY was sent. Requests may still be in flight.
    Draining,
    /// The final GOAWAY was sent, with the first stream ID that was not accepted.
    Closing,
}

/// The state of a connection.
pub(super) struct Driver {
    shared: Rc<SharedConnectionState>,
    control: Control,
    timer: Timer,
    /// The configuration that was last checked. Weak, so that it is not kept alive.
    checked_config: rc::Weak<ConfigSnapshot>,
    phase: Phase,
    /// The connection was accepted during a drain and has had no request. A GOAWAY now would only make the client
    /// connect again.
    awaits_first_request: bool,
    /// The first stream ID that has not been accepted.
    next_stream_id: u64,
    /// What the timer was set for. `None` if it must be set again.
    timer_set_for: Option<TimerState>,
    /// A send window grows with memory from the worker's budget, and shrinks back when no stream is open. This holds that
    /// memory after the shrinking, for as long as quinn may still have that much unacknowledged data.
    former_window: Option<Box<GrowingWindow>>,
    /// The code that the connection is closed with: `NoError`, or `ExcessiveLoad` if the client has reset too many streams.
    pub(super) close_code: Code,
}

/// What decides which timeout runs.
#[derive(Clone, Copy, PartialEq, Eq)]
struct TimerState {
    phase: Phase,
    /// No request stream is open.
    is_idle: bool,
}

/// What wakes a connection.
enum Event {
    Opened(SendStream, RecvStream),
    OpenedUnidirectional(RecvStream),
    /// The timer expired, or the proxy started draining.
    Timeout,
    /// Something may have changed that the loop checks anyway.
    Recheck,
    /// The client violated HTTP/3.
    ReceiveError(Code),
    Ended,
}

impl Driver {
    pub(super) fn new(shared: Rc<SharedConnectionState>, control: Control, timer: Timer) -> Driver {
        Driver {
            awaits_first_request: shared.worker.draining() && shared.worker.is_accepting(),
            shared,
            control,
            timer,
            checked_config: rc::Weak::new(),
            phase: Phase::Open,
            next_stream_id: 0,
            timer_set_for: None,
            former_window: None,
            close_code: Code::NoError,
        }
    }

    /// Accepts streams and applies timeouts, until the connection has ended or has drained.
    pub(super) async fn serve(&mut self) {
        loop {
            // Registered before the checks, so that a configuration that arrives after them still wakes the loop.
            let shared = Rc::clone(&self.shared);
            let mut config_changed = pin!(shared.worker.refreshed.notified());
            config_changed.as_mut().enable();
            if self.phase == Phase::Open && self.should_drain() {
                self.start_draining(self.drain_cause());
            }
            self.enforce_reset_limit();
            self.return_window_growth();
            self.set_timer();

            // Whether the start of the proxy's drain must wake this loop. It need not if the connection is shutting down
            // already, or is waiting for its first request.
            let wakes_on_drain = self.phase == Phase::Open && !self.awaits_first_request;
            let event = tokio::select! {
                biased;
                // A failed write on the control stream ends the connection in the same way as a failed read.
                sent = self.control.send() => sent.map_or_else(Event::ReceiveError, |()| Event::Recheck),
                () = timeout_or_drain(&self.timer, &shared.worker, wakes_on_drain) => Event::Timeout,
                () = poll_fn(|cx| shared.policy.poll_expired(cx)), if self.phase == Phase::Open => Event::Recheck,
                () = config_changed => Event::Recheck,
                () = shared.stream_ended.notified() => Event::Recheck,
                stream = shared.quic.accept_uni() => stream.map_or(Event::Ended, Event::OpenedUnidirectional),
                streams = shared.quic.accept_bi() => {
                    streams.map_or(Event::Ended, |(send, receive)| Event::Opened(send, receive))
                }
            };

            match event {
                Event::Opened(send, receive) => self.start_stream(send, receive),
                Event::OpenedUnidirectional(stream) => {
                    tokio::task::spawn_local(unidirectional::receive(Rc::clone(&shared), stream));
                }
                Event::Timeout => {
                    if self.on_timeout().is_break() {
                        return;
                    }
                }
                Event::Recheck => {}
                Event::ReceiveError(code) => return shared.fail(code),
                Event::Ended => return,
            }

            if self.phase == Phase::Closing && self.shared.streams.get() == 0 && self.control.is_sent() {
                return;
            }
        }
    }

    /// Whether to shut down: the proxy is draining, the client's certificate is no longer accepted, the connection has
    /// reached its maximum duration or requests, or the TLS settings of its server name changed.
    fn should_drain(&mut self) -> bool {
        let SharedConnectionState { worker, address, client, policy, .. } = &*self.shared;
        let follows_proxy_drain = worker.draining() && !self.awaits_first_request;
        if follows_proxy_drain || client.borrow().is_revoked() || policy.must_drain() {
            return true;
        }

        // Comparing the TLS settings is needed only once for each new configuration.
        let config = worker.config();
        if std::ptr::eq(Rc::as_ptr(&config), self.checked_config.as_ptr()) {
            return false;
        }
        self.checked_config = Rc::downgrade(&config);

        let client = client.borrow();

        // The connection also drains if its port is gone, or its listener's TLS settings have changed.
        let Some(port) = config.port(address) else { return true };
        let Some(listener) = &client.tls_listener else { return true };
        let host_settings = port.tls.host_settings(&listener.id, client.server_name.as_deref());
        !port.tls.is_unchanged(listener) || host_settings != self.shared.host_settings
    }

    /// Why `should_drain` has returned true. If no cause that all HTTP versions share applies, it was the TLS settings or
    /// the port.
    #[cold]
    fn drain_cause(&self) -> Cause {
        let SharedConnectionState { worker, client, policy, .. } = &*self.shared;
        drain_cause(worker, &client.borrow(), policy).unwrap_or(Cause::ConfigurationChanged)
    }

    /// Sends the first GOAWAY. Open streams continue.
    fn start_draining(&mut self, cause: Cause) {
        self.shared.log_draining(cause);
        self.phase = Phase::Draining;
        self.control.goaway(MAX_REQUEST_STREAM_ID);
    }

    /// Sends the final GOAWAY. Later streams are rejected, so that the client can retry them elsewhere.
    fn send_final_goaway(&mut self) {
        self.phase = Phase::Closing;
        self.control.goaway(self.next_stream_id);
    }

    /// Stops accepting requests once the client has reset too many streams. The open requests finish.
    fn enforce_reset_limit(&mut self) {
        let SharedConnectionState { resets, quic, worker, .. } = &*self.shared;
        let is_limit_enforced = self.close_code != Code::NoError;
        if !is_limit_enforced && resets.borrow().is_exceeded() && quic.close_reason().is_none() {
            worker.report_limit(ClosingLimit::H3Resets, quic.remote_address());
            self.close_code = Code::ExcessiveLoad;
            self.send_final_goaway();
        }
    }

    /// Shrinks a grown send window when the last stream ends, and later returns its growth to the worker's budget.
    ///
    /// The growth cannot be returned at once, because quinn may still hold that much unacknowledged data, and does not
    /// report how much. So we queue a ping on the control stream. quinn accepts that write only when less than the initial
    /// window is unacknowledged. Once the ping is sent, dropping `former_window` returns the growth.
    fn return_window_growth(&mut self) {
        if self.control.is_sent() {
            self.former_window = None;
        }

        let SharedConnectionState { streams, send_window, quic, worker, .. } = &*self.shared;
        if streams.get() == 0
            && let Some(window) = send_window.reset(quic, worker)
        {
            self.former_window = Some(window);
            self.control.ping();
        }
    }

    /// Starts the task of a request stream, or rejects the stream if it follows the final GOAWAY.
    fn start_stream(&mut self, mut send: SendStream, mut receive: RecvStream) {
        if self.phase == Phase::Closing {
            // These only fail if the client has reset the stream, which has the same effect.
            let _ = receive.stop(Code::RequestRejected.into());
            let _ = send.reset(Code::RequestRejected.into());
            // A client could open such streams without end, so they count towards its flood limit.
            let is_within_limit = self.shared.flood.count();
            if !is_within_limit {
                self.shared.fail(Code::ExcessiveLoad);
            }
            return;
        }

        // Client-initiated bidirectional stream IDs are 4 apart (RFC 9000 §2.1).
        self.next_stream_id = u64::from(send.id()).saturating_add(4);
        self.awaits_first_request = false;
        self.shared.policy.count_request();
        stream::start(&self.shared, send, receive);
    }

    /// Sets the timer for the connection's state, unless it already runs for that state.
    fn set_timer(&mut self) {
        let is_idle = self.shared.streams.get() == 0;
        let state = Some(TimerState { phase: self.phase, is_idle });
        if self.timer_set_for == state {
            return;
        }
        self.timer_set_for = state;

        let limits = self.shared.limits();
        let timeout = match self.phase {
            // An extended receive window takes from the worker's budget until the connection closes. So the idle
            // timeout for windows applies too, if it is shorter. A timeout of zero is disabled.
            Phase::Open if is_idle && self.shared.receive_window.is_extended() => {
                let timeouts = [limits.idle_timeout, limits.window_idle_timeout];
                timeouts.into_iter().filter(|timeout| !timeout.is_zero()).min().unwrap_or_default()
            }
            Phase::Open if is_idle => limits.idle_timeout,
            // While requests are open, the timer only says when to ping the client next.
            Phase::Open => limits.h3_ping,
            Phase::Draining => (self.shared.quic.rtt() * GOAWAY_ROUND_TRIPS).max(MIN_GOAWAY_DELAY),
            Phase::Closing if is_idle => limits.drain_idle_timeout,
            Phase::Closing => limits.h3_ping,
        };

        // A disabled timeout still sets the timer. When the proxy starts to drain, it wakes the tasks whose timers are
        // set, and this task must be among them.
        let timeout = if timeout.is_zero() { NO_TIMEOUT } else { timeout };
        if is_idle && self.phase == Phase::Open {
            // Unlike `set`, this lets overload protection evict the connection, by expiring its timer early.
            self.timer.set_for_client(ClientWait::NextRequest, timeout);
        } else {
            self.timer.set(timeout);
        }
    }

    /// Runs when the timer expires, and also when the worker starts to drain. Advances the shutdown, or pings a client that
    /// has open requests. Breaks if the connection ends.
    fn on_timeout(&mut self) -> ControlFlow<()> {
        match self.phase {
            Phase::Draining => self.send_final_goaway(),
            Phase::Open | Phase::Closing if self.shared.streams.get() > 0 => {
                self.control.ping();
                self.timer_set_for = None;
            }
            Phase::Open if self.timer.is_evicted() => self.start_draining(Cause::Evicted),
            Phase::Open if self.shared.worker.draining() => self.start_draining(Cause::Drain),
            Phase::Open => self.start_draining(Cause::IdleTimeout),
            Phase::Closing => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }
}

/// Resolves when the timer expires. With `wakes_on_drain`, it also resolves when the proxy is draining. No waker is
/// registered for that: the start of a drain wakes every task whose timer is set.
async fn timeout_or_drain(timer: &Timer, worker: &Worker, wakes_on_drain: bool) {
    poll_fn(|cx| if wakes_on_drain && worker.draining() { Poll::Ready(()) } else { timer.poll_expired(cx) })
        .await;
}
