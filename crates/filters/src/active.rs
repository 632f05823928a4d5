//! The state of the filters for one request, and the response path through them.

use std::task::{Context, Poll, ready};

use portcullis_http1::{Framing, ResponseHead};

use crate::filter::{BodyChunk, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::registry::FilterState;

/// The state of the filters for one request. Create it with the request; dropping it runs the completion hooks.
///
/// A response passes, in this order: the header edits that filters decided on the request path, the router's step, and the
/// response hooks in reverse chain order.
#[derive(Default)]
pub struct ActiveFilters(Option<Box<FilterStates>>);

#[derive(Default)]
pub(crate) struct FilterStates {
    pub(crate) response_edits: HeaderEdits,
    /// In chain order.
    entries: Vec<Entry>,
    /// How many entries, from the last, are done with the current head or chunk.
    done: usize,
    /// A response hook has ended the request. The reply that follows bypasses the hooks, or it could be replaced forever.
    stopped: bool,
    status: Option<u16>,
}

struct Entry {
    state: FilterState,
    filters_body: bool,
}

impl ActiveFilters {
    pub(crate) fn states(&mut self) -> &mut FilterStates {
        self.0.get_or_insert_default()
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
    #[inline]
    pub fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        head: &mut ResponseHead,
        framing: &mut Framing,
    ) -> Poll<Result<(), Stop>> {
        let Some(states) = &mut self.0 else { return Poll::Ready(Ok(())) };
        ready!(states.poll_each(|Entry { state, filters_body }| {
            state.poll_response_head(cx, &mut Response::new(head, framing, filters_body))
        }))?;
        states.status = Some(head.status());
        Poll::Ready(Ok(()))
    }

    /// Forgets a response that was not sent, before an error response takes its place.
    pub fn discard_response(&mut self) {
        let Some(states) = &mut self.0 else { return };
        states.done = 0;
        for entry in &mut states.entries {
            entry.filters_body = false;
        }
    }

    /// Whether the body has to pass [`poll_response_body`](ActiveFilters::poll_response_body). Known once the head has passed.
    #[inline]
    #[must_use]
    pub fn filters_response_body(&self) -> bool {
        self.0.as_ref().is_some_and(|states| states.entries.iter().any(|entry| entry.filters_body))
    }

    /// Runs the response body hooks on a chunk. After `Pending`, call it again with the same chunk.
    pub fn poll_response_body(
        &mut self,
        cx: &mut Context<'_>,
        chunk: &mut BodyChunk,
    ) -> Poll<Result<(), Stop>> {
        let Some(states) = &mut self.0 else { return Poll::Ready(Ok(())) };
        states.poll_each(|entry| match entry.filters_body {
            true => entry.state.poll_response_body(cx, chunk),
            false => Poll::Ready(Ok(())),
        })
    }
}

impl FilterStates {
    pub(crate) fn push(&mut self, state: FilterState) {
        self.entries.push(Entry { state, filters_body: false });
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
