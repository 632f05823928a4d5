//! *Subrequests*: the requests that filters send to their services, such as an authorization or rate limit service.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use portcullis_filters::{DeferredSubrequest, Subrequest, SubrequestSender, Subresponse};
use portcullis_http1::Version;

use super::host::FilterHost;
use crate::error::{ProxyError, Stage};
use crate::exchange::subrequest_client::SubrequestClient;
use crate::exchange::{ConnectionContext, Downstream, Exchange, RequestError, call, send};
use crate::overload::{Account, Priority};
use crate::tables::BoundChain;
use crate::tables::rule::{Backend, CompiledTarget, RoutePolicy};
use crate::telemetry::Record;
use crate::timer::with_timeout;
use crate::worker::Worker;

/// Sends a subrequest and returns its response. It is forwarded like a client's request, in an `Exchange` of its own, and
/// is cancelled if the real client disconnects.
pub(super) async fn forward<D: Downstream>(
    host: &mut FilterHost<'_, '_, D>,
    subrequest: Subrequest,
) -> Result<Subresponse, RequestError> {
    let Subrequest { service, head, body, timeout, failure_reason } = subrequest;
    let backend = host.hooks.bound.service(service).ok_or(ProxyError::internal(Stage::Route))?;
    let worker = host.exchange.ctx.worker;
    let limits = &worker.shared.options.limits;

    let mut scratch = worker.scratches.take();
    scratch.request = head;
    let account = host.exchange.account();
    let mut client = SubrequestClient::new(Some(host.exchange.down), body, limits.auth_answer_bytes.0);

    // Forwarding sets and clears `timer` as it goes, so the subrequest's overall timeout needs a second timer.
    let timer = worker.timer();
    let timeout_timer = worker.timer();
    let ctx = ConnectionContext::new(worker, &timer, host.exchange.ctx.client);
    let mut record = Record::new(host.exchange.record.client, Version::Http11);
    record.started = host.exchange.record.started;

    // The rule's `timeouts.request` also covers subrequests. It counts from `record.started`, which is why that was copied
    // from the client's request.
    let request_timeout =
        host.hooks.matched.and_then(|matched| matched.entry.compiled().policy.request_timeout);
    let retry = host.hooks.bound.chain.retry(service).cloned().map(Box::new);
    let policy = RoutePolicy { request_timeout, retry, ..RoutePolicy::default() };

    let mut exchange = Exchange::new(&ctx, &mut scratch, &mut client, &mut record);
    exchange.admit_for(account, Priority::Required)?;
    timeout_timer.set(timeout.unwrap_or(limits.auth_timeout));
    let forwarding = exchange.forward(&policy, backend, None);
    let Some(forwarded) = with_timeout(&timeout_timer, forwarding).await else {
        if let CompiledTarget::Cluster(cluster) = &backend.target {
            let target = record.endpoint.as_ref().map(|endpoint| &*endpoint.target);
            cluster.log_failure(target, failure_reason, &worker.shared.options);
        }
        return Err(RequestError { status: 504, error: ProxyError::configuration(failure_reason) });
    };

    forwarded?;
    worker.scratches.give_back(scratch);
    Ok(client.into_response().ok_or(ProxyError::internal(Stage::ReceiveResponse))?)
}

/// Returns a function that makes a gRPC call with a given body. The call runs in its own task, so that it can outlive the
/// request, and its response is ignored.
pub(super) fn defer(
    worker: &Rc<Worker>,
    account: Option<Rc<Account>>,
    bound: &BoundChain,
    subrequest: Subrequest,
) -> DeferredSubrequest {
    let Subrequest { service, head, timeout, failure_reason, .. } = subrequest;
    let worker = Rc::clone(worker);
    let backend = bound.service(service).cloned();
    let timeout = timeout.unwrap_or(worker.shared.options.limits.auth_timeout);
    let tasks = worker.tasks.clone();

    let send = move |body| async move {
        let Some(backend) = backend else { return };
        if let Err(error) = call(&worker, account, &backend, (head, body), timeout).await {
            tracing::debug!(reason = failure_reason.as_str(), error, "a call after the response failed");
        }
    };
    Box::new(move |body| drop(tasks.spawn(send(body))))
}

/// Returns a function that sends a request to a service. It does not borrow the exchange, so a filter can still use it
/// while handling the response.
pub(super) fn sender(
    worker: &Rc<Worker>,
    account: Option<Rc<Account>>,
    backend: &Arc<Backend>,
    timeout: Duration,
    max_body_bytes: usize,
) -> SubrequestSender {
    let worker = Rc::clone(worker);
    let backend = Arc::clone(backend);
    Box::new(move |head, body| {
        let policy = RoutePolicy { request_timeout: Some(timeout), ..RoutePolicy::default() };
        Box::pin(async move {
            send(&worker, account, (&policy, &backend), (head, body), max_body_bytes).await.ok()
        })
    })
}
