//! Finds the rule of a listener for a request.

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
    /// It is a CORS preflight request, which the rule of the actual request responds to.
    pub(super) is_preflight: bool,
}

impl<'t> RuleMatch<'t> {
    pub(super) fn rule(&self) -> &'t Arc<Rule> {
        self.matched.entry().rule()
    }
}

/// The path that the request goes on with, if an Ingress has it normalized.
pub(super) fn normalized_path(table: &ListenerTable<()>, query: &RequestQuery) -> Option<String> {
    // Most paths need no second lookup.
    ingress_path(&query.path)?;
    let host = query.host().ok()?;
    let request = Request::new(&host, &query.path, query.query(), &query.method, &query.headers[..]);
    table.normalized_path(&request, table.lookup(&request)?.entry().rule())
}

/// `None` if no rule matches. `on_lookup` sees the request as it is looked up.
pub(super) fn find<'t>(
    table: &'t ListenerTable<()>,
    query: &RequestQuery,
    on_lookup: impl FnOnce(&RoutedRequest<'_>),
) -> Result<Option<RuleMatch<'t>>, Rejection> {
    let host = query.host()?;
    let path = query.canonical_path()?;
    let plain_request = || Request::new(&host, &path, query.query(), &query.method, &query.headers[..]);
    // A CORS preflight is matched as the actual request would be, if the resulting rule handles CORS.
    let preflight = Preflight::of(&query.method, &query.headers[..]).filter(|preflight| {
        table.lookup(&plain_request().announced(*preflight)).is_some_and(handles_preflight)
    });
    let request = preflight.map_or_else(plain_request, |preflight| plain_request().announced(preflight));
    on_lookup(&request);
    let Some(matched) = table.lookup(&request) else { return Ok(None) };
    if preflight.is_none() {
        table
            .check_path(&request, matched.entry().rule())
            .map_err(|why| Rejection::with(400, Reason::AmbiguousPath, why.to_string()))?;
    }
    if request.method == "TRACE" && preflight.is_none() && matched.entry().rule().refuses_trace() {
        return Err(Rejection::with(405, Reason::Unsupported, "an Ingress forwards no TRACE".to_owned()));
    }
    Ok(Some(RuleMatch { matched, is_preflight: preflight.is_some() }))
}

/// Whether a rule responds to CORS preflight requests itself.
fn handles_preflight(matched: Matched<'_, ()>) -> bool {
    let rule = matched.entry().rule();
    rule.cors().is_some() && !matches!(rule.action, Action::Fail(_))
}
