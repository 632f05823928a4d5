//! What must hold of a run, and the report.

use std::collections::BTreeMap;

use super::journal::{FailedRequest, Interval};
use super::outages::Dependency;
use super::probes::Probe;
use super::run::Recording;
use crate::bench::overload::outcome::Outcome;
use crate::bench::overload::report;
use crate::bench::table::{number, table, thousands};

/// How long after an outage its failures are still excused, for DNS and JWKS retries.
const RECOVERY_SECONDS: f64 = 15.0;

pub(super) struct Verdict<'a> {
    recording: &'a Recording,
    tallies: Vec<Tally<'a>>,
    /// Without failed requests, and without the problems of the overloads.
    other_problems: Vec<String>,
}

/// The requests of one probe.
struct Tally<'a> {
    probe: &'a Probe,
    correct: usize,
    excused: usize,
    failed: Vec<&'a FailedRequest>,
    changes: usize,
    late_correct: usize,
    late_changes: usize,
}

impl<'a> Verdict<'a> {
    pub(super) fn of(recording: &'a Recording, probes: &'a [Probe]) -> Verdict<'a> {
        let tallies: Vec<Tally<'a>> = probes.iter().map(|probe| Tally::of(probe, recording)).collect();
        let mut problems: Vec<String> = tallies.iter().filter_map(Tally::missing_traffic).collect();
        problems.extend(recording.series.iter().filter_map(|series| series.problem(recording.seconds)));
        // An outage that the proxy never met tests nothing.
        let on_backend = tallies.iter().filter(|it| it.probe.dependency == Some(Dependency::Backend));
        let effects = [
            ("backend", on_backend.map(|it| it.excused).sum()),
            ("JWKS", recording.outages.failed_jwks_fetches),
            ("DNS", recording.outages.failed_dns_queries),
        ];
        let unused = effects.into_iter().filter(|&(_, count)| count == 0);
        problems
            .extend(unused.map(|(name, _)| format!("no request reached the {name} server during an outage")));
        Verdict { recording, tallies, other_problems: problems }
    }

    pub(super) fn passes(&self) -> bool {
        self.problems().is_empty() && self.failed_overloads().next().is_none()
    }

    /// Without those of the overloads. Each probe with failed requests has a line.
    fn problems(&self) -> Vec<String> {
        let failures = self.tallies.iter().filter_map(|tally| tally.failures(self.recording.started));
        failures.chain(self.other_problems.clone()).collect()
    }

    /// As [`Self::problems`], with one line for all failed requests.
    fn problem_summary(&self) -> Vec<String> {
        let failed = self.tallies.iter().flat_map(|tally| &tally.failed);
        let first = failed.map(|request| request.started - self.recording.started).min_by(f64::total_cmp);
        let failures = first.map(|seconds| format!("requests failed, the first after {seconds:.1} s"));
        failures.into_iter().chain(self.other_problems.clone()).collect()
    }

    fn failed_overloads(&self) -> impl Iterator<Item = &Outcome> {
        self.recording.overloads.iter().filter(|outcome| !outcome.problems().is_empty())
    }

    pub(super) fn report(&self) -> String {
        let Recording { outages, overloads, .. } = self.recording;
        let mut requests =
            vec![["requests", "correct", "excused", "failed", "changes seen"].map(String::from).to_vec()];
        requests.extend(self.tallies.iter().map(|it| {
            let counts = [it.correct, it.excused, it.failed.len(), it.changes].map(|count| count.to_string());
            std::iter::once(it.probe.name.to_owned()).chain(counts).collect()
        }));
        let overloads = if overloads.is_empty() { String::new() } else { report::summary(overloads) + "\n" };
        format!(
            "{}\n{}\n{overloads}Outages: {}, with {} failed JWKS fetches and {} failed DNS queries.\n\n{}\n",
            table(&requests, 1),
            self.levels(),
            outages.windows.len(),
            outages.failed_jwks_fetches,
            outages.failed_dns_queries,
            conclusion(self.problems(), self.failed_overloads().map(report::problem_line).collect()),
        )
    }

    /// The report with totals only, for the manual.
    pub(super) fn summary(&self) -> String {
        let total = |count: fn(&Tally<'_>) -> usize| self.tallies.iter().map(count).sum::<usize>();
        let totals = [
            ("correct responses", total(|it| it.correct)),
            ("errors that an outage excuses", total(|it| it.excused)),
            ("failed requests", total(|it| it.failed.len())),
            ("changes seen", total(|it| it.changes)),
            ("outages", self.recording.outages.windows.len()),
            ("overloads", self.recording.overloads.len()),
        ];
        let head = totals.map(|(name, _)| name.to_owned()).to_vec();
        let counts = totals.map(|(_, count)| thousands(count as i64)).to_vec();
        format!(
            "{}\n{}\n{}\n",
            table(&[head, counts], 0),
            self.levels(),
            conclusion(self.problem_summary(), report::problem_summary(self.failed_overloads()))
        )
    }

    /// A table of each figure in each quarter.
    fn levels(&self) -> String {
        let mut levels = vec![
            ["figure", "warm-up", "2nd quarter", "3rd quarter", "4th quarter"].map(String::from).to_vec(),
        ];
        levels.extend(self.recording.series.iter().map(|it| {
            let cells = it.levels(self.recording.seconds).map(|level| level.map_or_default(number));
            std::iter::once(it.title.to_owned()).chain(cells).collect()
        }));
        table(&levels, 1)
    }
}

fn conclusion(problems: Vec<String>, overload_problems: Vec<String>) -> String {
    match [problems, overload_problems].concat().as_slice() {
        [] => "**Passed.**".to_owned(),
        problems => format!("**Failed.**\n\n- {}", problems.join("\n- ")),
    }
}

impl<'a> Tally<'a> {
    fn of(probe: &'a Probe, recording: &'a Recording) -> Tally<'a> {
        let count = |since: f64, counts: fn(&Interval) -> &BTreeMap<String, usize>| {
            let intervals =
                recording.journal.intervals.iter().filter(|it| it.ended - recording.started > since);
            intervals.filter_map(|it| counts(it).get(probe.name)).sum()
        };
        let is_excused = |failure: &&FailedRequest| {
            let mut windows = recording.outages.windows.iter();
            probe.excused.contains(&failure.status)
                && windows.any(|outage| {
                    failure.ended >= outage.start && failure.started <= outage.end + RECOVERY_SECONDS
                })
        };
        let failures = recording.journal.failures.iter().filter(|failure| failure.probe == probe.name);
        let (excused, failed): (Vec<_>, Vec<_>) = failures.partition(is_excused);
        let last_quarter = recording.seconds * 0.75;
        Tally {
            probe,
            correct: count(0.0, |it| &it.successes),
            excused: excused.len(),
            failed,
            changes: count(0.0, |it| &it.changes),
            late_correct: count(last_quarter, |it| &it.successes),
            late_changes: count(last_quarter, |it| &it.changes),
        }
    }

    fn failures(&self, started: f64) -> Option<String> {
        let first = self.failed.first()?;
        let (name, count, seconds) = (self.probe.name, self.failed.len(), first.started - started);
        Some(format!("{name}: {count} failed, the first after {seconds:.1} s: {}", first.cause))
    }

    fn missing_traffic(&self) -> Option<String> {
        let problem = if self.late_correct == 0 {
            "no correct response in the last quarter"
        } else if self.probe.watch.is_some() && self.late_changes == 0 {
            "no change was served in the last quarter"
        } else {
            return None;
        };
        Some(format!("{}: {problem}", self.probe.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::soak::outages::OutageRecord;
    use crate::bench::soak::{Engine, probes};

    /// A flawless run of 100 s with an outage from second 10 to 20.
    fn flawless(probes: &[Probe]) -> Recording {
        let once_each = || probes.iter().map(|probe| (probe.name.to_owned(), 1)).collect();
        let windows = std::iter::once(10.0..20.0).collect();
        let outages = OutageRecord { windows, failed_jwks_fetches: 1, failed_dns_queries: 1 };
        let mut recording = Recording { seconds: 100.0, outages, ..Recording::default() };
        let interval =
            Interval { ended: 90.0, successes: once_each(), changes: once_each(), ..Interval::default() };
        recording.journal.intervals.push(interval);
        fail(&mut recording, "failing backend", 15.0, 503);
        recording
    }

    /// The problems of a flawless run after `edit`.
    fn problems(engine: Engine, edit: impl FnOnce(&mut Recording)) -> Vec<String> {
        let probes = probes::all(engine);
        let mut recording = flawless(&probes);
        edit(&mut recording);
        Verdict::of(&recording, &probes).problems()
    }

    fn fail(recording: &mut Recording, probe: &str, second: f64, status: u16) {
        let (probe, cause) = (probe.to_owned(), status.to_string());
        recording.journal.failures.push(FailedRequest {
            probe,
            started: second,
            ended: second,
            status,
            cause,
        });
    }

    #[test]
    fn an_outage_excuses_only_its_own_routes_statuses_and_time() {
        let passes =
            |probe, second, status| problems(Engine::Native, |it| fail(it, probe, second, status)).is_empty();
        assert_eq!(
            [9.0, 10.0, 35.0, 36.0].map(|second| passes("failing backend", second, 503)),
            [false, true, true, false]
        );
        assert!(!passes("failing backend", 15.0, 200));
        assert_eq!(
            problems(Engine::Native, |it| fail(it, "gRPC", 15.0, 503)),
            ["gRPC: 1 failed, the first after 15.0 s: 503"]
        );
    }

    #[test]
    fn the_summary_has_one_line_for_all_failed_requests() {
        let probes = probes::all(Engine::Native);
        let mut recording = flawless(&probes);
        fail(&mut recording, "gRPC", 70.0, 503);
        fail(&mut recording, "failing DNS", 60.0, 503);
        let summary = Verdict::of(&recording, &probes).summary();
        let (_, conclusion) = summary.split_once("**Failed.**").unwrap();
        assert_eq!(conclusion.trim(), "- requests failed, the first after 60.0 s");
    }

    #[test]
    fn only_envoy_may_lose_its_keys() {
        let count = |engine| problems(engine, |it| fail(it, "failing JWKS", 15.0, 401)).len();
        assert_eq!([Engine::Native, Engine::Envoy].map(count), [1, 0]);
    }

    #[test]
    fn traffic_changes_and_outages_must_have_happened() {
        let found = problems(Engine::Native, |it| {
            it.journal.intervals[0].successes.remove("UDP");
            it.journal.intervals[0].changes.remove("changing policy");
            it.outages.failed_dns_queries = 0;
        });
        let expected = [
            "UDP: no correct response in the last quarter",
            "changing policy: no change was served in the last quarter",
            "no request reached the DNS server during an outage",
        ];
        assert_eq!(found, expected);
    }
}
