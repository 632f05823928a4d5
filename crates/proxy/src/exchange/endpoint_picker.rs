//! Calls the endpoint picker of a backend that is an InferencePool (Gateway API Inference Extension). The picker is an
//! external service that chooses which model server gets each request.

use std::ops::ControlFlow;
use std::time::Duration;

use super::filters::{HooksOutcome, RequestHooks};
use super::route::RouteMatch;
use super::{ConnectionContext, Downstream, Exchange, RequestError};
use crate::error::ProxyError;
use crate::reason::Reason;
use crate::tables::rule::{Backend, CompiledTarget};

impl<D: Downstream> Exchange<'_, D> {
    /// Asks the backend's endpoint picker which endpoints the request should go to. `Break` if the picker has responded
    /// to the request instead.
    pub(super) async fn run_picker(
        &mut self,
        backend: &Backend,
        matched: &RouteMatch,
    ) -> Result<ControlFlow<()>, RequestError> {
        // The call to the picker is a filter in the backend's own filter chain.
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

        // Waiting for the picker may have used up the request's timeout. Fail now: otherwise a model server would start
        // work that is cancelled at once.
        let timeout = matched.entry.compiled().policy.request_timeout;
        if timeout.is_some_and(|timeout| self.record.started.elapsed() >= timeout) {
            return Err(ProxyError::configuration(Reason::PickerTimeout).into());
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// How long a request may wait for its picker: the shorter of its stream idle timeout and its request timeout. `None`
/// if neither is set. The rule's idle timeout overrides the listener's, and zero disables a timeout.
pub(super) fn picker_timeout(ctx: &ConnectionContext<'_>, matched: &RouteMatch) -> Option<Duration> {
    let rule = matched.entry.rule();
    let rule_idle_timeout = rule.options.as_ref().and_then(|options| options.stream_idle_timeout);
    let idle_timeout = rule_idle_timeout.or_else(|| ctx.options()?.timeouts.stream_idle);
    [idle_timeout, rule.timeouts.request].into_iter().flatten().filter(|limit| !limit.is_zero()).min()
}
