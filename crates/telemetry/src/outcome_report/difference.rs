//! What has happened between two reports. Every view and every sum over proxies takes it from here.
//!
//! A count that has decreased has started again from zero. What is not a count, such as the requests in flight, is that of the
//! later report.

use std::collections::{BTreeMap, HashMap};

use super::OutcomeReport;
use crate::{SeriesReport, TrafficReport, UnmatchedRequests};

impl OutcomeReport {
    /// What has been counted since an earlier report.
    #[must_use]
    pub fn since(&self, earlier: &OutcomeReport) -> OutcomeReport {
        let none = BTreeMap::new();
        let counts = self.counts.iter().filter_map(|(key, now)| {
            let added = by_code(now, earlier.counts.get(key).unwrap_or(&none), increase);
            (!added.is_empty()).then(|| (key.clone(), added))
        });
        OutcomeReport {
            traffic: self.traffic.since(&earlier.traffic),
            counts: counts.collect(),
            stalled: self.stalled.clone(),
            endpoints: self.endpoints.clone(),
            unobserved: self.unobserved.clone(),
        }
    }
}

impl TrafficReport {
    /// What has been counted since an earlier report.
    #[must_use]
    pub fn since(&self, earlier: &TrafficReport) -> TrafficReport {
        let earlier_series: HashMap<_, _> =
            earlier.series.iter().map(|series| (&series.key, series)).collect();
        let series = self.series.iter().map(|now| match earlier_series.get(&now.key) {
            Some(before) if !has_restarted(now, before) => series_since(now, before),
            _ => now.clone(),
        });

        let earlier_hosts: HashMap<_, _> =
            earlier.unmatched.iter().map(|one| ((&one.gateway, &one.host), one.requests)).collect();
        let unmatched = self.unmatched.iter().filter_map(|now| {
            let before = earlier_hosts.get(&(&now.gateway, &now.host)).copied().unwrap_or_default();
            let requests = increase(now.requests, before);
            (requests > 0).then(|| UnmatchedRequests { requests, ..now.clone() })
        });

        TrafficReport {
            series: series.collect(),
            unmatched: unmatched.collect(),
            coverage: self.coverage.clone(),
        }
    }
}

/// A reading is not atomic, so a series can lose a request that turns out to be unmatched. Its durations lose none.
fn has_restarted(now: &SeriesReport, before: &SeriesReport) -> bool {
    let timed = now.totals.durations.count();
    now.totals.requests() < before.totals.requests()
        && (timed == 0 || timed < before.totals.durations.count())
}

fn series_since(now: &SeriesReport, before: &SeriesReport) -> SeriesReport {
    SeriesReport {
        key: now.key.clone(),
        totals: now.totals.since(&before.totals),
        failures: by_code(&now.failures, &before.failures, u64::saturating_sub),
        failures_without_5xx: now.failures_without_5xx.saturating_sub(before.failures_without_5xx),
        refusals: by_code(&now.refusals, &before.refusals, u64::saturating_sub),
        refusals_with_5xx: now.refusals_with_5xx.saturating_sub(before.refusals_with_5xx),
        response_heads: now.response_heads.saturating_sub(before.response_heads),
        open: now.open,
    }
}

fn by_code(
    now: &BTreeMap<String, u64>,
    before: &BTreeMap<String, u64>,
    subtract: fn(u64, u64) -> u64,
) -> BTreeMap<String, u64> {
    let added = now
        .iter()
        .map(|(code, count)| (code, subtract(*count, before.get(code).copied().unwrap_or_default())));
    added.filter(|(_, count)| *count > 0).map(|(code, count)| (code.clone(), count)).collect()
}

fn increase(now: u64, before: u64) -> u64 {
    now.checked_sub(before).unwrap_or(now)
}
