//! The client's side of an exchange (one request and its response) over an HTTP/3 stream.
//!
//! This is the HTTP/3 implementation of `Downstream`, through which the code for all HTTP versions reaches the client.
//!
//! To protect against overload, each request holds a *permit* for the memory that it uses, charged to its route. That
//! includes what quinn buffers for the stream: request bytes that we have not read, and response bytes that the client
//! has not acknowledged. quinn reports neither amount, so this file works with upper bounds.

mod tunnel;

use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use portcullis_http1::{Fields, Framing, Method, RequestHead, ResponseHead};
use portcullis_http2::{ErrorCode, PRIORITY_HEADER, ResponsePriority};
use quinn::SendStream;

pub(super) use self::tunnel::Tunnel;

use super::SharedConnectionState;
use super::control::Stopped;
use super::frame::{Code, kind, write_header};
use super::receive::{Part, ReceiveError, RequestReceiver};
use super::receive_window::WindowClaim;
use super::section::{self, SectionError};
use super::send_queue::ResponseWriter;
use crate::buffers::READ_BUFFER_BYTES;
use crate::connection::linger;
use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::{Downstream, has_body};
use crate::outgoing::Outgoing;
use crate::overload::costs::{self, QUIC_DATA_COPIES};
use crate::overload::{Account, Amount, ClientConnection, Permit, Priority};
use crate::reason::Reason;
use crate::timer::Timer;
use crate::window::UNMEASURED_BYTES;

/// How long an upload may go on after its response. HTTP/1 and HTTP/2 allow 30 s. This is far longer, because stopping
/// an HTTP/3 upload makes Chromium repeat the request. The bounds on the upload's size and pauses are the same for all
/// versions.
const MAX_DISCARD_TIME: Duration = Duration::from_secs(3600);

/// A stream and the state of its exchange.
pub(super) struct Http3<'s> {
    writer: ResponseWriter,
    receiver: RequestReceiver,
    shared: &'s Rc<SharedConnectionState>,
    /// Resolves when the client stops the response or has acknowledged all of it.
    stopped: Stopped,
    /// The client has stopped reading.
    client_closed: bool,
    response_started: bool,
    /// Nothing more will be added to the response.
    ended: bool,
    /// The sending side is closed, by FIN or by a reset.
    is_send_closed: bool,
    /// The stream was reset, so no acknowledgement will come.
    was_reset: bool,
    method: Method,
    /// The request is an extended CONNECT (RFC 9220).
    is_extended_connect: bool,
    /// The request's trailers, held until its stream ends.
    trailers: Fields,
    /// The bytes still missing from the request's Content-Length.
    remaining_body: Option<u64>,
    /// The client's protocol violation, for which the connection must be closed.
    connection_error: Option<Code>,
    /// Body bytes in both directions. Idle timeouts watch it for progress.
    bytes_transferred: u64,
    /// The part of the connection's receive window that is set aside for this request while its body may be read. The
    /// client cannot send more than that ahead of our reads, which gives the upper bound on the unread bytes.
    window_claim: Option<WindowClaim<'s>>,
    /// The last read of the request body found no more data, or its end. So quinn held no unread bytes at that time.
    has_read_all_received: bool,
    /// The overload permit for a request body that is not read, and later for a complete response that has not been
    /// acknowledged.
    permit: Option<Permit>,
}

fn client_closed(stage: Stage) -> ProxyError {
    ProxyError::downstream(stage, Reason::ClientClosed)
}

fn malformed(stage: Stage) -> ProxyError {
    ProxyError::downstream(stage, Reason::BadRequest)
}

impl<'s> Http3<'s> {
    pub(super) fn new(
        send: SendStream,
        receiver: RequestReceiver,
        head: &RequestHead,
        shared: &'s Rc<SharedConnectionState>,
    ) -> Http3<'s> {
        let remaining_body = match head.framing() {
            Framing::Length(length) => Some(length),
            _ => None,
        };
        Http3 {
            stopped: Box::pin(send.stopped()),
            writer: ResponseWriter::new(send, head.fields.get(PRIORITY_HEADER).map(ResponsePriority::parse)),
            receiver,
            shared,
            client_closed: false,
            response_started: false,
            ended: false,
            is_send_closed: false,
            was_reset: false,
            method: head.method(),
            is_extended_connect: head.upgrade().is_some(),
            trailers: Fields::new(),
            remaining_body,
            connection_error: None,
            bytes_transferred: 0,
            window_claim: None,
            has_read_all_received: false,
            permit: None,
        }
    }

    /// Makes room for the body of a valid request in the connection's window.
    pub(super) fn claim_window(&mut self, head: &RequestHead) {
        self.window_claim = WindowClaim::new(self.shared, head);
    }

    /// Responds to an invalid request.
    pub(super) fn reject(&mut self, status: u16) {
        match self.push_section(Some(status), &Fields::new()) {
            Ok(()) => {
                self.response_started = true;
                self.ended = true;
            }
            Err(_) => self.reset(Code::Internal),
        }
    }

    /// Whether nothing more will be added to the response, because it is complete or was reset.
    pub(super) fn ended(&self) -> bool {
        self.ended
    }

    /// The error with which the connection must be closed, if any.
    pub(super) fn connection_error(&self) -> Option<Code> {
        self.connection_error
    }

    /// Resets the stream, with the endpoint's error code if there is one, so that the client can tell that the
    /// response is truncated.
    pub(super) fn abort(&mut self, error: &ProxyError) {
        if self.ended {
            return; // a complete response, such as an error page, has already been produced, so nothing is truncated
        }
        let code = match (error.reason, error.code) {
            (Reason::BadRequest, _) => Code::Message,
            (_, Some(ErrorCode::CANCEL)) => Code::RequestCancelled,
            (_, Some(ErrorCode::REFUSED_STREAM)) => Code::RequestRejected,
            (_, Some(ErrorCode::ENHANCE_YOUR_CALM)) => Code::ExcessiveLoad,
            _ => Code::Internal,
        };
        self.reset(code);
    }

    /// Stops the request, and resets the response unless it is complete.
    pub(super) fn reset(&mut self, code: Code) {
        self.receiver.stop(code);
        if !self.ended {
            self.writer.reset(code);
            self.ended = true;
            self.is_send_closed = true;
            self.was_reset = true;
        }
    }

    /// Whether the client is still sending the body of a request whose response is complete.
    pub(super) fn is_uploading(&self) -> bool {
        self.ended && !self.was_reset && !self.receiver.has_ended()
    }

    /// Discards the rest of the upload, for up to [`MAX_DISCARD_TIME`].
    ///
    /// RFC 9114 §4.1 allows stopping the upload at once. But Chromium then loses the response, and after a minute
    /// repeats the request over HTTP/2.
    pub(super) async fn discard_upload(&mut self, timer: &Timer) {
        let worker = &Rc::clone(&self.shared.worker);
        let read = |cx: &mut Context<'_>| {
            // Flush, because the response to an invalid request has not been written yet. If that fails, the client has
            // stopped the response and wants no more. Reading 0 bytes ends the discarding.
            let is_stopped = matches!(self.poll_flush(cx), Poll::Ready(Err(_)));
            if is_stopped || worker.overload.is_short_of_memory() {
                return Poll::Ready(0);
            }
            self.receiver.poll_discard(cx)
        };
        linger::discard_body(worker, timer, MAX_DISCARD_TIME, read).await;
    }

    /// Resolves when the client has acknowledged the whole response, or has stopped it. It does not wait for the
    /// rest of the request (RFC 9114 §4.1).
    pub(super) async fn delivered(&mut self) {
        self.receiver.stop(Code::NoError);
        self.window_claim = None;

        // quinn keeps the response in memory until it is acknowledged, so the permit must cover it. Small responses are
        // exempt. If the route cannot get that much memory, the response is reset.
        let unacknowledged = self.most_unacknowledged_bytes();
        let held_bytes = if unacknowledged > READ_BUFFER_BYTES { unacknowledged } else { 0 };
        if self.resize_permit(held_bytes).is_err() {
            self.writer.reset(Code::ExcessiveLoad);
            return;
        }

        let written = std::future::poll_fn(|cx| self.poll_flush(cx)).await;
        if written.is_ok() && !self.client_closed && !self.was_reset {
            // Whether the client acknowledges the response or stops it, the stream has ended, so the result is ignored.
            let _ = self.stopped.as_mut().await;
        }
    }

    /// Resizes the stream's overload permit to `bytes`. Fails if there is no room for them.
    fn resize_permit(&mut self, bytes: usize) -> Result<(), ProxyError> {
        match &mut self.permit {
            Some(permit) => permit.resize(Amount::memory(bytes)),
            None => Ok(()),
        }
    }

    /// Resizes the permit to the body bytes that the client may have sent ahead of our reads. The memory is charged
    /// afterwards, not reserved in advance, because the stream's window lets the client send before the request has a route.
    fn charge_unread_body(&mut self) -> Result<(), ProxyError> {
        self.resize_permit(self.most_unread_bytes())
    }

    /// The most memory that quinn holds for the part of the request body that is not read, in bytes.
    fn most_unread_bytes(&self) -> usize {
        match &self.window_claim {
            Some(claim) if !self.has_read_all_received => QUIC_DATA_COPIES * claim.most_unread_bytes(),
            _ => 0,
        }
    }

    /// The next part of the request body.
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Part>, ReceiveError>> {
        let part = self.receiver.poll_part(cx);
        self.has_read_all_received = !matches!(part, Poll::Ready(Ok(Some(_))));
        if let Some(claim) = &mut self.window_claim {
            claim.note_read(self.receiver.read_bytes());
        }
        part
    }

    /// This stream's share of the bytes that quinn may keep for the connection until the client acknowledges them.
    fn most_unacknowledged_bytes(&self) -> usize {
        let open_streams = self.shared.streams.get().max(1);
        let share = self.shared.send_window.size(&self.shared.worker) / open_streams;
        share.min(usize::try_from(self.bytes_transferred).unwrap_or(usize::MAX))
    }

    /// Queues a HEADERS frame: a head if there is a `status`, and otherwise trailers. Fails if the section exceeds the
    /// client's limit (RFC 9114 §4.2.2).
    fn push_section(&mut self, status: Option<u16>, fields: &Fields) -> Result<(), ProxyError> {
        if section::size(status, fields) > self.shared.max_section_size.get() {
            return Err(ProxyError::downstream(Stage::RelayResponse, Reason::AnswerTooLarge));
        }

        let section = section::write(status, fields);
        let mut frame = Vec::with_capacity(section.len() + 16); // a frame header has at most 16 bytes
        write_header(&mut frame, kind::HEADERS, section.len());
        frame.extend_from_slice(&section);
        self.writer.push(frame.into());
        Ok(())
    }

    /// RFC 9220 §3: a tunnel starts with 200, without the upgrade headers of HTTP/1.1.
    fn begin_tunnel(&mut self, head: &ResponseHead) -> Result<(), ProxyError> {
        let mut fields = head.fields.clone();
        fields.remove(b"sec-websocket-accept");
        self.push_section(Some(200), &fields)?;
        self.response_started = true;
        Ok(())
    }

    /// Writes the queued frames. Ready when the stream has accepted them all.
    fn poll_write_queued(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        self.writer.poll_write(cx, self.shared).map_err(|_| client_closed(Stage::RelayResponse))
    }

    /// Passes on a piece of the request body. Fails if the body exceeds its Content-Length.
    fn accept_data(&mut self, data: Bytes, into: &mut Outgoing) -> Result<(), ProxyError> {
        let length = data.len() as u64;
        self.bytes_transferred += length;
        if let Some(remaining_body) = &mut self.remaining_body {
            *remaining_body = remaining_body.checked_sub(length).ok_or(malformed(Stage::ReceiveBody))?;
        }
        into.shared_data(data)
    }

    /// Converts an error of the request stream. A protocol violation is also recorded, so that the connection is closed.
    fn on_receive_error(&mut self, error: ReceiveError) -> ProxyError {
        match error {
            ReceiveError::Gone => client_closed(Stage::ReceiveBody),
            ReceiveError::TooLarge => ProxyError::downstream(Stage::ReceiveBody, Reason::HeadTooLarge),
            ReceiveError::Protocol(code) => {
                self.connection_error = Some(code);
                malformed(Stage::ReceiveBody)
            }
        }
    }

    fn read_trailers(&mut self, section: &[u8]) -> Result<Fields, ProxyError> {
        let limits = self.shared.limits();
        section::read_trailers(section, limits).map_err(|error| match error {
            SectionError::Rejected(rejection) => ProxyError::downstream(Stage::ReceiveBody, rejection.reason),
            SectionError::Connection(code) => self.on_receive_error(ReceiveError::Protocol(code)),
        })
    }
}

impl Downstream for Http3<'_> {
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        loop {
            let part = self.poll_part(cx);
            if self.has_read_all_received {
                self.charge_unread_body()?;
            }
            match ready!(part).map_err(|error| self.on_receive_error(error))? {
                Some(Part::Data(data)) => {
                    let data = self.receiver.gather(data).map_err(|error| self.on_receive_error(error))?;
                    return Poll::Ready(self.accept_data(data, into));
                }
                // The request only ends with its stream, because invalid frames may follow the trailers.
                Some(Part::Fields(section)) => self.trailers = self.read_trailers(&section)?,
                None => break,
            }
        }

        if self.remaining_body.is_some_and(|remaining_body| remaining_body > 0) {
            return Poll::Ready(Err(malformed(Stage::ReceiveBody))); // RFC 9114 §4.1.2
        }
        into.end(&self.trailers);
        Poll::Ready(Ok(()))
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        if let Err(overloaded) = self.charge_unread_body() {
            return Poll::Ready(overloaded);
        }

        // `stopped` also resolves when a finished response has been acknowledged. So it means that the client has left
        // only while the response is unfinished.
        if !self.client_closed && !self.is_send_closed {
            let _ = ready!(self.stopped.as_mut().poll(cx));
            self.client_closed = true;
        }
        if self.client_closed { Poll::Ready(client_closed(Stage::RelayResponse)) } else { Poll::Pending }
    }

    fn client_connection(&self) -> ClientConnection<'_> {
        ClientConnection::Shared(&self.shared.permits)
    }

    fn on_admitted(&mut self, account: &Rc<Account>, _: &RequestHead) {
        self.permit = Some(Permit::new(account, Priority::Buffered));
    }

    fn held_bytes(&self) -> usize {
        // A stream that has written everything to quinn is not held up by the client, and reports nothing.
        let unsent = self.writer.unwritten_bytes();
        if unsent == 0 {
            return 0;
        }
        unsent + costs::quic_sent_bytes(self.most_unacknowledged_bytes())
    }

    fn note_forwarded(&self) {
        self.shared.resets.borrow_mut().note_forwarded();
    }

    fn send_interim(&mut self, head: &ResponseHead) {
        // An interim response that exceeds the client's limit is dropped.
        let _ = self.push_section(Some(head.status()), &head.fields);
    }

    fn send_head(&mut self, head: &ResponseHead, body: Framing, _: bool) -> Result<(), ProxyError> {
        // The limits on stream resets and on frames without a request are both more lenient with a client whose requests
        // get responses.
        self.shared.resets.borrow_mut().note_response(head.status());
        self.shared.flood.note_response();

        if body == Framing::Tunnel {
            return self.begin_tunnel(head);
        }
        // The endpoint has not accepted the tunnel. The client would take any 2xx as an established tunnel, so such a
        // response must not be passed on.
        if self.is_extended_connect && (200..300).contains(&head.status()) {
            return Err(ProxyError::upstream(
                Stage::ReceiveResponse,
                Replay::Never,
                Reason::UpstreamProtocol,
            ));
        }

        self.push_section(Some(head.status()), &head.fields)?;
        let is_empty = matches!(body, Framing::None | Framing::Length(0));
        self.response_started = true;
        self.ended = is_empty || !has_body(self.method, head.status());
        Ok(())
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        ready!(self.poll_write_queued(cx))?;
        Poll::Ready(Ok(READ_BUFFER_BYTES))
    }

    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        self.shared_data(Bytes::copy_from_slice(data))
    }

    fn shared_data(&mut self, data: Bytes) -> Result<(), ProxyError> {
        if !self.ended && !data.is_empty() {
            self.bytes_transferred += data.len() as u64;

            // Only a large response can show that the send window is too small, so only then is the window tuned.
            if self.bytes_transferred > UNMEASURED_BYTES {
                self.shared.send_window.tune(&self.shared.quic, &self.shared.worker);
            }

            let mut header = Vec::with_capacity(8);
            write_header(&mut header, kind::DATA, data.len());
            self.writer.push(header.into());
            self.writer.push(data);
        }
        Ok(())
    }

    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        if self.ended {
            return Ok(());
        }

        if let Some(trailers) = trailers.filter(|trailers| !trailers.is_empty()) {
            self.push_section(None, trailers)?;
        }
        self.ended = true;
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        ready!(self.poll_write_queued(cx))?;
        if self.ended && !self.is_send_closed {
            self.is_send_closed = true;
            self.writer.finish();
        }
        Poll::Ready(Ok(()))
    }

    fn response_started(&self) -> bool {
        self.response_started
    }

    fn progress(&self) -> u64 {
        self.bytes_transferred + self.writer.progress()
    }
}
