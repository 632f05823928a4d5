//! The task of one stream: from its request head to its log line.

use std::rc::Rc;
use std::time::Instant;

use portcullis_http1::{HeadLimits, Known, RequestHead, Version};
use portcullis_http2::{ConnectionError, ErrorCode, HeaderBlock, IncomingRequest};
use portcullis_routing::is_grpc;

use super::downstream::Http2;
use super::{SharedConnectionState, closes_on_invalid_message, early_response};
use crate::buffers::InBuf;
use crate::connection::rejection::Rejection;
use crate::exchange::websocket::{self, WEBSOCKET};
use crate::exchange::{ConnectionContext, ExchangeOutcome, run};
use crate::http2::{StreamTunnel, encode_target};
use crate::overload::UnroutedRequest;
use crate::reason::Reason;
use crate::telemetry::Record;
use crate::tunnel;
use crate::upstream::UpstreamStream;
use crate::worker::Worker;

/// Serves one stream.
pub(super) async fn serve(
    shared: Rc<SharedConnectionState>,
    request: IncomingRequest,
    unrouted: UnroutedRequest,
) {
    // `unrouted` has counted this request while it waited for its task to start, to bound how many such requests pile up.
    drop(unrouted);
    let worker = &shared.worker;
    let mut scratch = worker.scratches.take();
    let mut record = Record::new(shared.client.address, Version::Http2);
    let validity = read_head(&shared, request.head, request.is_ended, &mut scratch.request);
    let mut http2 = Http2::new(request.stream, &scratch.request, &shared.uploads, &shared.permits);
    if let Err(rejection) = validity {
        return reject(&shared, &mut http2, rejection, &mut record);
    }

    let timer = worker.timer();
    let ctx = ConnectionContext::new(worker, &timer, &shared.client)
        .at(&shared.address, shared.policy.retired_port());
    let outcome = run(&ctx, &mut scratch, &mut http2, &mut record).await;
    drop(ctx);

    // If the client is still uploading after a complete response other than a 2xx, we read the rest of the upload before
    // we reset the stream, because some clients would lose the response. gRPC is exempt: its clients need not end their
    // side of a call, and expect the reset.
    let must_discard_upload = http2.is_uploading_after_rejection()
        && !scratch.request.fields.known_value(Known::ContentType).is_some_and(is_grpc);
    match outcome {
        Ok(outcome) => {
            worker.scratches.give_back(scratch);
            if let ExchangeOutcome::Switched(upstream, tunnel_start) = outcome {
                Box::pin(run_tunnel(worker, http2, upstream, tunnel_start, &mut record)).await;
                return record.log(worker);
            }
        }
        Err(error) => {
            // A client can make us reset streams by violating the protocol, so such a reset counts towards its limit of
            // resets. `abort` returns false if the client has reset the stream or the stream was malformed. The codec
            // has already counted those cases.
            if http2.abort(error.code) && error.is_client_violation() {
                shared.connection.count_reset(Instant::now());
            }
        }
    }
    record.log(worker);

    let deferred_end = http2.take_deferred_end();
    if must_discard_upload || deferred_end.is_some() {
        early_response::finish(worker, http2.into_stream(), deferred_end, timer);
    }
}

/// Moves a request into `head`, with the validation that all versions share.
fn read_head(
    shared: &SharedConnectionState,
    block: HeaderBlock,
    is_ended: bool,
    head: &mut RequestHead,
) -> Result<(), Rejection> {
    // WebSocket is the only protocol that is supported in an extended CONNECT (RFC 8441).
    if block.protocol().is_some_and(|protocol| protocol != WEBSOCKET.as_bytes()) {
        return Err(Rejection::UNKNOWN_PROTOCOL);
    }

    let limits = shared.policy.limits(&shared.worker);
    let limits = HeadLimits { block: limits.head_bytes.0, fields: limits.head_fields };
    block.into_request(head, limits, is_ended)?;

    encode_target(head);

    // An HTTP/2 client sends no `Sec-WebSocket-Key`, but an HTTP/1 endpoint requires one.
    if head.upgrade().is_some() {
        websocket::add_key(head, shared.worker.nonce());
    }
    Ok(())
}

/// Responds to an invalid request.
#[cold]
fn reject(shared: &SharedConnectionState, http2: &mut Http2<'_>, rejection: Rejection, record: &mut Record) {
    record.status = rejection.status;
    record.reason = rejection.reason;
    record.prepare_unparsed_log(&shared.worker, &shared.address);
    http2.reject(rejection.status);
    if rejection.reason == Reason::BadRequest && closes_on_invalid_message(&shared.policy) {
        shared.connection.fail(ConnectionError::Protocol(ErrorCode::PROTOCOL_ERROR));
    }

    record.count(&shared.worker.metrics);
    shared.worker.count_unrouted(shared.address, record.reason.into());
    record.log(&shared.worker);
}

/// Relays bytes between the stream and the endpoint after a WebSocket handshake, until that tunnel ends.
async fn run_tunnel(
    worker: &Worker,
    http2: Http2<'_>,
    mut upstream: UpstreamStream,
    tunnel_start: tunnel::TunnelStart,
    record: &mut Record,
) {
    let mut stream = StreamTunnel(http2.into_stream());
    let input = InBuf::new(&worker.buffers);
    (record.received, record.sent) =
        tunnel::upgraded(&worker.tunnels, &worker.metrics, &mut stream, input, &mut upstream, tunnel_start)
            .await;
}
