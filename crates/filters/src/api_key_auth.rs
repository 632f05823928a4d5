//! API key authentication.

use std::convert::Infallible;

use portcullis_model::{ApiKeyAuthentication, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

#[derive(Debug)]
pub(crate) struct ApiKeyAuthFilter;

impl HttpFilter for ApiKeyAuthFilter {
    type Config = ApiKeyAuthentication;
    type State = Infallible;

    fn compile(_: &ApiKeyAuthentication, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(ApiKeyAuthFilter)
    }

    async fn on_request_head(
        &self,
        _: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        Err(Stop::Error { status: 500, reason: Reason::FilterUnresolved })
    }
}
