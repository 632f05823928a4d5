//! Traces a request to its listener, route, rule, filters and endpoints, and says why other rules lost.
//!
//! Nothing is decided here: listeners and rules are looked up in the proxy's own tables, the filter order is the
//! model's, and redirects and rewrites are computed by the proxy's own functions.
//!
//! Read in this order: `query` (the request), `explanation` (the result), `explainer` (the tables, and the port), `listeners`
//! (the listener), `client_options` (what it does before routing), `action` (filters and backends), `guards` (access control),
//! `candidates` (the other rules), `nearest` (near misses), `live_endpoints` (their states in a running proxy), `words`, `l4`
//! (the same for connections and datagrams), and `mesh` (calls from pods to Services).

mod action;
mod candidates;
mod client_options;
mod explainer;
mod explanation;
mod extension_filters;
mod guards;
mod ingress_filters;
pub(crate) mod l4;
mod listeners;
pub(crate) mod live_endpoints;
mod mesh;
mod nearest;
mod policy_filters;
mod query;
mod security_filters;
pub(crate) mod words;

use std::sync::Arc;

use portcullis_model::{Action, ListenerFilters, Model, Reason};
use portcullis_routing::{AmbiguousPath, ListenerTable, Matched, Preflight, Request, Scheme};

use crate::effective_policies::PolicyView;
pub(crate) use action::duration;
pub use candidates::{Candidate, CandidateVerdict, MatchView, Shadow, ValueView};
pub use explainer::Explainer;
pub(crate) use explainer::gateway_ports;
use explanation::Rejection;
pub use explanation::{
    BackendView, CertificateView, Change, CorsView, EndpointView, Explanation, FilterView, HeadersView,
    ListenerView, LosingListener, Object, Outcome, RequestView, RetryView, RuleView, TimeoutsView, Tls,
    TopologyHint,
};
pub(crate) use guards::{
    AUTHENTICATION, AUTHORIZATION, CLIENT_CERTIFICATE, of as guards_of, of_l4_route as l4_guards, protection,
    request_check_policies,
};
pub use l4::ConnectionQuery;
use listeners::PortTables;
pub(crate) use mesh::{Mesh, listeners_for, model_of as model_of_frontend};
pub use mesh::{MeshView, RouteGroup};
pub use query::{QueryError, RequestQuery};

/// How much of an explanation is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Only what happens, which costs one lookup.
    Outcome,
    /// Also the rules that lost and the near misses, which visits every rule for the host.
    Alternatives,
}

/// Follows the request's path from its port on, and records each step.
fn trace(
    model: &Model,
    reached_port: &PortTables,
    query: &RequestQuery,
    detail: Detail,
    explanation: &mut Explanation,
) -> Result<(), Rejection> {
    if let Some(listener) = reached_port.l4_listener(query) {
        return l4::trace_request(model, listener, query, explanation);
    }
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
    if detail == Detail::Alternatives {
        let shadows = reached_port.shadows(listener);
        explanation.candidates = candidates::collect(&table.lookup_traced(&request), shadows, &request);
    }
    let matched = table.lookup(&request).ok_or_else(|| no_rule(table, explanation, detail))?;
    if preflight.is_none() {
        let ambiguous = |why: AmbiguousPath| Rejection::with(400, Reason::AmbiguousPath, why.to_string());
        table.check_path(&request, matched.entry().rule()).map_err(ambiguous)?;
    }
    explanation.set_rule(&matched);
    explanation.served_by = Some((Arc::clone(listener), Arc::clone(matched.entry().rule())));
    explanation.guards = guards::of(listener, matched.entry().rule(), preflight.is_some());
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

fn no_rule(table: &ListenerTable<()>, explanation: &Explanation, detail: Detail) -> Rejection {
    let listener = table.listener();
    let message = match (listener.routes.len() + listener.grpc_routes.len(), explanation.candidates.len()) {
        (0, _) => format!("no route is attached to listener {}", listener.id),
        (_, 0) if detail == Detail::Alternatives => {
            format!("no route of listener {} has a hostname that matches the host", listener.id)
        }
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
