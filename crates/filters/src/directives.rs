//! Runs the directives of snippets: `if`, `set`, `rewrite`, `return`, and changes of the response.

mod evaluation;
mod response_edits;

use std::sync::Arc;
use std::task::{Context, Poll};

use portcullis_http1::RequestHead;
use portcullis_model::{Directive, Directives, Reason};

pub(crate) use self::evaluation::Evaluation;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::limits::MAX_REWRITE_CYCLES;
use crate::variables::Variables;

#[derive(Debug)]
pub(crate) struct DirectivesFilter(Arc<Directives>);

/// The changes that wait for the response. Their variables are expanded then, since an authorizer may yet set some.
pub(crate) struct PendingEdits {
    evaluation: Evaluation,
    request: RequestHead,
}

impl HttpFilter for DirectivesFilter {
    type Config = Arc<Directives>;
    type State = Box<PendingEdits>;

    fn compile(config: &Self::Config, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(DirectivesFilter(Arc::clone(config)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        let variables = Variables::new(host);
        let server = if variables.is_target_changed() { &[][..] } else { &self.0.server };
        let mut evaluation = Evaluation::new(variables);
        run(&mut evaluation, server, host).await?;
        let of_server = evaluation.edits.len();
        let mut is_stale = !server.is_empty() && evaluation.variables.is_target_changed();
        for _ in 0..MAX_REWRITE_CYCLES {
            evaluation.edits.truncate(of_server);
            if is_stale {
                host.recompute_route();
            }
            is_stale = !host.has_route_changed()? && run(&mut evaluation, &self.0.location, host).await?;
            if !is_stale {
                return Ok(match evaluation.edits.is_empty() {
                    true => Next::Continue,
                    false => Next::ContinueWith(Box::new(PendingEdits {
                        evaluation,
                        request: host.request().clone(),
                    })),
                });
            }
        }
        Err(Stop::Error { status: 500, reason: Reason::RouteRecomputation })
    }
}

async fn run(evaluation: &mut Evaluation, block: &[Directive], host: &mut impl Host) -> Result<bool, Stop> {
    let mut cpu = host.cpu_share();
    cpu.ready(host).await?;
    evaluation.run(&cpu, block, host.request())
}

impl ResponseHooks for Box<PendingEdits> {
    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        Poll::Ready(self.evaluation.edit_response(&self.request, &mut response.head.fields))
    }
}
