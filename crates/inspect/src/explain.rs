//! Traces a request to its listener, route, rule, filters and endpoints, and says why other rules lost.
//!
//! Nothing is decided here: listeners and rules are looked up in the proxy's own tables, the filter order is the
//! model's, and redirects and rewrites are computed by the proxy's own functions.
//!
//! Read in this order: `report` (the entry point), `query` (the request), `listeners` (port and listener), `client_options`
//! (what the listener does before routing), `action`
//! (filters and backends), `candidates` (the other rules), `nearest` (near misses), `admin` (live endpoint states),
//! `text` (rendering), and `l4` (the same for connections and datagrams).

mod action;
mod admin;
mod candidates;
mod client_options;
mod explanation;
mod extension_filters;
mod l4;
mod listeners;
mod nearest;
mod policy_filters;
mod query;
mod report;
mod security_filters;
#[cfg(test)]
mod tests;
mod text;

use portcullis_model::{Action, ListenerFilters, Model};
use portcullis_proxy::Reason;
use portcullis_routing::{AmbiguousPath, ListenerTable, Matched, Preflight, Request, Scheme};

use crate::effective_policies::PolicyView;
use explanation::{Explanation, Rejection};
pub use l4::ConnectionQuery;
use listeners::ReachedPort;
pub use query::{QueryError, RequestQuery};
pub use report::{Query, Report};
use text::text;

/// Explains what happens to a request.
fn explain(model: &Model, query: &RequestQuery) -> Explanation {
    let mut explanation = Explanation::new(query);
    match trace(model, query, &mut explanation) {
        Ok(()) if query.is_grpc() => explanation.convert_to_grpc(),
        Ok(()) => {}
        Err(rejection) => {
            if rejection.may_be_a_typo() {
                explanation.nearest = nearest::misses(model, query, &explanation);
            }
            explanation.reject(rejection, query.is_grpc());
        }
    }
    explanation
}

/// Follows the request's path and records each step.
fn trace(model: &Model, query: &RequestQuery, explanation: &mut Explanation) -> Result<(), Rejection> {
    let reached_port = ReachedPort::find(model, query)?;
    explanation.address = Some(reached_port.address.to_string());
    let connection = reached_port.connect(query, explanation)?;
    let host = query.host()?;
    explanation.request.path = query.canonical_path()?.into_owned();
    let table = reached_port.listener(query, connection.as_deref(), &host, explanation)?;
    let listener = table.listener();
    explanation.set_listener(listener);
    let options = reached_port.plaintext_options.as_ref().filter(|_| query.scheme == Scheme::Http);
    let options = options.unwrap_or(&listener.client);
    explanation.policies.extend(options.effective_policy.as_deref().map(PolicyView::new));
    // From here on, `query` is the request as the listener's options leave it. `None`: it is not routed.
    let Some(query) = &client_options::apply(options, query, explanation)? else { return Ok(()) };
    let path = query.canonical_path()?;
    let filtered;
    let query = match &listener.filters {
        ListenerFilters::Fail(failure) => {
            let message = failure.message.as_ref().to_owned();
            return Err(Rejection::with(failure.status, failure.reason.into(), message));
        }
        // `Ask` lists the external authorization filters that run before route matching.
        ListenerFilters::Ask(filters) if filters.is_empty() => query,
        ListenerFilters::Ask(filters) => {
            explanation.listener_filters =
                filters.iter().map(|auth| action::view_of_auth(auth, &path)).collect();
            filtered = query.filtered(filters);
            &filtered
        }
    };
    let plain_request = || Request::new(&host, &path, query.query(), &query.method, &query.headers[..]);
    // A CORS preflight is matched as the actual request would be, if the resulting rule handles CORS.
    let preflight = Preflight::of(&query.method, &query.headers[..]).filter(|preflight| {
        table.lookup(&plain_request().announced(*preflight)).is_some_and(handles_preflight)
    });
    let request = preflight.map_or_else(plain_request, |preflight| plain_request().announced(preflight));
    let traced = table.lookup_traced(&request);
    explanation.candidates = candidates::collect(&traced, table, &request);
    let matched = traced.matched.ok_or_else(|| no_rule(table, explanation.candidates.len()))?;
    if preflight.is_none() {
        let ambiguous = |why: AmbiguousPath| Rejection::with(400, Reason::AmbiguousPath, why.to_string());
        table.check_path(&request, matched.entry().rule()).map_err(ambiguous)?;
    }
    explanation.set_rule(&matched);
    action::record(model, query, listener, &matched, &request, explanation);
    if preflight.is_some() {
        action::record_preflight(query, matched.entry().rule(), explanation);
    }
    Ok(())
}

/// Whether a rule responds to CORS preflight requests itself.
fn handles_preflight(matched: Matched<'_, ()>) -> bool {
    let rule = matched.entry().rule();
    rule.cors().is_some() && !matches!(rule.action, Action::Fail(_))
}

fn no_rule(table: &ListenerTable<()>, rules: usize) -> Rejection {
    let listener = table.listener();
    let message = match (listener.routes.len() + listener.grpc_routes.len(), rules) {
        (0, _) => format!("no route is attached to listener {}", listener.id),
        (_, 0) => format!("no route of listener {} has a hostname that matches the host", listener.id),
        (_, _) => format!("no rule of listener {} matches the request", listener.id),
    };
    Rejection::with(404, Reason::NoRule, message)
}

/// The name of a scheme in URLs.
fn scheme_name(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Http => "http",
        Scheme::Https => "https",
    }
}
