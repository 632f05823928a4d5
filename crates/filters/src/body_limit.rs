//! The limit on the size of a request body, which is checked while the body streams.

use std::convert::Infallible;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Framing, RequestHead};
use portcullis_model::{BodyLimit, Reason};

use crate::body::{BodyFilter, BodySource};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{BodyChunk, HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

const TOO_LARGE: Stop = Stop::Error { status: 413, reason: Reason::BodyTooLarge };

#[derive(Clone, Copy, Debug)]
pub(crate) struct BodyLimitFilter {
    /// The bytes that may still pass. In the compiled filter this is the limit. A request whose length is unknown
    /// counts down its own copy.
    remaining: u64,
}

impl BodyLimitFilter {
    /// Whether the head alone shows that the body is within the limit.
    fn is_known_within_limit(self, framing: Framing) -> bool {
        match framing {
            Framing::Length(length) => length <= self.remaining,
            Framing::None | Framing::Tunnel => true,
            Framing::Chunked | Framing::UntilClose => false,
        }
    }
}

impl HttpFilter for BodyLimitFilter {
    type Config = BodyLimit;
    type State = Infallible;

    fn compile(config: &BodyLimit, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(BodyLimitFilter { remaining: config.limit })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        match host.request().framing() {
            framing if self.is_known_within_limit(framing) => {}
            Framing::Length(_) => return Err(TOO_LARGE),
            // The length is unknown, so count the bytes as they pass.
            _ => host.stream_body(Box::new(*self))?,
        }
        Ok(Next::Continue)
    }

    fn passes_unchanged(&self, request: &RequestHead) -> bool {
        self.is_known_within_limit(request.framing())
    }
}

impl BodyFilter for BodyLimitFilter {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let chunk = ready!(source.poll_chunk(cx))?;
        self.remaining = self.remaining.checked_sub(chunk.data.len() as u64).ok_or(TOO_LARGE)?;
        Poll::Ready(Ok(chunk))
    }
}
