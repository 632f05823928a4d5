//! What peers are known to cost on each kind of machine. One that is far from it is set up badly or was disturbed, and to
//! beat it proves nothing.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::metric::Metric;
use super::outcome::{CaseOutcome, Outcome, Standing};
use super::record::read_json;
use super::rig::{source, write};
use crate::process::Failure;

const FILE: &str = "known.json";
/// The multiples of its known figure at which a peer is believed.
const BAND: RangeInclusive<f64> = 0.6..=1.7;

/// CPU µs by kind of machine, case and peer.
#[derive(Default)]
pub(super) struct Known(BTreeMap<String, BTreeMap<String, BTreeMap<String, f64>>>);

impl Known {
    pub(super) fn read() -> Result<Known, Failure> {
        read_json(&source(FILE)).map(Known)
    }

    pub(super) fn write(&self) -> Result<(), Failure> {
        write(source(FILE), serde_json::to_string_pretty(&self.0).map_err(Failure::other)? + "\n").map(drop)
    }

    pub(super) fn learn(&mut self, run: &Outcome) {
        for case in &run.cases {
            for (peer, cpu) in peers(case) {
                let cases = self.0.entry(run.machine.clone()).or_default();
                cases.entry(key(run, case)).or_default().insert(peer, (cpu * 10.0).round() / 10.0);
            }
        }
    }

    /// Lowers the standing of a case whose peers are not known, or not as they are known.
    pub(super) fn judge(&self, run: &Outcome, case: &mut CaseOutcome) {
        let known = self.0.get(&run.machine).and_then(|cases| cases.get(&key(run, case)));
        for (peer, cpu) in peers(case) {
            match known.and_then(|peers| peers.get(&peer)) {
                None => case.standing = Standing::Unchecked,
                Some(known) if BAND.contains(&(cpu / known)) => {}
                Some(known) => {
                    case.standing =
                        Standing::Void(format!("{peer} took {cpu:.1} µs and is known to take {known}"));
                    return;
                }
            }
        }
    }
}

fn key(run: &Outcome, case: &CaseOutcome) -> String {
    format!("{}: {}", run.scenario, case.name)
}

fn peers(case: &CaseOutcome) -> Vec<(String, f64)> {
    let rows = case.rows.iter().filter(|row| row.peer);
    rows.filter_map(|row| Some((row.label.clone(), row.figures.get(&Metric::Cpu)?.median))).collect()
}

/// This machine's kind: what its processor calls itself.
pub(super) fn machine() -> String {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    kind(&info).unwrap_or_else(|| std::env::consts::ARCH.to_owned())
}

fn kind(info: &str) -> Option<String> {
    let name = info.lines().find(|line| line.starts_with("model name"))?.split([':', '@']).nth(1)?;
    let name = ["(R)", "(TM)", "Processor", "CPU"]
        .iter()
        .fold(name.to_owned(), |name, noise| name.replace(noise, ""));
    Some(name.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::outcome::tests::beside_nginx_at;

    /// Where nginx is known to take 20 µs on the kind "known".
    fn judged(machine: &str, nginx: f64) -> CaseOutcome {
        let on = |machine: &str| Outcome { machine: machine.to_owned(), ..Outcome::default() };
        let (mut known, mut case) = (Known::default(), beside_nginx_at(nginx));
        known.learn(&Outcome { cases: vec![beside_nginx_at(20.0)], ..on("known") });
        known.judge(&on(machine), &mut case);
        case
    }

    #[test]
    fn a_peer_outside_its_band_voids_a_target_that_was_met() {
        let passes = [11.9, 12.1, 33.9, 34.1].map(|nginx| judged("known", nginx).passes());
        assert_eq!(passes, [false, true, true, false]);
    }

    #[test]
    fn another_kind_of_machine_is_unchecked() {
        assert_eq!(judged("other", 99.0).standing, Standing::Unchecked);
    }

    #[test]
    fn a_kind_is_the_bare_name() {
        let info = "model\t: 85\nmodel name\t: Intel(R) Xeon(R) Processor @ 2.80GHz\n";
        assert_eq!(kind(info).unwrap(), "Intel Xeon");
    }
}
