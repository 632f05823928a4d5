//! What a case has measured, and what must hold of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How far above its start memory may stay, in millions of bytes. Allocators and hash tables keep some of what they had.
const MEMORY_MARGIN: f64 = 16.0;
/// The quiet tenant's connections and their pools vary by this much.
const DESCRIPTOR_MARGIN: usize = 10;
/// The noisy clients' count of their requests.
pub(super) const SENT: &str = "sent";
/// These would mean that the noisy tenant's requests are wrong, and no load.
const WRONG_STATUSES: [&str; 3] = ["400", "404", "431"];

/// How often each kind of event happened.
pub(super) type Counts = BTreeMap<String, u64>;

#[derive(Default, Deserialize, Serialize)]
pub(in crate::bench) struct Outcome {
    pub(in crate::bench) name: String,
    /// How many requests the noisy clients tried to have open at once.
    pub(super) requests: usize,
    /// How the proxy ended, if it did.
    pub(in crate::bench) exit: Option<String>,
    pub(super) oom_kills: u64,
    pub(super) quiet: QuietReport,
    pub(super) noisy: Counts,
    /// The requests that reached the noisy tenant's backends, if any should.
    pub(super) forwarded: Option<u64>,
    pub(super) start: Usage,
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

impl Usage {
    pub(super) fn highest(&self, other: &Usage) -> Usage {
        Usage {
            resident: self.resident.max(other.resident),
            cgroup: self.cgroup.max(other.cgroup),
            sockets: self.sockets.max(other.sockets),
            descriptors: self.descriptors.max(other.descriptors),
        }
    }

    /// Describes each figure that is above `start` by more than its margin.
    pub(super) fn excess(&self, start: &Usage) -> Vec<String> {
        let mut excess = Vec::new();
        let memory = [("RSS", self.resident - start.resident), ("cgroup memory", self.cgroup - start.cgroup)];
        for (name, growth) in memory {
            if growth > MEMORY_MARGIN {
                excess.push(format!("{name} stayed {growth:.0} MB higher"));
            }
        }
        let growth = self.descriptors.saturating_sub(start.descriptors);
        if growth > DESCRIPTOR_MARGIN {
            excess.push(format!("{growth} more descriptors stayed open"));
        }
        excess
    }
}

impl Outcome {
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
        if self.quiet.edit_delay.is_none() {
            problems.push("the edit was not served".to_owned());
        }
        problems.extend(self.end.excess(&self.start));
        if !self.shows_load() {
            problems.push("the noisy requests were not the intended load".to_owned());
        }
        problems
    }

    fn shows_load(&self) -> bool {
        self.noisy.contains_key(SENT)
            && self.forwarded != Some(0)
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
            start: Usage { resident: 10.0, cgroup: 12.0, sockets: 0.0, descriptors: 30 },
            end: Usage { resident: 26.0, cgroup: 28.0, sockets: 0.0, descriptors: 40 },
            ..Outcome::default()
        }
    }

    #[test]
    fn each_broken_rule_fails_a_case() {
        let cases: [(Edit, &str); 11] = [
            (|_| {}, ""),
            (|it| it.oom_kills = 1, "killed for lack of memory"),
            (|it| it.exit = Some("signal: 6".to_owned()), "the proxy ended with signal: 6"),
            (|it| it.quiet.failures = one("timeout"), "quiet requests failed"),
            (|it| it.quiet.probe_failures = one("timeout"), "probes failed"),
            (|it| it.quiet.edit_delay = None, "the edit was not served"),
            (|it| it.end.resident += 1.0, "RSS stayed 17 MB higher"),
            (|it| it.end.cgroup += 1.0, "cgroup memory stayed 17 MB higher"),
            (|it| it.end.descriptors += 1, "11 more descriptors stayed open"),
            (|it| it.forwarded = Some(0), "the noisy requests were not the intended load"),
            (|it| it.noisy.extend(one("404")), "the noisy requests were not the intended load"),
        ];
        for (edit, expected) in cases {
            let mut outcome = passing();
            edit(&mut outcome);
            assert_eq!(outcome.problems().concat(), expected);
        }
    }
}
