//! One request's gRPC call to an external processor. It carries the messages of both *directions*, the request and the response,
//! whose bodies may stream at the same time.
//!
//! Normally each message to the processor gets one *reply*. In *full-duplex* mode, the body is streamed to the processor, which
//! streams a new body back in any number of replies. The processor may be an InferencePool's endpoint *picker*, which chooses a
//! model server for the request.
//!
//! The call may end early without failing the request, for example with `failOpen`. From then on nothing more is sent, and every
//! wait for a reply gives `None`: the request continues unprocessed.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use envoy_types::pb::envoy::config::core::v3::HeaderMap;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::ProcessingMode;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::processing_mode::HeaderSendMode;
use envoy_types::pb::envoy::service::ext_proc::v3::processing_request::Request;
use envoy_types::pb::envoy::service::ext_proc::v3::processing_response::Response;
use envoy_types::pb::envoy::service::ext_proc::v3::{
    CommonResponse, HeaderMutation, HttpBody, HttpHeaders, HttpTrailers, ImmediateResponse,
    ProcessingRequest, ProcessingResponse, ProtocolConfiguration,
};
use portcullis_model::{ExternalProcessor, FilterKind, ProcessingOptions, Reason};
use prost::Message;
use serde_json::{Map, Value};

use super::metadata::MetadataAccess;
use super::mode::{SendMode, encode_body_mode};
use super::mutation;
use super::outstanding::OutstandingBody;
use super::role::Role;
use super::size::{DECODED_FACTOR, FREE_FIELD_BYTES, field_bytes};
use crate::body::BUFFER_OVERFLOW;
use crate::budget::CpuShare;
use crate::filter::{LocalReply, Stop};
use crate::grpc;
use crate::host::{CallFailed, Host, Reservation, ServiceId, StreamingCall, Timer};
use crate::limits::{
    DUPLEX_TIMEOUT, MAX_PROCESSOR_FIELD_BYTES, MIN_PROCESSOR_MESSAGE_LIMIT, PROCESSOR_BACKLOG_BYTES,
};
use crate::metadata::proto::to_struct;
use crate::outcome::SkippedFilters;

const METHOD: &str = "/envoy.service.ext_proc.v3.ExternalProcessor/Process";

/// The key of the attributes in a message.
const FILTER_NAME: &str = "envoy.filters.http.ext_proc";

pub(super) type SharedCall = Rc<RefCell<ProcessorCall>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Request,
    Response,
}

/// A message of the processor about one part of a request or response.
pub(super) enum Reply {
    Headers(CommonResponse),
    Body(CommonResponse),
    Trailers(HeaderMutation),
}

pub(super) struct ProcessorCall {
    config: Arc<ExternalProcessor>,
    role: Role,
    /// How long a full-duplex processor may be silent while it is waited for.
    duplex_timeout: Duration,
    /// `None` once the call has ended.
    stream: Option<Box<dyn StreamingCall>>,
    /// Whether any message has been sent. The first one also carries the protocol's configuration.
    has_sent: bool,
    /// The bytes that have been received from the processor and not decoded yet.
    input: BytesMut,
    /// The high-water mark of the memory that `input` and one decoded message take.
    reserved_bytes: usize,
    /// The part of the budget for bodies that covers `reserved_bytes`.
    reservation: Box<dyn Reservation>,
    cpu: CpuShare,
    /// The largest message of the processor, in bytes.
    message_limit: usize,
    request: DirectionState,
    response: DirectionState,
    metadata: MetadataAccess,
    /// The request's Content-Type, if it is a gRPC call.
    grpc_content_type: Option<Bytes>,
    /// Where to note that the processor was skipped. `Some` only with `failOpen`.
    skipped_filters: Option<SkippedFilters>,
    has_failed_open: bool,
}

/// The state of a call for the request, or for the response.
struct DirectionState {
    mode: SendMode,
    /// The attributes to send with the next message.
    attributes: Map<String, Value>,
    /// Whether the processor may send a reply.
    expects_reply: bool,
    /// The replies for this direction that have been read but not taken yet, each with its encoded size. Either direction may
    /// read from the call, and so come across the other's replies.
    replies: VecDeque<(Reply, usize)>,
    /// The sum of those sizes.
    reply_bytes: usize,
    /// Whether the processor has been sent a head that has not been replied to.
    is_head_pending: bool,
    /// The part of the body that has been sent and not returned. It is tracked only for a picker.
    outstanding: Option<OutstandingBody>,
    timer: Box<dyn Timer>,
    /// When the current wait for the processor times out. `None` if nothing waits.
    deadline: Option<Instant>,
}

impl ProcessorCall {
    /// Prepares a call. Nothing goes to the processor until the first message is sent.
    pub(super) fn open(
        config: &Arc<ExternalProcessor>,
        service: ServiceId,
        role: Role,
        cpu: CpuShare,
        host: &mut impl Host,
    ) -> Result<SharedCall, Stop> {
        let failed =
            Stop::Error { status: config.status_on_error, reason: role.reason(Reason::ExtProcFailed) };
        let head = grpc::call(&config.authority, METHOD, []).map_err(|_| failed)?;

        let mut call = ProcessorCall {
            config: Arc::clone(config),
            role,
            duplex_timeout: DUPLEX_TIMEOUT,
            stream: Some(host.streaming_call(service, head)),
            has_sent: false,
            input: BytesMut::new(),
            reserved_bytes: 0,
            reservation: host.reservation(),
            cpu,
            message_limit: host.buffer_limit().saturating_mul(2).max(MIN_PROCESSOR_MESSAGE_LIMIT),
            request: DirectionState::new(config.request.as_ref(), host.timer()),
            response: DirectionState::new(config.response.as_ref(), host.timer()),
            metadata: MetadataAccess::new(host.metadata()),
            grpc_content_type: grpc::content_type(host.request()).map(Bytes::copy_from_slice),
            skipped_filters: config.fail_open.then(|| host.skipped_filters()),
            has_failed_open: false,
        };

        if role == Role::Picker {
            call.duplex_timeout = host.picker_timeout().unwrap_or(DUPLEX_TIMEOUT).min(DUPLEX_TIMEOUT);
            // With `failOpen`, the request goes on if the picker fails. That needs a copy of the body that the picker was sent.
            let copy_reservation = config.fail_open.then(|| host.reservation());
            call.request.outstanding = Some(OutstandingBody::new(copy_reservation));
            // A picker that does not want the response just ends the call. We may have sent it the start of the response by
            // then, so always keep a copy of that.
            call.response.outstanding = Some(OutstandingBody::new(Some(host.reservation())));
        }
        Ok(Rc::new(RefCell::new(call)))
    }

    pub(super) fn role(&self) -> Role {
        self.role
    }

    pub(super) fn duplex_timeout(&self) -> Duration {
        self.duplex_timeout
    }

    pub(super) fn outstanding(&mut self, direction: Direction) -> Option<&mut OutstandingBody> {
        self.state(direction).outstanding.as_mut()
    }

    /// Frees the input buffer, which a large body may have enlarged. The call may go on for minutes with only small
    /// messages.
    pub(super) fn release_input(&mut self) {
        if self.input.is_empty() && !self.has_replies() {
            self.input = BytesMut::new();
            self.reserved_bytes = 0;
            self.reservation.release();
        }
    }

    pub(super) fn config(&self) -> &ExternalProcessor {
        &self.config
    }

    /// Which parts of a direction the processor is to be sent. None of them, once the call has ended.
    pub(super) fn mode(&self, direction: Direction) -> SendMode {
        if self.stream.is_none() {
            return SendMode::default();
        }
        match direction {
            Direction::Request => self.request.mode,
            Direction::Response => self.response.mode,
        }
    }

    /// Whether the processor is to be sent any part of a direction.
    pub(super) fn wants(&self, direction: Direction) -> bool {
        self.mode(direction) != SendMode::default()
    }

    pub(super) fn add_attributes(&mut self, direction: Direction, attributes: Map<String, Value>) {
        self.state(direction).attributes.extend(attributes);
    }

    pub(super) fn send_headers(&mut self, direction: Direction, headers: HeaderMap, end_of_stream: bool) {
        let headers = HttpHeaders { headers: Some(headers), end_of_stream, ..HttpHeaders::default() };
        self.state(direction).is_head_pending = true;
        let part = match direction {
            Direction::Request => Request::RequestHeaders(headers),
            Direction::Response => Request::ResponseHeaders(headers),
        };
        self.send(direction, part);
    }

    pub(super) fn send_body(&mut self, direction: Direction, data: &[u8], end_of_stream: bool) {
        let body = HttpBody { body: data.to_vec(), end_of_stream, ..HttpBody::default() };
        let part = match direction {
            Direction::Request => Request::RequestBody(body),
            Direction::Response => Request::ResponseBody(body),
        };
        self.send(direction, part);
    }

    pub(super) fn send_trailers(&mut self, direction: Direction, trailers: HeaderMap) {
        let trailers = HttpTrailers { trailers: Some(trailers) };
        let part = match direction {
            Direction::Request => Request::RequestTrailers(trailers),
            Direction::Response => Request::ResponseTrailers(trailers),
        };
        self.send(direction, part);
    }

    /// Sends one part of a request or response, with the direction's pending attributes and the metadata.
    fn send(&mut self, direction: Direction, part: Request) {
        let state = self.state(direction);
        state.expects_reply = true;
        state.deadline = None;
        let attributes = std::mem::take(&mut state.attributes);

        let mut message =
            ProcessingRequest { observability_mode: self.config.shadow_mode, ..ProcessingRequest::default() };
        if self.carries_metadata(&part) {
            message.metadata_context = Some(self.metadata.read(&self.config.accessible_namespaces));
        }
        if !attributes.is_empty() {
            message.attributes.insert(FILTER_NAME.to_owned(), to_struct(&attributes));
        }
        if !self.has_sent {
            self.has_sent = true;
            message.protocol_config = Some(ProtocolConfiguration {
                request_body_mode: encode_body_mode(self.request.mode.body).into(),
                response_body_mode: encode_body_mode(self.response.mode.body).into(),
                ..ProtocolConfiguration::default()
            });
        }
        message.request = Some(part);
        if let Some(stream) = &mut self.stream {
            stream.send(grpc::framed(&message));
        }
    }

    /// Whether the message for a part carries the request's metadata. All do, except a picker's body chunks before the last.
    /// The metadata does not change within a body, and would be larger than most of those chunks, which are single tokens of a
    /// model's output.
    fn carries_metadata(&self, part: &Request) -> bool {
        match part {
            Request::RequestBody(body) | Request::ResponseBody(body) => {
                body.end_of_stream || self.role != Role::Picker
            }
            _ => true,
        }
    }

    /// Ready when the processor has taken most of what was sent.
    pub(super) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.stream.as_mut().map_or(Poll::Ready(()), |stream| stream.poll_ready(cx))
    }

    /// Ready when an observer, which is a processor in shadow mode, has taken most of what was sent. If that takes longer
    /// than the message timeout, the call is aborted, and the request goes on without the observer.
    pub(super) fn poll_observer_ready(&mut self, cx: &mut Context<'_>, direction: Direction) -> Poll<()> {
        if let Some(stream) = &mut self.stream {
            // An observer's messages are read only to be discarded.
            while let Poll::Ready(Ok(Some(_))) = stream.poll_receive(cx) {}
        }
        if self.poll_ready(cx).is_pending() {
            let timeout = self.config.message_timeout;
            ready!(self.state(direction).poll_timeout(cx, timeout));
            self.abort(Reason::ExtProcTimeout);
        }
        self.state(direction).deadline = None;
        Poll::Ready(())
    }

    /// The processor's next reply about a direction. `None` if the request continues without the processor.
    pub(super) fn poll_reply(
        &mut self,
        cx: &mut Context<'_>,
        direction: Direction,
        timeout: Option<Duration>,
    ) -> Poll<Result<Option<Reply>, Stop>> {
        loop {
            if let Some(reply) = self.state(direction).take_reply(cx) {
                return Poll::Ready(Ok(Some(reply)));
            }
            if self.stream.is_none() {
                return Poll::Ready(Ok(None));
            }

            // No more is read while either direction has too many replies that it has not taken.
            let is_backlogged = self.request.is_backlogged() || self.response.is_backlogged();
            if is_backlogged || self.poll_message(cx)?.is_pending() {
                let Some(timeout) = timeout else { return Poll::Pending };
                ready!(self.state(direction).poll_timeout(cx, timeout));
                self.fail_without_reply(Reason::ExtProcTimeout)?;
            } else if self.state(direction).replies.is_empty() && self.has_replies() {
                // The message was a reply for the other direction. That direction may already have been polled in this
                // turn of the task, so wake the task to let it take the reply.
                cx.waker().wake_by_ref();
            }
        }
    }

    /// Ready when a picker cancels a request for which it has already chosen a model server. The picker llm-d does that to make
    /// room on the server.
    pub(super) fn poll_eviction(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        while self.role == Role::Picker && self.stream.is_some() && !self.has_replies() {
            if let Err(stop) = ready!(self.poll_message(cx)) {
                return Poll::Ready(stop);
            }
            cx.waker().wake_by_ref(); // the request's body may wait for that message
        }
        Poll::Pending
    }

    /// Ends the call after a failure. That fails the request too, unless the policy fails open.
    pub(super) fn fail(&mut self, reason: Reason) -> Result<(), Stop> {
        let error = self.reject(reason);
        let Some(skipped_filters) = &self.skipped_filters else { return Err(error) };
        skipped_filters.add(if self.role == Role::Picker {
            FilterKind::EndpointPicker
        } else {
            FilterKind::ExtProc
        });
        self.has_failed_open = true;
        Ok(())
    }

    pub(super) fn has_failed_open(&self) -> bool {
        self.has_failed_open
    }

    /// Ends the call as [`Self::fail`] does, when the processor has not replied.
    ///
    /// If the cause is the proxy's own overload, the request fails even with `failOpen`. Otherwise an attacker could overload the
    /// proxy to get requests past the processor.
    fn fail_without_reply(&mut self, reason: Reason) -> Result<(), Stop> {
        if self.stream.as_ref().is_some_and(|stream| stream.is_shed()) {
            self.abort(Reason::Overloaded);
            return Err(Stop::Error { status: 503, reason: Reason::Overloaded });
        }
        self.fail(reason)
    }

    /// Ends the call after a failure that fails the request even with `failOpen`, such as a mutation that was only partly
    /// applied.
    pub(super) fn reject(&mut self, reason: Reason) -> Stop {
        self.abort(reason);
        let status = if reason == Reason::ExtProcTimeout { 504 } else { self.config.status_on_error };
        Stop::Error { status, reason: self.role.reason(reason) }
    }

    fn abort(&mut self, reason: Reason) {
        if let Some(stream) = self.stream.take() {
            stream.abort(self.role.reason(reason));
        }
    }

    fn state(&mut self, direction: Direction) -> &mut DirectionState {
        match direction {
            Direction::Request => &mut self.request,
            Direction::Response => &mut self.response,
        }
    }

    fn has_replies(&self) -> bool {
        !self.request.replies.is_empty() || !self.response.replies.is_empty()
    }

    /// Reads from the processor. Ready when one message has been handled, or the call has ended.
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stop>> {
        while let Some(stream) = &mut self.stream {
            match grpc::next_frame(&self.input, self.message_limit) {
                Ok(Some((encoded, frame_length))) => {
                    let field_size = field_bytes(encoded);
                    let range = frame_length - encoded.len()..frame_length;
                    let Some(message) = ready!(self.poll_decode(cx, range, field_size))? else {
                        return Poll::Ready(self.fail(Reason::ExtProcFailed));
                    };
                    self.input.advance(frame_length);
                    return Poll::Ready(self.on_message(message, frame_length));
                }
                // The input has no whole message yet.
                Ok(None) => match ready!(stream.poll_receive(cx)) {
                    Ok(Some(data)) => self.receive(&data)?,
                    // The processor has ended the call between two messages. That is not a failure: the request goes on
                    // unprocessed. An end in the middle of a message is a failure.
                    Ok(None) if self.input.is_empty() => self.stream = None,
                    Ok(None) | Err(CallFailed) => self.fail_without_reply(Reason::ExtProcFailed)?,
                },
                Err(_) => self.fail(Reason::ExtProcFailed)?,
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Decodes the message in this range of the input. `field_size` is its size without any body. `None` if the message
    /// is invalid, or its fields are too large.
    fn poll_decode(
        &mut self,
        cx: &mut Context<'_>,
        range: Range<usize>,
        field_size: usize,
    ) -> Poll<Result<Option<ProcessingResponse>, Stop>> {
        let decode = |input: &[u8]| ProcessingResponse::decode(input.get(range)?).ok();
        if field_size <= FREE_FIELD_BYTES {
            return Poll::Ready(Ok(decode(&self.input)));
        }
        if field_size > MAX_PROCESSOR_FIELD_BYTES {
            return Poll::Ready(Ok(None));
        }

        // Many fields take time to decode, and far more memory than their encoding, so both are accounted for.
        ready!(self.cpu.poll_ready(cx));
        self.reserve(field_size * DECODED_FACTOR)?;
        Poll::Ready(Ok(self.cpu.run(|| decode(&self.input))))
    }

    /// Appends data from the processor to the input.
    fn receive(&mut self, data: &[u8]) -> Result<(), Stop> {
        self.reserve(data.len())?;
        self.input.extend_from_slice(data);
        Ok(())
    }

    /// Makes sure that the input and this many more bytes are reserved.
    ///
    /// Without room, the request fails even with `failOpen`. Otherwise an attacker could use up the budget to get requests past
    /// the processor.
    fn reserve(&mut self, bytes: usize) -> Result<(), Stop> {
        let more = (self.input.len() + bytes).saturating_sub(self.reserved_bytes);
        if !self.reservation.grow(more) {
            self.abort(Reason::BufferOverflow);
            return Err(BUFFER_OVERFLOW);
        }
        self.reserved_bytes += more;
        Ok(())
    }

    /// Handles a message of the processor: stores its metadata, and queues its reply for the direction that it is
    /// about. `length` is its encoded size.
    fn on_message(&mut self, message: ProcessingResponse, length: usize) -> Result<(), Stop> {
        let written_metadata = message.dynamic_metadata.unwrap_or_default();
        if !self.metadata.write(&self.config.writable_namespaces, written_metadata) {
            return self.fail(Reason::ExtProcFailed);
        }

        let (direction, reply) = match message.response {
            Some(Response::RequestHeaders(part)) => {
                (Direction::Request, Reply::Headers(part.response.unwrap_or_default()))
            }
            Some(Response::ResponseHeaders(part)) => {
                (Direction::Response, Reply::Headers(part.response.unwrap_or_default()))
            }
            Some(Response::RequestBody(part)) => {
                (Direction::Request, Reply::Body(part.response.unwrap_or_default()))
            }
            Some(Response::ResponseBody(part)) => {
                (Direction::Response, Reply::Body(part.response.unwrap_or_default()))
            }
            Some(Response::RequestTrailers(part)) => {
                (Direction::Request, Reply::Trailers(part.header_mutation.unwrap_or_default()))
            }
            Some(Response::ResponseTrailers(part)) => {
                (Direction::Response, Reply::Trailers(part.header_mutation.unwrap_or_default()))
            }
            Some(Response::ImmediateResponse(response)) => return Err(self.on_immediate_response(response)),
            // Envoy ignores a request for more time unless `max_message_timeout` is set, which no policy can do.
            None if message.override_message_timeout.is_some() => return Ok(()),
            None | Some(Response::StreamedImmediateResponse(_)) => return self.fail(Reason::ExtProcFailed),
        };

        // Each message gets one reply, except in full-duplex mode, where it may get any number.
        let state = self.state(direction);
        let was_expected = state.expects_reply;
        state.expects_reply = state.mode.is_duplex();
        if !was_expected {
            return self.fail(Reason::ExtProcFailed);
        }
        if let (Reply::Headers(_), Some(mode)) = (&reply, message.mode_override) {
            self.override_mode(direction, mode);
        }

        let state = self.state(direction);
        state.is_head_pending = false;
        state.reply_bytes += length;
        state.replies.push_back((reply, length));
        Ok(())
    }

    /// Ends the call, and returns the processor's own response to the client.
    fn on_immediate_response(&mut self, response: ImmediateResponse) -> Stop {
        self.stream = None;
        match mutation::immediate_reply(response, self.grpc_content_type.as_deref()) {
            Ok(reply) => LocalReply { reason: self.role.reason(reply.reason), ..reply }.into(),
            Err(_) => self.reject(Reason::ExtProcFailed),
        }
    }

    /// Applies the processor's `mode_override`, which changes which parts it is sent from now on. It has just replied to
    /// the headers of `replied_direction`. A body that is already being sent keeps its mode.
    fn override_mode(&mut self, replied_direction: Direction, mode: ProcessingMode) {
        if !self.config.allow_mode_override || self.request.mode.is_duplex() || self.response.mode.is_duplex()
        {
            return;
        }

        // The request's headers have already been sent, so `Default` leaves their mode as it is.
        if replied_direction == Direction::Request {
            self.request.mode.change(
                HeaderSendMode::Default,
                mode.request_body_mode(),
                mode.request_trailer_mode(),
            );
        }
        self.response.mode.change(
            mode.response_header_mode(),
            mode.response_body_mode(),
            mode.response_trailer_mode(),
        );
    }
}

/// Resets the call if a picker has not replied to the request's head yet. Such a picker may have queued the request, and reads
/// nothing from the call meanwhile. It would not notice a normal close, but it does notice a reset.
impl Drop for ProcessorCall {
    fn drop(&mut self) {
        if self.role == Role::Picker && self.request.is_head_pending {
            self.abort(Reason::ClientClosed);
        }
    }
}

impl DirectionState {
    fn new(options: Option<&ProcessingOptions>, timer: Box<dyn Timer>) -> DirectionState {
        let body = options.and_then(|options| options.body);
        DirectionState {
            mode: SendMode { headers: options.is_some(), body, trailers: false },
            attributes: Map::new(),
            expects_reply: false,
            replies: VecDeque::new(),
            reply_bytes: 0,
            is_head_pending: false,
            outstanding: None,
            timer,
            deadline: None,
        }
    }

    /// Takes the oldest queued reply, which ends the current wait.
    fn take_reply(&mut self, cx: &Context<'_>) -> Option<Reply> {
        // The backlog may have stopped the other direction from reading. Wake the task, so that it tries again.
        if self.is_backlogged() {
            cx.waker().wake_by_ref();
        }
        let (reply, length) = self.replies.pop_front()?;
        self.reply_bytes -= length;
        self.deadline = None;
        Some(reply)
    }

    /// Whether so many replies are queued that no more should be read. Only a full-duplex body can have more than one.
    fn is_backlogged(&self) -> bool {
        self.replies.len() > 1 && self.reply_bytes > PROCESSOR_BACKLOG_BYTES
    }

    /// Ready when `timeout` has passed. It starts with the first call of this function after a message was sent or a reply was
    /// taken.
    fn poll_timeout(&mut self, cx: &mut Context<'_>, timeout: Duration) -> Poll<()> {
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + timeout);
        self.timer.poll_until(cx, deadline)
    }
}
