//! One Gateway: its problems and listeners.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{GatewaySummary, ListenerSummary, Overview};

use super::{Layout, PageContext, message};
use crate::components::{HealthBadge, NameLink, PolicyList, ProblemList};
use crate::format::{count, plural};
use crate::limits::PAGE_ROWS;
use crate::paging::{Pager, paginate};
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "gateway.html")]
struct GatewayPage<'a> {
    layout: Layout,
    gateway: &'a GatewaySummary,
    badge: HealthBadge,
    problems: ProblemList<'a>,
    search: &'a str,
    total: String,
    port_offset: u16,
    listeners: Vec<ListenerRow<'a>>,
    pager: Pager,
    policies: PolicyList<'a>,
}

struct ListenerRow<'a> {
    listener: &'a ListenerSummary,
    badge: HealthBadge,
    name: NameLink,
    protocol: String,
    routes: String,
    certificates: Vec<NameLink>,
}

/// Renders the Gateway in the parameter `id`, with its listeners that match the search, the least healthy first.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let id = context.parameters.object("id");
    let Some(gateway) = overview.gateways.iter().find(|gateway| Some(&gateway.object) == id.as_ref()) else {
        return message::not_found(context, "This process serves no such Gateway.");
    };

    let search = context.parameters.search();
    let mut listeners: Vec<_> = gateway
        .listeners
        .iter()
        .filter(|listener| search.matches(|| search_texts(overview, listener)))
        .collect();
    listeners.sort_by_key(|listener| Reverse(listener.health));

    let total = plural(listeners.len(), "listener");
    let (listeners, pager) = paginate(listeners, PAGE_ROWS, context.parameters);
    let policies = listeners.iter().flat_map(|listener| &listener.policies).collect();
    let page = GatewayPage {
        layout: Layout { title: gateway.object.qualified_name().to_string(), ..context.layout("Overview") },
        gateway,
        badge: HealthBadge::labelled(overview.health(&gateway.object)),
        problems: problems(context, gateway),
        search: context.parameters.get("q"),
        total,
        port_offset: overview.port_offset,
        listeners: listeners.into_iter().map(|listener| row(overview, listener)).collect(),
        pager,
        policies: PolicyList { policies },
    };
    response::html(StatusCode::OK, &page)
}

/// The problems of the Gateway, of its ListenerSets and of their certificates.
fn problems<'a>(context: &PageContext<'a>, gateway: &GatewaySummary) -> ProblemList<'a> {
    let mut objects = BTreeSet::from([&gateway.object]);
    for listener in &gateway.listeners {
        objects.insert(&listener.id.owner);
        objects.extend(&listener.certificates);
    }

    let all = context.overview.problems.iter();
    let related =
        all.filter(|problem| problem.object.as_ref().is_some_and(|object| objects.contains(object)));
    ProblemList::grouped(context, related.collect())
}

/// A listener's protocol and the port that clients use, such as `HTTPS :8443`. That port includes any `--port-offset`.
/// If the offset leaves no valid port, the result is only the protocol.
pub(super) fn protocol_and_port(overview: &Overview, listener: &ListenerSummary) -> String {
    let port = overview.client_port(listener.port).map_or_default(|port| format!(" :{port}"));
    format!("{}{port}", listener.protocol)
}

/// The texts in which a search looks for a listener: its name, protocol, ports and hostname.
fn search_texts(overview: &Overview, listener: &ListenerSummary) -> Vec<String> {
    let texts = [listener.id.to_string(), protocol_and_port(overview, listener), listener.port.to_string()];
    texts.into_iter().chain(listener.hostname.clone()).collect()
}

fn row<'a>(overview: &Overview, listener: &'a ListenerSummary) -> ListenerRow<'a> {
    ListenerRow {
        listener,
        badge: HealthBadge::labelled(listener.health),
        name: NameLink::listener(&listener.id),
        protocol: protocol_and_port(overview, listener),
        routes: count(listener.attached_routes),
        certificates: listener.certificates.iter().map(|secret| NameLink::object(overview, secret)).collect(),
    }
}
