//! Downstream HTTP/1: one request after another, all in the connection's task.
//!
//! An *exchange* is one request with its response. Its state takes kilobytes, which would be wasted on connections that
//! only wait. So that state is in a boxed future, `serve_requests`, which an *idle* connection drops. An *active*
//! connection keeps the future between requests, to save building it again. Each worker allows a limited number of
//! active connections. An active connection that gets no request for a second becomes idle.
//!
//! Closing a socket that has unread input sends a TCP reset, which can make the client lose the response. So a
//! connection usually *lingers* before it closes: it reads and discards what the client still sends.

mod disconnect;
mod downstream;
mod head;

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use portcullis_http1::{Framing, HeadLimits, RequestHead, RequestParser, ResponseHead, Version};
use portcullis_telemetry::Outcome;

use self::downstream::Http1;
use self::head::{HeadWait, Next};
use super::linger::{self, LastRequest};
use super::rejection::Rejection;
use super::{Connection, drain_cause, http2};
use crate::batching;
use crate::buffers::InBuf;
use crate::error::{ProxyError, Stage};
use crate::events::Cause;
use crate::exchange::{ConnectionContext, Downstream, ExchangeOutcome, run};
use crate::listen::proxy_protocol;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::stream::Stream;
use crate::telemetry::{Record, http_date};
use crate::timer::with_timeout;
use crate::tunnel;
use crate::upstream::UpstreamStream;

/// Used in place of "no idle timeout": the connection still needs a timer, to be woken when the proxy drains.
pub(super) const NO_TIMEOUT: Duration = Duration::from_secs(100 * 24 * 3600);

/// The largest response body after which the connection may close without lingering, in bytes. A larger one may still
/// be in flight. If the client then sent more data, despite having asked to close, a TCP reset would destroy the rest.
const SMALL_BODY_BYTES: u64 = 2048;

/// The name of HTTP/1 in debug events.
const PROTOCOL: &str = "http1";

/// Why [`serve_requests`] returned a connection that is still open.
enum PausedStream {
    /// No request has arrived.
    Idle(Stream),
    /// The HTTP/2 preface has arrived. The vector holds the preface and whatever was read with it.
    Http2(Stream, Vec<u8>),
}

/// Serves a connection until it ends. With `may_be_http2`, an HTTP/2 preface switches it to HTTP/2.
pub(super) fn serve(
    connection: Connection,
    mut stream: Stream,
    input: InBuf,
    may_be_http2: bool,
) -> impl Future<Output = ()> {
    let mut wait = HeadWait::first(&connection, may_be_http2);

    // Boxed, because bytes are rarely read ahead, and an idle connection would otherwise keep room for the buffer.
    let mut read_ahead = (!input.is_empty()).then(|| Box::new(input));
    // This is not an `async fn`, because the future of an `async fn` would store each argument twice.
    async move {
        let http2_serving = loop {
            match Box::pin(serve_requests(&connection, stream, read_ahead.take(), &mut wait)).await {
                Some(PausedStream::Idle(idle)) => stream = idle,
                Some(PausedStream::Http2(stream, prefix)) => {
                    break Box::pin(http2::serve(connection, stream, &prefix));
                }
                None => return,
            }
            // The dropped future has registered this task's waker with the socket and the timers. So the task is woken
            // when data arrives or a timer expires, and only then builds the future again.
            next_wakeup().await;
        };
        http2_serving.await;
    }
}

/// Pending until the task is polled again, for whatever reason.
fn next_wakeup() -> impl Future<Output = ()> {
    let mut was_polled = false;
    poll_fn(move |_| {
        let is_first_poll = !std::mem::replace(&mut was_polled, true);
        if is_first_poll { Poll::Pending } else { Poll::Ready(()) }
    })
}

/// Continues to wait for a request head, and serves requests for as long as they keep arriving. `None` if the
/// connection has ended.
async fn serve_requests(
    connection: &Connection,
    stream: Stream,
    read_ahead: Option<Box<InBuf>>,
    wait: &mut HeadWait,
) -> Option<PausedStream> {
    // With a permit, the connection may stay active between requests. Without one, it becomes idle at once.
    let active_permit = connection.worker.active_connections.try_acquire();
    let input = read_ahead.map_or_else(|| InBuf::new(&connection.worker.buffers), |input| *input);
    let mut http1 = Http1::new(connection, stream, input);

    loop {
        let mut scratch = match head::next(connection, &mut http1, wait).await {
            Next::Request(scratch) => scratch,
            Next::Idle => return Some(PausedStream::Idle(http1.into_stream())),
            Next::Http2(prefix) => return Some(PausedStream::Http2(http1.into_stream(), prefix)),
            Next::Rejected(rejection) => {
                connection.log_close(PROTOCOL, || rejection_cause(&http1, rejection));
                reject(connection, &mut http1, rejection).await;
                break;
            }
            Next::Evicted => {
                connection.log_close(PROTOCOL, || Cause::Evicted);
                reject(connection, &mut http1, Rejection::TIMED_OUT).await;
                // The connection is closed to free its memory and descriptor for others, so there is no time to linger.
                return None;
            }
            Next::End(cause) => {
                connection.log_close(PROTOCOL, || cause);
                return None;
            }
        };

        let mut record = Record::new(connection.client.address, scratch.request.version());
        // `next_step` lets the other ready requests of this worker run. An empty read buffer goes back to the pool
        // first, or each of those requests would hold one at the same time.
        http1.input.release();
        batching::next_step().await;
        http1.start(&scratch.request);
        let is_bodiless = scratch.request.framing() == Framing::None;
        let client_sends_no_more = !scratch.request.keep_alive() && is_bodiless;

        let outcome = exchange(connection, &mut http1, &mut scratch, &mut record).await;
        connection.worker.scratches.give_back(scratch);
        if let Ok(ExchangeOutcome::Switched(upstream, tunnel_start)) = outcome {
            drop(active_permit);
            Box::pin(run_tunnel(connection, http1, upstream, tunnel_start, record)).await;
            return None;
        }
        log(connection, &record);

        if http1.can_reuse() {
            *wait = HeadWait::after_request(connection, active_permit.is_some());
            continue;
        }

        connection.log_close(PROTOCOL, || last_exchange_cause(connection, &http1, &record));

        // The connection takes no more requests. What remains is to choose how it closes.
        if !http1.ended() {
            // The response is incomplete, and must not look complete to the client.
            http1.abort();
            return None;
        }
        if client_sends_no_more && record.sent <= SMALL_BODY_BYTES && http1.can_close_without_lingering() {
            return None; // the client promised to send nothing more (RFC 9112 §9.6), so no lingering is needed
        }
        if http1.was_shed() && is_bodiless && http1.can_close_without_lingering() {
            // The request was rejected with a 503 because of overload, and lingering would hold resources that other
            // clients need. We accept that a client that pipelines another request may lose the 503 to a TCP reset.
            return None;
        }
        break;
    }

    let last_request = http1.last_request();
    linger::close(http1.into_stream(), connection, last_request).await;
    None
}

/// Why a connection takes no request after the exchange of `record`.
fn last_exchange_cause(connection: &Connection, http1: &Http1, record: &Record) -> Cause {
    let Connection { worker, client, address, policy, .. } = connection;
    if !http1.ended() || http1.was_shed() {
        return Cause::Code(record.reason);
    }
    if let Some(cause) = drain_cause(worker, client, policy) {
        return cause;
    }

    if worker.overload.disables_keepalive() {
        Cause::Code(Reason::Overloaded)
    } else if worker.config().port(address).is_none() {
        Cause::ConfigurationChanged
    } else if http1.last_request() == LastRequest::Uploading {
        Cause::UnreadRequestBody
    } else {
        Cause::NoKeepAlive
    }
}

/// Why a connection closes after its request head was rejected.
fn rejection_cause(http1: &Http1, rejection: Rejection) -> Cause {
    if proxy_protocol::has_signature(http1.input.filled()) {
        return Cause::UnexpectedProxyHeader;
    }
    Cause::Code(rejection.reason)
}

/// Routes one request, forwards it and relays the response.
async fn exchange(
    connection: &Connection,
    http1: &mut Http1,
    scratch: &mut Scratch,
    record: &mut Record,
) -> Result<ExchangeOutcome, ProxyError> {
    let Connection { worker, client, address, timer, policy } = connection;
    policy.count_request();
    let ctx = ConnectionContext::new(worker, timer, client).at(address, policy.retired_port());
    if !ctx.has_port() || client.is_revoked() {
        http1.close(); // the port is gone or the client's certificate is no longer accepted
    }
    run(&ctx, scratch, http1, record).await
}

fn log(connection: &Connection, record: &Record) {
    record.log(&connection.worker);
}

/// Responds to an invalid request. The connection cannot be used afterwards.
async fn reject(connection: &Connection, http1: &mut Http1, rejection: Rejection) {
    let mut record = Record::new(connection.client.address, Version::Http11);
    record.status = rejection.status;
    record.reason = rejection.reason;
    record.prepare_unparsed_log(&connection.worker, &connection.address);

    // A load balancer that sends an unexpected PROXY protocol header is counted apart from other invalid requests.
    let has_proxy_header = proxy_protocol::has_signature(http1.input.filled());
    let outcome = if has_proxy_header { Outcome::UnexpectedProxyHeader } else { rejection.reason.into() };
    connection.worker.count_unrouted(connection.address, outcome);

    // The request could not be parsed, so the response is sent as if to an empty request head.
    http1.start(&RequestHead::new());
    http1.close();
    let mut response = ResponseHead::new();
    response.start(Version::Http11, rejection.status);
    response.fields.push(b"date", http_date().as_bytes());

    let request_ended = false;
    let head_sent = http1.send_head(&response, Framing::Length(0), request_ended);
    if head_sent.and_then(|()| http1.end(None)).is_ok() {
        connection.timer.set(connection.worker.shared.options.limits.body_timeout);
        // It does not matter if the client has disconnected.
        let _ = with_timeout(&connection.timer, poll_fn(|cx| http1.poll_flush(cx))).await;
    }

    record.count(&connection.worker.metrics);
    log(connection, &record);
}

/// Serves a connection that has switched protocols (as for WebSocket) by relaying bytes in both directions. When that
/// tunnel ends, logs the request with the tunnel's byte counts.
async fn run_tunnel(
    connection: &Connection,
    http1: Http1,
    mut upstream: UpstreamStream,
    tunnel_start: tunnel::TunnelStart,
    mut record: Record,
) {
    connection.timer.clear();
    let (mut stream, input) = http1.into_parts();
    let worker = &connection.worker;
    (record.received, record.sent) =
        tunnel::upgraded(&worker.tunnels, &worker.metrics, &mut stream, input, &mut upstream, tunnel_start)
            .await;
    log(connection, &record);
    connection.log_close(PROTOCOL, || Cause::TunnelClosed);
}

/// A request parser with the listener's limits.
fn parser(connection: &Connection) -> RequestParser {
    let limits = connection.limits();
    RequestParser::new(HeadLimits { block: limits.head_bytes.0, fields: limits.head_fields })
}

fn client_closed(stage: Stage) -> ProxyError {
    ProxyError::downstream(stage, Reason::ClientClosed)
}
