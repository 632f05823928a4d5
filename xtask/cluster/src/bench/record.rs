//! The recorded results, and the pages that are generated from them.

use std::path::Path;

use serde::de::DeserializeOwned;
use xtask::process::{self, Failure};

use super::harness::{source, write};
use super::outcome::{CaseOutcome, Outcome};
use super::overload::report::{self as overload, Results};
use super::{chart, headlines, report, scenarios};

const RESULTS: &str = "results.json";
const OVERLOAD_RESULTS: &str = "overload.json";
const PAGE: &str = "docs/internals/performance.md";
const CHART: &str = "docs/internals/performance.svg";
const README: &str = "README.md";
const BLOCK_START: &str = "<!-- Generated from testing/bench/results.json by `cargo xtask docs`. -->";
const BLOCK_END: &str = "<!-- End of the generated table. -->";

/// Records an outcome, replacing the previous one of its scenario.
pub(super) fn replace(outcome: &Outcome) -> Result<(), Failure> {
    let recorded: Vec<Outcome> = read_json(&source(RESULTS))?;
    write_json(&source(RESULTS), &merged(&recorded, outcome))?;
    write_page()
}

/// Records a run of the overload benchmark, replacing the previous one.
pub(super) fn replace_overload(results: &Results) -> Result<(), Failure> {
    let json = serde_json::to_string_pretty(results).map_err(Failure::other)?;
    write(source(OVERLOAD_RESULTS), json + "\n")?;
    write_page()
}

/// Writes the performance page, its chart and the README's summary from what is recorded.
pub(crate) fn write_page() -> Result<(), Failure> {
    generated()?.into_iter().try_for_each(|(path, text)| write(process::root().join(path), text).map(drop))
}

/// The path and the text of each file that shows recorded figures.
fn generated() -> Result<[(&'static str, String); 3], Failure> {
    let recorded: Vec<Outcome> = read_json(&source(RESULTS))?;
    let headlines = headlines::collect(&recorded);
    let readme = std::fs::read_to_string(process::root().join(README)).map_err(Failure::file(README))?;
    let readme = with_block(&readme, &headlines::render(&headlines, PAGE))
        .ok_or_else(|| Failure::Other(format!("{README} lacks `{BLOCK_START}` or `{BLOCK_END}`")))?;
    let overload: Option<Results> = read_json(&source(OVERLOAD_RESULTS))?;
    let page = [report::render(&recorded), overload::section(overload.as_ref())].join("\n");
    Ok([(PAGE, page), (CHART, chart::render(&headlines)), (README, readme)])
}

fn with_block(readme: &str, block: &str) -> Option<String> {
    let (before, rest) = readme.split_once(BLOCK_START)?;
    let (_, after) = rest.split_once(BLOCK_END)?;
    Some(format!("{before}{BLOCK_START}\n\n{block}\n{BLOCK_END}{after}"))
}

fn merged(recorded: &[Outcome], new: &Outcome) -> Vec<Outcome> {
    let latest = |name| std::iter::once(new).chain(recorded).find(|outcome| outcome.scenario == name);
    let published = |outcome: &Outcome| Outcome {
        cases: outcome.cases.iter().cloned().map(CaseOutcome::published).collect(),
        ..outcome.clone()
    };
    scenarios::all().iter().filter_map(|scenario| latest(scenario.name)).map(published).collect()
}

/// Writes one scenario per line, so that recording a scenario changes one line.
pub(super) fn write_json(path: &Path, outcomes: &[Outcome]) -> Result<(), Failure> {
    let lines: Result<Vec<String>, _> = outcomes.iter().map(serde_json::to_string).collect();
    write(path.to_owned(), format!("[\n{}\n]\n", lines.map_err(Failure::other)?.join(",\n"))).map(drop)
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let text = std::fs::read_to_string(path).map_err(Failure::file(path))?;
    serde_json::from_str(&text).map_err(|cause| Failure::file(path)(cause.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_what_the_results_render_to() {
        for (path, text) in generated().unwrap() {
            let written = std::fs::read_to_string(process::root().join(path)).unwrap();
            assert!(written == text, "{path} is stale: run `cargo xtask docs`");
        }
    }

    #[test]
    fn the_recorded_verdicts_follow_from_the_recorded_figures() {
        let recorded: Vec<Outcome> = read_json(&source(RESULTS)).unwrap();
        for case in recorded.into_iter().flat_map(|outcome| outcome.cases) {
            assert_eq!(case.results, case.clone().published().results, "{}", case.name);
        }
    }

    #[test]
    fn a_scenario_replaces_only_itself() {
        let outcome = |name: &str, date: &str| Outcome {
            scenario: name.into(),
            date: date.into(),
            ..Outcome::default()
        };
        let merged = merged(
            &[outcome("http1", "old"), outcome("tls", "old"), outcome("udp", "old")],
            &outcome("tls", "new"),
        );
        assert_eq!(merged, [outcome("http1", "old"), outcome("tls", "new"), outcome("udp", "old")]);
    }
}
