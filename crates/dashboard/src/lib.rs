//! The read-only dashboard under `/ui/` on the admin address.
//!
//! It renders an [`Overview`] as HTML, and decides nothing about health or routing.
//! It has no sockets: the caller checks who may see it. Templates escape every value, and the Content-Security-Policy
//! allows only the embedded style sheet and script. Every list is paged or cut, so a page's size does not grow with the
//! configuration.
//!
//! Read in this order: [`Dashboard`] (the paths), `pages` (one module per page, each with its file in `templates/`),
//! `components` and `figures` (what pages share), `parameters` and `paging` (search and pages), `traffic` and `recent` (the figures), `response`
//! (headers) and `limits`.
#![forbid(unsafe_code)]

mod components;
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
use portcullis_inspect::overview::{Observer, Overview};
use portcullis_inspect::{AcmeReport, PortsReport, RunningView};

use pages::PageContext;
use parameters::Parameters;
use recent::{RecentTraffic, Subject};
use response::Response;
use traffic::{RouteTraffic, TrafficHistory};

const STYLE_SHEET: &str = include_str!("../assets/dashboard.css");
const SCRIPT: &str = include_str!("../assets/dashboard.js");
const ICON: &str = include_str!("../assets/icon.svg");

/// The dashboard of one process. Between requests it only reads the traffic counters, every ten seconds.
pub struct Dashboard {
    observer: Observer,
    history: Mutex<TrafficHistory>,
    recent: Arc<Mutex<RecentTraffic>>,
}

impl Dashboard {
    /// A dashboard that shows what `observer` sees.
    #[must_use]
    pub fn new(observer: Observer) -> Dashboard {
        let recent = observer.traffic_reader().map(RecentTraffic::follow).unwrap_or_default();
        Dashboard { observer, history: Mutex::default(), recent }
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
            "/ui/traffic.json" => self.chart_data(&parameters),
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

    fn with_overview(&self, respond: impl FnOnce(&Overview) -> Response) -> Response {
        self.observer.overview().map_or_else(pages::message::loading, |overview| respond(&overview))
    }

    fn page(&self, path: &str, parameters: &Parameters) -> Response {
        let Some(overview) = self.observer.overview() else { return pages::message::loading() };
        let entries = self.observer.traffic();
        entries.iter().for_each(|entries| self.recent().record(entries, Instant::now()));
        let (traffic, latest) = (entries.map(|entries| RouteTraffic::new(&entries)), self.recent().latest());
        let has_tap = self.observer.has_tap();
        pages::render(path, &PageContext { overview: &overview, traffic, latest, has_tap, parameters })
    }

    fn recent(&self) -> MutexGuard<'_, RecentTraffic> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Samples the traffic of the route `id`, or of all routes, and returns its recent samples.
    fn chart_data(&self, parameters: &Parameters) -> Response {
        let Some(entries) = self.observer.traffic() else {
            return response::text(
                StatusCode::NOT_FOUND,
                response::TEXT,
                "this process has no traffic figures\n",
            );
        };
        let route = parameters.object("id");
        let totals = traffic::sum(&entries, route.as_ref());
        let mut history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        let (subject, now) = (route.clone().map_or(Subject::All, Subject::Route), Instant::now());
        response::json(&history.sample(route, totals, now, || self.recent().samples(&subject, now)))
    }
}
