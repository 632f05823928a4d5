//! The map: a tree from Gateways through listeners and routes to backends.
//!
//! Each level shows its least healthy nodes and counts the rest, so its size is the same for 50 routes as for 5,000.

use std::cmp::Reverse;
use std::collections::HashMap;

use askama::Template;
use askama::filters::HtmlSafe;
use http::StatusCode;
use portcullis_inspect::overview::{
    BackendShare, GatewaySummary, Health, ListenerSummary, Overview, RouteSummary, RuleAction,
};
use portcullis_model::ListenerId;

use super::gateway::protocol_and_port;
use super::route::{action_text, backend_health, backend_shares};
use super::{Layout, PageContext};
use crate::components::{HealthBadge, NameLink, readiness};
use crate::figures::{longest_wait, protection_kinds};
use crate::format::{count, counter, plural};
use crate::limits::{CELL_ITEMS, MAP_GATEWAYS, MAP_LISTENERS, MAP_ROUTES};
use crate::paging::{Pager, paginate};
use crate::response::{self, Response};
use crate::traffic::RequestCounts;

#[derive(Template)]
#[template(path = "map.html")]
struct MapPage {
    layout: Layout,
    total: String,
    map: GatewayMap,
}

#[derive(Template)]
#[template(path = "components/map.html")]
struct GatewayMap {
    gateways: Vec<MapNode>,
    pager: Pager,
}

#[derive(Template)]
#[template(path = "components/node.html")]
struct MapNode {
    /// `None` for a node that is no object, such as a redirect or the count of hidden nodes.
    badge: Option<HealthBadge>,
    name: NameLink,
    detail: String,
    children: Vec<MapNode>,
}

impl HtmlSafe for GatewayMap {}
impl HtmlSafe for MapNode {}

type RoutesByListener<'a> = HashMap<&'a ListenerId, Vec<&'a RouteSummary>>;

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let page = MapPage {
        layout: context.layout("Map"),
        total: plural(context.overview.gateways.len(), "Gateway"),
        map: GatewayMap::new(context),
    };
    response::html(StatusCode::OK, &page)
}

impl GatewayMap {
    /// The current page of Gateways, sorted by the worst health anywhere in their trees.
    fn new(context: &PageContext<'_>) -> GatewayMap {
        let overview = context.overview;
        let mut routes = RoutesByListener::new();
        for route in overview.routes.iter() {
            for listener in &route.listeners {
                routes.entry(listener).or_default().push(route);
            }
        }

        let mut gateways: Vec<_> = overview.gateways.iter().collect();
        gateways.sort_by_cached_key(|gateway| {
            let branch_healths =
                gateway.listeners.iter().map(|listener| branch_health(overview, listener, &routes));
            Reverse(branch_healths.fold(overview.health(&gateway.object), Health::max))
        });

        let (gateways, pager) = paginate(gateways, MAP_GATEWAYS, context.parameters);
        GatewayMap {
            gateways: gateways.into_iter().map(|gateway| gateway_node(context, gateway, &routes)).collect(),
            pager,
        }
    }
}

impl MapNode {
    fn new(health: Health, name: NameLink, detail: String, children: Vec<MapNode>) -> MapNode {
        MapNode { badge: Some(HealthBadge::icon(health)), name, detail, children }
    }

    /// A node that is only a remark, such as `no routes`. It has no health and no children.
    fn note(text: String, href: Option<String>, detail: String) -> MapNode {
        MapNode { badge: None, name: NameLink { text, href }, detail, children: Vec::new() }
    }
}

/// The nodes for the first `limit` of `items`, which must be sorted worst first.
///
/// If there are more, a last node counts them, and links to the page of `parent`.
fn first_nodes<T>(
    items: &[(Health, T)],
    limit: usize,
    parent: &NameLink,
    node: impl Fn(&T) -> MapNode,
) -> Vec<MapNode> {
    let (shown, hidden) = items.split_at(limit.min(items.len()));
    let mut nodes: Vec<MapNode> = shown.iter().map(|(_, item)| node(item)).collect();
    if !hidden.is_empty() {
        let detail = match hidden.iter().filter(|(health, _)| *health != Health::Healthy).count() {
            0 => "all healthy".to_owned(),
            unhealthy => format!("{} with problems", count(unhealthy)),
        };
        nodes.push(MapNode::note(format!("{} more", count(hidden.len())), parent.href.clone(), detail));
    }
    nodes
}

fn routes_of<'a>(listener: &ListenerSummary, routes: &'a RoutesByListener<'a>) -> &'a [&'a RouteSummary] {
    routes.get(&listener.id).map_or(&[], Vec::as_slice)
}

/// The worst health among a listener and its routes. Listeners are sorted by this, so that a healthy listener with a
/// failing route is not among those left off the map.
fn branch_health(overview: &Overview, listener: &ListenerSummary, routes: &RoutesByListener<'_>) -> Health {
    let routes = routes_of(listener, routes).iter();
    routes.map(|route| overview.health(&route.object)).fold(listener.health, Health::max)
}

/// The node of a Gateway, with its least healthy listeners.
fn gateway_node(
    context: &PageContext<'_>,
    gateway: &GatewaySummary,
    routes: &RoutesByListener<'_>,
) -> MapNode {
    let mut listeners: Vec<_> = gateway
        .listeners
        .iter()
        .map(|listener| (branch_health(context.overview, listener, routes), listener))
        .collect();
    listeners.sort_by_key(|(health, listener)| Reverse((*health, listener.health)));

    let name = NameLink::gateway(&gateway.object);
    let children = first_nodes(&listeners, MAP_LISTENERS, &name, |listener| {
        listener_node(context, listener, routes_of(listener, routes))
    });
    MapNode::new(context.overview.health(&gateway.object), name, gateway.addresses.join(", "), children)
}

/// The node of a listener, with those of its `routes` that need the most attention.
fn listener_node(context: &PageContext<'_>, listener: &ListenerSummary, routes: &[&RouteSummary]) -> MapNode {
    let mut routes: Vec<_> =
        routes.iter().map(|route| (context.overview.health(&route.object), *route)).collect();
    routes.sort_by_cached_key(|(_, route)| Reverse(context.urgency(&route.object)));

    // A Gateway's own listener is drawn below that Gateway, so its bare name is enough. A ListenerSet's listener keeps
    // the ListenerSet's name.
    let mut name = NameLink::listener(&listener.id);
    if listener.id.owner == listener.id.gateway {
        name.text = listener.id.name.to_string();
    }

    let mut children = first_nodes(&routes, MAP_ROUTES, &name, |route| route_node(context, route));
    if children.is_empty() {
        children.push(MapNode::note("no routes".to_owned(), None, String::new()));
    }

    let hostname = listener.hostname.as_deref().unwrap_or("any host");
    MapNode::new(
        listener.health,
        name,
        format!("{} · {hostname}", protocol_and_port(context.overview, listener)),
        children,
    )
}

/// The node of a route, with its least healthy backends. A route without backends shows what its first rule does instead.
fn route_node(context: &PageContext<'_>, route: &RouteSummary) -> MapNode {
    let overview = context.overview;
    let mut backends: Vec<_> =
        backend_shares(route).map(|share| (backend_health(overview, share), share)).collect();
    backends.sort_by_key(|(health, _)| Reverse(*health));

    let name = NameLink::route(&route.object);
    let mut children = first_nodes(&backends, CELL_ITEMS, &name, |share| backend_node(overview, share));
    if children.is_empty()
        && let Some(rule) = route.rules.first()
        && !matches!(rule.action, RuleAction::Forward(_))
    {
        children.push(MapNode::note(action_text(&rule.action), None, String::new()));
    }
    MapNode::new(overview.health(&route.object), name, route_detail(context, route), children)
}

/// The line below a route's name: its first hostname or else its kind, its protections, and any waiting or failed requests.
fn route_detail(context: &PageContext<'_>, route: &RouteSummary) -> String {
    let mut parts = vec![route.hostnames.first().cloned().unwrap_or_else(|| route.object.kind.to_string())];

    let kinds = protection_kinds(&route.protection);
    if !kinds.is_empty() {
        parts.push(kinds.join(", "));
        let origins =
            route.protection.guards.iter().filter(|origin| **origin != route.object).take(CELL_ITEMS);
        let names: Vec<&str> = origins.map(|origin| &*origin.name).collect();
        if !names.is_empty() {
            parts.push(format!("protected by {}", names.join(", ")));
        }
    }

    let RequestCounts { errors, open, .. } = context.counts(&route.object);
    if longest_wait(open).is_some() {
        parts.push(format!("{} waiting", counter(open.waiting)));
    }
    // `errors` counts since the process started. For a route that is healthy now, those old failures would only confuse.
    if errors > 0 && context.overview.health(&route.object) != Health::Healthy {
        parts.push(format!("{} failed", counter(errors)));
    }
    parts.join(" · ")
}

/// The node of a backend, which says why the backend cannot be used, or else how many endpoints are ready.
fn backend_node(overview: &Overview, share: &BackendShare) -> MapNode {
    let detail = share.error.clone().or_else(|| overview.backend(&share.backend).map(readiness));
    let name = NameLink::backend(overview, &share.backend);
    MapNode::new(backend_health(overview, share), name, detail.unwrap_or_default(), Vec::new())
}
