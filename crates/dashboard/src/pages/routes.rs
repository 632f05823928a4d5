//! The table of routes.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{Overview, RouteSummary};
use portcullis_model::Origin;

use super::hosts::host_id;
use super::route::{backend_health, backend_shares};
use super::{Layout, PageContext};
use crate::components::{HealthBadge, NameLink, is_http_route};
use crate::figures::{ProtectionCell, TrafficCells, protection_kinds};
use crate::format::plural;
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::recent::Subject;
use crate::response::{self, Response};

/// The values of the parameter `sort`, and their labels.
const ORDERS: [(&str, &str); 4] =
    [("", "Problems first"), ("name", "By name"), ("requests", "Most requests"), ("errors", "Most failures")];
/// How many orders at the start of `ORDERS` need no traffic counters. The others are offered only if the proxy counts
/// by route.
const ORDERS_WITHOUT_TRAFFIC: usize = 2;

#[derive(Template)]
#[template(path = "routes.html")]
struct RoutesPage<'a> {
    layout: Layout,
    search: &'a str,
    listener: &'a str,
    host: &'a str,
    /// For each sort order that can be chosen: its value, its label, and whether it is selected.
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
    protection: ProtectionCell,
    figures: Option<TrafficCells>,
}

/// Renders the routes that the parameters select, in the order of the parameter `sort`.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let parameters = context.parameters;
    let listener = parameters.get("listener");
    let host = parameters.get("host");
    let search = parameters.search();

    let mut routes: Vec<_> = context.overview.routes.iter().collect();
    if !host.is_empty() {
        let host_routes = routes_of_host(context.overview, host);
        routes.retain(|route| host_routes.contains(&route.object));
    }
    if !listener.is_empty() {
        routes.retain(|route| route.listeners.iter().any(|id| id.to_string() == listener));
    }
    routes.retain(|route| search.matches(|| search_texts(route)));

    let order = parameters.get("sort");
    match order {
        "name" => routes.sort_by_key(|route| route.object.qualified_name()),
        "requests" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).requests)),
        "errors" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).errors)),
        _ => routes.sort_by_cached_key(|route| Reverse(context.overview.health(&route.object))),
    }

    let total = plural(routes.len(), "route");
    let has_traffic = context.has_route_traffic();
    let (routes, pager) = paginate(routes, PAGE_ROWS, parameters);
    let orders = ORDERS.into_iter().take(if has_traffic { ORDERS.len() } else { ORDERS_WITHOUT_TRAFFIC });
    let page = RoutesPage {
        layout: context.layout("Routes"),
        search: parameters.get("q"),
        listener,
        host,
        orders: orders.map(|(value, label)| (value, label, value == order)).collect(),
        has_traffic,
        total,
        rows: routes.into_iter().map(|route| row(context, route)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

/// The routes of the host with this ID, including those that are not served. Empty for an unknown host.
fn routes_of_host<'o>(overview: &'o Overview, id: &str) -> BTreeSet<&'o Origin> {
    let hosts = overview.hosts();
    let Some(host) = hosts.iter().find(|host| host_id(host.name) == id) else { return BTreeSet::new() };
    host.routes().into_iter().chain(host.unserved_routes()).collect()
}

/// The texts in which a search looks for a route: its hostnames, matches, backends, name and protections.
fn search_texts(route: &RouteSummary) -> Vec<String> {
    let mut texts: Vec<String> = route.hostnames.iter().chain(&route.inherited_hostnames).cloned().collect();
    texts.extend(route.rules.iter().flat_map(|rule| &rule.matches).cloned());
    texts.extend(backend_shares(route).map(|share| share.backend.to_string()));
    texts.extend(route.protection.guards.iter().map(ToString::to_string));
    texts.push(route.object.to_string());
    texts.extend(protection_kinds(&route.protection));
    texts
}

fn row<'a>(context: &PageContext<'_>, route: &'a RouteSummary) -> RouteRow<'a> {
    let overview = context.overview;
    let matches: Vec<_> = route.rules.iter().flat_map(|rule| &rule.matches).collect();
    let backends = backend_shares(route).map(|share| {
        (HealthBadge::icon(backend_health(overview, share)), NameLink::backend(overview, &share.backend))
    });
    let hostnames: Vec<_> = route.hostnames.iter().chain(&route.inherited_hostnames).collect();
    let figures = if context.has_route_traffic() {
        context.figures(&Subject::Route(route.object.clone()), is_http_route(&route.object))
    } else {
        None
    };
    RouteRow {
        route,
        badge: HealthBadge::labelled(overview.health(&route.object)),
        name: NameLink::route(&route.object),
        hostnames: Excerpt::new(hostnames.into_iter(), CELL_ITEMS),
        matches: Excerpt::new(matches.into_iter(), CELL_ITEMS),
        backends: Excerpt::new(backends, CELL_ITEMS),
        protection: ProtectionCell::new(overview, route),
        figures,
    }
}
