//! Route matching for a request: its host selects the listener, and the listener's table selects the rule.
//!
//! The path is canonicalized first. A backend may normalize it further, and for example read `//admin` as `/admin`. If
//! that leads to a rule with an authorization or a rate limit that the matched rule lacks, the request is rejected.
//!
//! A CORS preflight is an OPTIONS request that asks whether another request, the actual one, is allowed. It goes to the
//! rule that the actual request would match, if that rule has a CORS filter. Otherwise it is matched like any request.

use std::borrow::Cow;
use std::sync::Arc;

use portcullis_http1::{Known, Method, RequestHead, TargetForm};
use portcullis_model::CpuLimit;
use portcullis_routing::{
    Authority, Entry, HeaderSource, Matched, Preflight, Request, Scheme, canonical_path,
};

use super::ConnectionContext;
use super::coalescing;
use super::upgrades::CONNECT_UNSUPPORTED;
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::tables::rule::CompiledAction;
use crate::tables::{CompiledRule, Listener, ServedPort};
use crate::telemetry::Record;
use crate::tls::requires_certificate;
use crate::view::Local;

/// The rule that matches a request.
pub(super) struct RouteMatch {
    /// The request's listener, without its routes.
    pub(super) listener: Local<portcullis_model::Listener>,
    pub(super) entry: Local<Entry<CompiledRule>>,
    /// The length in bytes of the matched path prefix.
    pub(super) prefix_len: Option<usize>,
    /// Whether this is a CORS preflight request that was matched as the actual request. The rule's CORS filter then
    /// replies to it.
    pub(super) preflight: bool,
}

impl RouteMatch {
    /// The route's namespace.
    #[inline]
    pub(super) fn namespace(&self) -> &Arc<str> {
        &self.entry.rule().id.route.namespace
    }
}

/// The namespace of a request's route, once it has one. This holds the whole rule instead of the `Arc<str>` of the name,
/// because cloning a worker's `Local` reference needs no atomic operation.
#[derive(Default)]
pub(super) struct RouteNamespace(Option<Local<Entry<CompiledRule>>>);

impl RouteNamespace {
    #[inline]
    pub(super) fn new(matched: &RouteMatch) -> RouteNamespace {
        RouteNamespace(Some(matched.entry.clone()))
    }

    pub(super) fn get(&self) -> Option<&Arc<str>> {
        self.0.as_ref().map(|entry| &entry.rule().id.route.namespace)
    }
}

/// A request's headers, for route matching.
pub(super) struct Headers<'h>(pub(super) &'h RequestHead);

impl HeaderSource for Headers<'_> {
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        // `Upgrade` is hop-by-hop, so it has been moved out of the fields. Rules can still match on it.
        let upgrade = if name == "upgrade" { self.0.upgrade() } else { None };
        self.0.fields.get_all(name.as_bytes()).chain(upgrade)
    }
}

/// Finds the rule, and canonicalizes the request's path.
pub(super) fn route(
    ctx: &ConnectionContext<'_>,
    head: &mut RequestHead,
    record: &mut Record,
    limit: CpuLimit,
) -> Result<RouteMatch, ProxyError> {
    let lookup_result = limit.run(|| lookup(ctx, head, record)).ok_or(ProxyError::CPU_LIMIT)?;
    apply_lookup(ctx, head, record, lookup_result)
}

/// Finds the rule as [`route`] does, for a request that has exceeded [`CpuLimit::Quick`]. Such costly requests wait their
/// turn on the worker, so that they do not hold up the others.
pub(super) async fn route_in_turn(
    ctx: &ConnectionContext<'_>,
    head: &mut RequestHead,
    record: &mut Record,
) -> Result<RouteMatch, ProxyError> {
    let lookup_result = ctx.worker.run_limited(None, || lookup(ctx, head, record)).await?;
    apply_lookup(ctx, head, record, lookup_result)
}

/// Applies the result of [`lookup`] to the request and its record.
#[inline(always)]
fn apply_lookup(
    ctx: &ConnectionContext<'_>,
    head: &mut RequestHead,
    record: &mut Record,
    lookup_result: Result<(RouteMatch, Option<String>), ProxyError>,
) -> Result<RouteMatch, ProxyError> {
    let (routed, changed_path) = lookup_result.map_err(|error| lookup_error(head, error))?;
    if let Some(path) = changed_path {
        head.set_path(path.as_bytes());
    }

    let telemetry = routed.entry.compiled().telemetry.as_deref();
    if needs_match_details(record) || telemetry.is_some() {
        record.rule = Some(routed.entry.clone());
    }
    if let Some(telemetry) = telemetry {
        record.apply_rule(telemetry, head, ctx.client.scheme, ctx.worker);
    }
    Ok(routed)
}

/// Finds the listener, and canonicalizes the request's path.
pub(super) fn find_listener<'s>(
    ctx: &ConnectionContext<'_>,
    port: &'s ServedPort,
    head: &mut RequestHead,
    record: &mut Record,
) -> Result<&'s Arc<portcullis_model::Listener>, ProxyError> {
    let RequestTarget { listener, path, .. } =
        RequestTarget::find(ctx, port, head, record).map_err(|error| lookup_error(head, error))?;
    if let Some(path) = changed_path(path) {
        head.set_path(path.as_bytes());
    }
    Ok(listener.listener())
}

/// A request's canonical host and its listener, for telemetry. The host is empty if it is invalid. Unlike
/// `find_listener`, this does not change the request.
pub(super) fn host_and_listener<'s, 'h>(
    ctx: &ConnectionContext<'_>,
    port: Option<&'s ServedPort>,
    head: &'h RequestHead,
) -> (Cow<'h, str>, Option<&'s Arc<Listener>>) {
    let authority =
        text(head.authority().unwrap_or_default()).ok().and_then(|text| Authority::parse(text).ok());
    let host = authority.map_or_default(|authority| authority.host);
    let listener = port.and_then(|port| listener(ctx, port, &host).ok());
    (host, listener)
}

/// A request's canonical authority and path, and its listener.
struct RequestTarget<'s, 'h> {
    authority: Authority<'h>,
    path: Cow<'h, str>,
    listener: &'s Arc<Listener>,
}

impl<'s, 'h> RequestTarget<'s, 'h> {
    fn find(
        ctx: &ConnectionContext<'_>,
        port: &'s ServedPort,
        head: &'h RequestHead,
        record: &mut Record,
    ) -> Result<RequestTarget<'s, 'h>, ProxyError> {
        let authority_text = text(head.authority().unwrap_or_default())?;
        let authority = Authority::parse(authority_text).or_else(|_| invalid_authority(ctx))?;

        let raw_path = if head.form() == TargetForm::Authority { b"/" } else { head.path() }; // CONNECT has none
        let path = canonical_path(text(raw_path)?).map_err(|_| BAD_REQUEST)?;

        let listener = listener(ctx, port, &authority.host)?;
        if needs_match_details(record) {
            record.listener = Some(ctx.worker.locals().listeners.get(listener.settings()));
        }
        Ok(RequestTarget { authority, path, listener })
    }
}

const BAD_REQUEST: ProxyError = ProxyError::downstream(Stage::ReceiveHead, Reason::BadRequest);
const AMBIGUOUS_PATH: ProxyError = ProxyError::configuration(Reason::AmbiguousPath);

/// Handles an invalid authority. That is normally a bad request. But when the worker serves a pod of the mesh, the host
/// plays no part in routing, so it is treated as empty.
#[cold]
fn invalid_authority(ctx: &ConnectionContext<'_>) -> Result<Authority<'static>, ProxyError> {
    if ctx.worker.pod.is_none() {
        return Err(BAD_REQUEST);
    }
    Ok(Authority { host: Cow::Borrowed(""), port: None })
}

/// The error to report for a failed lookup. For a CONNECT request it is always "unsupported", whatever made the lookup
/// fail.
#[cold]
fn lookup_error(head: &RequestHead, error: ProxyError) -> ProxyError {
    if head.form() == TargetForm::Authority { CONNECT_UNSUPPORTED } else { error }
}

fn text(bytes: &[u8]) -> Result<&str, ProxyError> {
    std::str::from_utf8(bytes).map_err(|_| BAD_REQUEST)
}

/// The canonical path, if it is not the one received.
fn changed_path(path: Cow<'_, str>) -> Option<String> {
    match path {
        Cow::Owned(path) => Some(path),
        Cow::Borrowed(_) => None,
    }
}

/// Finds a request's rule without changing the request. Also returns the path that the request must go on with, if that
/// is not the one received.
pub(super) fn lookup(
    ctx: &ConnectionContext<'_>,
    head: &RequestHead,
    record: &mut Record,
) -> Result<(RouteMatch, Option<String>), ProxyError> {
    let port = ctx.served().ok_or(ProxyError::configuration(Reason::NoListener))?;
    let RequestTarget { authority, path, listener } = RequestTarget::find(ctx, &port, head, record)?;

    let headers = Headers(head);
    let query = head.query().map_or(Ok(""), text)?;
    // The most common method is spared the UTF-8 check.
    let method = if head.method() == Method::Get { "GET" } else { text(head.method_name())? };
    let request = || Request::new(&authority.host, &path, query, method, &headers);

    // A CORS preflight goes to the rule of the request that it announces, if that rule replies to preflights.
    let announced_match = match preflight_of(head, &headers) {
        Some(preflight) => listener.lookup(&request().announced(preflight)).filter(handles_preflight),
        None => None,
    };
    let preflight = announced_match.is_some();
    let (matched, normalized) = match announced_match {
        Some(matched) => (matched, None),
        None => match_rule(listener, &request())?,
    };

    let locals = ctx.worker.locals();
    let routed = RouteMatch {
        listener: locals.listeners.get(listener.settings()),
        entry: locals.rules.get(matched.entry()),
        prefix_len: matched.prefix_len(),
        preflight,
    };
    Ok((routed, normalized.or_else(|| changed_path(path))))
}

/// Finds the rule for a request that is matched as itself, rather than as the request that a CORS preflight announces.
/// If the request is routed by a path with merged slashes, as an Ingress's rule may require, also returns that path.
#[inline]
fn match_rule<'s>(
    listener: &'s Listener,
    request: &Request<'_, Headers<'_>>,
) -> Result<(Matched<'s, CompiledRule>, Option<String>), ProxyError> {
    let matched = listener.lookup(request).ok_or_else(|| no_rule(listener, request.path))?;
    if let Some(path) = listener.normalized_path(request, matched.entry().rule()) {
        let matched = match_normalized(listener, &request.with_path(&path))?;
        return Ok((matched, Some(path)));
    }
    listener.check_path(request, matched.entry().rule()).map_err(|_| AMBIGUOUS_PATH)?;
    Ok((matched, None))
}

/// Matches a request again, after its path has been normalized as an Ingress's rule requires.
#[cold]
fn match_normalized<'s>(
    listener: &'s Listener,
    request: &Request<'_, Headers<'_>>,
) -> Result<Matched<'s, CompiledRule>, ProxyError> {
    let matched = listener.lookup(request).ok_or_else(|| no_rule(listener, request.path))?;
    listener.check_path(request, matched.entry().rule()).map_err(|_| AMBIGUOUS_PATH)?;
    Ok(matched)
}

/// The error for a request that no rule matches. A load balancer's probe of an Ingress gets 200 instead of 404.
#[cold]
fn no_rule(listener: &Listener, path: &str) -> ProxyError {
    ProxyError::configuration(if listener.is_probe(path) { Reason::HealthCheck } else { Reason::NoRule })
}

/// The actual request's method and header names, if this is a CORS preflight. Other requests cost one bit test.
fn preflight_of<'h>(head: &RequestHead, headers: &'h Headers<'_>) -> Option<Preflight<'h>> {
    if head.method() != Method::Options || !head.fields.has(Known::AccessControlRequestMethod) {
        return None;
    }
    Preflight::of("OPTIONS", headers)
}

/// Whether a rule replies to preflight requests: it has a CORS filter and does not fail all requests.
fn handles_preflight(matched: &Matched<'_, CompiledRule>) -> bool {
    let rule = matched.entry().compiled();
    rule.policy.filters.handles_preflight() && !matches!(rule.action, CompiledAction::Fail(_))
}

/// Whether anything will read the request's listener and rule from its record.
fn needs_match_details(record: &Record) -> bool {
    record.is_logged() || record.wants_debug_header || record.has_operators
}

/// The listener that matches the host. With TLS it must be the one that SNI selected, apart from [`coalescing`].
fn listener<'s>(
    ctx: &ConnectionContext<'_>,
    port: &'s ServedPort,
    host: &str,
) -> Result<&'s Arc<Listener>, ProxyError> {
    const NO_LISTENER: ProxyError = ProxyError::configuration(Reason::NoListener);
    const MISDIRECTED: ProxyError = ProxyError::configuration(Reason::Misdirected);

    let Some(selected_by_sni) = &ctx.client.tls_listener else {
        return port.table.listener_for_host(Scheme::Http, host).ok_or(NO_LISTENER);
    };
    let table = port.table.listener_for_host(Scheme::Https, host).ok_or(NO_LISTENER)?;
    let requested = table.listener();

    if requested.id != selected_by_sni.id && !coalescing::is_served(ctx, selected_by_sni, requested, host) {
        return Err(MISDIRECTED);
    }
    // The handshake has validated the client, so this fails only if the listener's requirements for client certificates
    // have changed since. A 421 makes the client open a new connection.
    if !admits_client(ctx, port, requested) {
        return Err(MISDIRECTED);
    }
    Ok(table)
}

/// Whether a listener's client certificate validation, as it is now, admits the connection.
fn admits_client(
    ctx: &ConnectionContext<'_>,
    port: &ServedPort,
    listener: &portcullis_model::Listener,
) -> bool {
    let Some(validation) = listener.protocol.tls().and_then(|server| server.clients.as_ref()) else {
        return true;
    };
    match &ctx.client.client_auth {
        Some(client_auth) => client_auth.is_admitted_by(validation, &port.tls),
        None => !requires_certificate(validation.mode),
    }
}
