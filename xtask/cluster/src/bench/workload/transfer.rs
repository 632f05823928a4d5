//! Times one large upload or download over a connection with a long round trip.

use std::time::Duration;

use xtask::process::Failure;

use super::testbed::Testbed;
use crate::bench::metric::{Metric, Sample};
use crate::measure;

/// The client's report.
#[derive(serde::Deserialize)]
struct TransferReport {
    seconds: f64,
    /// Bytes per second in the second half of the body.
    rate: f64,
}

pub(super) fn run_once(testbed: &Testbed<'_>, round_trip: Duration) -> Result<Sample, Failure> {
    let mut command = testbed.client("transfer", Duration::ZERO);
    command.arg(format!("-round-trip={}ms", round_trip.as_millis()));
    let report: TransferReport =
        serde_json::from_str(&testbed.output(&mut command)?).map_err(Failure::other)?;
    Ok(Sample::from([
        (Metric::Throughput, report.rate / 1e6),
        (Metric::Transfer, report.seconds),
        (Metric::Peak, measure::peak_resident(testbed.proxy.pid())),
    ]))
}
