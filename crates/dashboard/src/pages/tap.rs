//! The page of the *tap*, a live view of the requests that pass through the proxy.
//!
//! The server renders only the form and an empty table. The page's script reads `/tap` and `/tap/waiting`, and fills in
//! the rows.

use askama::Template;
use http::StatusCode;

use super::{Layout, PageContext};
use crate::response::{self, Response};

/// The filters of `/tap`: the parameter, its label, and an example.
const FILTERS: [(&str, &str, &str); 6] = [
    ("host", "Host", "shop.example.com"),
    ("route", "Route", "namespace/name"),
    ("backend", "Backend", "namespace/name"),
    ("path", "Path prefix", "/api"),
    ("status", "Status", "404 or 5xx"),
    ("reason", "Reason", "rate_limited"),
];

#[derive(Template)]
#[template(path = "tap.html")]
struct TapPage<'a> {
    layout: Layout,
    has_tap: bool,
    /// Each of [`FILTERS`] with its value.
    filters: [(&'static str, &'static str, &'static str, &'a str); 6],
}

pub(super) fn render(context: &PageContext<'_>) -> Response {
    let filters = FILTERS.map(|(name, label, example)| (name, label, example, context.parameters.get(name)));
    response::html(
        StatusCode::OK,
        &TapPage { layout: context.layout("Tap"), has_tap: context.has_tap, filters },
    )
}
