//! One route: its problems, traffic, rules, endpoints and effective policies.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{BackendShare, Health, Overview, RouteSummary, RuleAction, RuleSummary};

use super::backends::BackendRow;
use super::{Layout, PageContext, message};
use crate::components::{HealthBadge, NameLink, PolicyList, ProblemList, TrafficCharts, is_http_route};
use crate::figures::ProtectionCell;
use crate::limits::MAP_LISTENERS;
use crate::paging::Excerpt;
use crate::parameters::link;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "route.html")]
struct RoutePage<'a> {
    layout: Layout,
    route: &'a RouteSummary,
    badge: HealthBadge,
    listeners: Excerpt<NameLink>,
    protection: ProtectionCell,
    has_traffic: bool,
    explain_link: Option<String>,
    tap_link: Option<String>,
    problems: ProblemList<'a>,
    charts: TrafficCharts,
    rules: Vec<RuleRow<'a>>,
    backends: Vec<BackendRow<'a>>,
    policies: PolicyList<'a>,
}

struct RuleRow<'a> {
    rule: &'a RuleSummary,
    /// What a rule without backends does.
    action: String,
    /// For each backend: its health, its name, and a note with its share of the requests and any reason why it cannot
    /// be used.
    backends: Vec<(HealthBadge, NameLink, String)>,
}

/// Renders the route in the parameter `id`.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let Some(route) = context.parameters.object("id").and_then(|id| overview.route(&id)) else {
        return message::not_found(context, "This process serves no such route.");
    };

    let name = route.object.qualified_name().to_string();
    let can_tap = context.has_tap && is_http_route(&route.object);
    let backends = backend_shares(route).filter_map(|share| overview.backend(&share.backend));
    let page = RoutePage {
        route,
        badge: HealthBadge::labelled(overview.health(&route.object)),
        listeners: Excerpt::new(route.listeners.iter().map(NameLink::listener), MAP_LISTENERS),
        protection: ProtectionCell::new(overview, route),
        has_traffic: context.traffic.is_some(),
        explain_link: sample_url(overview, route).map(|url| link("/ui/explain", [("url", url.as_str())])),
        tap_link: can_tap.then(|| link("/ui/tap", [("route", name.as_str())])),
        problems: problems(context, route),
        charts: TrafficCharts::new(context, Some(&route.object)),
        rules: route.rules.iter().map(|rule| rule_row(overview, rule)).collect(),
        backends: backends.map(|backend| BackendRow::new(context, backend)).collect(),
        policies: PolicyList { policies: route.policies.iter().collect() },
        layout: Layout { title: name, ..context.layout("Routes") },
    };
    response::html(StatusCode::OK, &page)
}

/// The distinct backends of a route, sorted. If several rules refer to the same backend, the last reference is returned.
pub(super) fn backend_shares(route: &RouteSummary) -> impl ExactSizeIterator<Item = &BackendShare> {
    let shares = route.rules.iter().flat_map(shares_of);
    shares.map(|share| (&share.backend, share)).collect::<BTreeMap<_, _>>().into_values()
}

/// The backends of a rule, each with its weight. Empty unless the rule forwards.
fn shares_of(rule: &RuleSummary) -> &[BackendShare] {
    match &rule.action {
        RuleAction::Forward(shares) => shares,
        RuleAction::Redirect { .. } | RuleAction::Respond { .. } | RuleAction::Fail { .. } => &[],
    }
}

/// The health of a backend as a rule refers to it. It is failing if the reference is invalid, or the backend unknown.
pub(super) fn backend_health(overview: &Overview, share: &BackendShare) -> Health {
    if share.error.is_some() {
        return Health::Failing;
    }
    overview.backend(&share.backend).map_or(Health::Failing, |backend| overview.backend_health(backend))
}

/// What a rule does instead of forwarding; empty if it forwards.
pub(super) fn action_text(action: &RuleAction) -> String {
    match action {
        RuleAction::Forward(_) => String::new(),
        RuleAction::Redirect { status } => format!("redirects with {status}"),
        RuleAction::Respond { status } => format!("responds with {status}"),
        RuleAction::Fail { status, message } => format!("fails with {status}: {message}"),
    }
}

/// The problems of the route and of its backends.
fn problems<'a>(context: &PageContext<'a>, route: &RouteSummary) -> ProblemList<'a> {
    let overview = context.overview;
    let objects: BTreeSet<_> =
        backend_shares(route).map(|share| &share.backend.object).chain([&route.object]).collect();
    let related = overview
        .problems
        .iter()
        .filter(|problem| problem.object.as_ref().is_some_and(|object| objects.contains(object)));
    ProblemList::whole(context, related)
}

fn rule_row<'a>(overview: &Overview, rule: &'a RuleSummary) -> RuleRow<'a> {
    let shares = shares_of(rule);
    let total: f64 = shares.iter().map(|share| f64::from(share.weight)).sum();

    let mut backends = Vec::new();
    for share in shares {
        let mut notes = Vec::new();
        if shares.len() > 1 {
            // A percentage with one decimal. `max` avoids a division by zero if all weights are 0.
            let percent = (1e3 * f64::from(share.weight) / total.max(1.0)).round() / 10.0;
            notes.push(format!("{percent}%"));
        }
        if let Some(error) = &share.error {
            notes.push(error.clone());
        }

        let badge = HealthBadge::icon(backend_health(overview, share));
        backends.push((badge, NameLink::backend(overview, &share.backend), notes.join(" · ")));
    }
    RuleRow { rule, action: action_text(&rule.action), backends }
}

/// An example URL for the route, made from its first listener and hostname, to prefill the explain form. A `*` becomes
/// `www`.
fn sample_url(overview: &Overview, route: &RouteSummary) -> Option<String> {
    let id = route.listeners.first()?;
    let gateway = overview.gateways.iter().find(|gateway| gateway.object == id.gateway)?;
    let listener = gateway.listeners.iter().find(|listener| listener.id == *id)?;

    let host = route.hostnames.first().or(listener.hostname.as_ref()).map_or("localhost", String::as_str);
    let (scheme, path) = match listener.protocol.as_str() {
        "HTTP" => ("http", "/"),
        "TLS" => ("tls", ""),
        "TCP" => ("tcp", ""),
        "UDP" => ("udp", ""),
        _ => ("https", "/"),
    };
    let port = overview.client_port(listener.port)?;
    Some(format!("{scheme}://{}:{port}{path}", host.replace('*', "www")))
}
