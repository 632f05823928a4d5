//! The parts of HTML that several dashboard pages share. Each is a template that escapes its own values. So it is
//! marked [`HtmlSafe`], and a page that includes it does not escape it again.

use std::cmp::Reverse;
use std::collections::HashMap;

use askama::Template;
use askama::filters::HtmlSafe;
use portcullis_inspect::overview::{
    BackendId, BackendSummary, EndpointHealth, Health, Overview, PolicySummary, Problem, READING_INTERVAL,
    TrafficProblem,
};
use portcullis_model::{ListenerId, Origin};

use crate::coverage;
use crate::format::count;
use crate::limits::{BACKEND_ENDPOINTS, SUSPECT_CHANGE_AGE, UNGROUPED_PROBLEMS};
use crate::pages::PageContext;
use crate::pages::changes::{age, change_link};
use crate::paging::Excerpt;
use crate::parameters::link;

/// Shows health as a shape, a colour and a word together, so that it is also clear to colour-blind users and screen
/// readers.
#[derive(Clone, Copy, Debug, Template)]
#[template(path = "components/badge.html")]
pub(crate) struct HealthBadge {
    /// The name of the health, which is also the CSS class and the ID of the icon.
    pub(crate) name: &'static str,
    word: &'static str,
    /// Whether the word is visible, and not only for screen readers.
    has_label: bool,
}

impl HealthBadge {
    /// A badge whose word is only for screen readers.
    pub(crate) fn icon(health: Health) -> HealthBadge {
        let name = match health {
            Health::Healthy => "healthy",
            Health::Degraded => "degraded",
            Health::Failing => "failing",
        };
        HealthBadge { name, word: name, has_label: false }
    }

    /// A badge whose word is visible.
    pub(crate) fn labelled(health: Health) -> HealthBadge {
        HealthBadge { has_label: true, ..HealthBadge::icon(health) }
    }

    /// A labelled badge for a backend, which says "unknown" if the backend's state is not known.
    pub(crate) fn for_backend(overview: &Overview, backend: &BackendSummary) -> HealthBadge {
        let badge = HealthBadge::labelled(overview.backend_health(backend));
        if backend.is_unknown() { HealthBadge { word: "unknown", ..badge } } else { badge }
    }
}

/// A name that links to its page, if it has one.
#[derive(Clone, Debug, Template)]
#[template(path = "components/link.html")]
pub(crate) struct NameLink {
    pub(crate) text: String,
    pub(crate) href: Option<String>,
}

impl NameLink {
    /// A link for any object, with its kind in the text. Routes and Gateways have pages of their own. For other
    /// objects, the link is a search for the object in the list of its kind.
    pub(crate) fn object(overview: &Overview, object: &Origin) -> NameLink {
        let id = object.to_string();

        // The page's path, and the name of the query parameter that takes the object's ID.
        let page = if overview.route(object).is_some() {
            Some(("/ui/route", "id"))
        } else if overview.gateways.iter().any(|gateway| gateway.object == *object) {
            Some(("/ui/gateway", "id"))
        } else if overview.backends.iter().any(|backend| backend.id.object == *object) {
            Some(("/ui/backends", "q"))
        } else if overview.policies().binary_search_by(|policy| policy.object.cmp(object)).is_ok() {
            Some(("/ui/policies", "q"))
        } else if overview.certificates.iter().any(|certificate| certificate.object == *object) {
            Some(("/ui/certificates", "q"))
        } else {
            None
        };

        let name = if object.namespace.is_empty() {
            object.name.to_string()
        } else {
            object.qualified_name().to_string()
        };
        NameLink {
            text: format!("{} {name}", object.kind),
            href: page.map(|(path, parameter)| link(path, [(parameter, id.as_str())])),
        }
    }

    pub(crate) fn route(route: &Origin) -> NameLink {
        NameLink::new(route.qualified_name().to_string(), "/ui/route", "id", &route.to_string())
    }

    pub(crate) fn gateway(gateway: &Origin) -> NameLink {
        NameLink::new(gateway.qualified_name().to_string(), "/ui/gateway", "id", &gateway.to_string())
    }

    /// A listener, which links to its routes.
    pub(crate) fn listener(id: &ListenerId) -> NameLink {
        NameLink::new(
            format!("{}/{}", id.owner.qualified_name(), id.name),
            "/ui/routes",
            "listener",
            &id.to_string(),
        )
    }

    /// A link for a backend. A backend that does not exist has no page, and gets only its name.
    pub(crate) fn backend(overview: &Overview, id: &BackendId) -> NameLink {
        let port = id.port.map_or_default(|port| format!(":{port}"));
        let exists = overview.backend(id).is_some();
        let href = exists.then(|| link("/ui/backends", [("q", id.to_string().as_str())]));
        NameLink { text: format!("{}{port}", id.object.qualified_name()), href }
    }

    /// A link to `path` with one query parameter.
    fn new(text: String, path: &str, parameter: &str, value: &str) -> NameLink {
        NameLink { text, href: Some(link(path, [(parameter, value)])) }
    }
}

/// Problems with their hints.
#[derive(Debug, Template)]
#[template(path = "components/problems.html")]
pub(crate) struct ProblemList<'a> {
    pub(crate) rows: Vec<ProblemRow<'a>>,
}

#[derive(Debug)]
pub(crate) struct ProblemRow<'a> {
    problem: &'a Problem,
    hint: String,
    badge: HealthBadge,
    object: Option<NameLink>,
    /// A link to the other problems with this code, if they are left out.
    similar: Option<NameLink>,
    /// If the problem was detected in live traffic, the links that help to find its cause.
    next_steps: Vec<NameLink>,
}

impl<'a> ProblemList<'a> {
    /// A list with a row for each problem.
    pub(crate) fn whole(context: &PageContext<'_>, problems: impl IntoIterator<Item = &'a Problem>) -> Self {
        let hidden = 0;
        ProblemList {
            rows: problems.into_iter().map(|problem| ProblemRow::new(context, problem, hidden)).collect(),
        }
    }

    /// A list that, if it is long, shows only the first problem of each code. Otherwise a thousand similar problems
    /// could bury a different one.
    pub(crate) fn grouped(context: &PageContext<'_>, problems: Vec<&'a Problem>) -> Self {
        if problems.len() <= UNGROUPED_PROBLEMS {
            return ProblemList::whole(context, problems);
        }

        let mut shown = Vec::new();
        let mut hidden_by_code: HashMap<&str, usize> = HashMap::new();
        for problem in problems {
            if let Some(hidden) = hidden_by_code.get_mut(problem.code) {
                *hidden += 1;
            } else {
                hidden_by_code.insert(problem.code, 0);
                shown.push(problem);
            }
        }

        let rows = shown.into_iter().map(|problem| {
            let hidden = hidden_by_code.get(problem.code).copied().unwrap_or_default();
            ProblemRow::new(context, problem, hidden)
        });
        ProblemList { rows: rows.collect() }
    }
}

impl<'a> ProblemRow<'a> {
    /// The row for `problem`. `hidden` is the number of problems with its code that the list leaves out.
    fn new(context: &PageContext<'_>, problem: &'a Problem, hidden: usize) -> Self {
        let overview = context.overview;
        let traffic_problem =
            overview.traffic_problems().iter().find(|candidate| candidate.problem == *problem);
        let hint = match traffic_problem {
            // The full hint also says how to find the failing requests. If the tap (the live view of requests) is
            // available, the row links to it instead, so the advice alone is enough.
            Some(traffic_problem) if context.has_tap => &traffic_problem.advice,
            _ => &problem.hint,
        };
        let similar =
            || NameLink::new(format!("{} more like this", count(hidden)), "/ui/problems", "q", problem.code);

        ProblemRow {
            problem,
            hint: hint.clone(),
            badge: HealthBadge::icon(problem.health),
            object: problem.object.as_ref().map(|object| NameLink::object(overview, object)),
            similar: (hidden > 0).then(similar),
            next_steps: traffic_problem.map_or_default(|problem| next_steps(context, problem)),
        }
    }
}

/// The links for a problem that was detected in live traffic: to the tap, filtered to the affected requests, and to the
/// configuration changes that may have caused it.
fn next_steps(context: &PageContext<'_>, problem: &TrafficProblem) -> Vec<NameLink> {
    let mut links = Vec::new();
    if context.has_tap && !problem.tap_filter.is_empty() {
        let filter = problem.tap_filter.iter().map(|(name, value)| (*name, value.as_str()));
        links.push(NameLink { text: "Show these requests".to_owned(), href: Some(link("/ui/tap", filter)) });
    }

    // Traffic is read only periodically, so the problem began between `since` and the reading after that. A change is a
    // suspect if it was made before that reading, and at most `SUSPECT_CHANGE_AGE` before `since`. The changes are
    // sorted with the newest first.
    let began_by = problem.since.checked_add(READING_INTERVAL).unwrap_or(problem.since);
    let window_start = problem.since.checked_sub(SUSPECT_CHANGE_AGE).unwrap_or(problem.since);
    let mut suspects =
        context.changes.iter().filter(|change| (window_start..=began_by).contains(&change.time));
    if let Some(latest) = suspects.next() {
        let mut link = change_link(latest, "What changed just before".to_owned());

        // With several suspects, link to the whole range of changes.
        if let Some(earliest) = suspects.next_back() {
            link.href = Some(format!("/ui/changes?number={}&from={}", latest.number, earliest.number));
        }
        links.push(link);
    }
    links
}

/// The endpoints of a backend with their states, the least healthy first.
#[derive(Debug, Template)]
#[template(path = "components/endpoints.html")]
pub(crate) struct EndpointList<'a> {
    /// The badge, the address and the state of each endpoint.
    endpoints: Excerpt<(HealthBadge, &'a str, &'static str)>,
}

impl<'a> EndpointList<'a> {
    pub(crate) fn new(backend: &'a BackendSummary) -> Self {
        let mut endpoints: Vec<_> = backend.endpoints.iter().collect();
        endpoints.sort_by_key(|endpoint| Reverse(endpoint.state.health()));
        let rows = endpoints.into_iter().map(|endpoint| {
            (HealthBadge::icon(endpoint.state.health()), endpoint.address.as_str(), endpoint.state.as_str())
        });
        EndpointList { endpoints: Excerpt::new(rows, BACKEND_ENDPOINTS) }
    }
}

/// How many endpoints of a backend are ready, in words such as `2 of 3 ready`.
pub(crate) fn readiness(backend: &BackendSummary) -> String {
    let states = backend.endpoints.iter().map(|endpoint| endpoint.state);
    let ready =
        states.filter(|state| matches!(state, EndpointHealth::Ready | EndpointHealth::SlowStart)).count();
    match backend.endpoints.len() {
        0 => "no endpoints".to_owned(),
        all => format!("{} of {} ready", count(ready), count(all)),
    }
}

/// Effective policies, field by field.
#[derive(Debug, Template)]
#[template(path = "components/policies.html")]
pub(crate) struct PolicyList<'a> {
    pub(crate) policies: Vec<&'a PolicySummary>,
}

/// The placeholder for the traffic charts, which the page's script draws, or the reason why there are no charts.
#[derive(Debug, Template)]
#[template(path = "components/charts.html")]
pub(crate) struct TrafficCharts {
    /// Where the script gets its samples.
    source: String,
    /// Why there are no charts, if there are none.
    unavailable: Option<&'static str>,
    /// Whether the route's chart may lack requests, because the limit on metric series was reached.
    has_overflow: bool,
    last_change: Option<NameLink>,
    notes: Vec<String>,
}

impl TrafficCharts {
    /// The charts of one route, or of all.
    pub(crate) fn new(context: &PageContext<'_>, route: Option<&Origin>) -> TrafficCharts {
        let id = route.map_or_default(ToString::to_string);
        let unavailable = if context.traffic.is_none() {
            Some("This process serves no traffic.")
        } else if route.is_some_and(|route| !is_http_route(route)) {
            Some("Only HTTP requests are counted.")
        } else if route.is_some() && !context.has_route_traffic() {
            Some("Envoy counts by backend: see the table below.")
        } else {
            None
        };
        let last_change = context.changes.first();
        let has_overflow =
            route.is_some() && context.traffic.as_ref().is_some_and(|traffic| traffic.has_overflow);
        TrafficCharts {
            source: link("/ui/chart.json", [("id", id.as_str())]),
            unavailable,
            has_overflow,
            last_change: last_change
                .map(|change| change_link(change, format!("Last change {}", age(context, change)))),
            notes: coverage::notes(context.overview),
        }
    }
}

/// Whether a route carries requests, as opposed to connections or datagrams.
pub(crate) fn is_http_route(route: &Origin) -> bool {
    matches!(&*route.kind, "HTTPRoute" | "GRPCRoute" | "Ingress")
}

impl HtmlSafe for HealthBadge {}
impl HtmlSafe for NameLink {}
impl HtmlSafe for ProblemList<'_> {}
impl HtmlSafe for EndpointList<'_> {}
impl HtmlSafe for PolicyList<'_> {}
impl HtmlSafe for TrafficCharts {}
