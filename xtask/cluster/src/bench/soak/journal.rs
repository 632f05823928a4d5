//! What the client prints during a run. Times are Unix seconds, and latencies milliseconds.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::UNIX_EPOCH;

use serde::Deserialize;
use xtask::process::Failure;

#[derive(Default)]
pub(super) struct Journal {
    pub(super) intervals: Vec<Interval>,
    pub(super) failures: Vec<FailedRequest>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    Interval(Interval),
    Failure(FailedRequest),
}

#[derive(Default, Deserialize)]
pub(super) struct Interval {
    pub(super) ended: f64,
    /// By probe.
    pub(super) successes: BTreeMap<String, usize>,
    /// How often each probe saw a new value of what it watches.
    pub(super) changes: BTreeMap<String, usize>,
    pub(super) p50: Option<f64>,
    pub(super) p99: Option<f64>,
}

#[derive(Deserialize)]
pub(super) struct FailedRequest {
    pub(super) probe: String,
    pub(super) started: f64,
    pub(super) ended: f64,
    pub(super) status: u16,
    pub(super) cause: String,
}

impl Journal {
    pub(super) fn read(path: &Path) -> Result<Journal, Failure> {
        let mut journal = Journal::default();
        for line in std::fs::read_to_string(path).map_err(Failure::file(path))?.lines() {
            match serde_json::from_str(line).map_err(|cause| Failure::file(path)(cause.into()))? {
                Line::Interval(interval) => journal.intervals.push(interval),
                Line::Failure(failure) => journal.failures.push(failure),
            }
        }
        Ok(journal)
    }
}

/// The time on the client's clock.
pub(super) fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}
