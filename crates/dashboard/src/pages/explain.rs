//! The dashboard's form for `portcullis explain`: it shows where a request would go, and why the other rules do not get
//! it.

use std::fmt;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::explain::{
    BackendView, Candidate, CandidateVerdict, ConnectionQuery, Explanation, Outcome, Query, QueryError,
    RequestQuery,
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
    /// The namespace of the calling pod, for calls within a service mesh. `None` if there is no mesh, so that the form
    /// has no such field.
    client: Option<&'a str>,
    port_offset: u16,
    error: Option<String>,
    request: Option<RequestResult<'a>>,
    /// The explanation of a connection or datagram, as the command prints it.
    connection: Option<String>,
}

/// The explanation of an HTTP request, prepared for the template.
struct RequestResult<'a> {
    explanation: &'a Explanation,
    badge: HealthBadge,
    /// The port that clients use, if `--port-offset` makes it differ from the listener's.
    client_port: Option<u16>,
    route: Option<NameLink>,
    backends: Vec<BackendResult<'a>>,
    not_served: Excerpt<String>,
    losers: Vec<LosingRule<'a>>,
    pager: Pager,
}

struct BackendResult<'a> {
    name: NameLink,
    /// The backend's share of the requests, and either the request that it would get, or the error response if it is
    /// unusable.
    detail: String,
    health: Health,
    endpoints: Option<EndpointList<'a>>,
}

/// A rule that does not get the request.
struct LosingRule<'a> {
    candidate: &'a Candidate,
    route: NameLink,
    /// Whether the rule matches the request too, and loses only by precedence.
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

/// Renders the form and, if it has a URL, the explanation or the error for it.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let parameters = context.parameters;
    let url = &url(overview, parameters);

    let mut report = None;
    let mut error = None;
    if !url.is_empty() {
        match query(overview, parameters) {
            Ok(query) => report = Some(overview.explain(&query)),
            Err(form_error) => error = Some(form_error.to_string()),
        }
    }

    let mut request = None;
    let mut connection = None;
    if let Some(report) = &report {
        match report.http() {
            Some(explanation) => request = Some(request_result(context, explanation)),
            None => connection = Some(report.text(Paint::PLAIN)),
        }
    }

    let status = if error.is_none() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
    let page = ExplainPage {
        layout: context.layout("Explain"),
        method: method(parameters),
        url,
        headers: parameters.get("headers"),
        client_address: parameters.get("clientAddress"),
        client: overview.has_mesh().then(|| parameters.get("client")),
        port_offset: overview.port_offset,
        error,
        request,
        connection,
    };
    response::html(status, &page)
}

/// The form's method, which defaults to GET.
fn method(parameters: &Parameters) -> &str {
    match parameters.get("method") {
        "" => "GET",
        method => method,
    }
}

/// The form's URL.
///
/// The tap (the live view of requests) links here with a URL that has no scheme, and with the name of the request's
/// `listener`. The URL then gets the scheme `https`, unless that listener is for plain HTTP or is not found.
fn url(overview: &Overview, parameters: &Parameters) -> String {
    let url = parameters.get("url");
    let listener_name = parameters.get("listener");
    if listener_name.is_empty() {
        return url.to_owned();
    }

    // If a hostname is reserved for some namespaces, it is served by an internal copy of the listener, named
    // `listener@host`. Look up the original.
    let declared = listener_name.split_once('@').map_or(listener_name, |(declared, _)| declared);
    let mut listeners = overview.gateways.iter().flat_map(|gateway| &gateway.listeners);
    let is_https =
        listeners.any(|listener| listener.protocol != "HTTP" && listener.id.to_string() == declared);
    if is_https { format!("https://{url}") } else { url.to_owned() }
}

/// The query that the form's parameters describe.
///
/// `headers` are the request's headers. `granted` are headers that authentication is assumed to add. Both have one
/// header on each line.
pub(crate) fn query(overview: &Overview, parameters: &Parameters) -> Result<Query, FormError> {
    let url = &url(overview, parameters);
    let mut query = if let Some(connection) = ConnectionQuery::parse(url) {
        Query::Connection(connection?)
    } else {
        let request = RequestQuery::new(method(parameters), url, &lines(parameters.get("headers")))?;
        Query::Request(request.granted(&lines(parameters.get("granted")))?)
    };

    let address = parameters.get("clientAddress");
    if !address.is_empty() {
        query = query.with_client_address(address.parse().map_err(|_| FormError::ClientAddress)?);
    }
    let namespace = parameters.get("client");
    if !namespace.is_empty() {
        query = query.with_client(namespace);
    }
    Ok(query)
}

/// The lines of a text area, trimmed, and without the empty ones.
fn lines(text: &str) -> Vec<String> {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Prepares the explanation of a request for the template.
fn request_result<'a>(context: &PageContext<'a>, explanation: &'a Explanation) -> RequestResult<'a> {
    let overview = context.overview;
    let backends: Vec<_> =
        explanation.backends.iter().map(|backend| backend_result(overview, backend)).collect();

    // The rules that match too come first.
    let also_matches = |candidate: &Candidate| candidate.verdict == CandidateVerdict::Lost;
    let mut candidates: Vec<_> = explanation.candidates.iter().collect();
    candidates.sort_by_key(|candidate| !also_matches(candidate));
    let (candidates, pager) = paginate(candidates, PAGE_ROWS, context.parameters);
    let loser = |candidate: &'a Candidate| LosingRule {
        candidate,
        route: NameLink::object(overview, &candidate.route.origin()),
        also_matches: also_matches(candidate),
    };

    let client_port = match &explanation.listener {
        Some(listener) if overview.port_offset > 0 => overview.client_port(listener.port),
        _ => None,
    };
    RequestResult {
        explanation,
        client_port,
        badge: HealthBadge::icon(predicted_health(explanation, &backends)),
        route: explanation.route.as_ref().map(|route| NameLink::object(overview, &route.origin())),
        backends,
        not_served: Excerpt::new(explanation.not_served.iter().map(ToString::to_string), PAGE_ROWS),
        losers: candidates.into_iter().map(loser).collect(),
        pager,
    }
}

/// What one backend of the winning rule would get, and how healthy it is.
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
    let summary_for = |port| overview.backend(&BackendId { object: object.clone(), port });
    // A Service is listed with its port, but a `Backend` object without one, even if the reference has a port. So try
    // both.
    let summary = summary_for(backend.port).or_else(|| summary_for(None));
    BackendResult {
        name: NameLink::object(overview, &object),
        detail,
        health: summary.map_or(Health::Failing, |summary| summary.health),
        endpoints: summary.map(EndpointList::new),
    }
}

/// Whether the request would succeed. A matching rule is not enough if its certificate has expired or its backends are down.
fn predicted_health(explanation: &Explanation, backends: &[BackendResult<'_>]) -> Health {
    let certificate = explanation.tls.as_ref().and_then(|tls| tls.certificate.as_ref());
    if certificate.is_some_and(|certificate| certificate.expired) {
        return Health::Failing;
    }

    match (explanation.outcome, explanation.status) {
        (Outcome::Reject, _) | (_, Some(500..)) => Health::Failing,
        // `Bypass` is a call to a Service that the mesh does not intercept.
        (Outcome::Bypass, _) | (_, Some(400..)) => Health::Degraded,
        // The healthiest backend decides. `Health` is ordered from healthy to failing, so that is the minimum.
        _ => backends.iter().map(|backend| backend.health).min().unwrap_or(Health::Healthy),
    }
}
