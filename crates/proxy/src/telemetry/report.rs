//! Builds the [`TrafficReport`] of this proxy.

use std::sync::Arc;

use portcullis_telemetry::{MissingFigure, TrafficCoverage, TrafficReport, TrafficReportReader};

use super::traffic;
use crate::shared::ProxyState;

/// A reader that does not keep the proxy alive.
pub(crate) fn reader(shared: &Arc<ProxyState>) -> TrafficReportReader {
    let shared = Arc::downgrade(shared);
    TrafficReportReader::new(move || {
        let Some(shared) = shared.upgrade() else { return TrafficReport::default() };
        shared.surveys.recount_blocking();
        with_hosts(&shared)
    })
}

/// The report, with the open requests as the workers last counted them.
pub(crate) fn with_hosts(shared: &ProxyState) -> TrafficReport {
    TrafficReport {
        series: traffic::reading(shared).into_reports(),
        unmatched: shared.unmatched.by_host(),
        coverage: TrafficCoverage { proxies: 1, ..TrafficCoverage::default() },
    }
}

/// The same, with unmatched requests only by Gateway.
pub(crate) fn without_hosts(shared: &ProxyState) -> TrafficReport {
    let mut report = with_hosts(shared);
    report.unmatched = shared.unmatched.by_gateway();
    report.coverage.missing.insert(MissingFigure::UnmatchedHosts);
    report
}
