//! The sums over a fleet's proxies. They grow by what each proxy has counted since its previous reading, so they do not
//! decrease when one restarts or leaves.

use std::collections::{BTreeMap, HashMap, HashSet};

use portcullis_model::Origin;
use portcullis_telemetry::{OpenRequests, SeriesKey, SeriesReport, TrafficReport, UnmatchedRequests};

use super::limits::{MAX_HOST_BYTES, MAX_REASON_BYTES, MAX_REASONS, MAX_UNMATCHED_HOSTS};
use super::scope::{Backend, FleetScope};

/// The Gateway and host of unmatched requests.
type UnmatchedKey = (Option<Origin>, Option<String>);

/// What a proxy last reported, by its own keys.
#[derive(Debug, Default)]
pub(super) struct ProxyCounts {
    series: HashMap<SeriesKey, SeriesReport>,
    unmatched: HashMap<UnmatchedKey, u64>,
    /// Those that have finished a request since the reading before.
    responding_backends: HashSet<Backend>,
}

impl ProxyCounts {
    /// Keeps what the fleet serves. It also keeps the series of `previous`, which would otherwise count twice if their
    /// route came back.
    pub(super) fn new(report: TrafficReport, scope: &FleetScope, previous: &ProxyCounts) -> Self {
        let mut counts = Self::default();
        for mut series in report.series {
            let before = previous.series.get(&series.key);
            if before.is_some() || scope.admit(&series.key).is_some() {
                if series.totals.requests() != before.map_or(0, |before| before.totals.requests()) {
                    counts.responding_backends.extend(series.key.backend.clone());
                }
                series.failures = reason_codes(series.failures);
                series.refusals = reason_codes(series.refusals);
                counts.series.insert(series.key.clone(), series);
            }
        }
        for UnmatchedRequests { gateway, host, requests } in report.unmatched {
            let is_host = host.as_ref().is_none_or(|host| host.len() <= MAX_HOST_BYTES);
            if is_host && gateway.as_ref().is_none_or(|gateway| scope.has_gateway(gateway)) {
                counts.unmatched.insert((gateway, host), requests);
            }
        }
        counts
    }

    /// The number of series and of hosts.
    pub(super) fn len(&self) -> usize {
        self.series.len() + self.unmatched.len()
    }

    /// The series that had requests in flight.
    pub(super) fn busy_series(&self) -> impl Iterator<Item = &SeriesReport> {
        self.series.values().filter(|series| series.open != OpenRequests::default())
    }

    pub(super) fn is_backend_responding(&self, series: &SeriesReport) -> bool {
        series.key.backend.as_ref().is_some_and(|backend| self.responding_backends.contains(backend))
    }
}

fn reason_codes(counts: BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let is_code = |code: &str| {
        let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        code.len() <= MAX_REASON_BYTES && code.bytes().all(is_valid)
    };
    counts.into_iter().filter(|(code, _)| is_code(code)).take(MAX_REASONS).collect()
}

/// The finished requests of a fleet, since its proxies were first read.
#[derive(Debug, Default)]
pub(super) struct FleetTotals {
    series: HashMap<SeriesKey, SeriesReport>,
    unmatched: HashMap<UnmatchedKey, u64>,
}

impl FleetTotals {
    /// Adds what a proxy has counted between two readings. A count that has decreased has started again from zero.
    pub(super) fn add(&mut self, previous: &ProxyCounts, current: &ProxyCounts, scope: &FleetScope) {
        let zero = SeriesReport::default();
        for (reported, now) in &current.series {
            let Some(key) = scope.admit(reported) else { continue };
            let before = previous.series.get(reported);
            let before = before.filter(|before| before.totals.requests() <= now.totals.requests());
            add_increase(series_of(&mut self.series, key), before.unwrap_or(&zero), now);
        }
        for (reported, &now) in &current.unmatched {
            let before = previous.unmatched.get(reported).copied().filter(|before| *before <= now);
            let increase = now - before.unwrap_or_default();
            if increase > 0 {
                let (gateway, host) = reported.clone();
                self.add_unmatched((gateway.or_else(|| scope.only_gateway().cloned()), host), increase);
            }
        }
    }

    fn add_unmatched(&mut self, mut key: UnmatchedKey, requests: u64) {
        if self.unmatched.len() >= MAX_UNMATCHED_HOSTS && !self.unmatched.contains_key(&key) {
            key.1 = None;
        }
        let total = self.unmatched.entry(key).or_default();
        *total = total.saturating_add(requests);
    }

    /// Forgets what the fleet no longer serves.
    pub(super) fn retain(&mut self, scope: &FleetScope) {
        self.series.retain(|key, _| scope.admit(key).is_some());
        self.unmatched.retain(|(gateway, _), _| gateway.as_ref().is_none_or(|one| scope.has_gateway(one)));
    }

    /// Makes room for new hosts once there is none, by forgetting those that none of `proxies` reports any longer.
    pub(super) fn evict_hosts(&mut self, proxies: &[&ProxyCounts]) {
        if self.unmatched.len() >= MAX_UNMATCHED_HOSTS {
            let is_reported =
                |key: &UnmatchedKey| proxies.iter().any(|proxy| proxy.unmatched.contains_key(key));
            self.unmatched.retain(|key, _| key.1.is_none() || is_reported(key));
        }
    }

    /// Adds the totals of another fleet.
    pub(super) fn merge(&mut self, other: &FleetTotals) {
        let zero = SeriesReport::default();
        for (key, series) in &other.series {
            add_increase(series_of(&mut self.series, key.clone()), &zero, series);
        }
        for (key, requests) in &other.unmatched {
            let total = self.unmatched.entry(key.clone()).or_default();
            *total = total.saturating_add(*requests);
        }
    }

    pub(super) fn add_open(&mut self, key: SeriesKey, open: &OpenRequests) {
        series_of(&mut self.series, key).open.add(open);
    }

    /// A report without coverage, ordered by keys.
    pub(super) fn into_report(self) -> TrafficReport {
        let mut series: Vec<SeriesReport> = self.series.into_values().collect();
        series.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let ordered: BTreeMap<UnmatchedKey, u64> = self.unmatched.into_iter().collect();
        let unmatched = ordered.into_iter().map(|((gateway, host), requests)| UnmatchedRequests {
            gateway,
            host,
            requests,
        });
        TrafficReport { series, unmatched: unmatched.collect(), ..TrafficReport::default() }
    }
}

/// The series with this key, which is added if there is none.
pub(super) fn series_of(all: &mut HashMap<SeriesKey, SeriesReport>, key: SeriesKey) -> &mut SeriesReport {
    all.entry(key).or_insert_with_key(|key| SeriesReport { key: key.clone(), ..SeriesReport::default() })
}

fn add_increase(sum: &mut SeriesReport, before: &SeriesReport, now: &SeriesReport) {
    sum.totals.add(&now.totals.since(&before.totals));
    add_reasons(&mut sum.failures, &before.failures, &now.failures);
    add_reasons(&mut sum.refusals, &before.refusals, &now.refusals);
    let failures_without_5xx = now.failures_without_5xx.saturating_sub(before.failures_without_5xx);
    sum.failures_without_5xx = sum.failures_without_5xx.saturating_add(failures_without_5xx);
    let refusals_with_5xx = now.refusals_with_5xx.saturating_sub(before.refusals_with_5xx);
    sum.refusals_with_5xx = sum.refusals_with_5xx.saturating_add(refusals_with_5xx);
    let response_heads = now.response_heads.saturating_sub(before.response_heads);
    sum.response_heads = sum.response_heads.saturating_add(response_heads);
}

fn add_reasons(
    sums: &mut BTreeMap<String, u64>,
    before: &BTreeMap<String, u64>,
    now: &BTreeMap<String, u64>,
) {
    for (code, count) in now {
        let increase = count.saturating_sub(before.get(code).copied().unwrap_or_default());
        if increase > 0 && (sums.len() < MAX_REASONS || sums.contains_key(code)) {
            let sum = sums.entry(code.clone()).or_default();
            *sum = sum.saturating_add(increase);
        }
    }
}
