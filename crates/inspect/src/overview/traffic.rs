//! Problems that only traffic shows: errors, refusals, long waits, and requests that match no rule.
//!
//! Read in this order: `thresholds`, `intervals` (what happened between two readings), `history` (the last minute of one
//! route or backend, and its symptoms), `latency` (what is usual for it), `problems` (the words).

mod history;
mod intervals;
mod latency;
mod problems;
#[cfg(test)]
mod tests;
mod thresholds;

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use jiff::Timestamp;
use portcullis_model::Origin;
use portcullis_telemetry::{TrafficCoverage, TrafficReport};

use super::BackendId;
use history::{History, Symptom};
use intervals::{Interval, Readings};
pub use problems::TrafficProblem;
pub(crate) use problems::{CODES, diagnostics, fetch, json};
pub use thresholds::READING_INTERVAL;

/// What requests are summed for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Subject {
    /// All requests, of any route or none.
    All,
    Route(Origin),
    RouteBackend(Origin, BackendId),
    Backend(BackendId),
    /// The requests in the filters of a Gateway's listeners, which have no route yet.
    Listeners(Origin),
    /// The routes beyond the limit on series.
    Overflow,
    /// The requests that match no rule.
    Unmatched {
        gateway: Option<Origin>,
        host: Option<String>,
    },
}

/// The time of a reading. Durations come from the monotonic clock, and what people read from the system's.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) instant: Instant,
    pub(super) timestamp: Timestamp,
}

impl Moment {
    pub(super) fn now() -> Moment {
        Moment { instant: Instant::now(), timestamp: Timestamp::now() }
    }
}

/// Follows a process's traffic from reading to reading.
#[derive(Default)]
pub(super) struct TrafficMonitor {
    readings: Readings,
    histories: HashMap<Subject, History>,
    coverage: TrafficCoverage,
}

impl TrafficMonitor {
    pub(super) fn record(&mut self, report: &TrafficReport, now: Moment) {
        self.coverage = report.coverage.clone();
        let Some(Interval { period, mut counts }) = self.readings.next(report, now) else { return };
        for subject in counts.keys() {
            if !self.histories.contains_key(subject) {
                self.histories.insert(subject.clone(), History::default());
            }
        }
        self.histories.retain(|subject, history| {
            history.record(period, counts.remove(subject).unwrap_or_default());
            history.is_worth_keeping(subject, now)
        });
    }

    pub(super) fn coverage(&self) -> &TrafficCoverage {
        &self.coverage
    }

    /// The symptoms that last, each only for the narrowest subject that shows it.
    fn symptoms(&self) -> BTreeMap<&Subject, Vec<&Symptom>> {
        let all = self.histories.iter().filter(|(subject, _)| **subject != Subject::All);
        let mut symptoms: BTreeMap<&Subject, Vec<&Symptom>> = BTreeMap::new();
        for (subject, history) in all {
            for symptom in history.symptoms() {
                symptoms.entry(subject).or_default().push(symptom);
            }
        }
        let mut explained = Vec::new();
        for (subject, own) in &symptoms {
            if let Subject::RouteBackend(route, backend) = subject {
                for kind in own.iter().map(|symptom| symptom.kind) {
                    explained.push((Subject::Route(route.clone()), kind));
                    explained.push((Subject::Backend(backend.clone()), kind));
                }
            }
        }
        for (subject, kind) in explained {
            if let Some(broader) = symptoms.get_mut(&subject) {
                broader.retain(|symptom| symptom.kind != kind);
            }
        }
        symptoms
    }

    /// The requests of a subject since a time, as far as its history goes back.
    fn requests_since(&self, subject: &Subject, since: Timestamp) -> u64 {
        self.histories.get(subject).map_or(0, |history| history.requests_since(since))
    }
}
