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

/// Renders the certificates that match the search.
pub(super) fn render(context: &PageContext<'_>) -> Response {
    let overview = context.overview;
    let search = context.parameters.search();
    let matching: Vec<_> = overview
        .certificates
        .iter()
        .filter(|certificate| search.matches(|| search_texts(certificate)))
        .collect();

    let total = plural(matching.len(), "certificate");
    let (shown, pager) = paginate(matching, PAGE_ROWS, context.parameters);
    let page = CertificatesPage {
        layout: context.layout("Certificates"),
        search: context.parameters.get("q"),
        total,
        rows: shown.into_iter().map(|certificate| row(certificate, overview.taken_at)).collect(),
        pager,
    };
    response::html(StatusCode::OK, &page)
}

/// The texts in which a search looks for a certificate: its DNS names, and the name of its object.
fn search_texts(certificate: &CertificateSummary) -> Vec<String> {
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
