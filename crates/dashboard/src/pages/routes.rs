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

/// The values of `sort`, and their labels. All but the first two need traffic figures.
const ORDERS: [(&str, &str); 4] =
    [("", "Problems first"), ("name", "By name"), ("requests", "Most requests"), ("errors", "Most failures")];

#[derive(Template)]
#[template(path = "routes.html")]
struct RoutesPage<'a> {
    layout: Layout,
    search: &'a str,
    listener: &'a str,
    host: &'a str,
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
    protection: ProtectionCell,
    figures: Option<TrafficCells>,
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let parameters = context.parameters;
    let (search, listener, order) = (parameters.search(), parameters.get("listener"), parameters.get("sort"));
    let is_attached = |route: &RouteSummary| {
        listener.is_empty() || route.listeners.iter().any(|id| id.to_string() == listener)
    };
    let host = parameters.get("host");
    let of_host = (!host.is_empty()).then(|| routes_of_host(context.overview, host));
    let mut routes: Vec<_> = context
        .overview
        .routes
        .iter()
        .filter(|route| of_host.as_ref().is_none_or(|routes| routes.contains(&route.object)))
        .filter(|route| is_attached(route) && search.matches(|| texts(route)))
        .collect();
    match order {
        "name" => routes.sort_by_key(|route| route.object.qualified_name()),
        "requests" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).requests)),
        "errors" => routes.sort_by_cached_key(|route| Reverse(context.counts(&route.object).errors)),
        _ => routes.sort_by_cached_key(|route| Reverse(context.overview.health(&route.object))),
    }
    let total = plural(routes.len(), "route");
    let has_traffic = context.has_route_traffic();
    let (routes, pager) = paginate(routes, PAGE_ROWS, parameters);
    let orders = ORDERS.into_iter().take(if has_traffic { ORDERS.len() } else { 2 });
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

fn routes_of_host<'o>(overview: &'o Overview, id: &str) -> BTreeSet<&'o Origin> {
    let hosts = overview.hosts();
    let Some(host) = hosts.iter().find(|host| host_id(host.name) == id) else { return BTreeSet::new() };
    host.routes().into_iter().chain(host.unserved_routes()).collect()
}

fn texts(route: &RouteSummary) -> Vec<String> {
    let matches = route.rules.iter().flat_map(|rule| &rule.matches);
    let backends = backend_shares(route).map(|share| share.backend.to_string());
    let objects = route.protection.guards.iter().chain([&route.object]).map(ToString::to_string);
    let own = route.hostnames.iter().chain(&route.inherited_hostnames).chain(matches).cloned();
    own.chain(backends).chain(objects).chain(protection_kinds(&route.protection)).collect()
}

fn row<'a>(context: &PageContext<'_>, route: &'a RouteSummary) -> RouteRow<'a> {
    let overview = context.overview;
    let matches: Vec<_> = route.rules.iter().flat_map(|rule| &rule.matches).collect();
    let backends = backend_shares(route).map(|share| {
        (HealthBadge::icon(backend_health(overview, share)), NameLink::backend(overview, &share.backend))
    });
    let hostnames: Vec<_> = route.hostnames.iter().chain(&route.inherited_hostnames).collect();
    RouteRow {
        route,
        badge: HealthBadge::labelled(overview.health(&route.object)),
        name: NameLink::route(&route.object),
        hostnames: Excerpt::new(hostnames.into_iter(), CELL_ITEMS),
        matches: Excerpt::new(matches.into_iter(), CELL_ITEMS),
        backends: Excerpt::new(backends, CELL_ITEMS),
        protection: ProtectionCell::new(overview, route),
        figures: context
            .figures(&Subject::Route(route.object.clone()), is_http_route(&route.object))
            .filter(|_| context.has_route_traffic()),
    }
}
