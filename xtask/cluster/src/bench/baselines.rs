//! Baseline CPU cost of each peer on each machine type. A peer far from its baseline is misconfigured or was
//! disturbed, which invalidates the comparison.
//!
//! A peer is a proxy that Portcullis is compared with: nginx, HAProxy, Envoy, Traefik, Caddy or the floor relay.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use xtask::process::Failure;

use super::harness::{source, write};
use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, Validity};
use super::record::read_json;

const FILE: &str = "known.json";
/// The valid range of a peer's figure, as multiples of its baseline.
const VALID_RANGE: RangeInclusive<f64> = 0.6..=1.7;

/// Which baselines a run sets.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub(super) enum Learning {
    /// Those of all peers in the run.
    All,
    /// Only missing ones. The others still validate the run.
    Missing,
}

/// CPU µs by kind of machine, case and peer.
#[derive(Default)]
pub(super) struct Baselines(BTreeMap<String, BTreeMap<String, BTreeMap<String, f64>>>);

impl Baselines {
    pub(super) fn read() -> Result<Baselines, Failure> {
        read_json(&source(FILE)).map(Baselines)
    }

    pub(super) fn write(&self) -> Result<(), Failure> {
        write(source(FILE), serde_json::to_string_pretty(&self.0).map_err(Failure::other)? + "\n").map(drop)
    }

    /// Takes the peers' figures in this case as their baselines.
    fn learn(&mut self, run: &Outcome, case: &CaseOutcome, learning: Learning) {
        for (peer, cpu) in peer_cpu(case) {
            let peers = self.0.entry(run.machine.clone()).or_default().entry(key(run, case)).or_default();
            if learning == Learning::All || !peers.contains_key(&peer) {
                peers.insert(peer, (cpu * 10.0).round() / 10.0);
            }
        }
    }

    /// Validates a case against the baselines that are kept, and learns the others from it.
    pub(super) fn review(&mut self, run: &Outcome, case: &mut CaseOutcome, learning: Option<Learning>) {
        if learning != Some(Learning::All) && case.is_valid() {
            self.validate(run, case);
        }
        if let Some(learning) = learning.filter(|_| case.is_valid()) {
            self.learn(run, case, learning);
            case.validity = Validity::Valid;
        }
    }

    /// How many times their baselines the peers take. If several show the same, it is the machine's speed, which does
    /// not affect ratios.
    fn machine_factor(&self, run: &Outcome, case: &CaseOutcome) -> f64 {
        let baselines = self.0.get(&run.machine).and_then(|cases| cases.get(&key(run, case)));
        let factor = |(peer, cpu): (String, f64)| Some(cpu / baselines?.get(&peer)?);
        let mut factors: Vec<f64> = peer_cpu(case).into_iter().filter_map(factor).collect();
        factors.sort_by(f64::total_cmp);
        factors.get(factors.len() / 2).copied().filter(|_| factors.len() > 1).unwrap_or(1.0)
    }

    /// Marks a case as unchecked if a peer has no baseline, or invalid if a peer is far from it, unlike the others.
    fn validate(&self, run: &Outcome, case: &mut CaseOutcome) {
        let baseline = self.0.get(&run.machine).and_then(|cases| cases.get(&key(run, case)));
        let machine_factor = self.machine_factor(run, case);
        for (peer, cpu) in peer_cpu(case) {
            match baseline.and_then(|peers| peers.get(&peer)) {
                None => case.validity = Validity::Unchecked,
                Some(baseline) if VALID_RANGE.contains(&(cpu / baseline / machine_factor)) => {}
                Some(baseline) => {
                    case.validity = Validity::Invalid(format!(
                        "{peer} took {cpu:.1} µs against a baseline of {baseline}"
                    ));
                    return;
                }
            }
        }
    }
}

fn key(run: &Outcome, case: &CaseOutcome) -> String {
    format!("{}: {}", run.scenario, case.name)
}

fn peer_cpu(case: &CaseOutcome) -> Vec<(String, f64)> {
    let rows = case.rows.iter().filter(|row| row.peer);
    rows.filter_map(|row| Some((row.label.clone(), row.figures.get(&Metric::Cpu)?.median))).collect()
}

/// The machine type: the processor's model name. It keeps the clock rate, because hypervisors give all generations of
/// a processor one name.
pub(super) fn machine() -> String {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    processor_name(&info).unwrap_or_else(|| std::env::consts::ARCH.to_owned())
}

fn processor_name(info: &str) -> Option<String> {
    let name = info.lines().find(|line| line.starts_with("model name"))?.split(':').nth(1)?;
    let name = ["(R)", "(TM)", "Processor", "CPU"]
        .iter()
        .fold(name.to_owned(), |name, noise| name.replace(noise, ""));
    Some(name.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::{case_with_builds_at, case_with_nginx_at};

    /// Checks a case against a baseline of 20 µs for nginx on the machine type "known".
    fn validated(machine: &str, nginx: f64) -> CaseOutcome {
        let on = |machine: &str| Outcome { machine: machine.to_owned(), ..Outcome::default() };
        let (mut baseline, mut case) = (Baselines::default(), case_with_nginx_at(nginx));
        baseline.learn(&on("known"), &case_with_nginx_at(20.0), Learning::All);
        baseline.review(&on(machine), &mut case, None);
        case
    }

    #[test]
    fn a_peer_far_from_its_baseline_invalidates_the_case() {
        let passes = [11.9, 12.1, 33.9, 34.1].map(|nginx| validated("known", nginx).passes());
        assert_eq!(passes, [false, true, true, false]);
    }

    #[test]
    fn a_machine_that_is_slow_for_all_peers_invalidates_nothing() {
        let mut baselines = Baselines::default();
        baselines.learn(&Outcome::default(), &case_with_builds_at(20.0, 20.0), Learning::All);
        let is_valid = [(50.0, 45.0), (50.0, 20.0), (20.0, 50.0)].map(|(debian, mainline)| {
            let mut case = case_with_builds_at(debian, mainline);
            baselines.review(&Outcome::default(), &mut case, None);
            case.validity == Validity::Valid
        });
        assert_eq!(is_valid, [true, false, false]);
    }

    #[test]
    fn learning_missing_baselines_keeps_and_checks_the_others() {
        let mut baselines = Baselines::default();
        let mut is_valid = |nginx, learning| {
            let mut case = case_with_nginx_at(nginx);
            baselines.review(&Outcome::default(), &mut case, learning);
            case.validity == Validity::Valid
        };
        let (missing, all) = (Some(Learning::Missing), Some(Learning::All));
        let steps = [(20.0, missing), (30.0, missing), (40.0, missing), (40.0, all), (20.0, None)];
        assert_eq!(
            steps.map(|(nginx, learning)| is_valid(nginx, learning)),
            [true, true, false, true, false]
        );
    }

    #[test]
    fn a_machine_type_without_baseline_is_unchecked() {
        assert_eq!(validated("other", 99.0).validity, Validity::Unchecked);
    }

    #[test]
    fn machine_type_is_the_processor_name_and_clock_rate() {
        let names = ["Intel(R) Xeon(R) Processor @ 2.80GHz", "AMD EPYC Processor"]
            .map(|name| processor_name(&format!("model\t: 85\nmodel name\t: {name}\n")).unwrap());
        assert_eq!(names, ["Intel Xeon @ 2.80GHz", "AMD EPYC"]);
    }
}
