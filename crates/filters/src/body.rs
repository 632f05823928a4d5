//! Bodies as filters see them, in either direction: a sequence of chunks that the consumer pulls.
//!
//! A filter's *head hook* runs on the request or response head, before that is sent on. It may take chunks from a
//! [`BodySource`], usually into a [`BodyBuffer`], and put them back changed. To change a body while it streams, after the head
//! has been sent, the hook installs a [`BodyFilter`].

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use portcullis_model::Reason;

use crate::budget::CpuShare;
use crate::filter::{BodyChunk, Stop};
use crate::host::{Host, Reservation};

/// The error when a body cannot be buffered, because the namespace has used up its share of a worker's memory for bodies.
pub(crate) const BUFFER_OVERFLOW: Stop = Stop::Error { status: 503, reason: Reason::BufferOverflow };

/// A body, as the filters before this one have left it.
pub trait BodySource {
    /// Takes the next chunk. Once the body has ended, further calls return an empty chunk that is marked as the last.
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>>;
}

/// Changes a body while it streams. Its chunks need not correspond to those of its source.
pub trait BodyFilter {
    /// The next chunk of the changed body. An error resets the stream if the response has started.
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>>;

    /// Whether the body is sure to keep its length, and so its Content-Length.
    fn keeps_length(&self) -> bool {
        false
    }
}

/// The filters that a body passes, in order.
#[derive(Default)]
pub struct BodyFilters(Vec<Box<dyn BodyFilter>>);

impl BodyFilters {
    /// Adds a filter after the others.
    pub fn push(&mut self, filter: Box<dyn BodyFilter>) {
        self.0.push(filter);
    }

    /// Puts a chunk before what is left of the body. If the chunk is marked as the last, it replaces the rest instead.
    pub fn prepend(&mut self, chunk: BodyChunk) {
        self.push(Box::new(BodyPrefix { ends_body: chunk.is_last, chunk: Some(chunk) }));
    }

    /// Takes the next chunk of `source`, as the filters change it.
    pub fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        FilteredBody { filters: &mut self.0, source }.poll_chunk(cx)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A source after it has passed these filters. The last filter pulls its chunks from those before it.
struct FilteredBody<'b> {
    filters: &'b mut [Box<dyn BodyFilter>],
    source: &'b mut dyn BodySource,
}

impl BodySource for FilteredBody<'_> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        match self.filters.split_last_mut() {
            Some((last, filters)) => last.poll_chunk(cx, &mut FilteredBody { filters, source: self.source }),
            None => self.source.poll_chunk(cx),
        }
    }
}

/// The filter that puts one chunk before a body.
struct BodyPrefix {
    /// The chunk, until it has been taken.
    chunk: Option<BodyChunk>,
    /// Whether the chunk is the whole body, so that the source is not read.
    ends_body: bool,
}

impl BodyFilter for BodyPrefix {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        match self.chunk.take() {
            Some(chunk) => Poll::Ready(Ok(chunk)),
            None if self.ends_body => Poll::Ready(Ok(BodyChunk::last(Bytes::new()))),
            None => source.poll_chunk(cx),
        }
    }
}

/// What [`BodyBuffer::poll_collect`] has taken of a body.
pub(crate) enum Collected {
    /// The whole body, without its trailers.
    Whole(Bytes),
    /// The start of the body, up to and including the chunk that did not fit.
    Start(BodyChunk),
}

/// Collects a body, up to a limit. Its bytes count against the namespace's share of the worker's memory for bodies, the
/// *budget*, until the buffer is dropped.
pub struct BodyBuffer {
    data: Vec<u8>,
    /// The most bytes to collect.
    limit: usize,
    reservation: Box<dyn Reservation>,
    cpu: CpuShare,
}

impl BodyBuffer {
    /// A buffer of [`Host::buffer_limit`] bytes.
    #[must_use]
    pub fn new(host: &impl Host) -> BodyBuffer {
        BodyBuffer::with_limit(host, host.buffer_limit())
    }

    /// A buffer of this many bytes.
    #[must_use]
    pub fn with_limit(host: &impl Host, limit: usize) -> BodyBuffer {
        BodyBuffer { data: Vec::new(), limit, reservation: host.reservation(), cpu: host.cpu_share() }
    }

    /// The buffer's limit, in bytes.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Takes chunks until the body ends or exceeds the limit, and returns them joined into one chunk. The result is marked as
    /// the last chunk if it is the whole body. It may be larger than the limit, because the chunk that crosses the limit is
    /// included.
    ///
    /// # Errors
    /// Those of the source, and 503 when the budget is spent.
    pub fn poll_fill(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        loop {
            let chunk = ready!(self.cpu.poll_in_turn(cx, |cx| source.poll_chunk(cx)))?;
            self.reserve(chunk.data.len())?;

            // A body that comes in one chunk need not be copied.
            if chunk.is_last && self.data.is_empty() {
                return Poll::Ready(Ok(chunk));
            }

            self.cpu.run(|| self.data.extend_from_slice(&chunk.data));
            if chunk.is_last || self.data.len() > self.limit {
                return Poll::Ready(Ok(BodyChunk { data: std::mem::take(&mut self.data).into(), ..chunk }));
            }
        }
    }

    /// Collects a body as [`Self::poll_fill`] does. But if the memory budget runs out, this returns what it has, instead of
    /// failing the request.
    pub(crate) fn poll_collect(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<Collected, Stop>> {
        loop {
            let chunk = ready!(self.cpu.poll_in_turn(cx, |cx| source.poll_chunk(cx)))?;
            self.cpu.run(|| self.data.extend_from_slice(&chunk.data));

            let fits = self.data.len() <= self.limit && self.reservation.grow(chunk.data.len());
            if !fits {
                let data = std::mem::take(&mut self.data).into();
                return Poll::Ready(Ok(Collected::Start(BodyChunk { data, ..chunk })));
            }
            if chunk.is_last {
                return Poll::Ready(Ok(Collected::Whole(std::mem::take(&mut self.data).into())));
            }
        }
    }

    /// Counts more bytes against the budget, such as those of a body that replaces the collected one.
    pub(crate) fn reserve(&mut self, bytes: usize) -> Result<(), Stop> {
        if self.reservation.grow(bytes) { Ok(()) } else { Err(BUFFER_OVERFLOW) }
    }

    /// Forgets what has been collected, as when an error replaces the response.
    pub fn clear(&mut self) {
        self.data = Vec::new();
    }
}
