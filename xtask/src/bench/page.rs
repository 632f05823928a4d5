//! Outcomes as Markdown: piece by piece for the terminal, whole for `docs/internals/performance.md`.

use std::collections::BTreeMap;

use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, Validity, Verdict};
use super::scenarios;
use super::statistics::Summary;
use super::table::{number, table};

const INTRODUCTION: &str = "# Performance

<!-- Written from testing/bench/results.json by `cargo xtask bench --record` and `cargo xtask docs`. -->

Portcullis beside nginx, HAProxy and Envoy, each with one worker on the same core, in turns. **CPU µs** is the proxy's CPU time
for one request. Figures are medians; ± is half the range of the turns. A row with ÷ has the first row's figures over that
contestant's, taken pair by pair.

[benchmarks.md](benchmarks.md) has the method and how to run it. The work to change one object among many is counted in
[instructions.md](instructions.md). Clusters, fleets, reloads and lookups are in [measurements.md](measurements.md).
";

pub(super) fn whole(outcomes: &[Outcome]) -> String {
    let mut parts = vec![INTRODUCTION.to_owned(), targets(outcomes)];
    for outcome in outcomes {
        parts.push(heading(outcome));
        parts.extend(outcome.cases.iter().map(case));
    }
    parts.join("\n")
}

/// Every target with its verdict, and every case that is no result.
pub(super) fn targets(outcomes: &[Outcome]) -> String {
    let mut rows =
        vec![["scenario", "case", "figure", "at most", "measured", "verdict"].map(String::from).to_vec()];
    for outcome in outcomes {
        for case in &outcome.cases {
            let row = |cells: [String; 3], met| {
                let names = [outcome.scenario.clone(), case.name.clone()];
                names.into_iter().chain(cells).chain([word(case, met).to_owned()]).collect()
            };
            rows.extend(case.verdicts.iter().map(|verdict| row(cells(verdict), verdict.met)));
            if case.verdicts.is_empty() && !case.passes() {
                rows.push(row(Default::default(), false));
            }
        }
    }
    format!(
        "## Targets\n\n{}",
        if rows.len() > 1 { table(&rows, 3) } else { "None was measured.\n".to_owned() }
    )
}

pub(super) fn heading(Outcome { scenario, date, machine, command, .. }: &Outcome) -> String {
    let about = scenarios::all().iter().find(|it| it.name == scenario).map_or("", |it| it.about);
    format!("## {scenario}\n\n{about}\n\n{date}, {machine}, `{command}`\n")
}

pub(super) fn case(case: &CaseOutcome) -> String {
    let standing = match &case.standing {
        Validity::Sound => String::new(),
        Validity::Unchecked => {
            "Unchecked: what the peers take here is not known for this kind of machine.\n".to_owned()
        }
        Validity::Void(why) => format!("**Void**: {why}.\n"),
        Validity::Failed(why) => format!("**Failed**: {why}\n"),
    };
    let verdicts = case.verdicts.iter().map(|verdict| {
        let [figure, limit, measured] = cells(verdict);
        format!("- {figure}: {measured}, at most {limit}: {}\n", word(case, verdict.met))
    });
    let mut parts = vec![format!("### {}\n", case.name), figures(case), standing, verdicts.collect()];
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn figures(case: &CaseOutcome) -> String {
    let Some((subject, others)) = case.rows.split_first() else { return String::new() };
    let metrics = || subject.figures.keys().copied();
    let line = |label: String, turns: usize, summaries: &BTreeMap<Metric, Summary>| {
        let cells =
            metrics().map(|metric| summaries.get(&metric).map(|it| cell(metric, *it)).unwrap_or_default());
        [label, turns.to_string()].into_iter().chain(cells).collect()
    };
    let mut rows =
        vec![["", "turns"].into_iter().chain(metrics().map(Metric::title)).map(String::from).collect()];
    rows.extend(case.rows.iter().map(|row| line(row.label.clone(), row.turns, &row.figures)));
    rows.extend(others.iter().map(|row| line(format!("÷ {}", row.label), row.turns, &row.ratios)));
    table(&rows, 1)
}

fn cell(metric: Metric, summary: Summary) -> String {
    let (figure, percent) = (number(metric.of(summary)), (summary.spread() * 100.0).round());
    if metric.is_worst_case() || percent == 0.0 { figure } else { format!("{figure} ±{percent}%") }
}

/// What is judged, its limit, and what it was. Ratios have a digit more than their limits, so that a near miss shows.
fn cells(Verdict { metric, beside, limit, measured, .. }: &Verdict) -> [String; 3] {
    let (figure, measured) = match beside {
        Some(other) => (format!("{} ÷ {other}", metric.title()), measured.map(|ratio| format!("{ratio:.3}"))),
        None => (metric.title().to_owned(), measured.map(number)),
    };
    [figure, limit.to_string(), measured.unwrap_or_else(|| "–".to_owned())]
}

fn word(case: &CaseOutcome, met: bool) -> &'static str {
    match case.standing {
        Validity::Failed(_) => "**failed**",
        Validity::Void(_) => "**void**",
        _ if !met => "**missed**",
        Validity::Unchecked => "met, unchecked",
        Validity::Sound => "met",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::beside_nginx_at;

    #[test]
    fn a_case_shows_figures_ratios_and_verdicts() {
        let shown = "### small

|            | turns |    CPU µs |
| ---------- | ----: | --------: |
| Portcullis |     3 | 10.0 ±10% |
| nginx      |     3 |      8.00 |
| ÷ nginx    |     3 | 1.25 ±10% |

- CPU µs ÷ nginx: 1.250, at most 0.95: **missed**
";
        assert_eq!(case(&beside_nginx_at(8.0)), shown);
    }

    #[test]
    fn what_is_no_result_stands_among_the_targets() {
        let void = CaseOutcome { standing: Validity::Void(String::new()), ..beside_nginx_at(20.0) };
        let failed =
            CaseOutcome { standing: Validity::Failed(String::new()), verdicts: Vec::new(), ..void.clone() };
        let shown = targets(&[Outcome { cases: vec![void, failed], ..Outcome::default() }]);
        assert!(
            shown.contains("**void**") && shown.contains("**failed**") && !shown.contains("met"),
            "{shown}"
        );
    }
}
