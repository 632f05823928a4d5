//! The first page: the hosts, what is wrong, and the traffic.

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::Health;
use portcullis_inspect::overview::hosts::HostSummary;

use super::hosts::HostTable;
use super::{Layout, PageContext};
use crate::components::{HealthBadge, ProblemList, TrafficCharts};
use crate::format::{count, plural};
use crate::limits::PAGE_HOSTS;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "overview.html")]
struct OverviewPage<'a> {
    layout: Layout,
    badge: HealthBadge,
    headline: String,
    has_live_health: bool,
    tallies: [HealthTally; 5],
    search: &'a str,
    has_search: bool,
    hosts: HostTable<'a>,
    problems: ProblemList<'a>,
    charts: TrafficCharts,
}

/// How many objects of a kind there are, and how many of them are not healthy.
struct HealthTally {
    total: String,
    href: &'static str,
    /// The number of failing objects and the number of degraded ones, each with its badge. A number that is 0 is left
    /// out.
    unhealthy: Vec<(HealthBadge, String)>,
}

impl HealthTally {
    /// Counts the objects with these `healths`. `noun` is their kind in the singular, and `href` the page that lists them.
    fn new(noun: &str, href: &'static str, healths: impl Iterator<Item = Health>) -> HealthTally {
        let healths: Vec<Health> = healths.collect();
        let mut unhealthy = Vec::new();
        for health in [Health::Failing, Health::Degraded] {
            let number = healths.iter().filter(|other| **other == health).count();
            if number > 0 {
                unhealthy.push((HealthBadge::icon(health), count(number)));
            }
        }
        HealthTally { total: plural(healths.len(), noun), href, unhealthy }
    }
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let has_unread_proxies = overview.traffic_coverage().is_some_and(|coverage| !coverage.unread.is_empty());
    let hosts = overview.hosts();
    let search = context.parameters.get("q");

    let page = OverviewPage {
        layout: context.layout("Overview"),
        badge: HealthBadge::icon(overview.problems.first().map_or(Health::Healthy, |worst| worst.health)),
        headline: match overview.problems.len() {
            // Say "known" if part of the traffic could not be judged: a proxy's counters could not be read, or there are
            // slow requests that may or may not be stuck.
            0 if has_unread_proxies || overview.undecided_requests() > 0 => "No known problems".to_owned(),
            0 => "No problems".to_owned(),
            number => plural(number, "problem"),
        },
        has_live_health: overview.has_live_health,
        tallies: [
            HealthTally::new("host", "/ui/", hosts.iter().map(HostSummary::health)),
            HealthTally::new(
                "Gateway",
                "/ui/map",
                overview.gateways.iter().map(|gateway| overview.health(&gateway.object)),
            ),
            HealthTally::new(
                "route",
                "/ui/routes",
                overview.routes.iter().map(|route| overview.health(&route.object)),
            ),
            HealthTally::new(
                "backend",
                "/ui/backends",
                overview.backends.iter().map(|backend| overview.backend_health(backend)),
            ),
            HealthTally::new(
                "certificate",
                "/ui/certificates",
                overview.certificates.iter().map(|certificate| certificate.health),
            ),
        ],
        search,
        has_search: hosts.len() > PAGE_HOSTS || !search.is_empty(),
        hosts: HostTable::new(context, hosts),
        problems: ProblemList::grouped(context, overview.problems.iter().collect()),
        charts: TrafficCharts::new(context, None),
    };
    response::html(StatusCode::OK, &page)
}
