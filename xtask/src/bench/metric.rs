//! The figures that a benchmark run can report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::statistics::Summary;

/// The figures of one run.
pub(super) type Sample = BTreeMap<Metric, f64>;

/// In the order of a table's columns; [`Metric::title`] has the units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Metric {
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
    Start,
    Connection,
    Resident,
    Growth,
    Changes,
    Incorrect,
}

impl Metric {
    pub(super) fn title(self) -> &'static str {
        match self {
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
            Metric::Start => "s to ready",
            Metric::Connection => "KB per connection",
            Metric::Resident => "RSS MB",
            Metric::Growth => "% late growth",
            Metric::Changes => "changes served",
            Metric::Incorrect => "wrong responses",
        }
    }

    /// Whether the worst run counts, because a median would hide an event that must never happen.
    pub(super) fn is_worst_case(self) -> bool {
        matches!(self, Metric::Longest | Metric::Incorrect)
    }

    /// The figure that represents all runs.
    pub(super) fn representative(self, summary: Summary) -> f64 {
        if self.is_worst_case() { summary.high } else { summary.median }
    }
}
