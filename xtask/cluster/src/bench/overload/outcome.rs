//! What a case has measured, and what must hold of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How far a later round may raise memory above the first, in millions of bytes. What allocators keep varies.
const MEMORY_MARGIN: f64 = 16.0;
/// The quiet tenant's connections and their pools vary by this much.
const DESCRIPTOR_MARGIN: usize = 10;
/// The round that sets the baseline for memory.
pub(in crate::bench) const FIRST_ROUND: usize = 1;
/// The noisy clients' count of their requests.
pub(super) const SENT: &str = "sent";
/// The noisy clients' count of the responses in the coding that they accept.
const COMPRESSED: &str = "compressed";
/// These would mean that the noisy tenant's requests are wrong, and no load.
const WRONG_STATUSES: [&str; 3] = ["400", "404", "431"];

/// How often each kind of event happened.
pub(super) type Counts = BTreeMap<String, u64>;

#[derive(Default, Deserialize, Serialize)]
pub(in crate::bench) struct Outcome {
    pub(in crate::bench) name: String,
    /// How often the proxy has had this load, including this time.
    pub(super) round: usize,
    /// How many requests the noisy clients tried to have open at once.
    pub(super) requests: usize,
    /// Whether the proxy is a third party's, which is neither probed nor edited.
    pub(super) is_peer: bool,
    /// Whether the load is only the intended one if some responses were compressed.
    pub(super) needs_compression: bool,
    /// How the proxy ended, if it did.
    pub(in crate::bench) exit: Option<String>,
    pub(super) oom_kills: u64,
    pub(super) quiet: QuietReport,
    pub(super) noisy: Counts,
    /// The requests that reached the noisy tenant's backends, if any should.
    pub(super) forwarded: Option<u64>,
    pub(super) baseline: Baseline,
    pub(super) peak: Usage,
    pub(super) end: Usage,
    /// From the end of the load until `end`.
    pub(super) recovery_seconds: f64,
}

/// What `load quiet` prints. Times are milliseconds.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct QuietReport {
    pub(super) requests: u64,
    pub(super) failures: Counts,
    /// Kept-alive connections that the proxy ended between two requests.
    pub(super) reconnects: u64,
    /// During the load.
    pub(super) p99: f64,
    pub(super) probes: u64,
    pub(super) probe_failures: Counts,
    /// From the edit until a response showed it, if one did during the load.
    pub(super) edit_delay: Option<f64>,
}

/// The proxy's resources. Memory is in millions of bytes.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
pub(super) struct Usage {
    /// Anonymous RSS.
    pub(super) resident: f64,
    /// With sockets and other kernel memory, and without the page cache.
    pub(super) cgroup: f64,
    pub(super) sockets: f64,
    pub(super) descriptors: usize,
}

/// What one proxy's resources are compared with after each load.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
pub(super) struct Baseline {
    /// The usage before the first load. Descriptors must return to it after every load.
    pub(super) start: Usage,
    /// The most that a load of the first round left behind. Later rounds must not raise memory further.
    pub(super) first_round: Usage,
}

impl Usage {
    pub(super) fn highest(&self, other: &Usage) -> Usage {
        Usage {
            resident: self.resident.max(other.resident),
            cgroup: self.cgroup.max(other.cgroup),
            sockets: self.sockets.max(other.sockets),
            descriptors: self.descriptors.max(other.descriptors),
        }
    }
}

impl Baseline {
    pub(super) fn new(start: Usage) -> Baseline {
        Baseline { start, first_round: start }
    }

    /// Notes what a load left behind. Only the first round counts, so that the leaks of later ones add up.
    pub(super) fn record(&mut self, round: usize, end: &Usage) {
        if round == FIRST_ROUND {
            self.first_round = self.first_round.highest(end);
        }
    }

    /// Whether the release of more memory would change neither a verdict nor this baseline.
    pub(super) fn has_settled(&self, round: usize, usage: &Usage) -> bool {
        let margin = if round == FIRST_ROUND { 0.0 } else { MEMORY_MARGIN };
        self.memory_growth(usage).iter().all(|(_, growth)| *growth <= margin)
    }

    pub(super) fn descriptors_have_returned(&self, usage: &Usage) -> bool {
        usage.descriptors <= self.start.descriptors + DESCRIPTOR_MARGIN
    }

    /// Describes each figure that a load of this round left too high.
    fn excess(&self, round: usize, end: &Usage) -> Vec<String> {
        let mut excess = Vec::new();
        for (name, growth) in self.memory_growth(end) {
            if round > FIRST_ROUND && growth > MEMORY_MARGIN {
                excess.push(format!("{name} stayed {growth:.0} MB higher than in the first round"));
            }
        }

        if !self.descriptors_have_returned(end) {
            excess.push(format!("{} more descriptors stayed open", end.descriptors - self.start.descriptors));
        }
        excess
    }

    fn memory_growth(&self, usage: &Usage) -> [(&'static str, f64); 2] {
        [
            ("RSS", usage.resident - self.first_round.resident),
            ("cgroup memory", usage.cgroup - self.first_round.cgroup),
        ]
    }
}

impl Outcome {
    /// Describes each resource that the proxy did not give back.
    pub(super) fn excess(&self) -> Vec<String> {
        self.baseline.excess(self.round, &self.end)
    }

    /// The case passes if there is none.
    pub(in crate::bench) fn problems(&self) -> Vec<String> {
        // Everything else follows from these two.
        if self.oom_kills > 0 {
            return vec!["killed for lack of memory".to_owned()];
        }
        if let Some(exit) = &self.exit {
            return vec![format!("the proxy ended with {exit}")];
        }
        let mut problems = Vec::new();
        let failures = [("quiet requests", &self.quiet.failures), ("probes", &self.quiet.probe_failures)];
        for (what, counts) in failures {
            if total(counts) > 0 {
                problems.push(format!("{what} failed"));
            }
        }
        if !self.is_peer && self.quiet.edit_delay.is_none() {
            problems.push("the edit was not served".to_owned());
        }
        problems.extend(self.excess());
        if !self.shows_load() {
            problems.push("the noisy requests were not the intended load".to_owned());
        }
        problems
    }

    fn shows_load(&self) -> bool {
        self.noisy.contains_key(SENT)
            && self.forwarded != Some(0)
            && (!self.needs_compression || self.noisy.contains_key(COMPRESSED))
            && !WRONG_STATUSES.iter().any(|status| self.noisy.contains_key(*status))
    }
}

pub(super) fn total(counts: &Counts) -> u64 {
    counts.values().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    type Edit = fn(&mut Outcome);

    fn one(kind: &str) -> Counts {
        Counts::from([(kind.to_owned(), 1)])
    }

    /// At the edge of every margin.
    fn passing() -> Outcome {
        Outcome {
            quiet: QuietReport { edit_delay: Some(1.0), ..QuietReport::default() },
            noisy: one(SENT),
            forwarded: Some(1),
            round: 2,
            baseline: Baseline {
                start: Usage { resident: 10.0, cgroup: 12.0, sockets: 0.0, descriptors: 30 },
                first_round: Usage { resident: 50.0, cgroup: 52.0, sockets: 0.0, descriptors: 35 },
            },
            end: Usage { resident: 66.0, cgroup: 68.0, sockets: 0.0, descriptors: 40 },
            ..Outcome::default()
        }
    }

    #[test]
    fn each_broken_rule_fails_a_case() {
        let cases: [(Edit, &str); 12] = [
            (|_| {}, ""),
            (|it| it.oom_kills = 1, "killed for lack of memory"),
            (|it| it.exit = Some("signal: 6".to_owned()), "the proxy ended with signal: 6"),
            (|it| it.quiet.failures = one("timeout"), "quiet requests failed"),
            (|it| it.quiet.probe_failures = one("timeout"), "probes failed"),
            (|it| it.quiet.edit_delay = None, "the edit was not served"),
            (|it| it.end.resident += 1.0, "RSS stayed 17 MB higher than in the first round"),
            (|it| it.end.cgroup += 1.0, "cgroup memory stayed 17 MB higher than in the first round"),
            (|it| it.end.descriptors += 1, "11 more descriptors stayed open"),
            (|it| it.needs_compression = true, "the noisy requests were not the intended load"),
            (|it| it.forwarded = Some(0), "the noisy requests were not the intended load"),
            (|it| it.noisy.extend(one("404")), "the noisy requests were not the intended load"),
        ];
        for (edit, expected) in cases {
            let mut outcome = passing();
            edit(&mut outcome);
            assert_eq!(outcome.problems().concat(), expected);
        }
    }

    #[test]
    fn a_peer_need_not_serve_the_edit() {
        let outcome = Outcome { is_peer: true, quiet: QuietReport::default(), ..passing() };
        assert!(outcome.problems().is_empty());
    }

    fn memory(megabytes: f64) -> Usage {
        Usage { resident: megabytes, cgroup: megabytes, ..Usage::default() }
    }

    /// Whether each of two loads passes in each round, given the memory that it leaves in a proxy that began with 10 MB.
    fn verdicts<const ROUNDS: usize>(rounds: [[f64; 2]; ROUNDS]) -> [[bool; 2]; ROUNDS] {
        let mut baseline = Baseline::new(memory(10.0));
        let mut round = 0;
        rounds.map(|ends| {
            round += 1;
            ends.map(|end| {
                baseline.record(round, &memory(end));
                baseline.excess(round, &memory(end)).is_empty()
            })
        })
    }

    #[test]
    fn memory_may_stay_where_the_first_round_left_it() {
        assert_eq!(verdicts([[90.0, 40.0], [90.0, 40.0]]), [[true; 2]; 2]);
        assert_eq!(verdicts([[40.0, 90.0], [90.0, 90.0]]), [[true; 2]; 2]);
    }

    #[test]
    fn small_leaks_add_up_over_loads_and_rounds() {
        assert_eq!(verdicts([[20.0, 30.0], [40.0, 50.0]]), [[true, true], [true, false]]);
        assert_eq!(verdicts([[15.0, 20.0], [25.0, 30.0], [35.0, 40.0]])[2], [true, false]);
    }

    #[test]
    fn descriptors_must_return_in_the_first_round_too() {
        let end = Usage { descriptors: 41, ..memory(200.0) };
        let outcome = Outcome { round: FIRST_ROUND, end, ..passing() };
        assert_eq!(outcome.problems(), ["11 more descriptors stayed open"]);
    }

    #[test]
    fn the_margin_does_not_shorten_the_wait_that_sets_the_baseline() {
        let baseline = Baseline::new(memory(10.0));
        let has_settled = |round| [10.0, 11.0, 26.0, 27.0].map(|it| baseline.has_settled(round, &memory(it)));
        assert_eq!(has_settled(1), [true, false, false, false]);
        assert_eq!(has_settled(2), [true, true, true, false]);
    }
}
