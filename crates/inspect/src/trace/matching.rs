//! Finds the rule that gets a traced request, by a lookup in the proxy's own routing table for the listener.

use std::sync::Arc;

use portcullis_model::{Action, HeaderName, HeaderValue, Reason, Rule, ingress_path};
use portcullis_routing::{ListenerTable, Matched, Preflight, Request};

use super::explanation::Rejection;
use super::query::RequestQuery;

/// A request as the routing tables read it.
type RoutedRequest<'r> = Request<'r, [(HeaderName, HeaderValue)]>;

/// The rule that takes a request.
#[derive(Clone, Copy)]
pub(super) struct RuleMatch<'t> {
    pub(super) matched: Matched<'t, ()>,
    /// Whether the request is a CORS preflight, to which the rule of the actual request responds.
    pub(super) is_preflight: bool,
}

impl<'t> RuleMatch<'t> {
    pub(super) fn rule(&self) -> &'t Arc<Rule> {
        self.matched.entry().rule()
    }
}

/// An Ingress normalizes paths as nginx does, for example by merging slashes. If the request matches such a rule, this
/// returns the path with which the request continues. `None` if the path stays as it is.
pub(super) fn normalized_path(table: &ListenerTable<()>, query: &RequestQuery) -> Option<String> {
    // `ingress_path` returns `None` if normalizing would not change the path. That is the usual case, and needs no
    // lookup.
    ingress_path(&query.path)?;

    let host = query.host().ok()?;
    let request = Request::new(&host, &query.path, query.query(), &query.method, &query.headers[..]);
    table.normalized_path(&request, table.lookup(&request)?.entry().rule())
}

/// Finds the rule that takes the request; `None` if no rule matches. `on_lookup` sees the request as it is looked up.
///
/// The request is rejected if its host or path is invalid, or if the rule refuses its path or method.
pub(super) fn find<'t>(
    table: &'t ListenerTable<()>,
    query: &RequestQuery,
    on_lookup: impl FnOnce(&RoutedRequest<'_>),
) -> Result<Option<RuleMatch<'t>>, Rejection> {
    let host = query.host()?;
    let path = query.canonical_path()?;
    let plain_request = || Request::new(&host, &path, query.query(), &query.method, &query.headers[..]);

    // A CORS preflight is an OPTIONS request that announces the method of the actual request. It is routed as that
    // actual request would be, provided that the rule it then reaches handles CORS.
    let preflight = Preflight::of(&query.method, &query.headers[..]).filter(|preflight| {
        table.lookup(&plain_request().announced(*preflight)).is_some_and(handles_preflight)
    });
    let request = match preflight {
        Some(preflight) => plain_request().announced(preflight),
        None => plain_request(),
    };
    on_lookup(&request);
    let Some(matched) = table.lookup(&request) else { return Ok(None) };
    if preflight.is_some() {
        return Ok(Some(RuleMatch { matched, is_preflight: true }));
    }

    let rule = matched.entry().rule();
    table
        .check_path(&request, rule)
        .map_err(|why| Rejection::with(400, Reason::AmbiguousPath, why.to_string()))?;
    if request.method == "TRACE" && rule.refuses_trace() {
        return Err(Rejection::with(405, Reason::Unsupported, "an Ingress forwards no TRACE".to_owned()));
    }
    Ok(Some(RuleMatch { matched, is_preflight: false }))
}

/// Whether a rule responds to CORS preflight requests itself.
fn handles_preflight(matched: Matched<'_, ()>) -> bool {
    let rule = matched.entry().rule();
    rule.cors().is_some() && !matches!(rule.action, Action::Fail(_))
}
