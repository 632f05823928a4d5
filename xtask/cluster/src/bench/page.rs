//! Outcomes as Markdown for the terminal, with every figure. [`super::report`] writes the published page.

use std::collections::BTreeMap;

use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, TargetResult, Validity, Verdict};
use super::scenarios;
use super::statistics::Summary;
use super::table::{number, table};

/// Every target with its result, and every invalid or failed case.
pub(super) fn targets(outcomes: &[Outcome]) -> String {
    let mut rows =
        vec![["scenario", "case", "figure", "target", "measured", "verdict"].map(String::from).to_vec()];
    for outcome in outcomes {
        for case in &outcome.cases {
            let row = |cells: [String; 3], result| {
                let names = [outcome.scenario.clone(), case.name.clone()];
                names.into_iter().chain(cells).chain([verdict(case, result).to_owned()]).collect()
            };
            rows.extend(case.results.iter().map(|result| row(cells(case, result), case.verdict(result))));
            if case.results.is_empty() && !case.passes() {
                rows.push(row(Default::default(), Verdict::Missed));
            }
        }
    }
    format!(
        "## Targets\n\n{}",
        if rows.len() > 1 { table(&rows, 3) } else { "None was measured.\n".to_owned() }
    )
}

pub(super) fn heading(Outcome { scenario, date, machine, command, .. }: &Outcome) -> String {
    let description = scenarios::all().iter().find(|it| it.name == scenario).map_or("", |it| it.description);
    format!("## {scenario}\n\n{description}\n\n{date}, {machine}, `{command}`\n")
}

pub(super) fn case(case: &CaseOutcome) -> String {
    let validity = match &case.validity {
        Validity::Valid => String::new(),
        Validity::Unchecked => "Unchecked: the peers have no baseline on this machine type.\n".to_owned(),
        Validity::Invalid(why) => format!("**Invalid**: {why}.\n"),
        Validity::Failed(why) => format!("**Failed**: {why}\n"),
    };
    let results = case.results.iter().map(|result| {
        let [figure, limit, measured] = cells(case, result);
        format!("- {figure}: {measured}, {limit}: {}\n", verdict(case, case.verdict(result)))
    });
    let mut parts = vec![format!("### {}\n", case.name), figures(case), validity, results.collect()];
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

/// A row per proxy, the subject (the proxy being judged) first, then its ratios to each of the others.
fn figures(case: &CaseOutcome) -> String {
    let Some((subject, others)) = case.rows.split_first() else { return String::new() };
    let metrics = || subject.figures.keys().copied();
    let line = |label: String, runs: usize, summaries: &BTreeMap<Metric, Summary>| {
        let cells = metrics().map(|metric| summaries.get(&metric).map_or_default(|it| cell(metric, *it)));
        [label, runs.to_string()].into_iter().chain(cells).collect()
    };
    let mut rows =
        vec![["", "runs"].into_iter().chain(metrics().map(Metric::title)).map(String::from).collect()];
    rows.extend(case.rows.iter().map(|row| line(row.title(), row.runs, &row.figures)));
    rows.extend(others.iter().map(|row| line(format!("÷ {}", row.title()), row.runs, &row.ratios)));
    table(&rows, 1)
}

/// A figure with its spread over the runs. The spread is left out for worst-case metrics and where it rounds to 0%.
pub(super) fn cell(metric: Metric, summary: Summary) -> String {
    let (figure, percent) = (number(metric.representative(summary)), (summary.spread() * 100.0).round());
    if metric.is_worst_case() || percent == 0.0 { figure } else { format!("{figure} ±{percent}%") }
}

/// The metric, its limit, and the measured value with its interval. Ratios have one more digit than their limits, to
/// show near misses.
fn cells(case: &CaseOutcome, result: &TargetResult) -> [String; 3] {
    let TargetResult { metric, compared_with, limit, measured, .. } = result;
    let (figure, digits): (_, fn(f64) -> String) = match compared_with {
        Some(other) => (format!("{} ÷ {other}", metric.title()), |ratio| format!("{ratio:.3}")),
        None => (metric.title().to_owned(), number),
    };
    let measured = match (measured.map(digits), case.bounds(result).map(|ends| ends.map(digits))) {
        (Some(value), Some([low, high])) if low != high => format!("{value} ({low} to {high})"),
        (value, _) => value.unwrap_or_else(|| "–".to_owned()),
    };
    [figure, format!("{} {limit}", if metric.is_higher_better() { "at least" } else { "at most" }), measured]
}

/// A target's verdict, unless its case failed or is invalid.
fn verdict(case: &CaseOutcome, verdict: Verdict) -> &'static str {
    match (&case.validity, verdict) {
        (Validity::Failed(_), _) => "**failed**",
        (Validity::Invalid(_), _) => "**invalid**",
        (_, Verdict::Missed) => "**missed**",
        (_, Verdict::Inconclusive) => "inconclusive",
        (Validity::Unchecked, Verdict::Met) => "met, unchecked",
        (Validity::Valid, Verdict::Met) => "met",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::case_with_nginx_at;

    #[test]
    fn a_case_shows_figures_ratios_and_verdicts() {
        let rendered = "### small

|            | runs |    CPU µs |
| ---------- | ---: | --------: |
| Portcullis |    3 | 10.0 ±10% |
| nginx      |    3 |      8.00 |
| ÷ nginx    |    3 | 1.25 ±10% |

- CPU µs ÷ nginx: 1.250 (1.125 to 1.375), at most 0.95: **missed**
";
        assert_eq!(case(&case_with_nginx_at(8.0)), rendered);
    }

    #[test]
    fn invalid_and_failed_cases_are_listed_with_the_targets() {
        let invalid = CaseOutcome { validity: Validity::Invalid(String::new()), ..case_with_nginx_at(20.0) };
        let failed =
            CaseOutcome { validity: Validity::Failed(String::new()), results: Vec::new(), ..invalid.clone() };
        let rendered = targets(&[Outcome { cases: vec![invalid, failed], ..Outcome::default() }]);
        assert!(
            rendered.contains("**invalid**") && rendered.contains("**failed**") && !rendered.contains("met"),
            "{rendered}"
        );
    }
}
