//! The table of listeners' certificates, the first to expire first.

use askama::Template;
use http::StatusCode;
use jiff::Timestamp;
use portcullis_inspect::overview::CertificateSummary;

use super::{Layout, PageContext};
use crate::components::{HealthBadge, NameLink};
use crate::format::{plural, relative_time};
use crate::limits::{CELL_ITEMS, PAGE_ROWS};
use crate::paging::{Excerpt, Pager, paginate};
use crate::response::{self, Response};

#[derive(Template)]
#[template(path = "certificates.html")]
struct CertificatesPage<'a> {
    layout: Layout,
    search: &'a str,
    total: String,
    rows: Vec<CertificateRow<'a>>,
    pager: Pager,
}

struct CertificateRow<'a> {
    certificate: &'a CertificateSummary,
    badge: HealthBadge,
    names: Excerpt<&'a String>,
    expiry: String,
    listeners: Excerpt<NameLink>,
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let (overview, search) = (context.overview, context.parameters.search());
    let found: Vec<_> = overview.certificates.iter().filter(|one| search.matches(|| texts(one))).collect();
    let total = plural(found.len(), "certificate");
    let (found, pager) = paginate(found, PAGE_ROWS, context.parameters);
    let rows = found.into_iter().map(|certificate| row(certificate, overview.taken_at)).collect();
    let (layout, search) = (context.layout("Certificates"), context.parameters.get("q"));
    response::html(StatusCode::OK, &CertificatesPage { layout, search, total, rows, pager })
}

fn texts(certificate: &CertificateSummary) -> Vec<String> {
    certificate.names.iter().cloned().chain([certificate.object.to_string()]).collect()
}

fn row(certificate: &CertificateSummary, now: Timestamp) -> CertificateRow<'_> {
    let remaining = certificate.not_after.as_second() - now.as_second();
    CertificateRow {
        certificate,
        badge: HealthBadge::labelled(certificate.health),
        names: Excerpt::new(certificate.names.iter(), CELL_ITEMS),
        expiry: format!("{} {}", if remaining > 0 { "expires" } else { "expired" }, relative_time(remaining)),
        listeners: Excerpt::new(certificate.listeners.iter().map(NameLink::listener), CELL_ITEMS),
    }
}
