//! The table of routes.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::RouteSummary;

use super::route::{backend_health, backend_shares};
use super::{Layout, PageContext};
use crate::components::{HealthBadge, NameLink, is_http_route};
use crate::format::{counter, plural};
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::response::{self, Response};

/// The values of `sort`, and their labels. All but the first two need traffic figures.
const ORDERS: [(&str, &str); 4] =
    [("", "Problems first"), ("name", "By name"), ("requests", "Most requests"), ("errors", "Most 5xx")];

#[derive(Template)]
#[template(path = "routes.html")]
struct RoutesPage<'a> {
    layout: Layout,
    search: &'a str,
    listener: &'a str,
    /// The value, the label, and whether it is selected.
    orders: Vec<(&'static str, &'static str, bool)>,
    has_traffic: bool,
    total: String,
    rows: Vec<RouteRow<'a>>,
    pager: Pager,
}

struct RouteRow<'a> {
    route: &'a RouteSummary,
    badge: HealthBadge,
    name: NameLink,
    hostnames: Excerpt<&'a String>,
    matches: Excerpt<&'a String>,
    backends: Excerpt<(HealthBadge, NameLink)>,
    requests: String,
    errors: String,
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let parameters = context.parameters;
    let (search, listener, order) = (parameters.search(), parameters.get("listener"), parameters.get("sort"));
    let is_attached = |route: &RouteSummary| {
        listener.is_empty() || route.listeners.iter().any(|id| id.to_string() == listener)
    };
    let mut routes: Vec<_> = context
        .overview
        .routes
        .iter()
        .filter(|route| is_attached(route) && search.matches(|| texts(route)))
        .collect();
    match order {
        "name" => routes.sort_by_key(|route| route.object.qualified_name()),
        "requests" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).requests)),
        "errors" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).errors)),
        _ => routes.sort_by_cached_key(|route| Reverse(context.overview.health(&route.object))),
    }
    let (total, has_traffic) = (plural(routes.len(), "route"), context.traffic.is_some());
    let (routes, pager) = paginate(routes, PAGE_ROWS, parameters);
    let orders = ORDERS.into_iter().take(if has_traffic { ORDERS.len() } else { 2 });
    let page = RoutesPage {
        layout: context.layout("Routes"),
        search: parameters.get("q"),
        listener,
        orders: orders.map(|(value, label)| (value, label, value == order)).collect(),
        has_traffic,
        total,
        rows: routes.into_iter().map(|route| row(context, route)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

fn texts(route: &RouteSummary) -> Vec<String> {
    let matches = route.rules.iter().flat_map(|rule| &rule.matches);
    let backends = backend_shares(route).map(|share| share.backend.to_string());
    route.hostnames.iter().chain(matches).cloned().chain(backends).chain([route.object.to_string()]).collect()
}

fn row<'a>(context: &PageContext<'_>, route: &'a RouteSummary) -> RouteRow<'a> {
    let overview = context.overview;
    let matches: Vec<_> = route.rules.iter().flat_map(|rule| &rule.matches).collect();
    let backends = backend_shares(route).map(|share| {
        (HealthBadge::icon(backend_health(overview, share)), NameLink::backend(overview, &share.backend))
    });
    let counts = context.counts(&route.object);
    let figure = |value| if is_http_route(&route.object) { counter(value) } else { "–".to_owned() };
    RouteRow {
        route,
        badge: HealthBadge::labelled(overview.health(&route.object)),
        name: NameLink::route(&route.object),
        hostnames: Excerpt::new(route.hostnames.iter(), CELL_ITEMS),
        matches: Excerpt::new(matches.into_iter(), CELL_ITEMS),
        backends: Excerpt::new(backends, CELL_ITEMS),
        requests: figure(counts.requests),
        errors: figure(counts.errors),
    }
}
