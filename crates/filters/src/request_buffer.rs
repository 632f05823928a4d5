//! The request buffer filters: the backend is not contacted until the whole request has arrived.

use std::convert::Infallible;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use portcullis_model::{IngressProxying, RequestBuffer};

use crate::body::{BodyBuffer, BodyFilter, BodySource, Collected};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::{BodySpool, Host};

/// How much of a body is written at a time to its *spool*, the file on disk that holds it. In bytes.
const SPOOL_BATCH_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct RequestBufferFilter {
    /// The size of the largest body that is accepted, in bytes.
    limit: usize,
}

impl HttpFilter for RequestBufferFilter {
    type Config = RequestBuffer;
    type State = Infallible;

    fn compile(config: &RequestBuffer, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(RequestBufferFilter { limit: usize::try_from(config.limit).unwrap_or(usize::MAX) })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        host.receive_body(self.limit).await?;
        host.declare_body_length();
        Ok(Next::Continue)
    }
}

/// Buffers a body of unknown length, for backends that read only as many bytes as Content-Length says. What does not
/// fit into memory is spooled to disk. A body that does not fit there either is streamed instead.
#[derive(Debug)]
pub(crate) struct UnsizedBodyFilter;

impl HttpFilter for UnsizedBodyFilter {
    type Config = ();
    type State = Infallible;

    fn compile((): &(), _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(UnsizedBodyFilter)
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let mut buffer = BodyBuffer::with_limit(&*host, IngressProxying::MAX_BUFFER_BYTES as usize);
        let collected = poll_fn(|cx| buffer.poll_collect(cx, &mut *host)).await?;
        match collected {
            Collected::Whole(data) => {
                // The buffer counts the body against the memory budget, and `set_body` does too. Dropping the buffer
                // first keeps it from counting twice.
                drop(buffer);
                host.set_body(BodyChunk::last(data))?;
            }
            Collected::Start(chunk) => spool_body(host, chunk, buffer).await?,
        }
        Ok(Next::Continue)
    }
}

/// Receives the rest of a body that is too large for memory, and writes it to a spool in batches. `chunk` is the body's
/// start, which `buffer` has collected. The last batch stays in memory.
///
/// If there is no spool or it is full, the remainder is streamed, and the request gets no Content-Length.
async fn spool_body(host: &mut impl Host, mut chunk: BodyChunk, mut buffer: BodyBuffer) -> Result<(), Stop> {
    let mut spool = host.spool();
    let mut length = chunk.data.len() as u64;
    while !chunk.is_last
        && let Some(spool) = &mut spool
        && poll_fn(|cx| spool.poll_append(cx, &chunk.data)).await
    {
        drop(chunk);
        buffer = BodyBuffer::with_limit(&*host, SPOOL_BATCH_BYTES);
        chunk = match poll_fn(|cx| buffer.poll_collect(cx, &mut *host)).await? {
            Collected::Whole(rest) => BodyChunk::last(rest),
            Collected::Start(batch) => batch,
        };
        length += chunk.data.len() as u64;
    }

    let is_complete = chunk.is_last;
    // A body that is sent with a Content-Length cannot have trailers.
    chunk.trailers = None;
    host.stream_body(Box::new(BufferedStart { spool, chunk: Some(chunk), buffer: Some(buffer) }))?;
    if is_complete {
        host.request().set_body_length(length);
    }
    Ok(())
}

/// Sends what was spooled and buffered of a body, and then the rest.
struct BufferedStart {
    /// The first part of the body. `None` once it has been sent.
    spool: Option<Box<dyn BodySpool>>,
    /// The part that follows the spooled one. `None` once it has been sent.
    chunk: Option<BodyChunk>,
    /// Only held so that `chunk` counts against the memory budget, until the backend has taken it.
    buffer: Option<BodyBuffer>,
}

impl BodyFilter for BufferedStart {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        if let Some(spool) = &mut self.spool
            && let Some(data) = ready!(spool.poll_read(cx))?
        {
            return Poll::Ready(Ok(BodyChunk { data, is_last: false, trailers: None }));
        }
        self.spool = None;

        if let Some(chunk) = self.chunk.take() {
            return Poll::Ready(Ok(chunk));
        }

        drop(self.buffer.take());
        source.poll_chunk(cx)
    }
}
