//! One HTTP/3 request stream: reads the head, runs the exchange, and waits until the response is acknowledged.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use portcullis_http1::{Known, Method, RequestHead, Version};
use portcullis_routing::is_grpc;
use quinn::{RecvStream, SendStream};

use super::SharedConnectionState;
use super::downstream::{Http3, Tunnel};
use super::frame::Code;
use super::receive::{Part, ReceiveError, RequestReceiver};
use super::section::{self, SectionError};
use crate::buffers::InBuf;
use crate::connection::rejection::Rejection;
use crate::error::ProxyError;
use crate::exchange::{ConnectionContext, ExchangeOutcome, run};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::telemetry::Record;
use crate::timer::{Timer, with_timeout};
use crate::tunnel;
use crate::upstream::UpstreamStream;

/// Counts a request stream among its connection's open streams, until it is dropped.
struct OpenStream(Rc<SharedConnectionState>);

impl OpenStream {
    fn new(shared: Rc<SharedConnectionState>) -> OpenStream {
        shared.streams.set(shared.streams.get() + 1);
        OpenStream(shared)
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.streams.set(self.0.streams.get().saturating_sub(1));
        self.0.stream_ended.notify_one();
        // If this response was the last one in the send queue, the queue's writing task must wake up in order to end.
        self.0.send_queue.wake();
    }
}

/// Serves a request in its own task.
pub(super) fn start(shared: &Rc<SharedConnectionState>, send: SendStream, receive: RecvStream) {
    let open = OpenStream::new(Rc::clone(shared));
    tokio::task::spawn_local(async move { serve(&open.0, send, receive).await });
}

/// Reads a request's head, runs its exchange, and waits until the client has the response.
async fn serve(shared: &Rc<SharedConnectionState>, send: SendStream, receive: RecvStream) {
    let worker = &shared.worker;
    let limits = shared.limits();
    let opened_at = Instant::now();
    let timer = worker.timer();
    timer.set(limits.head_timeout);

    let mut scratch = worker.scratches.take();
    let mut receiver =
        RequestReceiver::new(receive, section::max_decoded_bytes(limits), Rc::clone(&shared.flood));
    let head = with_timeout(&timer, read_head(shared, &mut receiver, &mut scratch)).await;

    let client = shared.client();
    let mut record = Record::new(client.address, Version::Http3);
    let mut http3 = Http3::new(send, receiver, &scratch.request, shared);
    let may_finish_upload = client_may_finish_upload(&scratch.request);
    match head {
        Some(Ok(())) => {
            http3.claim_window(&scratch.request);
            let retired_port = None; // only connections of the mesh, which are TCP, have one
            let ctx = ConnectionContext::new(worker, &timer, &client).at(&shared.address, retired_port);
            let outcome = run(&ctx, &mut scratch, &mut http3, &mut record).await;
            drop(ctx);
            match outcome {
                Ok(outcome) => {
                    worker.scratches.give_back(scratch);
                    if let ExchangeOutcome::Switched(upstream, tunnel_start) = outcome {
                        Box::pin(run_tunnel(shared, &mut http3, upstream, tunnel_start, &mut record)).await;
                    }
                }
                Err(error) => on_exchange_error(shared, &mut http3, &error, opened_at),
            }
        }
        Some(Err(HeadFailure::Rejected(Rejection { status, reason }))) => {
            record.status = status;
            record.reason = reason;
            record.prepare_unparsed_log(worker, &shared.address);
            http3.reject(status);
            record.count(&worker.metrics);
            worker.count_unrouted(shared.address, reason.into());
        }
        Some(Err(HeadFailure::Cancelled)) => {
            // Streams that the client cancels or leaves incomplete count towards its limit of resets.
            shared.resets.borrow_mut().count_cancel(opened_at, Instant::now());
            return http3.reset(Code::RequestCancelled);
        }
        Some(Err(HeadFailure::Incomplete)) => {
            shared.resets.borrow_mut().count_violation(Instant::now());
            return http3.reset(Code::RequestIncomplete);
        }
        Some(Err(HeadFailure::Connection(code))) => return shared.fail(code),
        // The head timeout expired.
        None => {
            worker.metrics.refused(Reason::ClientTimeout);
            return http3.reset(Code::RequestCancelled);
        }
    }

    record.log(worker);
    if may_finish_upload && http3.is_uploading() {
        Box::pin(http3.discard_upload(&timer)).await;
    }
    wait_for_ack(&timer, limits.body_timeout, &mut http3).await;
}

/// Whether we let the client finish its upload after an early response, because some clients lose the response if their
/// upload is stopped. The client of a gRPC call or a tunnel need not end its side of the stream, and expects to be stopped.
fn client_may_finish_upload(head: &RequestHead) -> bool {
    head.upgrade().is_none() && !head.fields.known_value(Known::ContentType).is_some_and(is_grpc)
}

/// Waits until the response is acknowledged, and gives up after `timeout`. The stream must count as open during that
/// wait. Otherwise the connection could close, which would discard the unacknowledged data.
async fn wait_for_ack(timer: &Timer, timeout: Duration, http3: &mut Http3<'_>) {
    timer.set(timeout);
    if with_timeout(timer, http3.delivered()).await.is_none() {
        http3.reset(Code::RequestCancelled);
    }
}

/// Relays bytes between the stream and the endpoint after a WebSocket handshake, until that tunnel ends.
///
/// Frames that a tunnel does not allow close the connection. Otherwise the stream is reset (RFC 9220 §3), which has no
/// effect on a tunnel that has ended cleanly.
async fn run_tunnel(
    shared: &SharedConnectionState,
    http3: &mut Http3<'_>,
    mut upstream: UpstreamStream,
    tunnel_start: tunnel::TunnelStart,
    record: &mut Record,
) {
    let worker = &shared.worker;
    if let Some(mut tunnel) = Tunnel::new(http3) {
        let from_client = InBuf::new(&worker.buffers);
        let relaying = tunnel::upgraded(
            &worker.tunnels,
            &worker.metrics,
            &mut tunnel,
            from_client,
            &mut upstream,
            tunnel_start,
        );
        (record.received, record.sent) = relaying.await;
    }
    match http3.connection_error() {
        Some(code) => shared.fail(code),
        None => http3.reset(Code::RequestCancelled),
    }
}

/// Ends the stream of a failed exchange, or the whole connection after a protocol violation. A failure that the client
/// has caused before the response was complete counts towards its limit of resets.
fn on_exchange_error(
    shared: &SharedConnectionState,
    http3: &mut Http3<'_>,
    error: &ProxyError,
    opened_at: Instant,
) {
    if !http3.ended() {
        if error.reason == Reason::ClientClosed {
            shared.resets.borrow_mut().count_cancel(opened_at, Instant::now());
        } else if error.is_client_violation() {
            shared.resets.borrow_mut().count_violation(Instant::now());
        }
    }
    match http3.connection_error() {
        Some(code) => shared.fail(code),
        None => http3.abort(error),
    }
}

/// Why no request could be read.
enum HeadFailure {
    /// The client gets an error response.
    Rejected(Rejection),
    /// The client has reset the stream.
    Cancelled,
    /// The stream has ended without a head.
    Incomplete,
    /// The whole connection is closed.
    Connection(Code),
}

impl From<ReceiveError> for HeadFailure {
    fn from(error: ReceiveError) -> HeadFailure {
        match error {
            ReceiveError::Gone => HeadFailure::Cancelled,
            ReceiveError::TooLarge => HeadFailure::Rejected(Rejection::TOO_LARGE),
            ReceiveError::Protocol(code) => HeadFailure::Connection(code),
        }
    }
}

impl From<SectionError> for HeadFailure {
    fn from(error: SectionError) -> HeadFailure {
        match error {
            SectionError::Rejected(rejection) => HeadFailure::Rejected(rejection),
            SectionError::Connection(code) => HeadFailure::Connection(code),
        }
    }
}

/// Reads and validates the request's head, and leaves it in `scratch`.
async fn read_head(
    shared: &SharedConnectionState,
    receiver: &mut RequestReceiver,
    scratch: &mut Scratch,
) -> Result<(), HeadFailure> {
    let limits = shared.limits();
    let section = match poll_fn(|cx| receiver.poll_part(cx)).await? {
        Some(Part::Fields(section)) => section,
        Some(Part::Data(_)) => return Err(HeadFailure::Connection(Code::FrameUnexpected)),
        None => return Err(HeadFailure::Incomplete),
    };
    section::read(&mut scratch.request, &section, limits)?;

    let ended = has_no_body(receiver, &scratch.request).await?;
    let nonce = || shared.worker.nonce();
    Ok(section::finish(&mut scratch.request, ended, limits, nonce)?)
}

/// Whether no body follows the head. Only the stream's FIN tells that, and the FIN may arrive later than the head.
///
/// For methods that normally have no body, we wait for the FIN or for data, so that backends see such requests as
/// bodiless. For other methods we do not wait, and assume a body unless the FIN has already arrived.
async fn has_no_body(receiver: &mut RequestReceiver, head: &RequestHead) -> Result<bool, ReceiveError> {
    let method = head.method();
    let waits_for_fin = matches!(method, Method::Get | Method::Head | Method::Delete | Method::Options)
        && head.upgrade().is_none();

    let has_more = poll_fn(|cx| match receiver.poll_has_more(cx) {
        Poll::Pending if !waits_for_fin => Poll::Ready(Ok(true)),
        polled => polled,
    });
    Ok(!has_more.await?)
}
