//! Works out what the proxy would do with a request, without sending it: which listener, route and rule get it, which
//! filters run, and which endpoints it may go to. The result is an `Explanation`. `explain`, `test`, `diff` and the
//! lints are all built on this.
//!
//! The trace must agree with the real proxy, so it reimplements as little as possible. Listeners and rules are looked
//! up in the proxy's own tables. The order of filters comes from the *model* (the proxy's configuration). Filters,
//! redirects and rewrites are run by the proxy's own code.
//!
//! Read in this order:
//! 1. `query` (the request) and `explanation` (the result).
//! 2. `explainer` (the tables, and the port), `listeners` (the listener), then `preparation` and `head` (what happens
//!    before routing).
//! 3. `matching` (the rule), `action` (its filters and backends) and `access_control` (what may deny the request).
//! 4. `evaluation` (what the filters decide) and `unjudged` (what cannot be known).
//! 5. `candidates` (the other rules), `nearest` (near misses) and `live_endpoints` (endpoint states in a running
//!    proxy).
//! 6. `words` (the text output), `l4` (the same for connections and datagrams) and `mesh` (calls from pods to
//!    Services).

mod access_control;
mod action;
mod authentication_skip;
mod candidates;
mod endpoint_picker;
mod evaluation;
mod explainer;
mod explanation;
mod extension_filters;
mod head;
mod ingress_filters;
pub(crate) mod l4;
mod listeners;
pub(crate) mod live_endpoints;
mod matching;
mod mesh;
mod nearest;
mod policy_filters;
mod preparation;
mod query;
mod security_filters;
mod unjudged;
mod unserved_route;
pub(crate) mod words;

use portcullis_model::{ListenerFilters, Model, Reason};
use portcullis_routing::{ListenerTable, Scheme};

use crate::effective_policies::PolicyView;
pub(crate) use access_control::{l4_protected_by, protected_by, request_check_policies};
pub(crate) use action::{duration, filter_view, retry as retry_view};
pub(crate) use authentication_skip::{SkipView, describe_skip};
pub use candidates::{Candidate, CandidateVerdict, MatchView, Shadow, ValueView};
use evaluation::Arrival;
pub use explainer::Explainer;
pub(crate) use explainer::gateway_ports;
use explanation::Rejection;
pub use explanation::{
    BackendView, CertificateView, Change, CorsView, EndpointView, Explanation, FilterView, HeadersView,
    ListenerView, LosingListener, Object, Outcome, PickerTls, PickerView, RequestView, RetryView, RuleView,
    TimeoutsView, Tls, TopologyHint,
};
pub use l4::ConnectionQuery;
use listeners::PortTables;
pub(crate) use mesh::{Mesh, listeners_for, model_of as model_of_frontend};
pub use mesh::{MeshView, RouteGroup};
use preparation::{PreparedRequest, QuerySource};
pub use query::{QueryError, RequestQuery};
pub(crate) use unjudged::{Cause, Scope, Unjudged};
pub use unserved_route::UnservedRoute;

/// How much of an explanation is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// The rule, the list of its filters and its action, which costs one lookup. None of the rule's filters is run, so the
    /// result says what the rule does with its requests in general, and not whether a filter stops this one.
    Outcome,
    /// Also what the filters do to this request.
    Evaluation,
    /// Also the rules that lost and the near misses, which visits every rule for the host.
    Alternatives,
}

/// Follows a request from the port that it has reached, and records each step in `explanation`.
///
/// An `Err` means that the proxy would reject the request. It does not mean that tracing failed.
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

    // A plaintext port may have its own client options, which then apply instead of the listener's.
    let options = match &reached_port.plaintext_options {
        Some(plaintext_options) if query.scheme == Scheme::Http => plaintext_options,
        _ => &listener.client,
    };
    explanation.policies.extend(options.effective_policy.as_deref().map(PolicyView::new));

    let mut source = QuerySource::new(query, listener, detail);
    let Some(PreparedRequest { query, received }) = source.prepare(options, explanation)? else {
        return Ok(()); // the listener responds itself
    };

    let mut query = pass_listener_filters(&listener.filters, query, explanation)?;
    if let Some(path) = matching::normalized_path(table, &query) {
        explanation.request.path.clone_from(&path);
        query.path = path;
    }

    let arrival = Arrival { table, options, query: &query, source: &source, received: &received };
    if detail != Detail::Outcome {
        explanation.unjudged = evaluation::before_matching(arrival);
    }

    let matched = matching::find(table, &query, |request| {
        if detail == Detail::Alternatives {
            let shadows = reached_port.shadows(listener);
            explanation.candidates = candidates::collect(&table.lookup_traced(request), shadows, request);
        }
    })?;
    if matched.is_none() && table.is_probe(&query.path) {
        let message = "a listener with Ingresses responds to this probe itself";
        action::respond(explanation, 200, Reason::HealthCheck.as_str(), message);
        return Ok(());
    }
    let rule = matched.ok_or_else(|| no_rule(table, explanation, detail))?;

    if detail != Detail::Outcome {
        return evaluation::record(model, arrival, rule, explanation);
    }

    action::record(model, listener, rule, &query.path, &query, preparation::Client::Unspecified, explanation);
    if query.is_grpc() {
        explanation.convert_to_grpc();
    }
    Ok(())
}

/// Records the filters that a listener runs before route matching, and returns the request as they leave it.
fn pass_listener_filters(
    filters: &ListenerFilters,
    query: RequestQuery,
    explanation: &mut Explanation,
) -> Result<RequestQuery, Rejection> {
    match filters {
        ListenerFilters::Fail(failure) => {
            let message = failure.message.as_ref().to_owned();
            Err(Rejection::with(failure.status, failure.reason.into(), message))
        }
        // The variant `Ask` lists the external authorization filters that run before route matching.
        ListenerFilters::Ask(filters) if filters.is_empty() => Ok(query),
        ListenerFilters::Ask(filters) => {
            explanation.listener_filters =
                filters.iter().map(|auth| action::view_of_auth(auth, &query.path)).collect();
            explanation.uses_granted = true;
            Ok(query.after_listener_auth(filters))
        }
    }
}

/// The 404 for a request that no rule matches, with the most specific message that is known.
fn no_rule(table: &ListenerTable<()>, explanation: &Explanation, detail: Detail) -> Rejection {
    let listener = table.listener();
    let route_count = listener.routes.len() + listener.grpc_routes.len();
    // The candidates are the rules of all routes with a matching hostname. They are only collected for `Alternatives`,
    // so only then does an empty list mean that no hostname matches.
    let no_hostname_matches = detail == Detail::Alternatives && explanation.candidates.is_empty();

    let message = if route_count == 0 {
        format!("no route is attached to listener {}", listener.id)
    } else if no_hostname_matches {
        format!("no route of listener {} has a hostname that matches the host", listener.id)
    } else {
        format!("no rule of listener {} matches the request", listener.id)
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
