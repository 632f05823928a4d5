//! The published page, `docs/internals/performance.md`: a summary, then one table per scenario.
//!
//! It shows the main figures of valid cases. An invalid or failed case is only named.

use super::case::{ENVOY, NGINX};
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, TargetResult, Validity};
use super::page::{cell, cells, heading};
use super::table::{number, table};

const INTRODUCTION: &str = "# Performance

<!-- Generated from testing/bench/results.json by `cargo xtask bench --record` and `cargo xtask docs`. -->

The native proxy compared with nginx, HAProxy and Envoy, each with one worker on the same core.
[Benchmarks](benchmarks.md) describes the method, and [results.json](../../testing/bench/results.json) has every figure.
For clusters and fleets, see [Other measurements](measurements.md).

## Summary

The native proxy's cost divided by that of each other proxy: **below 1 is better**. Each ratio is the median over paired runs,
so it can differ from the ratio of the medians in the tables below.
";

const LEGEND: &str = "\
In the tables, **CPU µs** is the proxy's CPU time per request. Figures are medians, and ± is half the range of the runs. A target
is an upper limit. The machine is a shared two-core VM, so small differences are within the noise.
";

const PEERS: [&str; 3] = [NGINX, "HAProxy", ENVOY];

/// The rows of the summary: title, scenario and case.
const HEADLINES: [(&str, &str, &str); 11] = [
    ("HTTP/1.1, small response", "http1", "GET 12 B"),
    ("HTTP/1.1, 64 KiB response", "http1", "GET 64 KiB"),
    ("HTTP/2 over TLS", "http2", "over TLS"),
    ("gRPC", "grpc", "unary"),
    ("HTTP/3", "http3", "GET 12 B"),
    ("TLS handshake", "tls", "full handshake, P-256"),
    ("TCP", "tcp", "small exchanges"),
    ("UDP", "udp", "echoed, 4 clients, 1 × 64 B"),
    ("idle HTTP/1.1", "idle", "HTTP/1.1"),
    ("idle HTTP/1.1 over TLS", "idle", "HTTP/1.1 over TLS"),
    ("idle HTTP/2 over TLS", "idle", "HTTP/2 over TLS"),
];

pub(super) fn render(outcomes: &[Outcome]) -> String {
    let summary = [INTRODUCTION.to_owned(), headlines(outcomes), targets(outcomes), LEGEND.to_owned()];
    let scenarios = outcomes.iter().flat_map(|outcome| [heading(outcome), figures(outcome)]);
    summary.into_iter().chain(scenarios).collect::<Vec<_>>().join("\n")
}

fn is_valid(case: &CaseOutcome) -> bool {
    matches!(case.validity, Validity::Valid | Validity::Unchecked)
}

/// The main metric of a case: the first one that it measured.
fn main_metric(case: &CaseOutcome) -> Option<Metric> {
    case.rows.first()?.figures.keys().next().copied()
}

fn headlines(outcomes: &[Outcome]) -> String {
    let row = |(title, scenario, name): (&str, &str, &str)| {
        let outcome = outcomes.iter().find(|outcome| outcome.scenario == scenario)?;
        let case = outcome.cases.iter().find(|case| case.name == name && is_valid(case))?;
        let metric = main_metric(case)?;
        let ratio = |peer| {
            let ratio = case.rows.iter().find(|row| row.label == peer)?.ratios.get(&metric)?;
            Some(number(ratio.median))
        };
        let names = [format!("[{title}](#{scenario})"), metric.title().to_owned()];
        Some(names.into_iter().chain(PEERS.map(|peer| ratio(peer).unwrap_or_default())).collect())
    };
    let head =
        ["workload", "cost"].map(String::from).into_iter().chain(PEERS.map(|peer| format!("÷ {peer}")));
    let rows: Vec<Vec<String>> =
        std::iter::once(head.collect()).chain(HEADLINES.into_iter().filter_map(row)).collect();
    table(&rows, 2)
}

/// How many targets are met, followed by the missed ones and the cases without a valid result.
fn targets(outcomes: &[Outcome]) -> String {
    let (mut met, mut all, mut notes) = (0, 0, String::new());
    for outcome in outcomes {
        for case in &outcome.cases {
            let name = format!("{}, {}", outcome.scenario, case.name);
            all += case.results.len();
            if !is_valid(case) {
                notes += &format!("- No valid result: {name}.\n");
                continue;
            }
            met += case.results.iter().filter(|result| result.met).count();
            for [figure, limit, _] in case.results.iter().filter(|result| !result.met).map(cells) {
                notes += &format!("- **Missed**: {name}: {figure} is above {limit}.\n");
            }
        }
    }
    let separator = if notes.is_empty() { "" } else { "\n" };
    format!("{met} of {all} targets are met.\n{separator}{notes}")
}

/// A column per proxy, and a row per case and metric.
fn figures(outcome: &Outcome) -> String {
    let cases: Vec<&CaseOutcome> = outcome.cases.iter().filter(|case| is_valid(case)).collect();
    let mut labels: Vec<&str> = Vec::new();
    for row in cases.iter().flat_map(|case| &case.rows) {
        if !labels.contains(&row.label.as_str()) {
            labels.push(&row.label);
        }
    }
    let mut rows: Vec<Vec<String>> =
        vec![["case", "figure", "target"].iter().chain(&labels).map(|&it| it.to_owned()).collect()];
    for (index, case) in cases.iter().enumerate() {
        let mut name = match case.validity {
            Validity::Unchecked => format!("{} (unchecked)", case.name),
            _ => case.name.clone(),
        };
        for metric in shown_metrics(case, index == 0) {
            let figure = |label: &&str| {
                let summary = case.rows.iter().find(|row| row.label == *label)?.figures.get(&metric)?;
                Some(cell(metric, *summary))
            };
            let text_cells = [std::mem::take(&mut name), metric.title().to_owned(), limits(case, metric)];
            rows.push(
                text_cells
                    .into_iter()
                    .chain(labels.iter().map(|it| figure(it).unwrap_or_default()))
                    .collect(),
            );
        }
    }
    table(&rows, 3)
}

/// The main metric, tail latency, and every metric with a target. A scenario's first case adds rate and memory.
fn shown_metrics(case: &CaseOutcome, is_first: bool) -> impl Iterator<Item = Metric> {
    let measured = case.rows.iter().take(1).flat_map(|row| row.figures.keys().copied());
    measured.filter(move |&metric| {
        Some(metric) == main_metric(case)
            || metric == Metric::P99
            || case.results.iter().any(|result| result.metric == metric)
            || (is_first && matches!(metric, Metric::Rate | Metric::Resident))
    })
}

fn limits(case: &CaseOutcome, metric: Metric) -> String {
    let limit = |TargetResult { limit, compared_with, met, .. }: &TargetResult| {
        let times = compared_with.as_ref().map(|other| format!(" × {other}")).unwrap_or_default();
        format!("{limit}{times}{}", if *met { "" } else { " (**missed**)" })
    };
    case.results.iter().filter(|result| result.metric == metric).map(limit).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::case_with_nginx_at;
    use crate::bench::scenarios;

    #[test]
    fn an_invalid_case_is_named_but_has_no_figures() {
        let validity = Validity::Invalid(String::new());
        let invalid = CaseOutcome { name: "noisy".into(), validity, ..case_with_nginx_at(20.0) };
        let cases = vec![case_with_nginx_at(8.0), invalid];
        let outcome = Outcome { scenario: "http1".into(), cases, ..Outcome::default() };
        let table = "\
| case  | figure | target                    | Portcullis | nginx |
| ----- | ------ | ------------------------- | ---------: | ----: |
| small | CPU µs | 0.95 × nginx (**missed**) |  10.0 ±10% |  8.00 |
";
        assert_eq!(figures(&outcome), table);
        let summary = "0 of 2 targets are met.

- **Missed**: http1, small: CPU µs ÷ nginx is above 0.95.
- No valid result: http1, noisy.
";
        assert_eq!(targets(&[outcome]), summary);
    }

    #[test]
    fn every_headline_names_a_case() {
        let all = scenarios::all();
        for (_, scenario, name) in HEADLINES {
            let mut cases = all.iter().filter(|it| it.name == scenario).flat_map(|it| &it.cases);
            assert!(cases.any(|case| case.name == name), "{scenario}: {name}");
        }
    }
}
