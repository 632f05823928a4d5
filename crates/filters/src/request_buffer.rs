//! The request buffer filters: the backend is not contacted until the whole request has arrived.

use std::convert::Infallible;
use std::future::poll_fn;
use std::task::{Context, Poll};

use portcullis_model::{IngressProxying, RequestBuffer};

use crate::body::{BodyBuffer, BodyFilter, BodySource, Collected};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

#[derive(Debug)]
pub(crate) struct RequestBufferFilter {
    /// In bytes.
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

/// Buffers a body of unknown length, for backends that read only as many bytes as Content-Length says. A body that exceeds
/// the limit or the namespace's budget is streamed instead.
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
                drop(buffer); // the host counts the body from here on
                host.set_body(BodyChunk::last(data))?;
            }
            Collected::Start(chunk) => {
                host.stream_body(Box::new(BufferedStart { chunk: Some(chunk), buffer: Some(buffer) }))?;
            }
        }
        Ok(Next::Continue)
    }
}

/// Sends what was buffered of a body, and then the rest.
struct BufferedStart {
    chunk: Option<BodyChunk>,
    /// Keeps the chunk in the budget until the endpoint has taken it.
    buffer: Option<BodyBuffer>,
}

impl BodyFilter for BufferedStart {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        if let Some(chunk) = self.chunk.take() {
            return Poll::Ready(Ok(chunk));
        }
        drop(self.buffer.take());
        source.poll_chunk(cx)
    }
}
