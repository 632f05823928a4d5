//! Relays a request to an endpoint and the response back, both at once, in one task and without channels.
//!
//! Each poll moves the request as far as it can, then the response. Each direction reports what it is waiting for, and that
//! decides which idle timeouts run.
//!
//! Buffers are charged to the request's route: the request must hold a *permit* for the memory that it uses, through its
//! `admission`. `Outgoing` is the buffer of the request on its way to the endpoint.

use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use portcullis_filters::RouterStep;
use portcullis_http1::{Framing, Known};
use portcullis_model::Retry;
use portcullis_routing::is_grpc;

use super::attempts::Attempts;
use super::client_options::receive_deadline;
use super::deadlines::{Deadlines, IdleTimeout};
use super::endpoint::{BodyProgress, Endpoint};
use super::response::{BodyWriter, HeadOptions};
use super::{Downstream, Exchange, retry_triggers, websocket};
use crate::batching;
use crate::buffers::READ_BUFFER_BYTES;
use crate::error::{ProxyError, Replay, Stage};
use crate::outgoing::Wire;
use crate::overload::{Activity, Amount, Backlog, Permit, Priority, Wait, costs};
use crate::reason::Reason;
use crate::turns::TransferTurn;

/// The transfer of an exchange's request and response, with one endpoint.
pub(super) struct Relay<'a, 'e, D, E> {
    exchange: &'a mut Exchange<'e, D>,
    /// How the final response head is sent to the client.
    head_options: HeadOptions<'a>,
    /// Writes the response body to the client if it passes through filters. `None` for any other body.
    body_writer: Option<Box<BodyWriter>>,
    attempts: &'a Attempts<'a>,
    endpoint: E,
    deadlines: Deadlines,
    /// Runs while the proxy waits for the client to send or to read, and the client does neither.
    client_idle: IdleTimeout<u64>,
    /// Runs while the endpoint neither reads the request nor responds. It watches `Outgoing::progress` and
    /// `Endpoint::received` for changes.
    endpoint_idle: IdleTimeout<((u64, usize), u64)>,
    state: State,
    /// The endpoint accepts no more of the request. It may still respond.
    send_failed: bool,
    request_sent: bool,
    /// The 1xx responses so far.
    interim_count: usize,
    /// The request is a gRPC call. Its client may be idle indefinitely, as streaming calls are.
    is_grpc_call: bool,
    /// Makes a large transfer take turns with the worker's other transfers.
    turn: TransferTurn,
    /// The memory permit for the response head, if that is large.
    head_permit: Option<Box<Permit>>,
}

/// How a relay has ended, if it has not failed. It tells the caller what may be done with the endpoint's connection.
pub(super) struct RelayOutcome {
    /// The response is to be retried. None of it was sent to the client.
    pub(super) retry: bool,
    /// The connection is a tunnel now.
    pub(super) switched: bool,
    /// The endpoint accepted the whole request, and no filter left the endpoint's response partly unread. Unless `retry` or
    /// `switched` is set, the response has then been read to its end.
    pub(super) request_complete: bool,
}

/// How far the response has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Reading heads from the endpoint, until the final one.
    Head,
    /// Passing the final head through the filters to the client.
    SendHead,
    /// Passing the body straight to the client.
    Body,
    /// Passing the body through filters to the client.
    FilteredBody,
    /// The body has ended, and what is buffered is being written to the client.
    Flush,
    /// Like `Flush`, but a filter has replaced the body, and the endpoint's own body was not read to its end.
    FlushReplacement,
    /// Like `Flush`, for a head that starts a tunnel.
    Switch,
    /// The response is discarded for another attempt.
    Retry,
    /// A filter replaces the response. The rest of it is not read.
    Replaced,
}

/// What an exchange waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitingFor {
    /// The client to send or read.
    Client,
    /// The endpoint to read.
    Endpoint,
    /// The endpoint to respond, or a filter to finish.
    Response,
    /// The other requests whose responses are written in the same [batch](batching). The task has already been woken, so
    /// no waker or timer needs to be set.
    Batch,
}

impl<'a, 'e, D: Downstream, E: Endpoint> Relay<'a, 'e, D, E> {
    pub(super) fn new(
        exchange: &'a mut Exchange<'e, D>,
        routers: [Option<&'a RouterStep>; 2],
        attempts: &'a Attempts<'a>,
        endpoint: E,
        mut deadlines: Deadlines,
    ) -> Self {
        // If the attempt's timeout covers only the wait for the response head, it must not run while the request is being
        // sent. So far it has limited the time to connect. Stop it now; `time_response_head` starts it again.
        if attempts.response_head_timeout().is_some() {
            deadlines.stop_attempt_timeout();
        }

        let Exchange { ctx, scratch, down, .. } = exchange;
        scratch.input.clear();
        scratch.parser.restart();

        let is_grpc_call = scratch.request.fields.known_value(Known::ContentType).is_some_and(is_grpc);
        let limits = &ctx.worker.shared.options.limits;
        let client_idle = IdleTimeout::new(limits.body_timeout, down.progress());

        // The zeros are the progress so far: nothing sent, nothing received.
        let endpoint_idle = IdleTimeout::new(limits.upstream_send_timeout, ((0, 0), 0));

        Relay {
            exchange,
            head_options: HeadOptions {
                framing: Framing::None,
                routers: Some(routers),
                is_local: false,
                request_ended: false,
            },
            body_writer: None,
            attempts,
            endpoint,
            deadlines,
            client_idle,
            endpoint_idle,
            state: State::Head,
            send_failed: false,
            request_sent: false,
            interim_count: 0,
            is_grpc_call,
            turn: TransferTurn::default(),
            head_permit: None,
        }
    }

    /// Gives back the endpoint, and says how the relay has ended.
    pub(super) fn into_endpoint(self) -> (E, RelayOutcome) {
        let outcome = RelayOutcome {
            retry: self.state == State::Retry,
            switched: self.state == State::Switch,
            request_complete: self.request_sent
                && !self.send_failed
                && !matches!(self.state, State::Replaced | State::FlushReplacement),
        };
        (self.endpoint, outcome)
    }

    /// Cleans up after a failed exchange.
    pub(super) fn abandon(self) {
        self.endpoint.abandon(self.request_sent);
    }

    /// Advances both directions. Ready when the response is finished, retried or replaced, or on a failure.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        let request_waits_for = match self.poll_request(cx) {
            Ok(waiting) => waiting,
            Err(error) => return Poll::Ready(self.on_request_error(error)),
        };
        let response_waits_for = match self.poll_response(cx) {
            Ok(None) => return Poll::Ready(Ok(())),
            Ok(Some(WaitingFor::Batch)) => return Poll::Pending,
            Ok(Some(waiting)) => waiting,
            Err(error) => return Poll::Ready(Err(error)),
        };

        // A filter that is still active, such as an external processor, may end the request before the response arrives.
        if self.state == State::Head
            && let Poll::Ready(stop) = self.exchange.filters.active.poll_interrupted(cx)
        {
            let stopped = self.exchange.filters.stop(stop);
            return Poll::Ready(self.on_request_error(stopped));
        }

        // A client's disconnect cancels the request. While we wait for the client's body, reading it notices a disconnect.
        // At any other time we must watch for it here.
        if request_waits_for != WaitingFor::Client
            && let Poll::Ready(client_closed) = self.exchange.down.poll_disconnected(cx)
        {
            return Poll::Ready(self.on_request_error(client_closed));
        }

        self.publish_activity(request_waits_for, response_waits_for);
        if let Some(admission) = &self.exchange.admission {
            admission.register_waker(cx);
        }

        // Account for the buffers that are held while waiting. A bodiless request that waits for its response head has none.
        if self.state != State::Head || !self.exchange.scratch.outgoing.is_bodiless() {
            let is_stalled =
                request_waits_for == WaitingFor::Endpoint || response_waits_for == WaitingFor::Client;
            self.hold_backlog(is_stalled)?;
            if !is_stalled {
                self.turn.note_idle();
            }
        }

        if let Some(timeout) = self.attempts.response_head_timeout() {
            self.time_response_head(timeout);
        }
        let waits_for_client = (request_waits_for == WaitingFor::Client && !self.is_grpc_call)
            || response_waits_for == WaitingFor::Client;
        let waits_for_endpoint = request_waits_for == WaitingFor::Endpoint;
        self.poll_deadlines(cx, waits_for_client, waits_for_endpoint)
    }

    /// Notes what the request is doing, for the metrics and admin pages about requests in flight.
    #[inline]
    fn publish_activity(&self, request_waits_for: WaitingFor, response_waits_for: WaitingFor) {
        match self.activity(request_waits_for) {
            Activity::Running if response_waits_for == WaitingFor::Response && self.request_sent => {
                // Sending counts as progress too: a filter may hold back what has been received, and send it slowly.
                self.exchange.note_download(self.endpoint.received() + self.exchange.record.sent);
            }
            activity => self.exchange.note_activity(activity),
        }
    }

    /// Takes the permit for the memory that both directions hold while they wait. `is_stalled` says that a receiver
    /// does not keep up.
    #[inline(never)]
    fn hold_backlog(&mut self, is_stalled: bool) -> Result<(), ProxyError> {
        let Exchange { scratch, down, admission, filters, .. } = self.exchange;
        let Some(admission) = admission else { return Ok(()) };

        // Body filters hold chunks of their own. We cannot measure those, so their number is estimated.
        let has_filtered_body = self.body_writer.is_some() || filters.request_body.is_some();
        let filtered_chunks = if !has_filtered_body {
            0
        } else if is_stalled {
            costs::STALLED_FILTERED_CHUNKS
        } else {
            1
        };
        let bytes = scratch.input.capacity()
            + scratch.outgoing.held_bytes()
            + down.held_bytes()
            + self.endpoint.held_bytes()
            + self.body_writer.as_ref().map_or(0, |body_writer| body_writer.held_bytes())
            + filtered_chunks * costs::FILTERED_CHUNK_BYTES;
        admission.hold(Backlog {
            bytes,
            // An HTTP/2 endpoint may send a whole flow-control window of the body unasked. Only the endpoint's window
            // counts here, because the client's side has its own permit for its window.
            has_open_window: E::WIRE == Wire::Http2 && self.state != State::Head,
            is_stalled,
            sockets: [down.own_socket(), self.endpoint.own_socket()],
        })
    }

    /// Takes the permit for a large response head, which is kept until the response ends.
    #[cold]
    fn hold_response_head(&mut self, head_bytes: usize) -> Result<(), ProxyError> {
        let Some(admission) = &self.exchange.admission else { return Ok(()) };
        let permit = self.head_permit.insert(Box::new(Permit::new(admission.account(), Priority::Buffered)));
        permit.resize(Amount::memory(costs::RESPONSE_HEAD_COPIES * head_bytes))
    }

    /// Ready when more of a body may be read: it is this transfer's turn, and its route has memory to spare. The result
    /// says whether the read may use large buffers.
    ///
    /// `has_arrived` says that the data is in memory already. Then the read does not wait for memory, because delaying it
    /// would free none.
    #[inline]
    fn poll_read_allowed(&mut self, cx: &mut Context<'_>, has_arrived: bool) -> Poll<bool> {
        let Exchange { ctx, down, record, admission, .. } = self.exchange;
        ready!(self.turn.poll(cx, &ctx.worker.turns, record.received + record.sent));

        let Some(admission) = admission else { return Poll::Ready(true) };
        let allows_large = admission.allows_large_buffers(|| [down.own_socket(), self.endpoint.own_socket()]);
        if !has_arrived {
            ready!(admission.poll_read_allowed(cx));
        }
        Poll::Ready(allows_large)
    }

    /// Whether the next part of the response body, or its end, needs no read from this request's own socket. With HTTP/2 it
    /// never does, because the shared connection does the reading.
    #[inline]
    fn has_response_data(&self) -> bool {
        let scratch = &*self.exchange.scratch;
        E::WIRE == Wire::Http2 || !scratch.input.is_empty() || self.endpoint.is_at_end(scratch)
    }

    /// Runs the attempt's timeout only between the end of the request and the final response head.
    fn time_response_head(&mut self, timeout: Duration) {
        if self.state == State::Head && (self.request_sent || self.send_failed) {
            self.deadlines.start_attempt_timeout(timeout);
        } else {
            self.deadlines.stop_attempt_timeout();
        }
    }

    /// What the request does while it is pending.
    fn activity(&self, request_waits_for: WaitingFor) -> Activity {
        match (self.state, request_waits_for) {
            (State::Head, WaitingFor::Client) => Activity::Uploading,
            (State::Head, WaitingFor::Endpoint) if !self.exchange.scratch.outgoing.is_bodiless() => {
                Activity::Waiting(Wait::Send)
            }
            (State::Head, _) => Activity::Waiting(Wait::Response),
            (State::SendHead, _) => Activity::Waiting(Wait::Filter),
            _ => Activity::Running,
        }
    }

    /// Handles an error on the request's side. If a filter has ended the request and no response has started, that is
    /// no failure: the filter's response replaces the endpoint's.
    #[cold]
    fn on_request_error(&mut self, error: ProxyError) -> Result<(), ProxyError> {
        if !self.exchange.filters.is_stopped() || self.exchange.down.response_started() {
            return Err(error);
        }
        self.state = State::Replaced;
        Ok(())
    }

    /// Sends the part of the request that has arrived. Returns what the request waits for next. That is `Response` whenever
    /// it waits for neither side's socket: when sending is over, or is held up by a filter, by its turn or by memory.
    fn poll_request(&mut self, cx: &mut Context<'_>) -> Result<WaitingFor, ProxyError> {
        // A small body that is already there is written together with the head.
        if self.exchange.scratch.outgoing.should_coalesce_body() {
            // A pooled connection may turn out to be closed, and the request is then sent on a new one. So keep a copy of
            // the body until it has been written.
            self.exchange.scratch.outgoing.keep_for_replay();
            let _ = self.poll_request_body(cx)?; // the head does not wait for a body that has not arrived
        }

        while !self.request_sent && !self.send_failed {
            let body_bytes = self.exchange.scratch.outgoing.body_bytes();
            if self.exchange.filters.active.poll_request_progress(cx, body_bytes).is_pending() {
                return Ok(WaitingFor::Response);
            }

            match self.endpoint.poll_send(cx, self.exchange.scratch)? {
                // Everything received so far is sent. If no retry is left, the copy of the body may be dropped.
                Poll::Ready(true) if self.attempts.retry_policy().is_none() => {
                    self.exchange.scratch.outgoing.commit_if_written();
                }
                Poll::Ready(true) => {}
                Poll::Ready(false) => {
                    self.send_failed = true;
                    break;
                }
                Poll::Pending => return Ok(WaitingFor::Endpoint),
            }

            if self.exchange.scratch.outgoing.ended() {
                self.request_sent = true;
                break;
            }

            let has_arrived = false;
            let Poll::Ready(allows_large) = self.poll_read_allowed(cx, has_arrived) else { break };
            self.exchange.scratch.outgoing.allows_bulk_reads = allows_large;
            if self.poll_request_body(cx)?.is_pending() {
                let waits_for_filter =
                    self.exchange.filters.request_body.as_ref().is_some_and(|body| !body.waits_for_client());
                if waits_for_filter {
                    break;
                }
                return Ok(WaitingFor::Client);
            }
        }
        Ok(WaitingFor::Response)
    }

    /// Moves the next part of the request body from the client to `Outgoing`.
    fn poll_request_body(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        if self.exchange.filters.request_body.is_some() {
            return self.poll_filtered_request_body(cx);
        }

        // Copying the body for mirrors counts against the namespace's CPU share, `mirror_turns`. It is moved out of
        // `outgoing` for the call, because the closure borrows `outgoing` too.
        let Exchange { scratch, down, record, .. } = self.exchange;
        let mut mirror_turns = scratch.outgoing.mirror_turns.take();
        let moved = match &mut mirror_turns {
            Some(cpu) => cpu.poll_in_turn(cx, |cx| down.poll_body(cx, &mut scratch.outgoing)),
            None => down.poll_body(cx, &mut scratch.outgoing),
        };
        scratch.outgoing.mirror_turns = mirror_turns;

        record.received = scratch.outgoing.body_bytes();
        moved
    }

    /// Moves the next chunk of the request body from the filters to `Outgoing`.
    #[inline(never)]
    fn poll_filtered_request_body(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        let Exchange { scratch, down, record, filters, .. } = self.exchange;
        let Some(body) = &mut filters.request_body else { return Poll::Pending };
        let chunk = match ready!(body.poll_chunk(cx, *down, record)) {
            Ok(chunk) => chunk,
            // Either the client has failed, or a filter has decided to end the request.
            Err(stop) => return Poll::Ready(Err(body.client_error().unwrap_or_else(|| filters.stop(stop)))),
        };
        scratch.outgoing.shared_data(chunk.data)?;
        if chunk.is_last {
            scratch.outgoing.end(&chunk.trailers.unwrap_or_default());
        }
        Poll::Ready(Ok(()))
    }

    /// Relays the part of the response that has arrived. Returns what the response waits for, or `None` at its end.
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        loop {
            let waiting = match self.state {
                State::Head => self.poll_head(cx)?,
                State::SendHead => self.poll_send_head(cx)?,
                State::Body => self.poll_body(cx)?,
                State::FilteredBody => self.poll_filtered_body(cx)?,
                State::Retry | State::Replaced => return Ok(None),
                State::Flush | State::FlushReplacement | State::Switch => {
                    match self.exchange.down.poll_flush(cx)? {
                        Poll::Ready(()) => return Ok(None),
                        Poll::Pending => return Ok(Some(WaitingFor::Client)),
                    }
                }
            };

            // Flush what is buffered before waiting for more.
            match waiting {
                None => {}
                Some(WaitingFor::Batch) => return Ok(waiting),
                Some(_) if self.exchange.down.poll_flush(cx)?.is_pending() => {
                    return Ok(Some(WaitingFor::Client));
                }
                Some(waiting) => return Ok(Some(waiting)),
            }
        }
    }

    /// Reads a response head. Returns what it waits for, if it is blocked.
    fn poll_head(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        let Exchange { ctx, scratch, down, .. } = self.exchange;
        let Poll::Ready(framing) = self.endpoint.poll_head(cx, scratch)? else {
            return Ok(Some(WaitingFor::Response));
        };
        if !scratch.response.is_interim() {
            self.on_final_head(framing)?;
            return Ok(None);
        }

        self.interim_count += 1;
        if self.interim_count > ctx.worker.shared.options.limits.interim_responses {
            return Err(protocol_error(Stage::ReceiveResponse));
        }
        scratch.response.strip_hop_by_hop();
        down.send_interim(&scratch.response);
        Ok(None)
    }

    /// Decides whether the final response head is rejected, retried or sent to the client.
    fn on_final_head(&mut self, framing: Framing) -> Result<(), ProxyError> {
        if let Some(capture) = self.exchange.record.capture() {
            capture.on_upstream_head();
        }
        if let Some(endpoint) = &self.exchange.record.endpoint {
            endpoint.target.health.succeeded();
            if let Some(policy) = self.attempts.picker.policy() {
                policy.on_response(&endpoint.target, &mut self.exchange.scratch.response);
            }
        }

        if framing == Framing::Tunnel && !self.request_sent {
            // The endpoint has switched protocols before it had the whole request. It would parse the rest of the request
            // as the new protocol (RFC 9110 §7.8).
            return Err(protocol_error(Stage::ReceiveResponse));
        }
        if framing == Framing::Tunnel
            && !websocket::is_accepted(&self.exchange.scratch.request, &self.exchange.scratch.response)
        {
            return Err(protocol_error(Stage::ReceiveResponse));
        }

        if self.attempts.retry_policy().is_some_and(|policy| self.should_retry(policy))
            && self.attempts.admit_retry()?
        {
            self.state = State::Retry;
            return Ok(());
        }

        let head_bytes = self.exchange.scratch.response.fields.text_len();
        if head_bytes > costs::SMALL_HEAD_BYTES {
            self.hold_response_head(head_bytes)?;
        }
        let scratch = &mut *self.exchange.scratch;

        // nginx would follow the response's `X-Accel-Redirect` internally. This proxy does not, so the request fails.
        if self.attempts.options.as_ref().is_some_and(|options| options.is_accel_redirect(&scratch.response))
        {
            return Err(ProxyError::configuration(Reason::AccelRedirect));
        }

        // This response is the final one, so the request need not be kept for a retry any longer.
        scratch.outgoing.commit();
        scratch.response.strip_hop_by_hop();
        self.attempts.on_final_response(self.exchange.ctx, &mut scratch.response);
        scratch.decoder.start(framing);
        self.head_options.framing = framing;
        self.state = State::SendHead;
        Ok(())
    }

    /// Passes the final response head through the filters to the client. Returns what it waits for, if it is blocked.
    fn poll_send_head(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        self.head_options.request_ended = self.request_sent;
        match self.exchange.poll_send_head(cx, &mut self.head_options) {
            Poll::Pending => return self.poll_body_for_filters(cx),
            // A filter has stopped the response. That is no failure of the endpoint, so it is neither retried nor logged.
            Poll::Ready(Err(_)) if self.exchange.filters.is_stopped() => {
                self.state = State::Replaced;
                return Ok(None);
            }
            Poll::Ready(sent) => sent?,
        }

        self.state = match self.head_options.framing {
            Framing::Tunnel => State::Switch,
            _ if self.exchange.filters.active.filters_response_body() => State::FilteredBody,
            _ => State::Body,
        };
        Ok(None)
    }

    /// Whether the response can and should be retried.
    fn should_retry(&self, policy: &Retry) -> bool {
        retry_triggers::covers_response(policy, &self.exchange.scratch.response, self.attempts.idempotent)
            && self.exchange.scratch.outgoing.can_rewind()
            && !self.deadlines.expired()
    }

    /// Relays some of the response body. Returns what it waits for, if it is blocked.
    fn poll_body(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        let Poll::Ready(allows_large) = self.poll_read_allowed(cx, self.has_response_data()) else {
            return Ok(Some(WaitingFor::Response));
        };
        let capacity =
            if allows_large { self.exchange.down.poll_capacity(cx)? } else { self.poll_small_capacity(cx)? };
        let Exchange { scratch, down, record, .. } = self.exchange;
        let capacity = match capacity {
            Poll::Ready(capacity) => capacity,
            // The end of the body needs no room.
            Poll::Pending if self.endpoint.is_at_end(scratch) => 0,
            Poll::Pending => return Ok(Some(WaitingFor::Client)),
        };

        match self.endpoint.poll_body(cx, scratch, capacity, *down)? {
            Poll::Ready(BodyProgress::Data(len)) => record.sent += len as u64,
            Poll::Ready(BodyProgress::End) => {
                self.state = State::Flush;
                // Delay the flush of a small response, to write it together with those of other requests. Do so only if the
                // request has been sent completely. Otherwise the rest of the request could fail during the delay, and that
                // error would be reported in place of a response that is already complete.
                if self.request_sent && down.has_small_write() && batching::requeue(cx) {
                    return Ok(Some(WaitingFor::Batch));
                }
            }
            Poll::Pending => return Ok(Some(WaitingFor::Response)),
        }
        Ok(None)
    }

    /// How many bytes of the response body may be read without large buffers: one small buffer at a time.
    #[cold]
    fn poll_small_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        // Flush each part before reading the next. The head is not flushed alone, so that it leaves with the first
        // part.
        if self.exchange.record.sent > 0 {
            ready!(self.exchange.down.poll_flush(cx))?;
        }
        self.exchange.down.poll_capacity(cx).map_ok(|capacity| capacity.min(READ_BUFFER_BYTES))
    }

    /// Like [`Self::poll_body`], for a body that passes through filters.
    #[inline(never)]
    fn poll_filtered_body(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        if self.poll_read_allowed(cx, self.has_response_data()).is_pending() {
            return Ok(Some(WaitingFor::Response));
        }
        let body_writer = &mut **self.body_writer.get_or_insert_default();
        if body_writer.poll_write(cx, self.exchange)?.is_pending() {
            return if body_writer.is_filtering() {
                self.poll_body_for_filters(cx)
            } else {
                Ok(Some(WaitingFor::Client))
            };
        }

        let endpoint_body_was_read = self.exchange.filters.active.has_response_end();
        self.state = if endpoint_body_was_read { State::Flush } else { State::FlushReplacement };
        Ok(None)
    }

    /// Reads a chunk of the response body, if that is what the filters wait for.
    #[inline(never)]
    fn poll_body_for_filters(&mut self, cx: &mut Context<'_>) -> Result<Option<WaitingFor>, ProxyError> {
        let active = &mut self.exchange.filters.active;
        if !active.wants_response_body() {
            return Ok(Some(WaitingFor::Response));
        }

        let capacity = READ_BUFFER_BYTES.min(active.response_chunk_limit());
        while self.endpoint.poll_body(cx, self.exchange.scratch, capacity, active)?.is_ready() {
            if !active.batches_response_body() {
                return Ok(None);
            }
        }

        // Nothing more has arrived. If the filters still want data, wait for it. Otherwise they have some, and can go on.
        if active.wants_response_body() { Ok(Some(WaitingFor::Response)) } else { Ok(None) }
    }

    /// The listener's deadline for the rest of the request, while the response has not started.
    fn receive_deadline(&self) -> Option<Instant> {
        let Exchange { ctx, scratch, down, record, .. } = &*self.exchange;
        let is_receiving = !scratch.outgoing.ended() && !down.response_started();
        if is_receiving { receive_deadline(ctx, record) } else { None }
    }

    /// Fails the exchange when a deadline passes, or when one side has been idle for too long: a client that should
    /// send or read, or an endpoint that does not read the request.
    fn poll_deadlines(
        &mut self,
        cx: &mut Context<'_>,
        waits_for_client: bool,
        waits_for_endpoint: bool,
    ) -> Poll<Result<(), ProxyError>> {
        let [first_idle, second_idle] = self.idle_deadlines(waits_for_client, waits_for_endpoint);
        let deadlines = [first_idle, second_idle, self.deadlines.first()];
        let timer = self.exchange.ctx.timer;
        let Some((deadline, reason)) = deadlines.into_iter().flatten().min_by_key(|(deadline, _)| *deadline)
        else {
            timer.clear();
            return Poll::Pending;
        };

        timer.set_at(deadline);
        ready!(timer.poll_expired(cx));
        Poll::Ready(Err(match reason {
            Reason::ClientTimeout => ProxyError::downstream(Stage::ReceiveBody, reason),
            Reason::SendTimeout => ProxyError::upstream(Stage::SendRequest, Replay::Never, reason),
            _ => ProxyError::upstream(Stage::ReceiveResponse, Replay::Never, reason),
        }))
    }

    /// Updates the idle timeouts, and returns the deadlines that are running, each with the reason code for exceeding
    /// it. They include the listener's deadline for receiving the request.
    #[inline]
    fn idle_deadlines(
        &mut self,
        waits_for_client: bool,
        waits_for_endpoint: bool,
    ) -> [Option<(Instant, Reason)>; 2] {
        let Exchange { scratch, down, .. } = &*self.exchange;
        let request_progress = scratch.outgoing.progress();
        let response_progress = self.endpoint.received();

        // If the backend has an idle timeout of its own, it replaces both `client_idle` and `endpoint_idle`. It runs
        // whatever the request is waiting for.
        if let Some(options) = self.attempts.options.as_ref().filter(|options| options.has_idle_timeout()) {
            let waiting_for = if waits_for_client {
                WaitingFor::Client
            } else if waits_for_endpoint {
                WaitingFor::Endpoint
            } else {
                WaitingFor::Response
            };
            options.select_idle_timeout(waiting_for);

            let idle_until = options.idle_until(Some((down.progress(), request_progress, response_progress)));
            let reason = if waits_for_client { Reason::ClientTimeout } else { Reason::Idle };
            return [
                self.receive_deadline().map(|deadline| (deadline, Reason::ClientTimeout)),
                idle_until.map(|deadline| (deadline, reason)),
            ];
        }

        let client_idle = self.client_idle.until(waits_for_client, down.progress());
        let client = client_idle.into_iter().chain(self.receive_deadline()).min();
        let endpoint = self.endpoint_idle.until(waits_for_endpoint, (request_progress, response_progress));
        [
            client.map(|deadline| (deadline, Reason::ClientTimeout)),
            endpoint.map(|deadline| (deadline, Reason::SendTimeout)),
        ]
    }
}

fn protocol_error(stage: Stage) -> ProxyError {
    ProxyError::upstream(stage, Replay::Never, Reason::UpstreamProtocol)
}
