//! The explain form: where a request would go, and why the other rules lose.

use std::fmt;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::explain::{
    BackendView, Candidate, CandidateVerdict, ConnectionQuery, Explanation, Outcome, Query, QueryError,
    Report, RequestQuery,
};
use portcullis_inspect::overview::{BackendId, Health, Overview};
use portcullis_inspect::render::Paint;

use super::{Layout, PageContext};
use crate::components::{EndpointList, HealthBadge, NameLink};
use crate::limits::PAGE_ROWS;
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::Parameters;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "explain.html")]
struct ExplainPage<'a> {
    layout: Layout,
    method: &'a str,
    url: &'a str,
    headers: &'a str,
    client_address: &'a str,
    /// The namespace of the pod that calls. `None` if there is no mesh.
    client: Option<&'a str>,
    port_offset: u16,
    error: Option<String>,
    request: Option<RequestResult<'a>>,
    /// The explanation of a connection or datagram, as the command prints it.
    connection: Option<String>,
}

struct RequestResult<'a> {
    explanation: &'a Explanation,
    badge: HealthBadge,
    /// The port that clients use, if it is not the listener's.
    client_port: Option<u16>,
    route: Option<NameLink>,
    backends: Vec<BackendResult<'a>>,
    not_served: Excerpt<String>,
    losers: Vec<LosingRule<'a>>,
    pager: Pager,
}

struct BackendResult<'a> {
    name: NameLink,
    /// Its share, and the request that it would get or the response in its place.
    detail: String,
    health: Health,
    endpoints: Option<EndpointList<'a>>,
}

struct LosingRule<'a> {
    candidate: &'a Candidate,
    route: NameLink,
    also_matches: bool,
}

/// Why the form's parameters describe no query.
pub(crate) enum FormError {
    Query(QueryError),
    ClientAddress,
}

impl From<QueryError> for FormError {
    fn from(error: QueryError) -> FormError {
        FormError::Query(error)
    }
}

impl fmt::Display for FormError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FormError::Query(error) => fmt::Display::fmt(error, f),
            FormError::ClientAddress => f.write_str("the client's address is not an IP address"),
        }
    }
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let (overview, parameters) = (context.overview, context.parameters);
    let (method, url, headers) = (method(parameters), &url(overview, parameters), parameters.get("headers"));
    let client = overview.has_mesh().then(|| parameters.get("client"));
    let query = (!url.is_empty()).then(|| query(overview, parameters)).transpose();
    let report = query.as_ref().ok().and_then(Option::as_ref).map(|query| overview.explain(query));
    let page = ExplainPage {
        layout: context.layout("Explain"),
        method,
        url,
        headers,
        client_address: parameters.get("clientAddress"),
        client,
        port_offset: overview.port_offset,
        error: query.as_ref().err().map(ToString::to_string),
        request: report.as_ref().and_then(Report::http).map(|explanation| result(context, explanation)),
        connection: report
            .as_ref()
            .filter(|report| report.http().is_none())
            .map(|one| one.text(Paint::PLAIN)),
    };
    response::html(if query.is_ok() { StatusCode::OK } else { StatusCode::BAD_REQUEST }, &page)
}

fn method(parameters: &Parameters) -> &str {
    Some(parameters.get("method")).filter(|method| !method.is_empty()).unwrap_or("GET")
}

/// The tap knows a request's listener, but not its scheme.
fn url(overview: &Overview, parameters: &Parameters) -> String {
    let (url, name) = (parameters.get("url"), parameters.get("listener"));
    let mut listeners = overview.gateways.iter().flat_map(|gateway| &gateway.listeners);
    // The copy of a listener for a host with owners is named `listener@host`.
    let declared = name.split_once('@').map_or(name, |(declared, _)| declared);
    let is_https = !name.is_empty()
        && listeners.any(|listener| listener.protocol != "HTTP" && listener.id.to_string() == declared);
    if is_https { format!("https://{url}") } else { url.to_owned() }
}

/// The query that the form's parameters describe. `headers` and `granted` have one header on each line.
pub(crate) fn query(overview: &Overview, parameters: &Parameters) -> Result<Query, FormError> {
    let lines = |name| -> Vec<String> {
        parameters
            .get(name)
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    };
    let url = &url(overview, parameters);
    let mut query = match ConnectionQuery::parse(url) {
        Some(connection) => Query::Connection(connection?),
        None => Query::Request(
            RequestQuery::new(method(parameters), url, &lines("headers"))?.granted(&lines("granted"))?,
        ),
    };
    let address = parameters.get("clientAddress");
    if !address.is_empty() {
        query = query.with_client_address(address.parse().map_err(|_| FormError::ClientAddress)?);
    }
    let client = Some(parameters.get("client")).filter(|namespace| !namespace.is_empty());
    Ok(client.into_iter().fold(query, Query::with_client))
}

fn result<'a>(context: &PageContext<'a>, explanation: &'a Explanation) -> RequestResult<'a> {
    let overview = context.overview;
    let backends: Vec<_> =
        explanation.backends.iter().map(|backend| backend_result(overview, backend)).collect();
    let also_matches = |candidate: &Candidate| candidate.verdict == CandidateVerdict::Lost;
    let mut candidates: Vec<_> = explanation.candidates.iter().collect();
    candidates.sort_by_key(|candidate| !also_matches(candidate));
    let (candidates, pager) = paginate(candidates, PAGE_ROWS, context.parameters);
    let loser = |candidate: &'a Candidate| LosingRule {
        candidate,
        route: NameLink::object(overview, &candidate.route.origin()),
        also_matches: also_matches(candidate),
    };
    let shifted_listener = explanation.listener.as_ref().filter(|_| overview.port_offset > 0);
    RequestResult {
        explanation,
        client_port: shifted_listener.and_then(|listener| overview.client_port(listener.port)),
        badge: HealthBadge::icon(verdict(explanation, &backends)),
        route: explanation.route.as_ref().map(|route| NameLink::object(overview, &route.origin())),
        backends,
        not_served: Excerpt::new(explanation.not_served.iter().map(ToString::to_string), PAGE_ROWS),
        losers: candidates.into_iter().map(loser).collect(),
        pager,
    }
}

fn backend_result<'a>(overview: &'a Overview, backend: &BackendView) -> BackendResult<'a> {
    let share = if let Some(label) = backend.fallback_label() {
        label
    } else {
        format!("{}%", (backend.share * 10.0).round() / 10.0)
    };
    let detail = match (backend.status, &backend.message) {
        (Some(status), Some(message)) => format!("{share}, fails with {status}: {message}"),
        _ => format!("{share}, as {}{}", backend.host, backend.path),
    };
    let object = backend.object.origin();
    // A `Backend` is known without a port, even if the reference has one.
    let summary = [backend.port, None]
        .into_iter()
        .find_map(|port| overview.backend(&BackendId { object: object.clone(), port }));
    BackendResult {
        name: NameLink::object(overview, &object),
        detail,
        health: summary.map_or(Health::Failing, |summary| summary.health),
        endpoints: summary.map(EndpointList::new),
    }
}

/// Whether the request would succeed. A matching rule is not enough if its certificate has expired or its backends are down.
fn verdict(explanation: &Explanation, backends: &[BackendResult<'_>]) -> Health {
    let certificate = explanation.tls.as_ref().and_then(|tls| tls.certificate.as_ref());
    let best_backend = backends.iter().map(|backend| backend.health).min();
    match (explanation.outcome, explanation.status) {
        _ if certificate.is_some_and(|certificate| certificate.expired) => Health::Failing,
        (Outcome::Reject, _) | (_, Some(500..)) => Health::Failing,
        (Outcome::Bypass, _) | (_, Some(400..)) => Health::Degraded,
        _ => best_backend.unwrap_or(Health::Healthy),
    }
}
