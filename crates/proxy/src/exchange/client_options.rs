//! The parts of a listener's ClientTrafficPolicy that apply to a request before filters and route matching.

use std::pin::Pin;
use std::time::Instant;

use portcullis_filters::preparation::normalize_path;
use portcullis_filters::{LocalReply, health_check_reply, is_health_check};
use portcullis_http1::{Framing, RequestHead};
use portcullis_model::{ClientOptions, CpuLimit, ImpliedFilter};

use super::{ConnectionContext, route};
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::shared::Phase;
use crate::telemetry::Record;
use crate::timer::with_timeout;

pub(super) const BAD_REQUEST: ProxyError = ProxyError::downstream(Stage::ReceiveHead, Reason::BadRequest);

/// Normalizes the path. Returns a reply if the listener responds to this path itself: with a redirect to the normalized
/// path, or with the result of the listener's health check.
pub(super) fn check_path(
    ctx: &ConnectionContext<'_>,
    options: &ClientOptions,
    head: &mut RequestHead,
    record: &Record,
) -> Result<Option<Box<LocalReply>>, ProxyError> {
    if let Some(redirect) = normalize_path(options.path, head).map_err(|_| BAD_REQUEST)? {
        return Ok(Some(redirect));
    }

    if !is_health_check(options, head) || is_health_check_in_chain(ctx, head, record)? {
        return Ok(None);
    }
    let is_draining = ctx.worker.shared.phase() > Phase::Serving;
    Ok(Some(Box::new(health_check_reply(is_draining))))
}

/// Whether the reply to a health check is left to the filters of the rule that matches it. The `filterOrder` setting can
/// move the health check behind other filters, which must then run first.
fn is_health_check_in_chain(
    ctx: &ConnectionContext<'_>,
    head: &RequestHead,
    record: &Record,
) -> Result<bool, ProxyError> {
    // The lookup writes the listener into the record, but a health check is logged without a listener. So the lookup
    // gets a record that is thrown away.
    let lookup = || route::lookup(ctx, head, &mut Record::new(record.client, head.version()));
    let Ok((matched, _)) = CpuLimit::Full.run(lookup).ok_or(ProxyError::CPU_LIMIT)? else { return Ok(false) };

    let has_request_hooks = || matched.entry.compiled().policy.filters.request_hooks().is_some();
    Ok(matched.listener.moves(ImpliedFilter::HealthCheck) && has_request_hooks())
}

/// The time by which the request must have been received and have passed its filters, unless its response has started.
/// `None` if the listener sets no such timeout.
pub(super) fn receive_deadline(ctx: &ConnectionContext<'_>, record: &Record) -> Option<Instant> {
    let timeout = ctx.options()?.timeouts.request_received.filter(|timeout| !timeout.is_zero())?;
    record.started.checked_add(timeout)
}

/// Runs a future until the deadline, if there is one. `None` if the deadline passes before the future is done.
pub(super) async fn until<F: Future>(
    ctx: &ConnectionContext<'_>,
    deadline: Option<Instant>,
    future: Pin<&mut F>,
) -> Option<F::Output> {
    let Some(deadline) = deadline else { return Some(future.await) };
    let timer = ctx.worker.timer();
    timer.set_at(deadline);
    with_timeout(&timer, future).await
}

/// The error for a [`receive_deadline`] that passed while the filters were running. As in Envoy, the status is 504 if the
/// client had sent the whole request, and 408 if it had not.
pub(super) fn receive_timeout(scratch: &Scratch) -> ProxyError {
    let is_buffered = scratch.outgoing.is_buffered() && scratch.outgoing.ended();
    if scratch.request.framing() == Framing::None || is_buffered {
        ProxyError::configuration(Reason::RequestTimeout)
    } else {
        ProxyError::downstream(Stage::ReceiveBody, Reason::ClientTimeout)
    }
}
