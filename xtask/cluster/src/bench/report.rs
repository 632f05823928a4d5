//! The published page, `docs/internals/performance.md`: a summary, then one table per scenario.
//!
//! It shows the main figures of valid cases. An invalid or failed case is only named.

use xtask::process::Failure;

use super::case::{OTHER_BUILD, Scenario};
use super::headlines::{self, HeadlineRun};
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, Row, Validity};
use super::page::cell;
use super::table::table;
use super::{peer_wins, scenarios};

const INTRODUCTION: &str = "# Performance

<!-- Generated from testing/bench/results.json and headlines.json by `cargo xtask bench --record` and `cargo xtask docs`. -->

The native proxy is compared with nginx, HAProxy, Envoy, Traefik and Caddy, each on the same single core. A ratio is its cost divided by
the other proxy's: **below 1 is better**. Where two builds of nginx were measured, the better one counts.
";

const NO_HEADLINES: &str = "No run of the [headline cases](benchmarks.md#the-headline-table) is recorded.\n";

const CHART: &str = "![The ratios of the table as a bar chart](performance.svg)\n";

const PEER_WINS: &str = "## Where a peer wins

These are the ratios above 1, among each case's main figure and p99 latency, and the memory under browsers' load. If the interval includes 1, the
difference may be noise. Peers also win in parts of the [edge scenario](measurements.md#edge) and of the
[unpublished benchmarks](measurements.md#unpublished-benchmarks).
";

const METHOD: &str = "## Method

The proxies take turns on a shared two-core VM. Each ratio is the median over these paired runs, with its 95 % confidence interval, so it can
differ from the ratio of the medians below. **CPU µs** is the proxy's CPU time per request, and ± is half the range of the runs.
A case is *unchecked* if there is no [baseline](benchmarks.md#verdicts) to compare the peers' times with. A case has *no valid result* if a
peer was far from its baseline, or if a response was wrong.
[Benchmarks](benchmarks.md) has the details, and [what differs between the proxies](benchmarks.md#equal-work).

**Compare the ratios, and measure absolute costs on your own machine.** Between shared VMs that report the same processor name, the CPU times of all proxies
can differ by a factor of three or more. The ratios differ less, but by more than the intervals of a single run show.
";

/// `recorded` has the cases that are no headlines.
pub(super) fn render(headline_run: Option<&HeadlineRun>, recorded: &[Outcome]) -> Result<String, Failure> {
    let headline_outcomes = headline_run.map_or_default(|run| run.outcomes.as_slice());
    let mut outcomes = Vec::new();
    let mut sections = Vec::new();
    for scenario in scenarios::all() {
        let outcome = combined(&scenario, headline_outcomes.iter().chain(recorded));
        if outcome.cases.is_empty() {
            continue;
        }
        sections.push(format!("## {}\n\n{}\n", scenario.name, scenario.description));
        if let Some(Outcome { date, machine, command, .. }) =
            recorded.iter().find(|it| it.scenario == scenario.name)
        {
            sections.push(format!("Cases that are not in the first table: {date}, {machine}, `{command}`\n"));
        }
        sections.push(figures(&outcome) + &omissions(&outcome));
        outcomes.push(outcome);
    }

    let headlines = match headline_run {
        Some(run) => headline_section(run)?,
        None => NO_HEADLINES.to_owned(),
    };
    let mut parts = [INTRODUCTION, &headlines, PEER_WINS, &peer_wins::render(&outcomes), METHOD]
        .map(str::to_owned)
        .to_vec();
    parts.extend(sections);
    if let Some(run) = headline_run
        && let Some(installed) = &run.installed
    {
        parts.push(format!(
            "## The build of `cargo install`\n\n\
             The run of the first table also measured the binary that `cargo install` builds, {installed}.\n"
        ));
        parts.push(headlines::render_installed(&run.headlines()?));
    }
    Ok(parts.join("\n"))
}

/// A scenario's cases in its own order, each from the first outcome that has it.
fn combined<'a>(scenario: &Scenario, outcomes: impl Iterator<Item = &'a Outcome>) -> Outcome {
    let measured: Vec<&CaseOutcome> =
        outcomes.filter(|it| it.scenario == scenario.name).flat_map(|it| &it.cases).collect();
    let find = |name: &str| measured.iter().copied().find(|it| it.name == name).cloned();
    let mut cases: Vec<CaseOutcome> = scenario.cases.iter().filter_map(|case| find(&case.name)).collect();

    // The build of `cargo install` has a table of its own.
    for case in &mut cases {
        case.rows.retain(|row| row.label != OTHER_BUILD);
    }
    Outcome { scenario: scenario.name.to_owned(), cases, ..Outcome::default() }
}

fn headline_section(run: &HeadlineRun) -> Result<String, Failure> {
    let rows = run.headlines()?;
    let parts = [
        table(&headlines::rows(&rows, "", headlines::with_interval), 2),
        format!(
            "The table is from one run with a static binary, built as for a release: {}.\n\
             [headlines.json](../../testing/bench/headlines.json) has every figure.\n",
            run.provenance
        ),
        CHART.to_owned(),
    ];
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
