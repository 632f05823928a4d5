//! Runs the directives of ingress-nginx's snippets: `if`, `set`, `rewrite`, `return`, and changes of the response.
//!
//! As in nginx, the directives of the `server` block run first, and then those of the `location` block. After a `rewrite`, the
//! request may be matched against the rules again. If it then matches the same rule, the `location` block runs again.

mod body_rewrite;
mod evaluation;
mod geo_ip;
mod response_edits;

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use portcullis_http1::RequestHead;
use portcullis_model::{Directive, Directives, Reason};

use self::body_rewrite::CompiledBodyRewrite;
pub(crate) use self::evaluation::Evaluation;
use self::geo_ip::GeoIpVariables;
use crate::budget::CpuShare;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, Next, Response, ResponseHooks, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::limits::MAX_REWRITE_CYCLES;
use crate::variables::Variables;

#[derive(Debug)]
pub(crate) struct DirectivesFilter {
    config: Arc<Directives>,
    body_rewrite: Option<Arc<CompiledBodyRewrite>>,
    geo_ip: GeoIpVariables,
}

/// The changes that are to be made to the response. Their variables are expanded only when the response arrives, because an
/// external authorization filter that runs later may still set some.
pub(crate) struct PendingEdits {
    evaluation: Evaluation,
    request: RequestHead,
    cpu: CpuShare,
    /// The rewrite of the response body. It has its own `CpuShare`, because it is moved into the body filter.
    body_rewrite: Option<(Arc<CompiledBodyRewrite>, CpuShare)>,
}

impl HttpFilter for DirectivesFilter {
    type Config = Arc<Directives>;
    type State = Box<PendingEdits>;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        let body_rewrite = config.body.as_ref().map(CompiledBodyRewrite::new).transpose();
        let body_rewrite = body_rewrite.map_err(|_| CompileError::BodyRewrite)?.map(Arc::new);
        let geo_ip = GeoIpVariables::new(config, context.scope.registry);
        Ok(DirectivesFilter { config: Arc::clone(config), body_rewrite, geo_ip })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop> {
        let variables = Variables::new(host);
        self.geo_ip.set(&variables, host).await?;

        // If the path has already been rewritten, the request comes from another rule's directives. Those have run the server
        // block, which must run only once.
        let server_block = if variables.is_target_changed() { &[][..] } else { &self.config.server };
        let mut evaluation = Evaluation::new(variables);
        run(&mut evaluation, server_block, host).await?;
        let server_edit_count = evaluation.edits.len();

        // Each pass of the loop matches the request again if a rewrite has asked for that, and then runs the location block.
        // If the rewrites have not ended after `MAX_REWRITE_CYCLES` passes, the request fails.
        let mut needs_rematch = !server_block.is_empty() && evaluation.variables.is_target_changed();
        for _ in 0..MAX_REWRITE_CYCLES {
            // Only the last pass through the location block may change the response, so drop the edits of the previous pass.
            evaluation.edits.truncate(server_edit_count);
            if needs_rematch {
                host.recompute_route();
            }

            // Another rule matches now, and its own location block takes over.
            if host.has_route_changed()? {
                return Ok(self.finish(evaluation, host));
            }

            needs_rematch = run(&mut evaluation, &self.config.location, host).await?;
            if !needs_rematch {
                return Ok(self.finish(evaluation, host));
            }
        }
        Err(Stop::Error { status: 500, reason: Reason::RouteRecomputation })
    }
}

impl DirectivesFilter {
    /// Lets the request go on, and keeps the evaluation if the response is to be changed.
    fn finish(&self, evaluation: Evaluation, host: &mut impl Host) -> Next<Box<PendingEdits>> {
        if evaluation.edits.is_empty() && self.body_rewrite.is_none() {
            return Next::Continue;
        }
        Next::ContinueWith(Box::new(PendingEdits {
            evaluation,
            request: host.request().clone(),
            cpu: host.cpu_share(),
            body_rewrite: self.body_rewrite.clone().map(|body_rewrite| (body_rewrite, host.cpu_share())),
        }))
    }
}

/// Runs a block, once the request's namespace has its turn on the CPU. Returns whether the request has to be matched again.
pub(crate) async fn run(
    evaluation: &mut Evaluation,
    block: &[Directive],
    host: &mut impl Host,
) -> Result<bool, Stop> {
    if block.is_empty() {
        return Ok(false);
    }
    let mut cpu = host.cpu_share();
    cpu.ready(host).await?;
    evaluation.run(&cpu, block, host.request())
}

impl ResponseHooks for Box<PendingEdits> {
    fn poll_response_head(
        &mut self,
        cx: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        ready!(self.cpu.poll_ready(cx));
        self.evaluation.edit_response(&self.cpu, &self.request, &mut response.head.fields)?;

        let Some((body_rewrite, cpu)) = self.body_rewrite.take() else { return Poll::Ready(Ok(())) };
        Poll::Ready(body_rewrite.apply(response, &self.evaluation.variables, &self.request, cpu))
    }
}
