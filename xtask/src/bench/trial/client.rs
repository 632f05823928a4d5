//! Load from `testing/bench/load`, which compares every answer, and what it saw.

use std::process::Command;
use std::time::Duration;

use super::stand::{Stand, Work};
use crate::bench::metric::{Metric, Sample};
use crate::process::Failure;

/// How 64 requests at a time get to the proxy.
#[derive(Clone, Copy)]
pub(in crate::bench) enum Connections {
    Kept,
    /// Four on each of 16 kept connections.
    Shared,
    /// Each on a new one.
    New,
    /// Each on a new one that resumes a TLS session.
    Resumed,
}

impl Connections {
    pub(super) fn flags(self) -> &'static [&'static str] {
        match self {
            Connections::Kept => &[],
            Connections::Shared => &["-connections=16", "-streams=4"],
            Connections::New => &["-reconnect"],
            Connections::Resumed => &["-reconnect", "-resume"],
        }
    }
}

/// What the client prints; times of answers are in milliseconds.
#[derive(serde::Deserialize)]
pub(super) struct Seen {
    answers: u64,
    seconds: f64,
    pub(super) wrong: u32,
    pub(super) size: u64,
    pub(super) changes: u32,
    pub(super) mean: f64,
    p50: f64,
    pub(super) p99: f64,
    p999: f64,
    pub(super) max: f64,
}

impl Seen {
    pub(super) fn all_right(self) -> Result<Seen, Failure> {
        match self.wrong {
            0 => Ok(self),
            wrong => Err(Failure::Other(format!("{wrong} answers were wrong, {} right", self.answers))),
        }
    }

    pub(super) fn work(&self, figures: impl Into<Sample>) -> Work {
        Work { count: self.answers, seconds: self.seconds, figures: figures.into() }
    }
}

pub(super) fn run(stand: &Stand<'_>, command: &mut Command) -> Result<Seen, Failure> {
    serde_json::from_str(&stand.output(command)?).map_err(Failure::other)
}

/// No latencies are told: at saturation they are the length of the client's own queue.
pub(super) fn saturate(stand: &Stand<'_>, how: Connections, time: Duration) -> Result<Sample, Failure> {
    stand.cost(|| Ok(run(stand, stand.client("ask", time).args(how.flags()))?.all_right()?.work([])))
}

pub(super) fn pace(stand: &Stand<'_>, rate: f64, time: Duration) -> Result<Sample, Failure> {
    stand.cost(|| {
        let seen = run(stand, stand.client("ask", time).arg(format!("-rate={rate:.0}")))?.all_right()?;
        Ok(seen.work([(Metric::P50, seen.p50), (Metric::P99, seen.p99), (Metric::P999, seen.p999)]))
    })
}
