//! The fault injection filter: delays or aborts a configured share of the requests, to test how clients cope.

use std::convert::Infallible;

use portcullis_http1::RequestHead;
use portcullis_model::{AbortStatus, FaultInjection, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

/// The body that Envoy sends.
const ABORT_BODY: &str = "fault filter abort";

#[derive(Debug)]
pub(crate) struct FaultFilter(FaultInjection);

impl HttpFilter for FaultFilter {
    type Config = FaultInjection;
    type State = Infallible;

    fn compile(config: &FaultInjection, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(FaultFilter(*config))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        if let Some(delay) = self.0.delay
            && delay.share.samples(host.random())
        {
            host.sleep(delay.duration).await?;
        }
        if let Some(abort) = self.0.abort
            && abort.share.samples(host.random())
        {
            return Err(abort_reply(host.request(), abort.status).into());
        }
        Ok(Next::Continue)
    }
}

/// The response to an aborted request. If a gRPC status is configured but the request is not a gRPC call, there is nowhere
/// to put that status, and the request gets 200.
fn abort_reply(request: &RequestHead, status: AbortStatus) -> LocalReply {
    match status {
        AbortStatus::Http(status) => LocalReply::error(request, status, Reason::FaultAbort, ABORT_BODY),
        AbortStatus::Grpc(code) => LocalReply::trailers_only(request, code, Reason::FaultAbort, ABORT_BODY)
            .unwrap_or_else(|| LocalReply::error(request, 200, Reason::FaultAbort, ABORT_BODY)),
    }
}
