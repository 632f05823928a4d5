//! The table of backends and their endpoints.

use std::cmp::Reverse;

use askama::Template;
use http::StatusCode;
use portcullis_inspect::overview::{BackendSummary, Overview};

use super::{Layout, PageContext};
use crate::components::{EndpointList, HealthBadge, NameLink, readiness};
use crate::format::plural;
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::parameters::link;
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "backends.html")]
struct BackendsPage<'a> {
    layout: Layout,
    search: &'a str,
    total: String,
    has_live_health: bool,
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
}

impl<'a> BackendRow<'a> {
    pub(super) fn new(overview: &Overview, backend: &'a BackendSummary) -> Self {
        BackendRow {
            badge: HealthBadge::labelled(backend.health),
            name: NameLink::backend(overview, &backend.id).text,
            kind: &backend.id.object.kind,
            readiness: readiness(backend),
            endpoints: EndpointList::new(backend),
            routes: Excerpt::new(backend.routes.iter().map(NameLink::route), CELL_ITEMS),
            routes_link: link("/ui/routes", [("q", backend.id.to_string().as_str())]),
        }
    }
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let (overview, search) = (context.overview, context.parameters.search());
    let mut backends: Vec<_> = overview.backends.iter().filter(|one| search.matches(|| texts(one))).collect();
    backends.sort_by_key(|backend| Reverse(backend.health));
    let total = plural(backends.len(), "backend");
    let (backends, pager) = paginate(backends, PAGE_ROWS, context.parameters);
    let page = BackendsPage {
        layout: context.layout("Backends"),
        search: context.parameters.get("q"),
        total,
        has_live_health: overview.has_live_health,
        backends: backends.into_iter().map(|backend| BackendRow::new(overview, backend)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

fn texts(backend: &BackendSummary) -> Vec<String> {
    backend
        .endpoints
        .iter()
        .map(|endpoint| endpoint.address.clone())
        .chain([backend.id.to_string()])
        .collect()
}
