//! Lua scripts.

use std::convert::Infallible;

use portcullis_model::{LuaScript, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

#[derive(Debug)]
pub(crate) struct LuaFilter;

impl HttpFilter for LuaFilter {
    type Config = LuaScript;
    type State = Infallible;

    fn compile(_: &LuaScript, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(LuaFilter)
    }

    async fn on_request_head(
        &self,
        _: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        Err(Stop::Error { status: 500, reason: Reason::FilterUnresolved })
    }
}
