//! Load from `testing/bench/load`, which verifies every response.

use std::process::Command;
use std::time::Duration;

use xtask::process::Failure;

use super::testbed::{Testbed, Work};
use crate::bench::metric::{Metric, Sample};
use crate::bench::site::{Policy, Site};

/// How the 64 concurrent requests use connections.
#[derive(Clone, Copy)]
pub(in crate::bench) enum Connections {
    KeepAlive,
    /// Four streams on each of 16 connections.
    Shared,
    /// A new connection per request.
    New,
    /// A new connection per request, resuming a TLS session.
    Resumed,
}

impl Connections {
    pub(super) fn flags(self) -> &'static [&'static str] {
        match self {
            Connections::KeepAlive => &[],
            Connections::Shared => &["-connections=16", "-streams=4"],
            Connections::New => &["-reconnect"],
            Connections::Resumed => &["-reconnect", "-resume"],
        }
    }
}

/// The client's report. Latencies are in milliseconds.
#[derive(serde::Deserialize)]
pub(super) struct ClientReport {
    pub(super) responses: u64,
    seconds: f64,
    pub(super) wrong: u32,
    pub(super) size: u64,
    /// The sum of all response bodies, as they were sent.
    body_bytes: u64,
    /// Responses of the slow endpoint.
    slow: u64,
    pub(super) changes: u32,
    pub(super) mean: f64,
    p50: f64,
    pub(super) p99: f64,
    p999: f64,
    pub(super) max: f64,
}

impl ClientReport {
    pub(super) fn require_correct(self) -> Result<ClientReport, Failure> {
        match self.wrong {
            0 => Ok(self),
            wrong => Err(Failure::Other(format!("{wrong} responses were wrong, {} correct", self.responses))),
        }
    }

    /// How well the site's policy did its job.
    fn policy_figures(&self, site: &Site) -> Sample {
        let responses = self.responses as f64;
        match site.policy {
            Some(Policy::Compression(_)) => {
                [(Metric::Compression, site.download as f64 * responses / self.body_bytes as f64)].into()
            }
            Some(Policy::LeastRequest) => [(Metric::SlowShare, self.slow as f64 / responses * 100.0)].into(),
            _ => Sample::new(),
        }
    }

    pub(super) fn work(&self, figures: impl Into<Sample>) -> Work {
        Work { count: self.responses, seconds: self.seconds, figures: figures.into() }
    }
}

pub(super) fn run(testbed: &Testbed<'_>, command: &mut Command) -> Result<ClientReport, Failure> {
    serde_json::from_str(&testbed.output(command)?).map_err(Failure::other)
}

/// Reports no latencies, because at saturation they only reflect the client's own queue.
pub(super) fn saturate(
    testbed: &Testbed<'_>,
    connections: Connections,
    time: Duration,
) -> Result<Sample, Failure> {
    testbed.cost(|| {
        let report =
            run(testbed, testbed.client("ask", time).args(connections.flags()))?.require_correct()?;
        Ok(report.work(report.policy_figures(testbed.site)))
    })
}

pub(super) fn pace(testbed: &Testbed<'_>, rate: f64, time: Duration) -> Result<Sample, Failure> {
    testbed.cost(|| {
        let report =
            run(testbed, testbed.client("ask", time).arg(format!("-rate={rate:.0}")))?.require_correct()?;
        let mut figures = report.policy_figures(testbed.site);
        figures.extend([(Metric::P50, report.p50), (Metric::P99, report.p99), (Metric::P999, report.p999)]);
        Ok(report.work(figures))
    })
}
