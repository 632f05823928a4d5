//! The cells that the rows of routes and backends share: their traffic, and a route's protection.

use askama::Template;
use askama::filters::HtmlSafe;
use portcullis_inspect::overview::{Overview, ProtectionSummary, RouteSummary};
use portcullis_telemetry::Durations;

use crate::components::NameLink;
use crate::limits::CELL_ITEMS;
use crate::paging::Excerpt;
use crate::traffic::Sample;

/// The current rate, success rate and latency.
#[derive(Template)]
#[template(path = "components/figures.html")]
pub(crate) struct TrafficCells {
    rate: String,
    success: String,
    has_errors: bool,
    rejections: Option<String>,
    latency: String,
    p95: Option<String>,
}

impl HtmlSafe for TrafficCells {}

impl TrafficCells {
    pub(crate) fn new(sample: Option<Sample>) -> TrafficCells {
        let cell = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
        let (errors, highest_bound) =
            (sample.and_then(|it| it.errors), Durations::bounds().last().map(|seconds| seconds * 1e3));
        let p95 = |bound: f64| {
            format!(
                "p95 {} {}",
                if Some(bound) == highest_bound { "up to or over" } else { "≤" },
                duration(bound)
            )
        };
        TrafficCells {
            rate: cell(sample.map(|sample| format!("{}/s", three_digits(sample.rate)))),
            // Rounded down, so that a few errors never read as 100%.
            success: cell(errors.map(|errors| format!("{}%", ((100.0 - errors) * 10.0).floor() / 10.0))),
            has_errors: errors.is_some_and(|errors| errors > 0.0),
            rejections: sample
                .and_then(|it| it.rejections)
                .filter(|share| *share > 0.0)
                .map(|share| format!("{}% 4xx", three_digits(share))),
            latency: cell(sample.and_then(|sample| sample.latency).map(duration)),
            p95: sample.and_then(|sample| sample.p95).map(p95),
        }
    }
}

fn three_digits(value: f64) -> String {
    let scale = [(100.0, 1.0), (10.0, 10.0)]
        .into_iter()
        .find(|(least, _)| value >= *least)
        .map_or(100.0, |(_, scale)| scale);
    ((value * scale).round() / scale).to_string()
}

fn duration(millis: f64) -> String {
    if millis < 1e3 {
        format!("{} ms", three_digits(millis))
    } else {
        format!("{} s", three_digits(millis / 1e3))
    }
}

/// What protects a route, and by which policies.
#[derive(Template)]
#[template(path = "components/protection.html")]
pub(crate) struct ProtectionCell {
    kinds: Vec<String>,
    guards: Excerpt<NameLink>,
    /// Whether any rule lets requests pass.
    has_rules: bool,
}

impl HtmlSafe for ProtectionCell {}

impl ProtectionCell {
    pub(crate) fn new(overview: &Overview, route: &RouteSummary) -> ProtectionCell {
        let protection = &route.protection;
        let guards: Vec<_> = protection.guards.iter().filter(|guard| **guard != route.object).collect();
        let guards =
            Excerpt::new(guards.into_iter().map(|guard| NameLink::object(overview, guard)), CELL_ITEMS);
        ProtectionCell { kinds: protection_kinds(protection), guards, has_rules: protection.rules > 0 }
    }
}

/// A kind that some rule or listener lacks says so.
pub(crate) fn protection_kinds(ProtectionSummary { kinds, rules, .. }: &ProtectionSummary) -> Vec<String> {
    kinds
        .iter()
        .map(|(kind, count)| if count == rules { (*kind).to_owned() } else { format!("{kind} (in part)") })
        .collect()
}
