//! The state of the filters for one request, and the response path through them.

use std::task::{Context, Poll, ready};

use portcullis_http1::{Framing, Known, RequestHead, ResponseHead};
use portcullis_model::{Filter, Reason};

use crate::filter::{BodyChunk, Response, ResponseContext, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::registry::FilterState;
use crate::response_override::InternalRedirect;

/// The state of the filters for one request. Create it with the request; dropping it runs the completion hooks.
///
/// A response passes, in this order: the header edits that filters decided on the request path, the router's step, and
/// the response hooks in reverse chain order.
#[derive(Default)]
pub struct ActiveFilters(Option<Box<FilterStates>>);

#[derive(Default)]
pub(crate) struct FilterStates {
    pub(crate) response_edits: HeaderEdits,
    /// In chain order.
    entries: Vec<Entry>,
    /// How many entries, from the last, are done with the current head or chunk.
    done: usize,
    /// A response hook has ended the request. The reply that follows bypasses the hooks, or it could be replaced
    /// forever.
    stopped: bool,
    /// The status of the response once its head has passed the hooks, for the completion hooks.
    status: Option<u16>,
    /// The request as it entered a chain that may redirect it.
    pub(crate) original_request: Option<Box<RequestHead>>,
    /// The filters that the request passed before its route changed. They do not run again.
    pub(crate) passed: Vec<Filter>,
    /// The `responseOverride` redirect, followed inside the proxy, that led to this request.
    redirect: Option<Box<InternalRedirect>>,
}

struct Entry {
    state: FilterState,
    /// The largest chunk that its body hook wants, in bytes. `None` if that hook is not called.
    chunk_limit: Option<usize>,
}

impl ActiveFilters {
    pub(crate) fn states(&mut self) -> &mut FilterStates {
        self.0.get_or_insert_default()
    }

    /// Whether no filter has run.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Starts over for the second request of an internal redirect, and writes that to `request`.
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

    /// Ready when the first `received` bytes of the request body may be sent to the backend.
    #[inline]
    pub fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
        match &mut self.0 {
            Some(states) => states.poll_request_progress(cx, received),
            None => Poll::Ready(()),
        }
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
        ready!(states.poll_each(|Entry { state, chunk_limit }| {
            state.poll_response_head(
                cx,
                &mut Response { head, context, follows_redirect, framing, chunk_limit },
            )
        }))?;
        if let Some(redirect) = &states.redirect {
            if matches!(head.status(), 204 | 304) {
                head.fields.remove_known(Known::ContentLength);
                *framing = Framing::Length(0); // the new status implies a body
            }
            head.set_status(redirect.status(
                context.is_local && !matches!(context.reason, Reason::DirectResponse | Reason::Redirect),
            ));
        }
        states.status = Some(head.status());
        Poll::Ready(Ok(()))
    }

    /// Forgets a response that was not sent, before an error response takes its place.
    pub fn discard_response(&mut self) {
        let Some(states) = &mut self.0 else { return };
        states.done = 0;
        for entry in &mut states.entries {
            entry.chunk_limit = None;
        }
    }

    /// Whether the body has to pass [`poll_response_body`](ActiveFilters::poll_response_body). Known once the head has
    /// passed.
    #[inline]
    #[must_use]
    pub fn filters_response_body(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.entries.iter().any(|entry| entry.chunk_limit.is_some()))
    }

    /// The most bytes of the body that should be read from the backend at once.
    #[must_use]
    pub fn response_chunk_limit(&self) -> usize {
        let entries = self.0.iter().flat_map(|states| &states.entries);
        entries.filter_map(|entry| entry.chunk_limit).min().unwrap_or(usize::MAX)
    }

    /// Runs the response body hooks on a chunk. After `Pending`, call it again with the same chunk.
    pub fn poll_response_body(
        &mut self,
        cx: &mut Context<'_>,
        chunk: &mut BodyChunk,
    ) -> Poll<Result<(), Stop>> {
        let Some(states) = &mut self.0 else { return Poll::Ready(Ok(())) };
        states.poll_each(|entry| match entry.chunk_limit {
            Some(_) => entry.state.poll_response_body(cx, chunk),
            None => Poll::Ready(Ok(())),
        })
    }
}

impl FilterStates {
    pub(crate) fn push(&mut self, state: FilterState) {
        self.entries.push(Entry { state, chunk_limit: None });
    }

    fn poll_request_progress(&mut self, cx: &mut Context<'_>, received: u64) -> Poll<()> {
        for entry in &mut self.entries {
            ready!(entry.state.poll_request_progress(cx, received));
        }
        Poll::Ready(())
    }

    /// Calls a hook of each entry in reverse order, resuming at the one that last returned `Pending`.
    fn poll_each(
        &mut self,
        mut hook: impl FnMut(&mut Entry) -> Poll<Result<(), Stop>>,
    ) -> Poll<Result<(), Stop>> {
        if self.stopped {
            return Poll::Ready(Ok(()));
        }
        for entry in self.entries.iter_mut().rev().skip(self.done) {
            ready!(hook(entry)).inspect_err(|_| self.stopped = true)?;
            self.done += 1;
        }
        self.done = 0;
        Poll::Ready(Ok(()))
    }
}

impl Drop for FilterStates {
    fn drop(&mut self) {
        for entry in self.entries.iter_mut().rev() {
            entry.state.on_complete(self.status);
        }
    }
}
