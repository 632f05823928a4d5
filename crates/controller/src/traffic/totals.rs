//! Adds up the traffic figures of a *fleet*, the proxy pods of one Gateway or GatewayClass.
//!
//! If we simply summed the proxies' counters, the sum would drop whenever a pod restarts or leaves. So we keep our own totals, and add what each
//! proxy has counted since its previous *reading*. A *series* is the figures for one route and backend. A request is *unmatched* if no route
//! matched it.

use std::collections::{BTreeMap, HashMap, HashSet};

use portcullis_model::Origin;
use portcullis_telemetry::{
    EndpointFault, OpenRequests, OutcomeReport, SeriesKey, SeriesReport, TrafficCoverage, TrafficReport,
    UnmatchedRequests, Unobserved, add_by_reason,
};

use super::limits::{
    MAX_CAUSE_BYTES, MAX_HOST_BYTES, MAX_OUTCOME_KEYS, MAX_REASON_BYTES, MAX_REASONS, MAX_UNMATCHED_HOSTS,
};
use super::scope::{Backend, FleetScope};

/// The Gateway and host of unmatched requests.
type UnmatchedKey = (Option<Origin>, Option<String>);

/// What a proxy last reported. The keys are as the proxy sent them: `FleetScope::admit` has not yet filled in their Gateway, nor
/// renamed their backend.
#[derive(Debug, Default)]
pub(super) struct ProxyCounts {
    report: OutcomeReport,
    /// The backends that have finished a request since the reading before.
    responding_backends: HashSet<Backend>,
}

impl ProxyCounts {
    /// Takes from an untrusted report only what the fleet serves and what is well-formed.
    ///
    /// A series that was in the `previous` reading is kept even if its route is no longer served. Without that baseline, the proxy's whole count
    /// would be added a second time if the route came back.
    pub(super) fn new(mut report: OutcomeReport, scope: &FleetScope, previous: &ProxyCounts) -> Self {
        let is_served = |key: &SeriesKey| scope.admit(key).is_some();
        let previous_series = &previous.report.traffic.series;
        let previous_requests: HashMap<&SeriesKey, u64> =
            previous_series.iter().map(|series| (&series.key, series.totals.requests())).collect();

        let TrafficReport { series: all_series, unmatched, .. } = &mut report.traffic;
        all_series.retain(|series| previous_requests.contains_key(&series.key) || is_served(&series.key));
        unmatched.retain(|UnmatchedRequests { gateway, host, .. }| {
            host.as_ref().is_none_or(|host| host.len() <= MAX_HOST_BYTES)
                && gateway.as_ref().is_none_or(|gateway| scope.has_gateway(gateway))
        });

        let mut responding_backends = HashSet::new();
        for series in all_series {
            let requests_before = previous_requests.get(&series.key).copied().unwrap_or_default();
            if series.totals.requests() != requests_before
                && let Some(backend) = &series.key.backend
            {
                responding_backends.insert(backend.clone());
            }
            retain_valid_reason_codes(&mut series.failures);
            retain_valid_reason_codes(&mut series.refusals);
        }

        report.counts.retain(|key, _| {
            previous.report.counts.contains_key(key)
                || (is_served(&key.series) && key.host.as_deref().is_none_or(is_plausible_host))
        });
        for counts in report.counts.values_mut() {
            retain_valid_reason_codes(counts);
        }
        report.stalled.retain(|key, _| is_served(key));
        report.endpoints.retain(|(key, fault)| is_served(key) && is_well_formed(fault));
        Self { report, responding_backends }
    }

    /// The size of these counts, for the limit on a fleet's series. A series or an unmatched host counts as one. Any
    /// other entry counts as a quarter, since it takes about a quarter of their memory.
    pub(super) fn len(&self) -> usize {
        let OutcomeReport { traffic, counts, stalled, endpoints, .. } = &self.report;
        let others =
            counts.values().map(|codes| codes.len().max(1)).sum::<usize>() + stalled.len() + endpoints.len();
        traffic.series.len() + traffic.unmatched.len() + others / 4
    }

    /// The series that had requests in flight.
    pub(super) fn busy_series(&self) -> impl Iterator<Item = &SeriesReport> {
        self.report.traffic.series.iter().filter(|series| series.open != OpenRequests::default())
    }

    pub(super) fn is_backend_responding(&self, series: &SeriesReport) -> bool {
        series.key.backend.as_ref().is_some_and(|backend| self.responding_backends.contains(backend))
    }
}

/// Whether a text can be a hostname or an address.
fn is_plausible_host(text: &str) -> bool {
    text.len() <= MAX_HOST_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Whether the texts of a fault are short and printable. They are shown on the dashboard, and kept in the controller's
/// memory.
fn is_well_formed(fault: &EndpointFault) -> bool {
    let is_line = |text: &str| text.len() <= MAX_CAUSE_BYTES && !text.contains(char::is_control);
    match fault {
        EndpointFault::Slow { address, .. } => is_plausible_host(address),
        EndpointFault::Unreachable { reason, cause } => {
            is_reason_code(reason) && cause.as_deref().is_none_or(is_line)
        }
        _ => false,
    }
}

/// Whether a text has the form of a reason code, such as `connect_failed`.
fn is_reason_code(text: &str) -> bool {
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    text.len() <= MAX_REASON_BYTES && text.bytes().all(is_valid)
}

/// Drops the counts whose code is malformed, and those beyond `MAX_REASONS`.
fn retain_valid_reason_codes(counts: &mut BTreeMap<String, u64>) {
    *counts = std::mem::take(counts)
        .into_iter()
        .filter(|(code, _)| is_reason_code(code))
        .take(MAX_REASONS)
        .collect();
}

/// The finished requests of a fleet, since its proxies were first read.
#[derive(Debug, Default)]
pub(super) struct FleetTotals {
    series: HashMap<SeriesKey, SeriesReport>,
    unmatched: HashMap<UnmatchedKey, u64>,
    /// The outcomes of connections and rejected requests. Its `traffic` stays empty.
    outcomes: OutcomeReport,
}

impl FleetTotals {
    /// Adds what a proxy has counted between two readings.
    pub(super) fn add(&mut self, previous: &ProxyCounts, current: &ProxyCounts, scope: &FleetScope) {
        let added = current.report.since(&previous.report);
        for series in added.traffic.series {
            let Some(key) = scope.admit(&series.key) else { continue };
            let sum = series_of(&mut self.series, key);
            let failures = counts_that_fit(&sum.failures, series.failures);
            let refusals = counts_that_fit(&sum.refusals, series.refusals);
            sum.add(&SeriesReport { failures, refusals, open: OpenRequests::default(), ..series });
        }

        for UnmatchedRequests { gateway, host, requests } in added.traffic.unmatched {
            let gateway = gateway.or_else(|| scope.only_gateway().cloned());
            self.add_unmatched((gateway, host), requests);
        }

        for (mut key, counts) in added.counts {
            let Some(series) = scope.admit(&key.series) else { continue };
            key.series = series;
            let has_room =
                self.outcomes.counts.len() < MAX_OUTCOME_KEYS || self.outcomes.counts.contains_key(&key);
            if has_room {
                let sums = self.outcomes.counts.entry(key).or_default();
                add_by_reason(sums, &counts_that_fit(sums, counts));
            }
        }
    }

    /// Adds what a proxy reports about its present state: stalled transfers, faulty endpoints, and the figures that it cannot observe. Requests in
    /// flight are added by `add_open`.
    pub(super) fn add_state(&mut self, ProxyCounts { report, .. }: &ProxyCounts) {
        for (key, count) in &report.stalled {
            let sum = self.outcomes.stalled.entry(key.clone()).or_default();
            *sum = sum.saturating_add(*count);
        }
        self.outcomes.endpoints.extend_from_slice(&report.endpoints);
        self.outcomes.unobserved.extend(&report.unobserved);
    }

    /// Adds unmatched requests. Once there are too many hosts, a new one is counted without its name.
    fn add_unmatched(&mut self, mut key: UnmatchedKey, requests: u64) {
        if self.unmatched.len() >= MAX_UNMATCHED_HOSTS && !self.unmatched.contains_key(&key) {
            let (_, host) = &mut key;
            *host = None;
        }
        let total = self.unmatched.entry(key).or_default();
        *total = total.saturating_add(requests);
    }

    /// Forgets what the fleet no longer serves.
    pub(super) fn retain(&mut self, scope: &FleetScope) {
        self.series.retain(|key, _| scope.admit(key).is_some());
        self.outcomes.counts.retain(|key, _| scope.admit(&key.series).is_some());
        self.unmatched
            .retain(|(gateway, _), _| gateway.as_ref().is_none_or(|gateway| scope.has_gateway(gateway)));
    }

    /// If the table of unmatched hosts is full, makes room by forgetting the hosts that none of `proxies` reports any longer.
    pub(super) fn evict_hosts(&mut self, proxies: &[&ProxyCounts]) {
        if self.unmatched.len() < MAX_UNMATCHED_HOSTS {
            return;
        }
        let all_unmatched = proxies.iter().flat_map(|proxy| &proxy.report.traffic.unmatched);
        let reported: HashSet<_> =
            all_unmatched.map(|unmatched| (&unmatched.gateway, &unmatched.host)).collect();
        self.unmatched.retain(|(gateway, host), _| host.is_none() || reported.contains(&(gateway, host)));
    }

    /// Adds the totals of another fleet.
    pub(super) fn merge(&mut self, other: &FleetTotals) {
        for (key, series) in &other.series {
            series_of(&mut self.series, key.clone()).add(series);
        }

        if other.outcomes.counts.len() >= MAX_OUTCOME_KEYS {
            self.outcomes.unobserved.insert(Unobserved::FurtherSources);
        }
        for (key, counts) in &other.outcomes.counts {
            add_by_reason(self.outcomes.counts.entry(key.clone()).or_default(), counts);
        }

        for (key, requests) in &other.unmatched {
            let total = self.unmatched.entry(key.clone()).or_default();
            *total = total.saturating_add(*requests);
        }
    }

    /// Adds requests in flight to a series.
    pub(super) fn add_open(&mut self, key: SeriesKey, open: &OpenRequests) {
        series_of(&mut self.series, key).open.add(open);
    }

    /// The totals as a report, ordered by keys.
    pub(super) fn into_report(self, coverage: TrafficCoverage) -> OutcomeReport {
        let mut series: Vec<SeriesReport> = self.series.into_values().collect();
        series.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let ordered: BTreeMap<UnmatchedKey, u64> = self.unmatched.into_iter().collect();
        let unmatched = ordered.into_iter().map(|((gateway, host), requests)| UnmatchedRequests {
            gateway,
            host,
            requests,
        });

        let mut report = self.outcomes;
        report.traffic = TrafficReport { series, unmatched: unmatched.collect(), coverage };

        // Several proxies may report the same fault. For each series, keep only one "slow" fault and one "unreachable" fault.
        let identity = |(key, fault): &(SeriesKey, EndpointFault)| {
            (key.clone(), matches!(fault, EndpointFault::Slow { .. }))
        };
        report.endpoints.sort_by_cached_key(identity);
        report.endpoints.dedup_by_key(|entry| identity(entry));
        report
    }
}

/// The series with this key, which is added if there is none.
pub(super) fn series_of(all: &mut HashMap<SeriesKey, SeriesReport>, key: SeriesKey) -> &mut SeriesReport {
    all.entry(key).or_insert_with_key(|key| SeriesReport { key: key.clone(), ..SeriesReport::default() })
}

/// The counts that may be added to `sums`: those whose code is in `sums` already, and as many new ones as keep `sums` within
/// `MAX_REASONS` codes.
fn counts_that_fit(sums: &BTreeMap<String, u64>, counts: BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let (mut kept, new): (BTreeMap<_, _>, _) =
        counts.into_iter().partition(|(code, _)| sums.contains_key(code));
    let room = MAX_REASONS.saturating_sub(sums.len());
    kept.extend(new.into_iter().take(room));
    kept
}
