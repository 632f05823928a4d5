//! The state of the filters for one request, and the response's path back through those filters.
//!
//! A filter that wants to see the response leaves an *entry* here when the request passes it. Its *hooks* are then called:
//! the head hook for the response head, the body hook for each chunk, and the completion hook when the request is over.
//!
//! An *internal redirect* is one that the proxy follows itself: it drops the response and handles a second request.

use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use portcullis_http1::{Fields, Framing, Known, RequestHead, ResponseHead};
use portcullis_model::Reason;

use crate::body::{BodyFilters, BodySource};
use crate::filter::{BodyChunk, Response, ResponseContext, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::limits::RESPONSE_BATCH_BYTES;
use crate::passed::PassedFilter;
use crate::registry::FilterState;
use crate::response_override::InternalRedirect;

/// The state of the filters for one request. Create it with the request; dropping it runs the completion hooks.
///
/// A response passes these steps, in order:
///
/// 1. The header edits that filters decided on while they handled the request.
/// 2. The response header modifiers of the rule and its backend (`RouterStep`).
/// 3. The response hooks, in reverse chain order.
///
/// The body is pulled through the filters. When they need more of it,
/// [`wants_response_body`](ActiveFilters::wants_response_body) tells the proxy to read from the backend.
#[derive(Default)]
pub struct ActiveFilters(Option<Box<FilterStates>>);

/// What the filters of one request remember for its response.
#[derive(Default)]
pub(crate) struct FilterStates {
    /// The changes to the response's headers that filters have decided on the request path.
    pub(crate) response_edits: HeaderEdits,
    /// The filters that have response hooks for this request, in chain order.
    entries: Vec<Entry>,
    /// How many entries, counted from the last, have finished with the current response head. Hooks run in reverse order.
    entries_done: usize,
    /// Whether a head hook has returned `Pending`.
    holds_response: bool,
    received_body: ReceivedBody,
    /// Whether a head hook has ended the request. The reply that is sent instead bypasses all head hooks. Otherwise a hook
    /// could replace that reply too, and so on for ever.
    stopped: bool,
    /// The index of the `responseOverride` entry, if that has replaced the response. Its replacement keeps the original
    /// headers, including the changes that were made to them before this entry.
    overridden_by: Option<usize>,
    /// The status of the response once its head has passed the hooks, for the completion hooks.
    status: Option<u16>,
    /// The request as it entered a chain that may redirect it.
    pub(crate) original_request: Option<Box<RequestHead>>,
    /// The filters that the request passed before its route changed. They do not run again.
    pub(crate) passed: Vec<PassedFilter>,
    /// The internal redirect that led to this request, if it is the second request of one. A `responseOverride` asks for it.
    redirect: Option<Box<InternalRedirect>>,
}

/// One filter's state for the request.
struct Entry {
    state: FilterState,
    body: BodyStage,
}

/// What one filter does with the response body.
#[derive(Default)]
struct BodyStage {
    filters: BodyFilters,
    /// The largest chunk that the filter's body hook wants, in bytes. `None` if that hook is not called.
    chunk_limit: Option<usize>,
    /// Whether the body hook wants all that has arrived in one chunk.
    wants_batches: bool,
    /// The chunk for which the body hook returned `Pending`.
    pending: Option<BodyChunk>,
}

/// The part of the response body that the proxy has read and no filter has taken.
#[derive(Default)]
struct ReceivedBody {
    chunk: Option<BodyChunk>,
    is_ended: bool,
    /// A filter waits for the next chunk.
    is_wanted: bool,
}

/// The response body after it has passed these entries. Each entry pulls its chunks from the entries after it, and the
/// last from what has been received.
struct ResponseBody<'b> {
    entries: &'b mut [Entry],
    received_body: &'b mut ReceivedBody,
}

impl ActiveFilters {
    pub(crate) fn states(&mut self) -> &mut FilterStates {
        self.0.get_or_insert_default()
    }

    /// Whether no filter has left any state for this request, so that the response can bypass the filters.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Starts over for the second request of an internal redirect. Restores `request` to how it entered the chain, and
    /// then rewrites it as the redirect says.
    pub fn follow_redirect(&mut self, redirect: Box<InternalRedirect>, request: &mut RequestHead) {
        if let Some(original) = self.0.take().and_then(|mut states| states.original_request.take()) {
            *request = *original;
        }
        redirect.rewrite(request);
        self.states().redirect = Some(redirect);
    }

    /// Whether this is the second request of an internal redirect.
    #[inline]
    #[must_use]
    pub fn follows_redirect(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.redirect.is_some())
    }

    /// Whether the listener's `lateResponseHeaders` are applied by a response hook, so that the proxy must not apply them
    /// again. They become a hook when `filterOrder` moves them among the filters.
    #[must_use]
    pub fn applies_late_headers(&self) -> bool {
        let Some(states) = &self.0 else { return false };
        if !states.stopped {
            return states.has_late_headers(0);
        }

        // A hook has replaced the response, and the replacement bypasses the hooks. So it has the late headers only if it is an
        // override, which keeps the original headers, and they were applied before it. Hooks run in reverse, so "before" means
        // at a higher index.
        states.overridden_by.is_some_and(|index| states.has_late_headers(index))
    }

    /// Whether the response is an override that has kept the headers of the original response. Those have already been
    /// edited, and must not be edited again.
    #[inline]
    #[must_use]
    pub fn keeps_edited_headers(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.overridden_by.is_some())
    }

    /// Ready when the first `received` bytes of the request body may be sent to the backend.
    #[inline]
    pub fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
        match &mut self.0 {
            Some(states) => states.poll_request_progress(cx, received),
            None => Poll::Ready(()),
        }
    }

    /// Ready if a filter ends the request while the backend has not responded.
    #[inline]
    pub fn poll_interrupted(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        let Some(states) = &mut self.0 else { return Poll::Pending };
        for entry in &mut states.entries {
            if let Poll::Ready(stop) = entry.state.poll_interrupted(cx) {
                return Poll::Ready(stop);
            }
        }
        Poll::Pending
    }

    /// Applies the header edits that filters decided on the request path.
    #[inline]
    pub fn edit_response(&self, head: &mut ResponseHead) {
        if let Some(states) = self.0.as_ref().filter(|states| !states.response_edits.is_empty()) {
            states.response_edits.apply(&mut head.fields);
        }
    }

    /// Runs the response head hooks. They may change `framing`, which must be `None` for a response without a body.
    /// After `Pending`, call it again with the same values.
    pub fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        head: &mut ResponseHead,
        framing: &mut Framing,
        context: ResponseContext<'_>,
    ) -> Poll<Result<(), Stop>> {
        let Some(states) = &mut self.0 else { return Poll::Ready(Ok(())) };
        let follows_redirect = states.redirect.is_some();
        let head_hook = |entry: &mut Entry, body: &mut dyn BodySource| {
            let BodyStage { filters: body_filters, chunk_limit, wants_batches, .. } = &mut entry.body;
            let mut response = Response {
                head,
                context,
                follows_redirect,
                framing,
                chunk_limit,
                wants_batches,
                body,
                body_filters,
            };
            entry.state.poll_response_head(cx, &mut response)
        };
        ready!(states.poll_head_hooks(head_hook))?;
        if let Some(redirect) = &states.redirect {
            // `finish` below may replace the status, for example with that of the original response. A 204 or 304 has no
            // body, but the new status may need one, so give the response an empty body.
            if matches!(head.status(), 204 | 304) {
                head.fields.remove_known(Known::ContentLength);
                *framing = Framing::Length(0);
            }

            // A direct response or a redirect is made by the proxy too, but is not an error.
            let is_proxy_error =
                context.is_local && !matches!(context.reason, Reason::DirectResponse | Reason::Redirect);
            redirect.finish(head, is_proxy_error);
        }
        states.status = Some(head.status());
        Poll::Ready(Ok(()))
    }

    /// Forgets a response that was not sent, before an error response takes its place.
    pub fn discard_response(&mut self) {
        let Some(states) = &mut self.0 else { return };
        states.entries_done = 0;
        states.received_body = ReceivedBody::default();
        for entry in &mut states.entries {
            entry.body = BodyStage::default();
        }
    }

    /// Whether the body has to pass [`poll_response_body`](ActiveFilters::poll_response_body). Known once the head has
    /// passed.
    #[inline]
    #[must_use]
    pub fn filters_response_body(&self) -> bool {
        self.0.as_deref().is_some_and(FilterStates::filters_response_body)
    }

    /// The most bytes of the body that should be read from the backend at once.
    #[must_use]
    pub fn response_chunk_limit(&self) -> usize {
        let Some(states) = &self.0 else { return usize::MAX };
        states.entries.iter().filter_map(|entry| entry.body.chunk_limit).min().unwrap_or(usize::MAX)
    }

    /// Whether a hook that returned `Pending` waits for more of the response body.
    #[must_use]
    pub fn wants_response_body(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.received_body.is_wanted)
    }

    /// Whether the proxy should supply more of the response body before it runs the filters, if more has already arrived. Some
    /// filters prefer one large chunk to many small ones.
    #[must_use]
    pub fn batches_response_body(&self) -> bool {
        let Some(states) = self.0.as_ref().filter(|states| !states.received_body.is_ended) else {
            return false;
        };
        let supplied = states.received_body.chunk.as_ref().map_or(0, |chunk| chunk.data.len());
        supplied < RESPONSE_BATCH_BYTES
            && self.response_chunk_limit() == usize::MAX
            && states.entries.iter().any(|entry| entry.body.wants_batches)
    }

    /// Supplies the next bytes of the response body. They join those that the filters have not taken.
    pub fn receive_response_data(&mut self, mut data: Bytes) {
        let received_body = &mut self.states().received_body;
        if let Some(earlier) = received_body.chunk.take() {
            let mut joined = BytesMut::from(earlier.data);
            joined.extend_from_slice(&data);
            data = joined.freeze();
        }
        received_body.chunk = Some(BodyChunk { data, ..BodyChunk::default() });
        received_body.is_wanted = false;
    }

    /// Supplies the end of the response body. It may directly follow the last bytes.
    pub fn receive_response_end(&mut self, trailers: Option<&Fields>) {
        let received_body = &mut self.states().received_body;
        let last = received_body.chunk.get_or_insert_default();
        last.is_last = true;
        last.trailers = trailers.cloned();

        received_body.is_ended = true;
        received_body.is_wanted = false;
    }

    /// Whether the end of the response body has been supplied. Filters that replace a body do not wait for it.
    #[must_use]
    pub fn has_response_end(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.received_body.is_ended)
    }

    /// Whether a hook is holding a response head back, so that the request can no longer be retried.
    #[must_use]
    pub fn holds_response(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.holds_response)
    }

    /// Takes the next chunk of the response body, as the filters change it.
    pub fn poll_response_body(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let FilterStates { entries, received_body, .. } = self.states();
        ResponseBody { entries, received_body }.poll_chunk(cx)
    }
}

impl FilterStates {
    /// Adds a filter that wants to see the response.
    pub(crate) fn push(&mut self, state: FilterState) {
        // If the route was recomputed, the second chain has the listener's late headers too. They must be applied only once.
        if matches!(state, FilterState::LateHeaders(_)) && self.has_late_headers(0) {
            return;
        }
        self.entries.push(Entry { state, body: BodyStage::default() });
    }

    /// Whether an entry at this index or later applies the listener's late response headers.
    fn has_late_headers(&self, first_entry: usize) -> bool {
        self.entries.iter().skip(first_entry).any(|entry| matches!(entry.state, FilterState::LateHeaders(_)))
    }

    fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
        for entry in &mut self.entries {
            ready!(entry.state.poll_request_progress(cx, received));
        }
        Poll::Ready(())
    }

    fn filters_response_body(&self) -> bool {
        self.entries.iter().any(|Entry { body, .. }| body.chunk_limit.is_some() || !body.filters.is_empty())
    }

    /// Calls the head hook of each entry in reverse order, resuming at the one that last returned `Pending`.
    fn poll_head_hooks(
        &mut self,
        mut hook: impl FnMut(&mut Entry, &mut dyn BodySource) -> Poll<Result<(), Stop>>,
    ) -> Poll<Result<(), Stop>> {
        if self.stopped {
            return Poll::Ready(Ok(()));
        }

        while let Some(index) = self.entries.len().checked_sub(self.entries_done + 1)
            && let Some([entry, later_entries @ ..]) = self.entries.get_mut(index..)
        {
            let mut body = ResponseBody { entries: later_entries, received_body: &mut self.received_body };
            match hook(entry, &mut body) {
                Poll::Ready(Ok(())) => self.entries_done += 1,
                Poll::Pending => {
                    self.holds_response = true;
                    return Poll::Pending;
                }
                Poll::Ready(Err(stop)) => {
                    let is_override =
                        matches!((&entry.state, &stop), (FilterState::ResponseOverride(_), Stop::Reply(_)));
                    self.stopped = true;
                    self.overridden_by = if is_override { Some(index) } else { None };
                    return Poll::Ready(Err(stop));
                }
            }
        }

        self.entries_done = 0;
        Poll::Ready(Ok(()))
    }
}

impl BodySource for ResponseBody<'_> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let [Entry { state, body: stage }, entries @ ..] = &mut *self.entries else {
            return self.received_body.poll_chunk(cx);
        };

        let mut chunk = match stage.pending.take() {
            Some(chunk) => chunk,
            None => ready!(
                stage
                    .filters
                    .poll_chunk(cx, &mut ResponseBody { entries, received_body: self.received_body })
            )?,
        };

        if stage.chunk_limit.is_some() && state.poll_response_body(cx, &mut chunk)?.is_pending() {
            stage.pending = Some(chunk);
            return Poll::Pending;
        }
        Poll::Ready(Ok(chunk))
    }
}

/// `Pending` registers no waker. It sets `is_wanted` instead, so the proxy reads from the backend, which registers one.
impl BodySource for ReceivedBody {
    fn poll_chunk(&mut self, _: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let chunk = match self.chunk.take() {
            Some(chunk) => chunk,
            None if self.is_ended => BodyChunk::last(Bytes::new()),
            None => {
                self.is_wanted = true;
                return Poll::Pending;
            }
        };
        self.is_wanted = false;
        Poll::Ready(Ok(chunk))
    }
}

/// Runs the completion hooks, in reverse chain order.
impl Drop for FilterStates {
    fn drop(&mut self) {
        for entry in self.entries.iter_mut().rev() {
            entry.state.on_complete(self.status);
        }
    }
}
