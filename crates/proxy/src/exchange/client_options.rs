//! The parts of a listener's ClientTrafficPolicy that apply to a request before filters and route matching.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Instant;

use portcullis_filters::{LocalReply, health_check_reply, is_health_check};
use portcullis_http1::{Framing, Known, RequestHead, TargetForm, Version};
use portcullis_model::{
    ClientIpSource, ClientOptions, CpuLimit, ImpliedFilter, NormalizedPath, PathOptions, UnderscoreAction,
};
use portcullis_routing::is_grpc;

use super::{ConnectionContext, RequestError, route};
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::shared::Phase;
use crate::telemetry::Record;
use crate::timer::with_timeout;

const BAD_REQUEST: ProxyError = ProxyError::downstream(Stage::ReceiveHead, Reason::BadRequest);

/// Applies the options that concern a head as it was received: underscores, the host, and upgrades.
///
/// Fails for a header name with an underscore, if the listener rejects those.
pub(super) fn prepare_head(options: &ClientOptions, head: &mut RequestHead) -> Result<(), ProxyError> {
    let ClientOptions { headers, http1, .. } = options;
    let had_underscores = headers.underscores != UnderscoreAction::Allow && head.fields.remove_underscored();
    if had_underscores && headers.underscores == UnderscoreAction::RejectRequest {
        return Err(BAD_REQUEST);
    }
    if let Some(host) = &http1.default_host
        && head.version() == Version::Http10
        && head.authority().is_none()
    {
        head.set_authority(host.as_str().as_bytes()).map_err(|_| BAD_REQUEST)?;
    }
    if headers.strip_trailing_host_dot
        && let Some(authority) = without_trailing_dot(head)
    {
        head.set_authority(&authority).map_err(|_| BAD_REQUEST)?;
    }
    if !http1.ignored_upgrades.is_empty() {
        head.remove_upgrades(|protocol| {
            http1.ignored_upgrades.iter().any(|ignored| ignored.matches(protocol))
        });
    }
    Ok(())
}

/// The authority without its host's trailing dot, if that has one.
fn without_trailing_dot(head: &RequestHead) -> Option<Vec<u8>> {
    let host = head.host()?;
    Some([host.strip_suffix(b".")?, head.authority()?.get(host.len()..)?].concat())
}

/// Stores the client's address in the record, if the request's headers name one. Otherwise it stays the peer's.
///
/// Fails with 403 if the listener requires one.
pub(super) fn detect_client(
    source: &ClientIpSource,
    head: &RequestHead,
    record: &mut Record,
) -> Result<(), RequestError> {
    let Some(name) = source.header_name() else { return Ok(()) };
    // Lossy, so that bytes which a client puts first cannot hide the entries that trusted proxies append.
    let values = head.fields.get_all(name.as_bytes()).map(String::from_utf8_lossy);
    let value = values.reduce(|list, next| Cow::Owned(list.into_owned() + "," + &next)).unwrap_or_default();
    match (source.detect(record.client.ip(), &value), source) {
        (Some(ip), _) => record.client = SocketAddr::new(ip, 0),
        (None, ClientIpSource::Header { fail_closed: true, .. }) => {
            return Err(RequestError {
                status: 403,
                error: ProxyError::configuration(Reason::ClientIpUnknown),
            });
        }
        (None, _) => record.is_client_unknown = source.has_entry(record.client.ip(), &value),
    }
    Ok(())
}

/// Normalizes the path, and returns the listener's own reply to it: a redirect, or the result of its health check.
pub(super) fn check_path(
    ctx: &ConnectionContext<'_>,
    options: &ClientOptions,
    head: &mut RequestHead,
    record: &Record,
) -> Result<Option<Box<LocalReply>>, ProxyError> {
    if options.path != PathOptions::default()
        && head.form() != TargetForm::Authority
        && let Some(redirect) = normalize_path(options.path, head)?
    {
        return Ok(Some(redirect));
    }
    let is_answered_here = is_health_check(options, head) && !is_health_check_in_chain(ctx, head, record)?;
    Ok(is_answered_here.then(|| Box::new(health_check_reply(ctx.worker.shared.phase() > Phase::Serving))))
}

/// Whether `filterOrder` has moved the health check among the filters of the rule that matches it.
fn is_health_check_in_chain(
    ctx: &ConnectionContext<'_>,
    head: &RequestHead,
    record: &Record,
) -> Result<bool, ProxyError> {
    // With a record of its own, because a health check is logged without a listener.
    let found =
        CpuLimit::Full.run(|| route::lookup(ctx, head, &mut Record::new(record.client, head.version())));
    Ok(found.ok_or(ProxyError::CPU_LIMIT)?.is_ok_and(|(matched, _)| {
        matched.listener.moves(ImpliedFilter::HealthCheck)
            && matched.entry.compiled().policy.filters.request_hooks().is_some()
    }))
}

/// Route matching and its check for ambiguous paths see the result, and so does the backend.
fn normalize_path(
    options: PathOptions,
    head: &mut RequestHead,
) -> Result<Option<Box<LocalReply>>, ProxyError> {
    let path = std::str::from_utf8(head.path()).map_err(|_| BAD_REQUEST)?;
    match options.normalize(path).map_err(|_| BAD_REQUEST)? {
        NormalizedPath::Forward(Cow::Borrowed(_)) => {}
        NormalizedPath::Forward(Cow::Owned(path)) => head.set_path(path.as_bytes()),
        NormalizedPath::Redirect(path)
            if !head.fields.known_value(Known::ContentType).is_some_and(is_grpc) =>
        {
            let mut location = path.into_bytes();
            if let Some(query) = head.query() {
                location.push(b'?');
                location.extend_from_slice(query);
            }
            let mut reply = LocalReply::new(307, Reason::Redirect);
            reply.headers.push(b"location", &location);
            return Ok(Some(Box::new(reply)));
        }
        NormalizedPath::Redirect(_) | NormalizedPath::Reject => return Err(BAD_REQUEST),
    }
    Ok(None)
}

/// When the request must have been received and have passed its filters, unless its response has started.
pub(super) fn receive_deadline(ctx: &ConnectionContext<'_>, record: &Record) -> Option<Instant> {
    let timeout = ctx.options()?.timeouts.request_received.filter(|timeout| !timeout.is_zero())?;
    record.started.checked_add(timeout)
}

/// Runs a future until the deadline, if there is one. `None` if that passes first.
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

/// The error for a [`receive_deadline`] that passed in the filters. As in Envoy it is 504 if the client had sent
/// everything, and 408 otherwise.
pub(super) fn receive_timeout(scratch: &Scratch) -> ProxyError {
    let is_buffered = scratch.outgoing.is_buffered() && scratch.outgoing.ended();
    if scratch.request.framing() == Framing::None || is_buffered {
        ProxyError::configuration(Reason::RequestTimeout)
    } else {
        ProxyError::downstream(Stage::ReceiveBody, Reason::ClientTimeout)
    }
}
