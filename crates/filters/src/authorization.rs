//! Authorization rules.

use std::convert::Infallible;

use portcullis_model::{AuthorizationRules, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

#[derive(Debug)]
pub(crate) struct AuthorizationFilter;

impl HttpFilter for AuthorizationFilter {
    type Config = AuthorizationRules;
    type State = Infallible;

    fn compile(_: &AuthorizationRules, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(AuthorizationFilter)
    }

    async fn on_request_head(
        &self,
        _: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        Err(Stop::Error { status: 500, reason: Reason::FilterUnresolved })
    }
}
