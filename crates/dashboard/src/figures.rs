//! Table cells for the dashboard's lists of routes and backends: their traffic, and a route's *protection* (its
//! authentication, allow lists and limits).

use askama::Template;
use askama::filters::HtmlSafe;
use portcullis_inspect::overview::{Overview, ProtectionSummary, RouteSummary};
use portcullis_telemetry::{Durations, OpenRequests};

use crate::components::NameLink;
use crate::format::counter;
use crate::limits::CELL_ITEMS;
use crate::paging::Excerpt;
use crate::traffic::Sample;

/// The current rate, success rate, latency and requests in flight.
#[derive(Template)]
#[template(path = "components/figures.html")]
pub(crate) struct TrafficCells {
    rate: String,
    success: String,
    has_errors: bool,
    /// The share of responses with a 4xx status, if there are any.
    rejections: Option<String>,
    p50: String,
    p95: Option<String>,
    in_flight: Option<String>,
    /// In seconds.
    longest_wait: Option<u64>,
    /// Whether some request has waited unusually long for its response.
    has_overdue: bool,
}

impl HtmlSafe for TrafficCells {}

impl TrafficCells {
    /// The cells for the latest `sample`, if there is one, and for the requests that are `open` now.
    pub(crate) fn new(sample: Option<Sample>, open: OpenRequests) -> TrafficCells {
        let cell = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
        let errors = sample.and_then(|sample| sample.errors);
        TrafficCells {
            rate: cell(sample.map(|sample| format!("{}/s", rounded(sample.rate, 3)))),
            // Rounded down, so that a few errors never read as 100%.
            success: cell(errors.map(|errors| format!("{}%", ((100.0 - errors) * 10.0).floor() / 10.0))),
            has_errors: errors.is_some_and(|errors| errors > 0.0),
            rejections: sample
                .and_then(|sample| sample.rejections)
                .filter(|share| *share > 0.0)
                .map(|share| format!("{}% 4xx", rounded(share, 3))),
            p50: cell(sample.and_then(|sample| sample.p50).map(percentile)),
            p95: sample.and_then(|sample| sample.p95).map(percentile),
            in_flight: (open.in_flight > 0).then(|| counter(open.in_flight)),
            longest_wait: longest_wait(open),
            has_overdue: open.overdue > 0,
        }
    }
}

/// How long the oldest open request has waited, in seconds. `None` below a second, which is not worth showing.
pub(crate) fn longest_wait(open: OpenRequests) -> Option<u64> {
    Some(open.longest_wait.as_secs()).filter(|seconds| *seconds > 0)
}

/// The share that `part`, which must not be 0, has of `requests`. Rounding never turns a share into `0%`, nor into
/// `100%` unless it is all.
pub(crate) fn percentage(part: u64, requests: u64) -> String {
    let percent = 100.0 * part as f64 / requests.max(part) as f64;
    if percent < 0.1 {
        "< 0.1%".to_owned()
    } else if part < requests {
        format!("{}%", rounded(percent, 2).min(99.0))
    } else {
        "100%".to_owned()
    }
}

/// Rounds to this many significant digits, for display. With 3 digits, 12.345 becomes 12.3.
///
/// There are two exceptions. A number below 1 gets no additional decimals, so 0.012345 becomes 0.01. And digits before
/// the point are never rounded away, so 1234.5 becomes 1235.
fn rounded(value: f64, digits: i32) -> f64 {
    let magnitude = value.max(1.0).log10() as i32;
    let decimals = (digits - 1 - magnitude).max(0);
    let scale = 10_f64.powi(decimals);
    (value * scale).round() / scale
}

/// A latency percentile as text. It is rounded to two digits, because it is an estimate. Below 1 ms, `rounded` counts
/// the leading zero as a digit, so it is asked for three.
fn percentile(millis: f64) -> String {
    match millis {
        ..1.0 => format!("{} ms", rounded(millis, 3)),
        ..1e3 => format!("{} ms", rounded(millis, 2)),
        _ if millis < Durations::MAX_QUANTILE.as_secs_f64() * 1e3 => {
            format!("{} s", rounded(millis / 1e3, 2))
        }

        // Percentiles above this cannot be measured.
        _ => format!("≥ {} s", Durations::MAX_QUANTILE.as_secs()),
    }
}

/// What protects a route, and by which policies.
#[derive(Template)]
#[template(path = "components/protection.html")]
pub(crate) struct ProtectionCell {
    /// The kinds of protection, in words.
    kinds: Vec<String>,
    /// The objects that give the protections, other than the route itself.
    protected_by: Excerpt<NameLink>,
    /// Whether any rule of the route lets requests pass. If none does, there is nothing to protect.
    has_rules: bool,
}

impl HtmlSafe for ProtectionCell {}

impl ProtectionCell {
    pub(crate) fn new(overview: &Overview, route: &RouteSummary) -> ProtectionCell {
        let protection = &route.protection;
        let origins: Vec<_> = protection.guards.iter().filter(|origin| **origin != route.object).collect();
        let protected_by =
            Excerpt::new(origins.into_iter().map(|origin| NameLink::object(overview, origin)), CELL_ITEMS);
        ProtectionCell { kinds: protection_kinds(protection), protected_by, has_rules: protection.rules > 0 }
    }
}

/// The kinds of protection that a route has, in words. A kind that some rule or listener lacks is marked "in part".
pub(crate) fn protection_kinds(ProtectionSummary { kinds, rules, .. }: &ProtectionSummary) -> Vec<String> {
    kinds
        .iter()
        // `count` is the number of rules that have this kind, and `rules` is the number of all rules.
        .map(|(kind, count)| if count == rules { (*kind).to_owned() } else { format!("{kind} (in part)") })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_is_rounded_to_neither_none_nor_all() {
        let shown = [1, 250, 33_333, 99_999, 100_000].map(|part| percentage(part, 100_000));
        assert_eq!(shown, ["< 0.1%", "0.3%", "33%", "99%", "100%"]);
    }

    #[test]
    fn a_percentile_shows_no_more_than_is_known() {
        let shown = [0.274, 1.27, 27.4, 274.4, 2740.0, 50_000.0].map(percentile);
        assert_eq!(shown, ["0.27 ms", "1.3 ms", "27 ms", "274 ms", "2.7 s", "≥ 50 s"]);
    }
}
