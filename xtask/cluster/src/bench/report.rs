//! The published page, `docs/internals/performance.md`: a summary, then one table per scenario.
//!
//! It shows the main figures of valid cases. An invalid or failed case is only named.

use super::headlines;
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, TargetResult, Validity, Verdict};
use super::page::{cell, cells, heading, verdict};
use super::table::table;

const INTRODUCTION: &str = "# Performance

<!-- Generated from testing/bench/results.json by `cargo xtask bench --record` and `cargo xtask docs`. -->

The native proxy's cost divided by that of nginx, HAProxy and Envoy, each with one worker on the same core: **below 1 is better**.
";

const CHART: &str = "![The ratios of the table as a bar chart](performance.svg)

Each ratio is the median over paired runs, so it can differ from the ratio of the medians in the tables below. The chart's lines are
95 % confidence intervals, or the range of the runs where none was recorded. [Benchmarks](benchmarks.md) describes the method, and
[results.json](../../testing/bench/results.json) has every figure. For clusters and fleets, see [Other measurements](measurements.md).

## Targets

A target is met only if the whole interval is within it. It is inconclusive if it lies inside the interval.
";

const LEGEND: &str = "\
In the tables below, **CPU µs** is the proxy's CPU time per request. Figures are medians, and ± is half the range of the runs. A target
is an upper limit unless it has ≥. Each scenario names its processor. The machines are shared two-core VMs, so small differences are
within the noise.
";

pub(super) fn render(outcomes: &[Outcome]) -> String {
    let headlines = headlines::render(&headlines::collect(outcomes), "");
    let summary = [INTRODUCTION, &headlines, CHART, &targets(outcomes), LEGEND].map(str::to_owned);
    let scenarios = outcomes.iter().flat_map(|outcome| [heading(outcome), figures(outcome)]);
    summary.into_iter().chain(scenarios).collect::<Vec<_>>().join("\n")
}

/// The main metric of a case: the first one that it measured.
fn main_metric(case: &CaseOutcome) -> Option<Metric> {
    case.rows.first()?.figures.keys().next().copied()
}

/// How many targets are met, followed by the others and the cases without a valid result.
fn targets(outcomes: &[Outcome]) -> String {
    let (mut met, mut all, mut notes) = (0, 0, String::new());
    for outcome in outcomes {
        for case in &outcome.cases {
            let name = format!("{}, {}", outcome.scenario, case.name);
            all += case.results.len();
            if !case.is_valid() {
                notes += &format!("- No valid result: {name}.\n");
                continue;
            }
            for result in &case.results {
                let [figure, limit, measured] = cells(case, result);
                match case.verdict(result) {
                    Verdict::Met => met += 1,
                    other => {
                        notes += &format!(
                            "- {name}: {figure} is {measured} for {limit}: {}.\n",
                            verdict(case, other)
                        );
                    }
                }
            }
        }
    }
    let separator = if notes.is_empty() { "" } else { "\n" };
    format!("{met} of {all} targets are met.\n{separator}{notes}")
}

/// A column per proxy, and a row per case and metric.
fn figures(outcome: &Outcome) -> String {
    let cases: Vec<&CaseOutcome> = outcome.cases.iter().filter(|case| case.is_valid()).collect();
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

/// The main metric, tail latency, peak memory, what a policy achieved, and every metric with a target.
/// A scenario's first case adds rate and memory.
fn shown_metrics(case: &CaseOutcome, is_first: bool) -> impl Iterator<Item = Metric> {
    let measured = case.rows.iter().take(1).flat_map(|row| row.figures.keys().copied());
    measured.filter(move |&metric| {
        Some(metric) == main_metric(case)
            || matches!(metric, Metric::P99 | Metric::SlowShare | Metric::Compression | Metric::Transfer)
            || metric == Metric::Peak
            || case.results.iter().any(|result| result.metric == metric)
            || (is_first && matches!(metric, Metric::Rate | Metric::Resident))
    })
}

fn limits(case: &CaseOutcome, metric: Metric) -> String {
    let limit = |result: &TargetResult| {
        let sign = if metric.is_higher_better() { "≥ " } else { "" };
        let times = result.compared_with.as_ref().map(|other| format!(" × {other}")).unwrap_or_default();
        let note = match case.verdict(result) {
            Verdict::Met => String::new(),
            other => format!(" ({})", verdict(case, other)),
        };
        format!("{sign}{}{times}{note}", result.limit)
    };
    case.results.iter().filter(|result| result.metric == metric).map(limit).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::case_with_nginx_at;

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

- http1, small: CPU µs ÷ nginx is 1.250 (1.125 to 1.375) for at most 0.95: **missed**.
- No valid result: http1, noisy.
";
        assert_eq!(targets(&[outcome]), summary);
    }
}
