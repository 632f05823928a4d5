//! Builds the [`TrafficReport`] of this proxy.

use std::sync::Arc;

use portcullis_telemetry::{SeriesReport, TrafficCoverage, TrafficReport, TrafficReportReader};

use super::traffic;
use crate::shared::ProxyState;

/// A reader that does not keep the proxy alive.
pub(crate) fn reader(shared: &Arc<ProxyState>) -> TrafficReportReader {
    let shared = Arc::downgrade(shared);
    TrafficReportReader::new(move || shared.upgrade().map(|shared| read(&shared)).unwrap_or_default())
}

pub(crate) fn read(shared: &ProxyState) -> TrafficReport {
    let series = traffic::read(shared).into_iter().map(|traffic| SeriesReport {
        key: traffic.key.into(),
        totals: traffic.totals,
        ..SeriesReport::default()
    });
    TrafficReport {
        series: SeriesReport::merge(series),
        unmatched: Vec::new(),
        coverage: TrafficCoverage { proxies: 1, ..TrafficCoverage::default() },
    }
}
