//! Computes what has happened between two traffic reports. Reports hold counts since a proxy's start, so every view of
//! recent traffic, and every sum over proxies, needs this difference.
//!
//! A count that has decreased is taken to have started again from zero, as after a restart. For the counts of a series,
//! `has_restarted` asks for more evidence. A figure that is not a count, such as the requests in flight, is taken from
//! the later report.

use std::collections::{BTreeMap, HashMap};

use super::OutcomeReport;
use crate::{SeriesReport, TrafficReport, UnmatchedRequests};

impl OutcomeReport {
    /// What has been counted since an earlier report.
    #[must_use]
    pub fn since(&self, earlier: &OutcomeReport) -> OutcomeReport {
        let no_counts = BTreeMap::new();
        let mut counts = BTreeMap::new();
        for (key, now) in &self.counts {
            let before = earlier.counts.get(key).unwrap_or(&no_counts);
            let added = subtract_by_code(now, before, increase);
            if !added.is_empty() {
                counts.insert(key.clone(), added);
            }
        }

        OutcomeReport {
            traffic: self.traffic.since(&earlier.traffic),
            counts,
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

        let earlier_hosts: HashMap<_, _> = earlier
            .unmatched
            .iter()
            .map(|before| ((&before.gateway, &before.host), before.requests))
            .collect();
        let mut unmatched = Vec::new();
        for now in &self.unmatched {
            let before = earlier_hosts.get(&(&now.gateway, &now.host)).copied().unwrap_or_default();
            let requests = increase(now.requests, before);
            if requests > 0 {
                unmatched.push(UnmatchedRequests { requests, ..now.clone() });
            }
        }

        TrafficReport { series: series.collect(), unmatched, coverage: self.coverage.clone() }
    }
}

/// Whether the counts of a series (one Gateway, route and backend) have started again from zero.
///
/// A lower request count alone does not prove that. The counters are not all read at one instant, so a report can
/// include a request in a series that the next report counts as unmatched. The number of recorded durations never drops
/// in that way. So it must have decreased too, or be zero.
fn has_restarted(now: &SeriesReport, before: &SeriesReport) -> bool {
    let has_fewer_requests = now.totals.requests() < before.totals.requests();
    let duration_count = now.totals.durations.count();
    has_fewer_requests && (duration_count == 0 || duration_count < before.totals.durations.count())
}

/// The difference for a series that has not restarted. A count that has decreased nevertheless gives zero here, unlike
/// in `increase`.
fn series_since(now: &SeriesReport, before: &SeriesReport) -> SeriesReport {
    SeriesReport {
        key: now.key.clone(),
        totals: now.totals.since(&before.totals),
        failures: subtract_by_code(&now.failures, &before.failures, u64::saturating_sub),
        failures_without_5xx: now.failures_without_5xx.saturating_sub(before.failures_without_5xx),
        refusals: subtract_by_code(&now.refusals, &before.refusals, u64::saturating_sub),
        refusals_with_5xx: now.refusals_with_5xx.saturating_sub(before.refusals_with_5xx),
        response_heads: now.response_heads.saturating_sub(before.response_heads),
        open: now.open,
    }
}

/// Subtracts from each count the earlier one with the same code. Codes without an increase are left out.
fn subtract_by_code(
    now: &BTreeMap<String, u64>,
    before: &BTreeMap<String, u64>,
    subtract: fn(u64, u64) -> u64,
) -> BTreeMap<String, u64> {
    let mut differences = BTreeMap::new();
    for (code, count) in now {
        let difference = subtract(*count, before.get(code).copied().unwrap_or_default());
        if difference > 0 {
            differences.insert(code.clone(), difference);
        }
    }
    differences
}

/// The increase of a count. One that has decreased has started again from zero, so all of it is new.
fn increase(now: u64, before: u64) -> u64 {
    now.checked_sub(before).unwrap_or(now)
}
