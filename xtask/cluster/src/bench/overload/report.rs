//! Outcomes as Markdown, for the terminal, the soak test's report and the performance page.

use serde::{Deserialize, Serialize};

use super::outcome::{Counts, Outcome, SENT, Usage, total};
use crate::bench::table::{number, table, thousands};

const INTRODUCTION: &str = "## overload

A quiet tenant sends 200 requests per second, while a [noisy one](benchmarks.md#overload) sends up to ten times what fits into
the proxy's limits. Memory and descriptors are given at the start, at their peak and after the recovery.
[overload.json](../../testing/bench/overload.json) has every figure.
";

const NOT_APPLICABLE: &str = "n/a";

/// A run of the benchmark.
#[derive(Default, Deserialize, Serialize)]
pub(in crate::bench) struct Results {
    pub(super) date: String,
    pub(in crate::bench) machine: String,
    pub(super) command: String,
    pub(super) native: Vec<Outcome>,
    /// The outcomes of `portcullis run --envoy`.
    pub(super) envoy: Vec<Outcome>,
    pub(super) peers: Vec<PeerResults>,
}

/// The cases of a third party's proxy.
#[derive(Deserialize, Serialize)]
pub(super) struct PeerResults {
    title: String,
    pub(super) outcomes: Vec<Outcome>,
    pub(super) inapplicable: Vec<InapplicableCase>,
}

/// A case that a peer cannot serve.
#[derive(Deserialize, Serialize)]
pub(super) struct InapplicableCase {
    pub(super) name: String,
    pub(super) missing_feature: String,
}

impl PeerResults {
    pub(super) fn new(title: &str) -> PeerResults {
        PeerResults { title: title.to_owned(), outcomes: Vec::new(), inapplicable: Vec::new() }
    }

    fn render(&self) -> String {
        let mut text = format!("\n{}:\n", self.title);
        if !self.outcomes.is_empty() {
            text += &format!("\n{}", summary(&self.outcomes));
        }

        if !self.inapplicable.is_empty() {
            let mut rows = vec![["case", "verdict", "the proxy lacks"].map(String::from).to_vec()];
            for InapplicableCase { name, missing_feature } in &self.inapplicable {
                rows.push(vec![name.clone(), NOT_APPLICABLE.to_owned(), missing_feature.clone()]);
            }
            text += &format!("\n{}", table(&rows, 3));
        }
        text
    }
}

impl Results {
    pub(super) fn tables(&self) -> String {
        let mut text = summary(&self.native);
        if !self.envoy.is_empty() {
            text +=
                &format!("\nWith Envoy, which has no budgets for namespaces:\n\n{}", summary(&self.envoy));
        }
        text.extend(self.peers.iter().map(PeerResults::render));
        text
    }
}

/// The section of the performance page.
pub(in crate::bench) fn section(results: &Results) -> String {
    let Results { date, machine, command, .. } = results;
    format!("{INTRODUCTION}\n{date}, {machine}, `{command}`\n\n{}", results.tables())
}

/// A row for each case and round.
pub(in crate::bench) fn summary(outcomes: &[Outcome]) -> String {
    let header = [
        "case",
        "verdict",
        "round",
        "noisy requests at once",
        "quiet failures",
        "quiet p99, ms",
        "probe failures",
        "edit, ms",
        "RSS, MB",
        "cgroup, MB",
        "descriptors",
        "recovery, s",
    ];
    let mut rows = vec![header.map(String::from).to_vec()];
    rows.extend(outcomes.iter().map(row));
    table(&rows, 2)
}

fn row(outcome: &Outcome) -> Vec<String> {
    let quiet = &outcome.quiet;
    let verdict = if outcome.problems().is_empty() {
        "passed"
    } else if outcome.exit.is_some() || outcome.oom_kills > 0 {
        "**ended**"
    } else {
        "**failed**"
    };
    let has_recovered = outcome.exit.is_none() && outcome.excess().is_empty();
    vec![
        outcome.name.clone(),
        verdict.to_owned(),
        outcome.round.to_string(),
        thousands(outcome.requests as i64),
        failed_of(&quiet.failures, quiet.requests),
        number(quiet.p99),
        unless_peer(outcome, failed_of(&quiet.probe_failures, quiet.probes)),
        unless_peer(outcome, quiet.edit_delay.map_or_else(|| "–".to_owned(), number)),
        course(outcome, |usage| usage.resident),
        course(outcome, |usage| usage.cgroup),
        course(outcome, |usage| usage.descriptors as f64),
        if has_recovered { format!("{:.1}", outcome.recovery_seconds) } else { "–".to_owned() },
    ]
}

pub(in crate::bench) fn problem_line(outcome: &Outcome) -> String {
    format!("{}, round {}: {}", outcome.name, outcome.round, outcome.problems().join("; "))
}

/// A line for each failed case, but one for all that only did not recover: in one process, each inherits what the
/// previous ones left behind.
pub(in crate::bench) fn problem_summary<'a>(failed: impl Iterator<Item = &'a Outcome>) -> Vec<String> {
    let (unrecovered, others): (Vec<_>, Vec<_>) = failed.partition(|it| it.problems() == it.excess());
    let mut lines: Vec<String> = others.into_iter().map(problem_line).collect();
    if let Some(largest) =
        unrecovered.iter().max_by(|one, other| one.end.resident.total_cmp(&other.end.resident))
    {
        let excess = largest.problems().join("; ");
        let count = unrecovered.len();
        lines.push(format!("overloads that failed only by not recovering: {count}. At most, {excess}"));
    }
    lines
}

/// Every figure of a case.
pub(in crate::bench) fn details(outcome: &Outcome) -> String {
    let quiet = &outcome.quiet;
    let problems = outcome.problems();
    let verdict =
        if problems.is_empty() { "passed".to_owned() } else { format!("FAILED: {}", problems.join("; ")) };
    let mut noisy = outcome.noisy.clone();
    let sent = noisy.remove(SENT).unwrap_or_default();
    let probes =
        format!("{} failed{}", failed_of(&quiet.probe_failures, quiet.probes), kinds(&quiet.probe_failures));
    let edit = match quiet.edit_delay {
        Some(delay) => format!("served after {} ms", number(delay)),
        None => "not served during the load".to_owned(),
    };

    let lines = [
        format!("{}, round {}: {verdict}", outcome.name, outcome.round),
        format!("process: {}, {} OOM kills", outcome.exit.as_deref().unwrap_or("running"), outcome.oom_kills),
        format!(
            "quiet: {} failed{}, p99 {} ms, {} reconnects",
            failed_of(&quiet.failures, quiet.requests),
            kinds(&quiet.failures),
            number(quiet.p99),
            quiet.reconnects
        ),
        format!("probes: {}", unless_peer(outcome, probes)),
        format!("edit: {}", unless_peer(outcome, edit)),
        format!(
            "noisy: {} at once, {sent} sent, {} forwarded{}",
            outcome.requests,
            outcome.forwarded.unwrap_or_default(),
            kinds(&noisy)
        ),
        format!(
            "start / peak / {:.1} s after the load: RSS {} MB, cgroup {} MB with sockets {} MB, descriptors {}",
            outcome.recovery_seconds,
            course(outcome, |usage| usage.resident),
            course(outcome, |usage| usage.cgroup),
            course(outcome, |usage| usage.sockets),
            course(outcome, |usage| usage.descriptors as f64)
        ),
    ];
    lines.join("\n- ") + "\n"
}

/// A figure of the probes or of the edit, which a peer does not have.
fn unless_peer(outcome: &Outcome, figure: String) -> String {
    if outcome.is_peer { NOT_APPLICABLE.to_owned() } else { figure }
}

fn failed_of(failures: &Counts, all: u64) -> String {
    format!("{} of {}", thousands(total(failures).cast_signed()), thousands(all.cast_signed()))
}

/// The counts in brackets, or nothing.
fn kinds(counts: &Counts) -> String {
    let occurred = counts.iter().filter(|(_, count)| **count > 0);
    let parts: Vec<String> = occurred.map(|(kind, count)| format!("{kind}: {count}")).collect();
    if parts.is_empty() { String::new() } else { format!(" ({})", parts.join("; ")) }
}

/// A figure at the start, at its peak and at the end.
fn course(outcome: &Outcome, figure: fn(&Usage) -> f64) -> String {
    let usages = [&outcome.baseline.start, &outcome.peak, &outcome.end];
    usages.map(|usage| thousands(figure(usage).round() as i64)).join(" / ")
}
