//! Waiting for the next request of an HTTP/1 client, and reading its head.
//!
//! To save memory, a connection that only waits becomes *idle*: `next` returns `Next::Idle`, and the caller drops all
//! state except a small `HeadWait`. A connection that has just served a request may first stay *active* for a second,
//! which means that it keeps that state, because another request is likely to follow.
//!
//! Under overload, a waiting connection can be *evicted* to make room for others. An eviction expires the connection's
//! timer early, and `is_evicted` on the timer tells it from an ordinary timeout.

use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use portcullis_http1::RequestParser;
use portcullis_http2::PREFACE;

use super::downstream::Http1;
use super::{NO_TIMEOUT, parser};
use crate::connection::rejection::Rejection;
use crate::connection::{Connection, drain_cause};
use crate::events::Cause;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::timer::ClientWait;

/// How long an active connection waits for its next request before it becomes idle.
const ACTIVE_PERIOD: Duration = Duration::from_secs(1);

/// What arrived next on a connection.
pub(super) enum Next {
    /// A request. Its head is in the `Scratch`, the pooled working memory of one request.
    Request(Box<Scratch>),
    /// The HTTP/2 preface, and whatever was read with it.
    Http2(Vec<u8>),
    /// An invalid request, or one that arrived too slowly.
    Rejected(Rejection),
    /// Only part of a head has arrived, and the connection must close to make room for others.
    Evicted,
    /// Nothing yet. The task will be woken when the wait must be continued.
    Idle,
    /// The connection ends without a response: the client has closed it, or a wait has ended with no request begun.
    End(Cause),
}

/// The part of a wait for a request that an idle connection keeps. Its deadline is in the connection's timer.
#[derive(Default)]
pub(super) struct HeadWait {
    /// Part of the head has arrived, so the head timeout is running.
    head_started: bool,
    /// Everything received so far is a prefix of the HTTP/2 preface, and the connection may switch to HTTP/2.
    may_be_http2: bool,
    /// The timer has been shortened to the idle timeout of a drain.
    noticed_drain: bool,
    /// The timer is set to [`ACTIVE_PERIOD`], the first part of the idle timeout.
    is_active: bool,
}

impl HeadWait {
    /// Starts the wait for a connection's first request.
    pub(super) fn first(connection: &Connection, may_be_http2: bool) -> HeadWait {
        // By default, the head timeout of the first request runs from the accept. If the listener configures timeouts of
        // its own, we follow Envoy instead: the idle timeout applies until the first byte of a request arrives.
        let head_started = !has_own_timeouts(connection);
        if !head_started {
            connection.timer.set_for_client(ClientWait::NextRequest, idle_timeout(connection));
        }
        HeadWait { head_started, may_be_http2, ..HeadWait::default() }
    }

    /// Starts the wait for a further request.
    pub(super) fn after_request(connection: &Connection, may_stay_active: bool) -> HeadWait {
        let timeout = idle_timeout(connection);
        let is_active = may_stay_active && timeout > ACTIVE_PERIOD;
        let first_timeout = if is_active { ACTIVE_PERIOD } else { timeout };
        connection.timer.set_for_client(ClientWait::NextRequest, first_timeout);
        HeadWait { is_active, ..HeadWait::default() }
    }
}

/// The state of reading a head.
struct HeadReader<'a> {
    connection: &'a Connection,
    parser: RequestParser,
    wait: &'a mut HeadWait,
    /// Taken from the worker's pool only when data arrives, so that a waiting connection holds no `Scratch`.
    scratch: Option<Box<Scratch>>,
}

/// Waits for the next request, unless the connection is or becomes idle.
pub(super) async fn next(connection: &Connection, http1: &mut Http1, wait: &mut HeadWait) -> Next {
    let mut reader = HeadReader { connection, parser: parser(connection), wait, scratch: None };
    let next = poll_fn(|cx| reader.poll(cx, http1)).await;
    if !matches!(next, Next::Idle) {
        connection.timer.clear();
    }
    next
}

fn idle_timeout(connection: &Connection) -> Duration {
    let timeout = connection.limits().idle_timeout;
    if timeout.is_zero() { NO_TIMEOUT } else { timeout }
}

/// Whether the listener configures a head timeout or an idle timeout of its own.
fn has_own_timeouts(connection: &Connection) -> bool {
    let timeouts = connection.policy.options().map(|options| &options.timeouts);
    timeouts.is_some_and(|timeouts| timeouts.request_head.is_some() || timeouts.http_idle.is_some())
}

impl HeadReader<'_> {
    /// Reads until a head is complete or invalid, or until no more data is available.
    fn poll(&mut self, cx: &mut Context<'_>, http1: &mut Http1) -> Poll<Next> {
        let limits = self.connection.limits();
        loop {
            if let Some(next) = self.parse(http1) {
                return Poll::Ready(next);
            }

            if !http1.input.is_empty() && !self.wait.head_started {
                self.wait.head_started = true;
                self.wait.is_active = false;
                self.connection.timer.set_for_client(ClientWait::Head, limits.head_timeout);
            }

            match http1.poll_fill(cx, limits.head_bytes.0) {
                Poll::Ready(Ok(read)) if read > 0 => {}
                // A truncated head. The client may have only half-closed, so it gets a response.
                Poll::Ready(Ok(_)) if !http1.input.is_empty() => {
                    return Poll::Ready(Next::Rejected(Rejection::MALFORMED));
                }
                Poll::Ready(_) => return Poll::Ready(Next::End(Cause::Code(Reason::ClientClosed))),
                Poll::Pending => return self.poll_timeout(cx, http1),
            }
        }
    }

    /// Parses the buffered input. `None` if more is needed.
    fn parse(&mut self, http1: &mut Http1) -> Option<Next> {
        let input = http1.input.filled();
        if input.is_empty() {
            return None;
        }

        if self.wait.may_be_http2 && input.starts_with(PREFACE) {
            return Some(Next::Http2(http1.input.take()));
        }

        // As long as the input could still become the preface, it must not be parsed as HTTP/1.
        self.wait.may_be_http2 = self.wait.may_be_http2 && PREFACE.starts_with(input);
        if self.wait.may_be_http2 {
            return None;
        }

        let mut scratch = self.scratch.take().unwrap_or_else(|| self.connection.worker.scratches.take());
        match self.parser.parse(input, &mut scratch.request) {
            Ok(Some(len)) => {
                http1.input.consume(len);
                Some(Next::Request(scratch))
            }
            Ok(None) => {
                self.scratch = Some(scratch);
                None
            }
            Err(error) => Some(Next::Rejected(error.into())),
        }
    }

    /// Which timeout has expired on a connection without input.
    #[cold]
    fn timeout_cause(&self) -> Cause {
        let Connection { worker, client, timer, policy, .. } = self.connection;
        if timer.is_evicted() {
            Cause::Evicted
        } else if self.wait.noticed_drain {
            drain_cause(worker, client, policy).unwrap_or(Cause::Drain)
        } else if self.wait.head_started {
            Cause::Code(Reason::ClientTimeout)
        } else {
            Cause::IdleTimeout
        }
    }

    /// Decides how the wait goes on when no data is available: the connection ends, becomes idle, or keeps waiting for
    /// the rest of a head.
    fn poll_timeout(&mut self, cx: &mut Context<'_>, http1: &Http1) -> Poll<Next> {
        let Connection { worker, client, timer, policy, .. } = self.connection;
        let wait = &mut *self.wait;
        let closes_at_max_duration =
            policy.options().is_some_and(|options| options.http1.close_at_max_duration);
        if closes_at_max_duration && http1.input.is_empty() && policy.poll_expired(cx).is_ready() {
            return Poll::Ready(Next::End(Cause::MaxDuration));
        }

        // The connection must drain if the proxy is draining, the client's certificate was revoked, or (in mesh mode)
        // the configuration of its Service port was retired. We shorten the wait instead of closing at once, because a
        // request may be on its way.
        let must_drain = worker.draining() || client.is_revoked() || policy.retired_port().is_some();
        if must_drain && !wait.head_started && !wait.noticed_drain {
            wait.noticed_drain = true;
            wait.is_active = false;
            timer.set(worker.shared.options.limits.drain_idle_timeout);
        }

        // An eviction is cancelled if a request has arrived in the meantime.
        if timer.is_evicted() && http1.has_unread_request() {
            timer.set_for_client(ClientWait::Head, self.connection.limits().head_timeout);
        }

        // An active connection stays `Pending` here, and so keeps its state, until the active period has passed. The
        // rest of the idle timeout follows.
        if wait.is_active && !timer.is_evicted() {
            std::task::ready!(timer.poll_expired(cx));
            wait.is_active = false;
            let rest = idle_timeout(self.connection).saturating_sub(ACTIVE_PERIOD);
            timer.continue_for_client(ClientWait::NextRequest, ACTIVE_PERIOD, rest);
        }

        let has_expired = timer.poll_expired(cx).is_ready();
        if http1.input.is_empty() {
            return Poll::Ready(if has_expired { Next::End(self.timeout_cause()) } else { Next::Idle });
        }

        // Part of a head has arrived.
        if !has_expired {
            // A partial head holds memory that cannot be charged to any route yet.
            worker.overload.on_memory_without_permit();
            return Poll::Pending;
        }
        Poll::Ready(if timer.is_evicted() { Next::Evicted } else { Next::Rejected(Rejection::TIMED_OUT) })
    }
}
