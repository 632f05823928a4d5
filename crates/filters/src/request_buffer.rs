//! The request buffer filter: the backend is not contacted until the whole request has arrived.

use std::convert::Infallible;

use portcullis_model::RequestBuffer;

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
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
