//! The read-only dashboard under `/ui/` on the admin address.
//!
//! It renders an [`Overview`], a snapshot of the configuration and its health, as HTML. It decides nothing about health
//! or routing itself. It has no sockets either: the caller serves the requests, and checks who may see the dashboard.
//!
//! Names in the configuration come from tenants, so templates escape every value, and the Content-Security-Policy
//! allows only the embedded style sheet and script. Every list is paged or cut off, so a page's size does not grow with
//! the configuration.
//!
//! Read in this order: [`Dashboard`] (the paths), `pages` (one module per page, each with its file in `templates/`),
//! `components` and `figures` (what pages share), `parameters` and `paging` (search and pages), `traffic`, `recent` and
//! `coverage` (the figures), `response` (headers) and `limits`.
#![forbid(unsafe_code)]

mod components;
mod coverage;
mod figures;
mod format;
mod limits;
mod pages;
mod paging;
mod parameters;
mod recent;
mod response;
mod traffic;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use http::StatusCode;
use jiff::Timestamp;
use portcullis_inspect::overview::{Observer, Overview, READING_INTERVAL};
use portcullis_inspect::{AcmeReport, PortsReport, RunningView};
use portcullis_telemetry::TrafficReport;

use limits::CHART_WINDOW;
use pages::PageContext;
use pages::changes::Comparisons;
use parameters::Parameters;
use recent::{RecentTraffic, Subject};
use response::Response;
use traffic::{Chart, CurrentTraffic, TrafficHistory};

const STYLE_SHEET: &str = include_str!("../assets/dashboard.css");
const SCRIPT: &str = include_str!("../assets/dashboard.js");
const ICON: &str = include_str!("../assets/icon.svg");

/// The dashboard of one process. While no page is open, its only work is to read the traffic counters every five seconds.
pub struct Dashboard {
    source: Arc<Source>,
    history: Mutex<TrafficHistory>,
    comparisons: Comparisons,
}

/// What the pages share with the thread that reads the traffic.
struct Source {
    observer: Observer,
    recent: Mutex<RecentTraffic>,
}

impl Source {
    /// Reads the traffic counters, and records the reading, since rates are computed from the difference between
    /// readings. `None` if this process has no traffic counters.
    fn read_traffic(&self) -> Option<TrafficReport> {
        let report = self.observer.read_traffic()?;
        self.recent().record(&report, Instant::now());
        Some(report)
    }

    fn recent(&self) -> MutexGuard<'_, RecentTraffic> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the traffic periodically on a thread of its own, which ends when the dashboard is dropped.
    fn follow_traffic(self: &Arc<Self>) {
        let source = Arc::downgrade(self);
        let follow = move || {
            while let Some(source) = source.upgrade() {
                if source.read_traffic().is_none() {
                    return;
                }
                // The thread must not keep the dashboard's state alive while it sleeps.
                drop(source);
                std::thread::sleep(READING_INTERVAL);
            }
        };

        // If the thread cannot be started, readings are taken only while a page is open.
        let _ = std::thread::Builder::new().name("dashboard".to_owned()).spawn(follow);
    }
}

impl Dashboard {
    /// A dashboard that shows what `observer` sees.
    #[must_use]
    pub fn new(observer: Observer) -> Dashboard {
        let source = Arc::new(Source { observer, recent: Mutex::default() });
        source.follow_traffic();
        Dashboard { source, history: Mutex::default(), comparisons: Comparisons::default() }
    }

    /// The response to a GET request for `/ui` or a path below it. `query` is without its `?`.
    ///
    /// Blocks while it reads the configuration, so do not call it on an async runtime's thread.
    #[must_use]
    pub fn respond(&self, path: &str, query: &str) -> http::Response<Vec<u8>> {
        let parameters = Parameters::parse(query);
        match path {
            "/ui" => response::redirect("/ui/"),
            "/ui/dashboard.css" => response::text(StatusCode::OK, response::CSS, STYLE_SHEET),
            "/ui/dashboard.js" => response::text(StatusCode::OK, response::JAVASCRIPT, SCRIPT),
            "/ui/icon.svg" => response::text(StatusCode::OK, response::SVG, ICON),
            "/ui/traffic.json" => self.with_chart(&parameters, |chart| response::json(&chart.samples)),
            "/ui/chart.json" => self.with_chart(&parameters, response::json),
            "/ui/changes.json" => response::json(&self.change_ages()),
            AcmeReport::PATH => self.with_overview(|overview| response::json(&overview.acme_report())),
            PortsReport::PATH => self.with_overview(|overview| response::json(&overview.ports_report())),
            Overview::ENDPOINTS_PATH => {
                self.with_overview(|overview| response::json(&overview.endpoints_report()))
            }
            RunningView::STATUS_PATH => {
                self.with_overview(|overview| response::json(&overview.status_view(parameters.get("format"))))
            }
            RunningView::EXPLAIN_PATH => {
                self.with_overview(|overview| match pages::explain::query(overview, &parameters) {
                    Ok(query) => response::json(&overview.explain_view(&query, parameters.get("format"))),
                    Err(error) => {
                        response::text(StatusCode::BAD_REQUEST, response::TEXT, format!("{error}\n"))
                    }
                })
            }
            _ => self.page(path, &parameters),
        }
    }

    /// Responds with the current overview, or with the loading page if there is none yet.
    fn with_overview(&self, respond: impl FnOnce(&Overview) -> Response) -> Response {
        self.source.observer.overview().map_or_else(pages::message::loading, |overview| respond(&overview))
    }

    /// Renders the HTML page at `path`, with a fresh reading of the traffic.
    fn page(&self, path: &str, parameters: &Parameters) -> Response {
        let observer = &self.source.observer;
        let report = self.source.read_traffic();
        let Some(overview) = observer.overview() else { return pages::message::loading() };

        let latest = self.source.recent().latest();
        let period = self.source.recent().period();
        let context = PageContext {
            overview: &overview,
            traffic: report.as_ref().map(CurrentTraffic::new),
            latest,
            period,
            has_tap: observer.has_tap(),
            changes: &observer.changes(),
            comparisons: &self.comparisons,
            parameters,
        };
        pages::render(path, &context)
    }

    /// Samples the traffic of the route in the parameter `id`, or of all routes, and responds with its chart.
    fn with_chart(&self, parameters: &Parameters, respond: impl FnOnce(&Chart) -> Response) -> Response {
        let Some(report) = self.source.read_traffic() else {
            return response::text(
                StatusCode::NOT_FOUND,
                response::TEXT,
                "this process has no traffic figures\n",
            );
        };

        let route = parameters.object("id");
        let subject = route.clone().map_or(Subject::All, Subject::Route);
        let now = Instant::now();

        // A chart is sampled every second, but only while it is open. When it is opened, its past is filled in from the
        // background readings.
        let earlier_steps = |report: &TrafficReport| self.source.recent().steps(&subject, report, now);
        let mut history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        respond(&history.sample(route, report, now, earlier_steps))
    }

    /// How long ago each recent change to the configuration was, in seconds, so that the charts can mark the changes.
    fn change_ages(&self) -> Vec<f64> {
        let now = Timestamp::now();
        let changes = self.source.observer.changes();
        let ages = changes.iter().map(|change| now.duration_since(change.time).as_secs_f64());
        ages.filter(|age| *age <= CHART_WINDOW.as_secs_f64()).collect()
    }
}
