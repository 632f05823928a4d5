//! Chooses the dashboard page for a path, and provides what all pages share: their input data, and the navigation and
//! footer around them.

mod backends;
mod certificates;
pub(crate) mod changes;
pub(crate) mod explain;
mod gateway;
mod hosts;
mod map;
pub(crate) mod message;
mod overview;
mod policies;
mod problems;
mod route;
mod routes;
mod tap;

use std::sync::Arc;

use portcullis_inspect::overview::{ConfigurationChange, Health, Mode, Overview};
use portcullis_model::Origin;
use portcullis_telemetry::{MissingFigure, OpenRequests};

use self::changes::Comparisons;
use crate::components::HealthBadge;
use crate::figures::TrafficCells;
use crate::format::count;
use crate::parameters::Parameters;
use crate::recent::{Interval, Period, Subject};
use crate::response::Response;
use crate::traffic::{CurrentTraffic, RequestCounts};

/// The navigation: each section's name and path.
const SECTIONS: [(&str, &str); 10] = [
    ("Overview", "/ui/"),
    ("Problems", "/ui/problems"),
    ("Changes", "/ui/changes"),
    ("Map", "/ui/map"),
    ("Routes", "/ui/routes"),
    ("Backends", "/ui/backends"),
    ("Policies", "/ui/policies"),
    ("Certificates", "/ui/certificates"),
    ("Explain", "/ui/explain"),
    ("Tap", "/ui/tap"),
];

/// What a page is made from.
pub(crate) struct PageContext<'a> {
    pub(crate) overview: &'a Overview,
    /// `None` if this process has no traffic figures.
    pub(crate) traffic: Option<CurrentTraffic>,
    /// The traffic between the last two readings of the counters, from which table rows take their rates.
    pub(crate) latest: Arc<Interval>,
    /// The traffic in each interval between readings, as far back as a chart goes.
    pub(crate) period: Period,
    /// Whether the tap, the live view of single requests, is available.
    pub(crate) has_tap: bool,
    /// The recent changes to the configuration, the newest first.
    pub(crate) changes: &'a [Arc<ConfigurationChange>],
    pub(crate) comparisons: &'a Comparisons,
    pub(crate) parameters: &'a Parameters,
}

/// Renders the page at `path`.
pub(crate) fn render(path: &str, context: &PageContext<'_>) -> Response {
    match path {
        "/ui/" => overview::render(context),
        "/ui/problems" => problems::render(context),
        "/ui/changes" => changes::render(context),
        "/ui/map" => map::render(context),
        "/ui/gateway" => gateway::render(context),
        "/ui/routes" => routes::render(context),
        "/ui/route" => route::render(context),
        "/ui/backends" => backends::render(context),
        "/ui/policies" => policies::render(context),
        "/ui/certificates" => certificates::render(context),
        "/ui/explain" => explain::render(context),
        "/ui/tap" => tap::render(context),
        _ => message::not_found(context, "There is no such page."),
    }
}

impl PageContext<'_> {
    /// A route's requests since the process started. All counts are zero without traffic figures.
    fn counts(&self, route: &Origin) -> RequestCounts {
        let subject = Subject::Route(route.clone());
        self.traffic.as_ref().map_or_default(|traffic| traffic.counts(&subject))
    }

    /// Whether the proxy counts requests by route. Envoy counts them only by backend.
    pub(crate) fn has_route_traffic(&self) -> bool {
        let coverage = self.overview.traffic_coverage();
        coverage.is_some_and(|coverage| !coverage.missing.contains(&MissingFigure::Routes))
    }

    /// The traffic cells of a row. `None` if this process has no traffic figures.
    ///
    /// Only HTTP requests are counted, so the cells are empty unless `is_http`.
    fn figures(&self, subject: &Subject, is_http: bool) -> Option<TrafficCells> {
        let traffic = self.traffic.as_ref()?;
        if !is_http {
            return Some(TrafficCells::new(None, OpenRequests::default()));
        }
        // The time matters only on a chart.
        let chart_time = 0.0;
        Some(TrafficCells::new(self.latest.sample(subject, chart_time), traffic.counts(subject).open))
    }

    /// A key that sorts routes by how much attention they need: by health, then errors, then requests.
    fn urgency(&self, route: &Origin) -> (Health, u64, u64) {
        let counts = self.counts(route);
        (self.overview.health(route), counts.errors, counts.requests)
    }

    /// The frame of a page, with `section` as its title and as the current item of the navigation.
    fn layout(&self, section: &'static str) -> Layout {
        let overview = self.overview;

        // The problems are sorted with the worst first.
        let worst_class = overview.problems.first().map(|problem| HealthBadge::icon(problem.health).name);
        let mode = match overview.mode {
            Mode::Files => "from files",
            Mode::Embedded => "embedded mode",
            Mode::Fleets => "controller of fleets",
        };
        let time = overview.taken_at.strftime("%F %T UTC");
        Layout {
            title: section.to_owned(),
            navigation: navigation(section, worst_class.map(|class| (class, count(overview.problems.len())))),
            footer: format!("{} engine · {mode} · as of {time}", overview.engine),
        }
    }
}

/// The values of `layout.html`.
struct Layout {
    title: String,
    navigation: Vec<NavigationItem>,
    footer: String,
}

struct NavigationItem {
    name: &'static str,
    path: &'static str,
    is_current: bool,
    /// The CSS class of the worst problem, and the number of problems.
    problems: Option<(&'static str, String)>,
}

/// The items of the navigation. The one for problems gets `problems` as its badge.
fn navigation(current: &str, mut problems: Option<(&'static str, String)>) -> Vec<NavigationItem> {
    let mut items = Vec::new();
    for (name, path) in SECTIONS {
        let problems = if name == "Problems" { problems.take() } else { None };
        items.push(NavigationItem { name, path, is_current: name == current, problems });
    }
    items
}
