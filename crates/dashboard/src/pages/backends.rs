//! The table of backends and their endpoints.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::BackendSummary;

use super::{Layout, PageContext};
use crate::components::{EndpointList, HealthBadge, NameLink, is_http_route, readiness};
use crate::figures::TrafficCells;
use crate::format::plural;
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::link;
use crate::recent::Subject;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "backends.html")]
struct BackendsPage<'a> {
    layout: Layout,
    search: &'a str,
    total: String,
    has_live_health: bool,
    has_traffic: bool,
    backends: Vec<BackendRow<'a>>,
    pager: Pager,
}

/// A row of `components/backends.html`.
pub(super) struct BackendRow<'a> {
    pub(super) badge: HealthBadge,
    pub(super) name: String,
    pub(super) kind: &'a str,
    pub(super) readiness: String,
    pub(super) endpoints: EndpointList<'a>,
    pub(super) routes: Excerpt<NameLink>,
    pub(super) routes_link: String,
    pub(super) figures: Option<TrafficCells>,
}

impl<'a> BackendRow<'a> {
    pub(super) fn new(context: &PageContext<'_>, backend: &'a BackendSummary) -> Self {
        let overview = context.overview;
        BackendRow {
            badge: HealthBadge::for_backend(overview, backend),
            name: NameLink::backend(overview, &backend.id).text,
            kind: &backend.id.object.kind,
            readiness: readiness(backend),
            endpoints: EndpointList::new(backend),
            routes: Excerpt::new(backend.routes.iter().map(NameLink::route), CELL_ITEMS),
            figures: context
                .figures(&Subject::Backend(backend.id.clone()), backend.routes.iter().any(is_http_route)),
            routes_link: link("/ui/routes", [("q", backend.id.to_string().as_str())]),
        }
    }
}

/// Renders the backends that match the search, the least healthy first.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let search = context.parameters.search();
    let mut backends: Vec<_> =
        overview.backends.iter().filter(|backend| search.matches(|| search_texts(backend))).collect();
    backends.sort_by_cached_key(|backend| Reverse(overview.backend_health(backend)));
    let total = plural(backends.len(), "backend");
    let (backends, pager) = paginate(backends, PAGE_ROWS, context.parameters);
    let page = BackendsPage {
        layout: context.layout("Backends"),
        search: context.parameters.get("q"),
        total,
        has_traffic: context.traffic.is_some(),
        has_live_health: overview.has_live_health,
        backends: backends.into_iter().map(|backend| BackendRow::new(context, backend)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

/// The texts in which a search looks for a backend: the addresses of its endpoints, and its name.
fn search_texts(backend: &BackendSummary) -> Vec<String> {
    let mut texts: Vec<String> = backend.endpoints.iter().map(|endpoint| endpoint.address.clone()).collect();
    texts.push(backend.id.to_string());
    texts
}
