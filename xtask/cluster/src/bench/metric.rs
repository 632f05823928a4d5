//! The figures that a benchmark run can report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::statistics::Summary;

/// The figures of one run.
pub(super) type Sample = BTreeMap<Metric, f64>;

/// In the order of a table's columns. The first that a case measures is its main figure. [`Metric::title`] has the units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Metric {
    SlowShare,
    Transfer,
    Throughput,
    Cpu,
    User,
    System,
    Rate,
    Busy,
    Mean,
    P50,
    P99,
    P999,
    Longest,
    Compression,
    Scrape,
    Start,
    Connection,
    Resident,
    Anonymous,
    Peak,
    Growth,
    BackendConnections,
    Failed,
    Changes,
    Incorrect,
}

impl Metric {
    pub(super) fn title(self) -> &'static str {
        match self {
            Metric::Throughput => "MB/s",
            Metric::Cpu => "CPU µs",
            Metric::User => "user µs",
            Metric::System => "system µs",
            Metric::Rate => "requests/s",
            Metric::Busy => "% of a core",
            Metric::Mean => "mean ms",
            Metric::P50 => "p50 ms",
            Metric::P99 => "p99 ms",
            Metric::P999 => "p99.9 ms",
            Metric::Longest => "longest ms",
            Metric::SlowShare => "% to the slow endpoint",
            Metric::Compression => "compression ratio",
            Metric::Transfer => "s in all",
            Metric::Scrape => "ms per scrape",
            Metric::Start => "s to ready",
            Metric::Connection => "KB per connection",
            Metric::Resident => "RSS MB",
            Metric::Anonymous => "anonymous MB",
            Metric::Peak => "peak RSS MB",
            Metric::Growth => "% late growth",
            Metric::BackendConnections => "new backend connections",
            Metric::Failed => "failed requests",
            Metric::Changes => "changes served",
            Metric::Incorrect => "wrong responses",
        }
    }

    /// Whether the worst run counts, because a median would hide an event that must never happen.
    pub(super) fn is_worst_case(self) -> bool {
        matches!(self, Metric::Longest | Metric::Incorrect | Metric::Peak)
    }

    /// Whether a target is a lower limit.
    pub(super) fn is_higher_better(self) -> bool {
        matches!(self, Metric::Throughput | Metric::Rate | Metric::Compression)
    }

    /// A ratio of figures as a ratio of costs, in which less is better.
    pub(super) fn cost_ratio(self, ratio: f64) -> f64 {
        if self.is_higher_better() { ratio.recip() } else { ratio }
    }

    /// The values between which the true figure is taken to lie.
    pub(super) fn bounds(self, summary: Summary) -> [f64; 2] {
        if self.is_worst_case() { [summary.high; 2] } else { summary.bounds() }
    }

    /// The figure that represents all runs.
    pub(super) fn representative(self, summary: Summary) -> f64 {
        if self.is_worst_case() { summary.high } else { summary.median }
    }
}
