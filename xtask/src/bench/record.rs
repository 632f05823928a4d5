//! The recorded results, and the page that is generated from them.

use std::path::Path;

use serde::de::DeserializeOwned;

use super::harness::{source, write};
use super::outcome::Outcome;
use super::{report, scenarios};
use crate::process::{self, Failure};

const RESULTS: &str = "results.json";
const PAGE: &str = "docs/internals/performance.md";

/// Records an outcome, replacing the previous one of its scenario.
pub(super) fn replace(outcome: &Outcome) -> Result<(), Failure> {
    let recorded: Vec<Outcome> = read_json(&source(RESULTS))?;
    write_json(&source(RESULTS), &merged(&recorded, outcome))?;
    write_page()
}

/// Writes `docs/internals/performance.md` from what is recorded.
pub(crate) fn write_page() -> Result<(), Failure> {
    let recorded: Vec<Outcome> = read_json(&source(RESULTS))?;
    write(process::root().join(PAGE), report::render(&recorded)).map(drop)
}

fn merged(recorded: &[Outcome], new: &Outcome) -> Vec<Outcome> {
    let latest = |name| std::iter::once(new).chain(recorded).find(|outcome| outcome.scenario == name);
    scenarios::all().iter().filter_map(|scenario| latest(scenario.name)).cloned().collect()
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
        let recorded: Vec<Outcome> = read_json(&source(RESULTS)).unwrap();
        let written = std::fs::read_to_string(process::root().join(PAGE)).unwrap();
        assert!(written == report::render(&recorded), "{PAGE} is stale: run `cargo xtask docs`");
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
