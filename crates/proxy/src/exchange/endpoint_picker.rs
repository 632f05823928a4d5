//! Calling the endpoint picker of a backend that is an InferencePool.

use std::ops::ControlFlow;
use std::time::Duration;

use super::filters::{HooksOutcome, RequestHooks};
use super::route::RouteMatch;
use super::{ConnectionContext, Downstream, Exchange, RequestError};
use crate::error::ProxyError;
use crate::reason::Reason;
use crate::tables::rule::{Backend, CompiledTarget};

impl<D: Downstream> Exchange<'_, D> {
    /// Has the backend's picker list the request's endpoints. `Break` if it has responded instead.
    pub(super) async fn run_picker(
        &mut self,
        backend: &Backend,
        matched: &RouteMatch,
    ) -> Result<ControlFlow<()>, RequestError> {
        let (Some(bound), CompiledTarget::Cluster(cluster)) = (backend.filters.chain(), &backend.target)
        else {
            return Ok(ControlFlow::Continue(()));
        };
        self.set_backend(Some(matched), backend.index);
        self.record.set_cluster(cluster, self.ctx.worker);
        let outcome = self.run_request_hooks(RequestHooks { bound, matched: Some(matched) }).await?;
        if matches!(outcome, HooksOutcome::Replied) {
            return Ok(ControlFlow::Break(()));
        }
        // A model server would start work that is cancelled at once.
        let timeout = matched.entry.compiled().policy.request_timeout;
        if timeout.is_some_and(|timeout| self.record.started.elapsed() >= timeout) {
            return Err(ProxyError::configuration(Reason::PickerTimeout).into());
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// How long the rule and its listener let a request be idle, if they limit that.
pub(super) fn idle_limit(ctx: &ConnectionContext<'_>, matched: &RouteMatch) -> Option<Duration> {
    let rule = matched.entry.rule();
    let of_rule = rule.options.as_ref().and_then(|options| options.stream_idle_timeout);
    let idle = of_rule.or_else(|| ctx.options()?.timeouts.stream_idle);
    idle.into_iter().chain(rule.timeouts.request).filter(|limit| !limit.is_zero()).min()
}
