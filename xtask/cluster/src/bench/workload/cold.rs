//! Measures the time from process start to readiness, and verifies that routes are served by then.

use xtask::process::Failure;

use crate::bench::case::ProxyUnderTest;
use crate::bench::harness::Harness;
use crate::bench::metric::{Metric, Sample};
use crate::bench::server::{Server, get};
use crate::bench::site::BODY;
use crate::measure;

/// Every n-th route is requested, starting with the last, which is the most likely to be late.
const STEP: usize = 50;

pub(super) fn run_once(harness: &Harness, under_test: &ProxyUnderTest) -> Result<Sample, Failure> {
    let (backend, requests) = (Server::backend(harness, &under_test.site)?, under_test.site.requests());
    let proxy = Server::proxy(harness, under_test, backend.slot.port)?;
    let requested = requests.lines().rev().step_by(STEP).filter_map(|line| line.split_once(' '));
    let wrong =
        requested.filter(|(host, path)| !get(proxy.slot.port, host, path).is_ok_and(|body| body == BODY));
    Ok(Sample::from([
        (Metric::Incorrect, wrong.count() as f64),
        (Metric::Start, proxy.start.as_secs_f64()),
        (Metric::Resident, measure::resident(proxy.pid())),
        (Metric::Anonymous, measure::anonymous_resident(proxy.pid())),
    ]))
}
