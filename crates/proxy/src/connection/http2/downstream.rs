//! The client's side of an exchange (one request and its response) over an HTTP/2 stream.
//!
//! This is the HTTP/2 implementation of `Downstream`, through which the code for all HTTP versions reaches the client.
//! It also measures uploads, so that the connection can grow its receive windows when they are what slows an upload down.

use std::rc::Rc;
use std::task::{Context, Poll};

use portcullis_http1::{Fields, Framing, KnownSet, Method, RequestHead, ResponseHead};
use portcullis_http2::{Body, ErrorCode, Stream, StreamError};

use super::early_response::DeferredEnd;
use crate::buffers::READ_BUFFER_BYTES;
use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::{Downstream, has_body};
use crate::http2::{self, BodyMeter};
use crate::outgoing::Outgoing;
use crate::overload::costs::TLS_BACKLOG_BYTES;
use crate::overload::{Account, Amount, ClientConnection, Permit, Priority, SharedConnection};
use crate::reason::Reason;
use crate::window::UNMEASURED_BYTES;

/// How many bytes the sockets to an HTTP/1 endpoint accept even if the endpoint reads nothing: 128 KiB on each side,
/// and the packets that cross those limits. Only the bytes after these show how fast the endpoint reads.
///
/// For an upload that is declared to be large, this threshold replaces the more cautious [`UNMEASURED_BYTES`]. Such an
/// upload passes it in its third round trip instead of its fourth, so the windows can grow one round trip sooner.
const ENDPOINT_BUFFER_BYTES: u64 = 384 << 10;

/// A stream and the state of its exchange.
pub(super) struct Http2<'c> {
    stream: Stream,
    /// The status of the response, once it has started.
    status: Option<u16>,
    /// The end of the response has been sent, or is in `deferred_end`.
    ended: bool,
    /// The end of a successful response, withheld until the client has finished its upload. See `early_response`.
    deferred_end: Option<Box<DeferredEnd>>,
    method: Method,
    /// The request is an extended CONNECT (RFC 8441).
    is_extended_connect: bool,
    /// The length that the request declares for its body, or zero.
    declared_upload_bytes: u64,
    /// Body bytes in both directions. Idle timeouts watch it for progress.
    bytes_transferred: u64,
    /// How often the client has read other streams' data while this stream waited for its turn to send. That counts as
    /// progress, so that the stream does not time out on a connection that is merely busy.
    rounds_waited: u32,
    /// The connection's count of large request bodies.
    uploads: &'c BodyMeter,
    /// The resources of the connection itself, which overload protection charges to the connection's requests.
    connection_permits: &'c Rc<SharedConnection>,
    /// The overload permit for the part of the request body that has arrived and was not read.
    unread_permit: Option<Permit>,
}

fn client_closed(_: StreamError) -> ProxyError {
    ProxyError::downstream(Stage::RelayResponse, Reason::ClientClosed)
}

fn is_success(status: u16) -> bool {
    (200..300).contains(&status)
}

impl<'c> Http2<'c> {
    pub(super) fn new(
        stream: Stream,
        head: &RequestHead,
        uploads: &'c BodyMeter,
        connection_permits: &'c Rc<SharedConnection>,
    ) -> Http2<'c> {
        Http2 {
            stream,
            status: None,
            ended: false,
            deferred_end: None,
            method: head.method(),
            is_extended_connect: head.upgrade().is_some(),
            declared_upload_bytes: if let Framing::Length(length) = head.framing() { length } else { 0 },
            bytes_transferred: 0,
            rounds_waited: 0,
            uploads,
            connection_permits,
            unread_permit: None,
        }
    }

    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Whether a response other than a success is complete, and the client has not finished sending the request body.
    pub(super) fn is_uploading_after_rejection(&self) -> bool {
        self.ended && !self.status.is_some_and(is_success) && self.stream.is_receiving()
    }

    /// Takes what is left to send of a complete response. `None` if nothing was deferred, or the response is incomplete.
    pub(super) fn take_deferred_end(&mut self) -> Option<Box<DeferredEnd>> {
        let deferred_end = self.deferred_end.take();
        if self.ended { deferred_end } else { None }
    }

    /// Charges the request's route for the body bytes that have arrived and have not been read, by resizing
    /// `unread_permit`. Fails if the route cannot get that much memory. The permit cannot be taken before the bytes
    /// arrive, because the stream's window lets the client send them before the request has a route.
    #[inline]
    fn charge_unread_body(&mut self) -> Result<(), ProxyError> {
        match &mut self.unread_permit {
            Some(permit) => permit.resize(Amount::memory(self.stream.unread_bytes())),
            None => Ok(()),
        }
    }

    /// Counts received body bytes towards the connection's uploads, from which its receive windows are tuned.
    ///
    /// The first bytes of a body only fill the buffers towards the endpoint, and say nothing about how fast the endpoint
    /// reads. So they must not grow a window. If the body is declared to be large, `count_early` counts them without that
    /// effect. Otherwise they are not counted.
    #[inline]
    fn count_upload(&self, len: usize) {
        let is_large = self.declared_upload_bytes > UNMEASURED_BYTES;
        let unmeasured_bytes = if is_large { ENDPOINT_BUFFER_BYTES } else { UNMEASURED_BYTES };
        if self.bytes_transferred > unmeasured_bytes {
            self.uploads.count(len);
        } else if is_large {
            self.uploads.count_early(len);
        }
    }

    /// RFC 8441 §5: a tunnel starts with 200, without the upgrade headers of HTTP/1.1.
    fn begin_tunnel(&mut self, head: &ResponseHead) -> Result<(), ProxyError> {
        // `forwarded` drops the connection-specific fields. Its second argument lists further fields to drop.
        let fields = http2::forwarded(&head.fields, KnownSet::EMPTY)
            .filter(|(name, ..)| !name.eq_ignore_ascii_case(b"sec-websocket-accept"));
        let ends_stream = false;
        self.stream.send_response(200, fields, ends_stream).map_err(client_closed)?;
        self.status = Some(200);
        Ok(())
    }

    /// Responds to an invalid request.
    pub(super) fn reject(&mut self, status: u16) {
        // A failure to send is ignored, because it does not matter if the client has disconnected.
        let ends_stream = true;
        let _ = self.stream.send_response(status, std::iter::empty(), ends_stream);
    }

    /// Resets the stream, with the endpoint's error code if there is one, so that the client can tell that the
    /// response is truncated. Returns false, and does nothing, if the response is complete or the stream has failed.
    pub(super) fn abort(&mut self, code: Option<ErrorCode>) -> bool {
        let is_unfinished = !self.ended && self.stream.error().is_none();
        if is_unfinished {
            self.stream.reset(code.map_or(ErrorCode::INTERNAL_ERROR, http2::forwarded_reset_code));
        }
        is_unfinished
    }
}

impl Downstream for Http2<'_> {
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        let body_error = |error| match error {
            StreamError::Malformed => ProxyError::downstream(Stage::ReceiveBody, Reason::BadRequest),
            _ => ProxyError::downstream(Stage::ReceiveBody, Reason::ClientClosed),
        };
        let Poll::Ready(body) = self.stream.poll_body(cx, usize::MAX) else {
            self.charge_unread_body()?;
            return Poll::Pending;
        };

        match body.map_err(body_error)? {
            Body::Data(data) => {
                self.bytes_transferred += data.len() as u64;
                self.count_upload(data.len());
                into.shared_data(data)?;
                if self.stream.is_at_end() {
                    into.end(&Fields::new()); // so that the end is sent with the last bytes
                }
            }
            Body::End(None) => into.end(&Fields::new()),
            Body::End(Some(mut trailers)) => {
                trailers.fields_mut().remove_forbidden_trailers();
                into.end(trailers.fields());
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        if let Err(overloaded) = self.charge_unread_body() {
            return Poll::Ready(overloaded);
        }
        if self.ended { Poll::Pending } else { self.stream.poll_error(cx).map(client_closed) }
    }

    fn note_forwarded(&self) {
        self.stream.note_forwarded();
    }

    fn client_connection(&self) -> ClientConnection<'_> {
        ClientConnection::Shared(self.connection_permits)
    }

    fn on_shed(&mut self) {
        self.connection_permits.has_shed_request.set(true);
    }

    fn on_admitted(&mut self, account: &Rc<Account>, head: &RequestHead) {
        if head.framing() != Framing::None || self.is_extended_connect {
            self.unread_permit = Some(Permit::new(account, Priority::Buffered));
        }
    }

    fn held_bytes(&self) -> usize {
        self.stream.output_bytes(TLS_BACKLOG_BYTES)
    }

    fn send_interim(&mut self, head: &ResponseHead) {
        // A failure to send is ignored, because it does not matter if the client has disconnected. The `false` keeps the
        // stream open for the final response.
        let _ =
            self.stream.send_response(head.status(), http2::forwarded(&head.fields, KnownSet::EMPTY), false);
    }

    fn send_head(&mut self, head: &ResponseHead, body: Framing, _: bool) -> Result<(), ProxyError> {
        if body == Framing::Tunnel {
            return self.begin_tunnel(head);
        }
        // The endpoint has not accepted the tunnel. The client would take any 2xx as an established tunnel, so such a
        // response must not be passed on.
        if self.is_extended_connect && is_success(head.status()) {
            return Err(ProxyError::upstream(
                Stage::ReceiveResponse,
                Replay::Never,
                Reason::UpstreamProtocol,
            ));
        }

        let is_empty = matches!(body, Framing::None | Framing::Length(0));
        let ended = is_empty || !has_body(self.method, head.status());

        // A status must have three digits. Any other becomes 502 (Bad Gateway).
        let status = if (100..1000).contains(&head.status()) { head.status() } else { 502 };

        // curl stalls if a successful response ends before the upload does, so we withhold the end of the response (see
        // `early_response`). We do that only for an upload with a declared length. An upload without a length may be a
        // stream that the client ends only after it has the whole response.
        let is_upload_unfinished = self.bytes_transferred < self.declared_upload_bytes;
        let defers_end = is_upload_unfinished && is_success(status) && self.stream.is_receiving();
        if defers_end {
            self.deferred_end =
                Some(if ended { DeferredEnd::for_head(head) } else { DeferredEnd::for_body(body) });
        }

        // Without a body, the head itself is the end of the response.
        let defers_head = defers_end && ended;
        if !defers_head {
            let fields = http2::forwarded(&head.fields, KnownSet::EMPTY);
            self.stream.send_response(status, fields, ended).map_err(client_closed)?;
        }
        self.status = Some(status);
        self.ended = ended;
        Ok(())
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        if self.ended {
            // `data` discards whatever follows the end of the response, so there is always room.
            return Poll::Ready(Ok(READ_BUFFER_BYTES));
        }
        let capacity = self.stream.poll_capacity(cx);
        if capacity.is_pending() {
            self.rounds_waited = self.stream.rounds_waited();
        }
        capacity.map_err(client_closed)
    }

    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        if self.ended {
            return Ok(());
        }

        self.bytes_transferred += data.len() as u64;
        let data = match &mut self.deferred_end {
            Some(end) if self.stream.is_receiving() => end.withhold_last_byte(data),
            _ => data,
        };
        let sent = self.stream.send_data(data).map_err(client_closed)?;
        if sent != data.len() {
            return Err(ProxyError::internal(Stage::RelayResponse)); // more than there was room for
        }
        Ok(())
    }

    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        if self.ended {
            return Ok(());
        }

        let trailers = trailers.filter(|trailers| !trailers.is_empty());
        if let Some(end) = &mut self.deferred_end {
            end.trailers = trailers.cloned();
            self.ended = true;
            return Ok(());
        }

        let sent = match trailers {
            Some(trailers) => self.stream.send_trailers(http2::forwarded(trailers, KnownSet::EMPTY)),
            None => self.stream.send_end(),
        };
        self.ended = sent.is_ok();
        sent.map_err(client_closed)
    }

    /// Always ready, because the connection's task does the writing.
    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        Poll::Ready(Ok(()))
    }

    fn response_started(&self) -> bool {
        self.status.is_some()
    }

    fn progress(&self) -> u64 {
        self.bytes_transferred + u64::from(self.rounds_waited)
    }
}
