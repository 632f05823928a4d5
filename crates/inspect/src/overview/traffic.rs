//! Detects problems from request statistics: those that neither the configuration nor health checks show, such as many
//! 5xx responses or requests that hang.
//!
//! The proxies' counters are read at a fixed interval. The counts are summed by *subject*, such as a route, a backend
//! or a port. A *symptom* is something that is wrong with enough of a subject's requests. Symptoms become the
//! overview's problems.
//!
//! Read in this order:
//! 1. `thresholds` has the limits.
//! 2. `intervals` works out what happened between two readings.
//! 3. `history` keeps the last minute of one subject, and finds its symptoms. It uses `outage` (nothing succeeds), and
//!    `latency` and `rejections` (what is usual for the subject).
//! 4. `changed_hosts` remembers which hosts were recently changed.
//! 5. `problems` and `words` describe the symptoms, and `reported` passes them on to the `status` command.

mod changed_hosts;
mod history;
mod intervals;
mod latency;
mod outage;
mod ports;
mod problems;
mod rejections;
mod reported;
#[cfg(test)]
mod tests;
mod thresholds;
mod words;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use jiff::Timestamp;
use portcullis_controller_core::ConfigurationChange;
use portcullis_model::Origin;
use portcullis_telemetry::{EndpointFault, OutcomeReport, SeriesKey, TrafficCoverage, Unobserved};

use super::BackendId;
use changed_hosts::ChangedHosts;
use history::{History, Symptom, SymptomKind};
use intervals::{Interval, Readings};
pub(super) use ports::TroubledPort;
pub(crate) use problems::CODES;
pub use problems::TrafficProblem;
pub(crate) use reported::{diagnostics, fetch, json};
pub use thresholds::READING_INTERVAL;

/// A set of requests or connections whose counts are summed. The sets overlap: one request counts for several subjects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Subject {
    /// All requests, of any route or none.
    All,
    Route(Origin),
    RouteBackend(Origin, BackendId),
    Backend(BackendId),
    /// The requests in the filters of a Gateway's listeners, which have no route yet.
    Listeners(Origin),
    /// The requests that went wrong before they had a route. They are measured against all requests of this Gateway, or
    /// of the whole process if it is `None`.
    Unrouted(Option<Origin>),
    /// The connections of a port, or its TLS handshakes for one host.
    Port {
        gateway: Option<Origin>,
        port: Option<u16>,
        host: Option<String>,
    },
    /// The connections or flows of a TCP, TLS or UDP route.
    L4Route(Origin),
    /// The routes that have no counters of their own, because the limit on the number of time series was reached.
    Overflow,
    /// The requests that match no rule.
    Unmatched {
        gateway: Option<Origin>,
        host: Option<String>,
    },
}

impl Subject {
    /// Whether the subject counts connections rather than requests.
    fn has_connections(&self) -> bool {
        matches!(self, Subject::Port { .. } | Subject::L4Route(_))
    }
}

/// The time of a reading. `instant` is for measuring durations, and `timestamp` for showing to people.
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
    pub(super) unobserved: BTreeSet<Unobserved>,
    /// The faults of endpoints in the latest reading, by their backends.
    pub(super) endpoints: Vec<(SeriesKey, EndpointFault)>,
    /// When each backend in `endpoints` was first reported with a fault.
    faults_since: HashMap<SeriesKey, Timestamp>,
    changed_hosts: ChangedHosts,
}

impl TrafficMonitor {
    /// Notes the hosts that recent changes to the configuration concern. `changes` has the newest first.
    pub(super) fn read_changes(&mut self, changes: &[Arc<ConfigurationChange>]) {
        self.changed_hosts.read(changes);
    }

    /// Adds a reading to the history of each subject. `last_change` is when the configuration last changed.
    pub(super) fn record(&mut self, report: &OutcomeReport, now: Moment, last_change: Option<Timestamp>) {
        self.changed_hosts.forget_old(now.timestamp);
        self.coverage.clone_from(&report.traffic.coverage);
        self.unobserved.clone_from(&report.unobserved);
        self.endpoints.clone_from(&report.endpoints);
        let since = |key| self.faults_since.get(key).copied().unwrap_or(now.timestamp);
        self.faults_since = self.endpoints.iter().map(|(key, _)| (key.clone(), since(key))).collect();

        let Some(Interval { period, mut counts }) = self.readings.next(report, now, last_change) else {
            return;
        };
        for subject in counts.keys() {
            if !self.histories.contains_key(subject) {
                self.histories.insert(subject.clone(), History::default());
            }
        }

        // A subject without new traffic gets an empty interval, so that its symptoms can end.
        self.histories.retain(|subject, history| {
            history.record(subject, period, counts.remove(subject).unwrap_or_default());
            history.is_worth_keeping(subject, now)
        });
    }

    pub(super) fn coverage(&self) -> &TrafficCoverage {
        &self.coverage
    }

    /// The current symptoms. The same failures show in several overlapping subjects, so a symptom of a route's backend, or of
    /// a port's host, is not repeated for the broader subjects. `Subject::All` is left out.
    fn symptoms(&self) -> BTreeMap<&Subject, Vec<&Symptom>> {
        let mut symptoms: BTreeMap<&Subject, Vec<&Symptom>> = BTreeMap::new();
        for (subject, history) in self.histories.iter().filter(|(subject, _)| **subject != Subject::All) {
            for symptom in history.symptoms() {
                symptoms.entry(subject).or_default().push(symptom);
            }
        }

        // The symptoms of broader subjects that a narrower subject explains.
        let mut explained = Vec::new();
        for (subject, subject_symptoms) in &symptoms {
            // One host's symptom explains the rejections of its whole port.
            if let Subject::Port { gateway, port, host: Some(_) } = subject {
                for gateway in [gateway.clone(), None] {
                    explained
                        .push((Subject::Port { gateway, port: *port, host: None }, SymptomKind::Rejected));
                }
            }
            // A symptom of one route on one backend explains the same symptom of that route and of that backend.
            if let Subject::RouteBackend(route, backend) = subject {
                for kind in subject_symptoms.iter().map(|symptom| symptom.kind) {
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

    /// How many slow requests may still turn out to be long polls. Subjects overlap, so a sum would count requests
    /// twice. This takes the largest count of any one subject.
    pub(super) fn undecided_requests(&self) -> u64 {
        let histories = self.histories.iter().filter(|(subject, _)| **subject != Subject::All);
        histories.map(|(_, history)| history.undecided()).max().unwrap_or_default()
    }

    /// The requests of a subject since a time, as far as its history goes back.
    fn requests_since(&self, subject: &Subject, since: Timestamp) -> u64 {
        self.histories.get(subject).map_or(0, |history| history.requests_since(since))
    }
}
