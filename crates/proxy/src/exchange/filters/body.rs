//! Gives filters access to the request body. They can buffer all of it, replace it, or read it in chunks.
//!
//! The body is in one of two places. Normally it goes straight into `outgoing`, the buffer for the backend. Once a filter
//! reads it in chunks or changes it as it streams, it passes through `filters.request_body` first.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use portcullis_filters::{BodyBuffer, BodyChunk, BodyFilter, BodySource, Stop};
use portcullis_http1::{Framing, Known, ResponseHead, Version};

use super::host::FilterHost;
use crate::error::{ProxyError, Stage};
use crate::exchange::request_body::FilteredRequestBody;
use crate::exchange::{Downstream, Exchange};
use crate::overload::Activity;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::telemetry::Record;

const TOO_LARGE: ProxyError = ProxyError::downstream(Stage::ReceiveBody, Reason::BodyTooLarge);
const TIMEOUT: ProxyError = ProxyError::downstream(Stage::ReceiveBody, Reason::ClientTimeout);

/// Buffers the whole body, and fails if it exceeds `limit` bytes.
pub(super) async fn receive<D: Downstream>(
    host: &mut FilterHost<'_, '_, D>,
    limit: usize,
) -> Result<(), Stop> {
    if host.exchange.scratch.request.framing() == Framing::None {
        return Ok(());
    }

    if host.exchange.filters.request_body.is_some() {
        // An earlier filter handles the body, so collect what comes out of that filter.
        let mut collected = BodyBuffer::with_limit(&*host, limit);
        let body = poll_fn(|cx| collected.poll_fill(cx, host)).await?;
        drop(collected);

        // The buffer filled up before the body ended.
        if !body.is_last {
            return Err(host.fail_request(TOO_LARGE));
        }
        replace(host, body)?;
    } else if !host.exchange.scratch.outgoing.is_buffered() {
        host.note_activity(Activity::Uploading);
        let buffered = host.exchange.buffer_body(limit).await;
        host.exchange.record.received = host.exchange.scratch.outgoing.body_bytes();
        buffered.map_err(|error| host.fail_request(error))?;
    }

    // An earlier filter may already have buffered the body, under a higher limit than this one.
    if host.exchange.scratch.outgoing.body_bytes() > limit as u64 {
        return Err(host.fail_request(TOO_LARGE));
    }
    Ok(())
}

/// Buffers the whole body as [`receive`] does, and returns it.
pub(super) async fn to_bytes<D: Downstream>(
    host: &mut FilterHost<'_, '_, D>,
    limit: usize,
) -> Result<Bytes, Stop> {
    receive(host, limit).await?;
    if host.exchange.scratch.request.framing() == Framing::None {
        return Ok(Bytes::new());
    }
    host.exchange.scratch.outgoing.buffered().ok_or_else(|| host.fail_request(TOO_LARGE))
}

/// Gives the request a new body. If `chunk` is marked as the last one, it is the whole new body. Otherwise it is put in
/// front of the part of the body that has not been read yet.
pub(super) fn replace<D: Downstream>(host: &mut FilterHost<'_, '_, D>, chunk: BodyChunk) -> Result<(), Stop> {
    if !chunk.is_last {
        host.filtered_body()?.filters.prepend(chunk);
        host.exchange.scratch.request.set_chunked_body();
        return Ok(());
    }

    host.exchange.filters.request_body = None;
    let budget = host.exchange.body_budget();
    let Scratch { request, outgoing, .. } = &mut *host.exchange.scratch;

    // The proxy has the whole new body, so the backend must not be asked for a `100 Continue`.
    request.fields.remove_known(Known::Expect);
    match chunk.whole_length() {
        // The request had no body and gets none, so its head stays as it is.
        Some(0) if request.framing() == Framing::None => return Ok(()),
        Some(length) => request.set_body_length(length),
        None => request.set_chunked_body(),
    }

    let buffered = outgoing
        .start_buffering(request, chunk.data.len(), &budget)
        .and_then(|()| outgoing.shared_data(chunk.data));
    outgoing.end(&chunk.trailers.unwrap_or_default());

    match buffered {
        Err(error) => Err(host.fail_request(error)),
        // The memory budget had no room for the body.
        Ok(()) if !outgoing.can_rewind() => Err(host.fail_request(ProxyError::BUFFER_OVERFLOW)),
        Ok(()) => Ok(()),
    }
}

/// Passes the body through `filter` while it streams.
pub(super) fn add_filter<D: Downstream>(
    host: &mut FilterHost<'_, '_, D>,
    filter: Box<dyn BodyFilter>,
) -> Result<(), Stop> {
    if host.exchange.scratch.request.framing() != Framing::None {
        let keeps_length = filter.keeps_length();
        host.filtered_body()?.filters.push(filter);
        if !keeps_length {
            host.exchange.scratch.request.set_chunked_body();
        }
    }
    Ok(())
}

impl<D: Downstream> BodySource for FilterHost<'_, '_, D> {
    /// The next chunk of the request body. Fails if the client pauses for longer than the body timeout.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let progress_before = self.exchange.down.progress();
        self.exchange.send_continue();
        if let Poll::Ready(Err(error)) = self.exchange.down.poll_flush(cx) {
            return Poll::Ready(Err(self.fail_request(error)));
        }

        // `filtered_body` creates the body if it is missing. Its result borrows all of `self`, so discard it, and borrow
        // only the body's field below. That field is then never `None`.
        self.filtered_body()?;
        let Exchange { ctx, down, record, filters, .. } = self.exchange;
        let Some(body) = filters.request_body.as_mut() else {
            return Poll::Ready(Ok(BodyChunk::last(Bytes::new())));
        };

        let was_waiting = body.waits_for_client();
        let chunk = body.poll_chunk(cx, *down, record);
        self.fatal_error = self.fatal_error.or(body.client_error());
        if chunk.is_ready() || !body.waits_for_client() {
            ctx.timer.clear();
            return chunk;
        }

        // The timeout starts with the wait for the client, and restarts whenever the client makes progress.
        if !was_waiting || progress_before != down.progress() {
            let timeout =
                ingress_body_timeout(record).unwrap_or(ctx.worker.shared.options.limits.body_timeout);
            ctx.timer.set(timeout);
        }
        if ctx.timer.poll_expired(cx).is_pending() {
            self.note_activity(Activity::Uploading);
            return Poll::Pending;
        }
        Poll::Ready(Err(self.fail_request(TIMEOUT)))
    }
}

/// How long the client may pause in sending its body, if the rule comes from an Ingress (it has `proxying` options).
/// Such a rule uses its stream idle timeout for that. `None` for other rules.
fn ingress_body_timeout(record: &Record) -> Option<Duration> {
    let options = record.rule.as_ref()?.rule().options.as_ref()?;
    if options.proxying.is_some() { options.stream_idle_timeout } else { None }
}

impl<D: Downstream> FilterHost<'_, '_, D> {
    /// The request body as it passes through filters. The first call creates it, and diverts the body from `outgoing`.
    fn filtered_body(&mut self) -> Result<&mut FilteredRequestBody, Stop> {
        let body = match self.exchange.filters.request_body.take() {
            Some(body) => body,
            None => {
                let Scratch { request, outgoing, .. } = self.exchange.scratch;
                FilteredRequestBody::new(self.exchange.ctx.worker, request, outgoing)
                    .map(Box::new)
                    .map_err(|error| self.fail_request(error))?
            }
        };
        Ok(self.exchange.filters.request_body.insert(body))
    }
}

impl<D: Downstream> Exchange<'_, D> {
    /// Reads a body of at most `limit` bytes, before any of the request is forwarded.
    async fn buffer_body(&mut self, limit: usize) -> Result<(), ProxyError> {
        if matches!(self.scratch.request.framing(), Framing::Length(length) if length > limit as u64) {
            return Err(TOO_LARGE);
        }

        let budget = self.body_budget();
        self.scratch.outgoing.start_buffering(&self.scratch.request, limit, &budget)?;
        self.send_continue();

        let idle_timeout = self.ctx.worker.shared.options.limits.body_timeout;
        self.ctx.timer.set(idle_timeout);
        let mut progress = self.down.progress();
        let mut cpu = self.ctx.worker.cpu_share(self.namespace.get());
        let buffered = poll_fn(|cx| {
            // The timeout restarts whenever the client makes progress.
            if progress != self.down.progress() {
                progress = self.down.progress();
                self.ctx.timer.set(idle_timeout);
            }
            cpu.poll_in_turn(cx, |cx| self.poll_buffer(cx, limit))
        })
        .await;
        self.ctx.timer.clear();
        buffered
    }

    /// Moves the client's body into the buffer until it ends. Fails if the timer expires, or the body does not fit.
    fn poll_buffer(&mut self, cx: &mut Context<'_>, limit: usize) -> Poll<Result<(), ProxyError>> {
        while !self.scratch.outgoing.ended() {
            // Flush, so that a queued `100 Continue` is sent. There is no need to wait until the flush is done.
            let _pending = self.down.poll_flush(cx)?;
            match self.down.poll_body(cx, &mut self.scratch.outgoing) {
                Poll::Ready(moved) => moved?,
                Poll::Pending => {
                    ready!(self.ctx.timer.poll_expired(cx));
                    return Poll::Ready(Err(TIMEOUT));
                }
            }

            // The buffer stops keeping the body when it exceeds the limit or the memory budget.
            if !self.scratch.outgoing.can_rewind() {
                let is_too_large = self.scratch.outgoing.body_bytes() > limit as u64;
                return Poll::Ready(Err(if is_too_large { TOO_LARGE } else { ProxyError::BUFFER_OVERFLOW }));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Sends `100 Continue` if the client waits for that before it sends the body.
    fn send_continue(&mut self) {
        if self.scratch.request.expects_continue() {
            let mut interim = ResponseHead::new();
            interim.start(Version::Http11, 100);
            self.down.send_interim(&interim);
            self.scratch.request.fields.remove_known(Known::Expect);
        }
    }
}
