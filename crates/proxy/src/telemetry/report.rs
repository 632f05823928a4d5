//! Builds the [`OutcomeReport`] of this proxy.

use std::sync::Arc;

use portcullis_telemetry::{
    EndpointFault, MissingFigure, OutcomeReport, TrafficCoverage, TrafficReport, TrafficReportReader,
};

use super::{outcomes, traffic};
use crate::shared::ProxyState;

/// A reader of the proxy's report, which does not keep the proxy alive.
pub(crate) fn reader(shared: &Arc<ProxyState>) -> TrafficReportReader {
    let shared = Arc::downgrade(shared);
    TrafficReportReader::of_outcomes(move || {
        let Some(shared) = shared.upgrade() else { return OutcomeReport::default() };

        // Have the workers count their open requests afresh.
        shared.surveys.recount_blocking();
        with_hosts(&shared)
    })
}

/// The full report, which names the hosts of the requests that matched no rule. The numbers of open requests are from the
/// last time that the workers were asked to count them.
pub(crate) fn with_hosts(shared: &ProxyState) -> OutcomeReport {
    let reading = traffic::reading(shared);
    let mut report = outcomes::report(shared, &reading);
    report.traffic = TrafficReport {
        series: reading.into_reports(),
        unmatched: shared.unmatched.by_host(),
        coverage: TrafficCoverage { proxies: 1, ..TrafficCoverage::default() },
    };
    report
}

/// The report for a reader without authorization. Unmatched requests are shown only by Gateway. Of the endpoints'
/// faults only slowness is kept, so the report does not say why an endpoint fails.
pub(crate) fn without_hosts(shared: &ProxyState) -> OutcomeReport {
    let mut report = with_hosts(shared);
    report.traffic.unmatched = shared.unmatched.by_gateway();
    report.traffic.coverage.missing.insert(MissingFigure::UnmatchedHosts);
    report.endpoints.retain(|(_, fault)| matches!(fault, EndpointFault::Slow { .. }));
    report
}
