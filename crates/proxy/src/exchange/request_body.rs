//! The request body, when filters read it in chunks or change it while it streams. Any other body goes straight from the
//! client into [`Outgoing`], the buffer of the request on its way to the endpoint.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use portcullis_filters::{BodyChunk, BodyFilters, BodySource, Stop};
use portcullis_http1::{Framing, RequestHead};

use super::Downstream;
use crate::error::ProxyError;
use crate::outgoing::Outgoing;
use crate::telemetry::Record;
use crate::worker::Worker;

/// A request body that passes from the client through filters, before it reaches the endpoint's [`Outgoing`].
pub(super) struct FilteredRequestBody {
    pub(super) filters: BodyFilters,
    client: ClientBody,
}

/// The part of the body that is still with the client.
struct ClientBody {
    /// What the client has sent and no filter has taken yet. `None` after the last chunk. It does not go to an endpoint:
    /// it has the type `Outgoing` because that is what `Downstream::poll_body` writes into.
    received: Option<Outgoing>,
    /// The details of [`Stop::ClientFailed`].
    error: Option<ProxyError>,
    /// Whether the last poll found no data from the client.
    is_pending_on_client: bool,
}

/// The client as the source of chunks for the first filter, during one poll.
struct ClientSource<'c> {
    body: &'c mut ClientBody,
    down: &'c mut dyn Downstream,
    record: &'c mut Record,
}

impl FilteredRequestBody {
    /// Takes over the body of `request`. If it is already buffered in `outgoing`, it is moved out of there.
    pub(super) fn new(
        worker: &Worker,
        request: &RequestHead,
        outgoing: &mut Outgoing,
    ) -> Result<FilteredRequestBody, ProxyError> {
        let mut filters = BodyFilters::default();
        let mut received = None;
        if let Some(whole) = outgoing.take_buffered() {
            filters.prepend(whole);
        } else if request.framing() != Framing::None {
            let limits = &worker.shared.options.limits;
            let mut from_client = Outgoing::new(&worker.buffers, &worker.body_budget(None), limits);
            from_client.start_chunks(request)?;
            received = Some(from_client);
        }
        Ok(FilteredRequestBody {
            filters,
            client: ClientBody { received, error: None, is_pending_on_client: false },
        })
    }

    /// Takes the next chunk, as the filters change it. After [`Stop::ClientFailed`], see [`Self::client_error`].
    pub(super) fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        down: &mut dyn Downstream,
        record: &mut Record,
    ) -> Poll<Result<BodyChunk, Stop>> {
        self.client.is_pending_on_client = false;
        self.filters.poll_chunk(cx, &mut ClientSource { body: &mut self.client, down, record })
    }

    /// Whether the last `Pending` was for the client rather than for a filter.
    pub(super) fn waits_for_client(&self) -> bool {
        self.client.is_pending_on_client
    }

    /// How the client failed to send the body, if it did.
    pub(super) fn client_error(&self) -> Option<ProxyError> {
        self.client.error
    }
}

impl BodySource for ClientSource<'_> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let Some(received) = &mut self.body.received else {
            return Poll::Ready(Ok(BodyChunk::last(Bytes::new())));
        };

        let moved = self.down.poll_body(cx, received);
        self.body.is_pending_on_client = moved.is_pending();
        self.record.received = received.body_bytes();
        if let Err(error) = ready!(moved) {
            self.body.error = Some(error);
            return Poll::Ready(Err(Stop::ClientFailed));
        }

        let chunk = received.take_chunk();
        if chunk.is_last {
            self.body.received = None;
        }
        Poll::Ready(Ok(chunk))
    }
}
