//! The published page, `docs/internals/performance.md`: a summary, then one table per scenario.
//!
//! It shows the main figures of valid cases. An invalid or failed case is only named.

use xtask::process::Failure;

use super::headlines::{self, HeadlineRun};
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, Row, Validity};
use super::page::{cell, heading};
use super::peer_wins;
use super::table::table;

const INTRODUCTION: &str = "# Performance

<!-- Generated from testing/bench/results.json and headlines.json by `cargo xtask bench --record` and `cargo xtask docs`. -->

The native proxy is compared with nginx, HAProxy, Envoy, Traefik and Caddy, each on the same single core. A ratio is its cost divided by
the other proxy's: **below 1 is better**. Where two builds of nginx were measured, the better one counts.
";

const NO_HEADLINES: &str = "No run of the [headline cases](benchmarks.md#the-headline-table) is recorded.\n";

const CHART: &str = "![The ratios of the table as a bar chart](performance.svg)\n";

const METHOD: &str = "## Method

All proxies get the same requests, and their responses are checked. [Equal work](benchmarks.md#equal-work) lists what differs.
They take turns on one core, and each ratio is the median over these
paired runs, so it can differ from the ratio of the medians in the tables below. Intervals are 95 % confidence
intervals, or the range of the runs where none was recorded. The machines are shared two-core VMs, so small differences are within the noise.

**CPU µs** is the proxy's CPU time per request. Figures are medians, and ± is half the range of the runs. The scenarios below can be
from different runs: each names its date, its processor and its command. With `--pgo`, that measures the
[profile-guided build](../start/binary.md#the-fastest-build). *Unchecked* means that a peer has no baseline on that processor.
[Benchmarks](benchmarks.md) has the details, and [results.json](../../testing/bench/results.json) every figure.
For the control plane and the soak test, see [Other measurements](measurements.md).

## Where a peer wins

Portcullis's figure divided by the peer's, for each case's main figure and p99 latency, and for the memory of a busy proxy. If the interval
includes 1, the difference may be noise. The rows come from the scenarios below, some of which measured an older build. Where one differs from
the first table, that table has the figure of the release.
";

pub(super) fn render(headline_run: Option<&HeadlineRun>, outcomes: &[Outcome]) -> Result<String, Failure> {
    let headlines = match headline_run {
        Some(run) => headline_section(run)?,
        None => NO_HEADLINES.to_owned(),
    };
    let summary = [INTRODUCTION, &headlines, METHOD, &peer_wins::render(outcomes)].map(str::to_owned);
    let scenarios =
        outcomes.iter().flat_map(|outcome| [heading(outcome), figures(outcome) + &omissions(outcome)]);
    Ok(summary.into_iter().chain(scenarios).collect::<Vec<_>>().join("\n"))
}

fn headline_section(run: &HeadlineRun) -> Result<String, Failure> {
    let rows = run.headlines()?;
    let mut parts = vec![
        headlines::render(&rows, "", headlines::with_interval),
        format!(
            "The table is from one run with a static binary, built as for a release: {}.\n\
             [headlines.json](../../testing/bench/headlines.json) has every figure.\n",
            run.provenance
        ),
        CHART.to_owned(),
    ];
    if let Some(installed) = &run.installed {
        parts.push(format!(
            "## The build of `cargo install`\n\n\
             The same run measured the binary that `cargo install` builds, {installed}.\n"
        ));
        parts.push(headlines::render_installed(&rows));
    }
    Ok(parts.join("\n"))
}

/// Names the cases without a valid result.
fn omissions(outcome: &Outcome) -> String {
    let invalid = outcome.cases.iter().filter(|case| !case.is_valid());
    invalid.map(|case| ["\nNo valid result: ", &case.name, ".\n"].concat()).collect()
}

/// A column per proxy, and a row per case and metric.
fn figures(outcome: &Outcome) -> String {
    let cases: Vec<&CaseOutcome> = outcome.cases.iter().filter(|case| case.is_valid()).collect();
    let mut titles: Vec<String> = Vec::new();
    for title in cases.iter().flat_map(|case| &case.rows).map(Row::title) {
        if !titles.contains(&title) {
            titles.push(title);
        }
    }
    let mut rows = vec![[vec!["case".to_owned(), "figure".to_owned()], titles.clone()].concat()];
    for (index, case) in cases.iter().enumerate() {
        let mut name = match case.validity {
            Validity::Unchecked => format!("{} (unchecked)", case.name),
            _ => case.name.clone(),
        };
        for metric in shown_metrics(case, index == 0) {
            let figure = |title: &String| {
                let summary = case.rows.iter().find(|row| row.title() == *title)?.figures.get(&metric)?;
                Some(cell(metric, *summary))
            };
            let text_cells = [std::mem::take(&mut name), metric.title().to_owned()];
            rows.push(
                text_cells
                    .into_iter()
                    .chain(titles.iter().map(|it| figure(it).unwrap_or_default()))
                    .collect(),
            );
        }
    }
    table(&rows, 2)
}

/// The main metric, CPU time, tail latency, peak memory, what a policy achieved, and every metric with a target.
/// A scenario's first case adds rate and memory.
fn shown_metrics(case: &CaseOutcome, is_first: bool) -> impl Iterator<Item = Metric> {
    let measured = case.rows.iter().take(1).flat_map(|row| row.figures.keys().copied());
    measured.filter(move |&metric| {
        // RSS includes mapped code, so it never stands alone.
        let metric = if metric == Metric::Anonymous { Metric::Resident } else { metric };
        Some(metric) == case.main_metric()
            || matches!(metric, Metric::Cpu | Metric::P99 | Metric::Peak | Metric::Compression)
            || case.results.iter().any(|result| result.metric == metric)
            || (is_first && matches!(metric, Metric::Rate | Metric::Resident))
    })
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
| case  | figure | Portcullis | nginx |
| ----- | ------ | ---------: | ----: |
| small | CPU µs |  10.0 ±10% |  8.00 |
";
        assert_eq!(figures(&outcome), table);
        assert_eq!(omissions(&outcome), "\nNo valid result: noisy.\n");
    }
}
