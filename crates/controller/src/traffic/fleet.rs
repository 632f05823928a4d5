//! Tracks the traffic figures of one *fleet*, the proxy pods of one Gateway or GatewayClass, for the dashboard.
//!
//! A *reading* is one request for a proxy's counters. This module keeps each proxy's last reading, adds what is new to the fleet's
//! totals, and decides when the proxy is read again. A *series* is the figures for one route and backend.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::Ports;
use portcullis_telemetry::{MissingFigure, OutcomeReport, TrafficCoverage, UnreadProxy};

use super::limits::{
    IN_FLIGHT_VALIDITY, MAX_FLEET_SERIES, MAX_PAUSE, MAX_PROXIES, MIN_DECODING_TIME, MIN_PAUSE, PAUSE_FACTOR,
    STALE_AFTER,
};
use super::scope::FleetScope;
use super::source::{ReadError, Source};
use super::totals::{FleetTotals, ProxyCounts};

/// An [`UnreadProxy`] tells the dashboard that a proxy's figures are missing. If such an entry is about several pods
/// rather than one, it has this as its name.
const SEVERAL_PODS: &str = "pods";

/// What a fleet serves, and its proxies.
pub(super) struct FleetTargets {
    pub(super) ports: Arc<Ports>,
    /// The fleet's proxies. `None` if they cannot be listed.
    pub(super) proxies: Option<Vec<ProxyTarget>>,
}

/// A proxy to read.
#[derive(Clone, Debug)]
pub(super) struct ProxyTarget {
    pub(super) name: Arc<str>,
    pub(super) source: Source,
    /// Whether the proxy's pod is being deleted, so that it is expected to stop responding.
    pub(super) is_terminating: bool,
}

/// The outcome of reading a proxy.
pub(super) struct Reading {
    pub(super) result: Result<OutcomeReport, ReadError>,
    /// How long the proxy took to respond.
    pub(super) response_time: Duration,
    /// How long this process took to decode the response.
    pub(super) decoding_time: Duration,
}

/// The traffic of a fleet, or of the local Envoy.
#[derive(Default)]
pub(super) struct FleetTraffic {
    scope: Arc<FleetScope>,
    proxies: BTreeMap<Arc<str>, Proxy>,
    /// Why `proxies` lacks some of the fleet's proxies, if it does: the pods are not listed, or there are more than `MAX_PROXIES`.
    omission: Option<String>,
    totals: FleetTotals,
}

/// One proxy's last reading, and the timing of its next.
struct Proxy {
    target: ProxyTarget,
    counts: ProxyCounts,
    /// When `counts` were read.
    counted_at: Option<Instant>,
    /// The figures that the proxy cannot give.
    missing: BTreeSet<MissingFigure>,
    /// Why the last reading failed, or is incomplete.
    error: Option<String>,
    /// When the last reading ended.
    read_at: Option<Instant>,
    is_being_read: bool,
    response_time: Duration,
    decoding_time: Duration,
}

impl Proxy {
    fn new(target: ProxyTarget, now: Instant) -> Self {
        // The local Envoy starts with this process, so all that it counts is new. A pod may have been running for a long time,
        // so its first reading only serves as a baseline.
        let starts_at_zero = matches!(target.source, Source::LocalEnvoy(_));
        Self {
            target,
            counts: ProxyCounts::default(),
            counted_at: starts_at_zero.then_some(now),
            missing: BTreeSet::new(),
            error: None,
            read_at: None,
            is_being_read: false,
            response_time: Duration::ZERO,
            decoding_time: Duration::ZERO,
        }
    }

    fn has_recent_counts(&self, now: Instant) -> bool {
        self.counted_at.is_some_and(|counted_at| now.duration_since(counted_at) < STALE_AFTER)
    }

    /// Adds the proxy's requests in flight to `totals`.
    ///
    /// The dashboard wants to know whether requests are stuck. Our own proxy reports that. For an Envoy, the dashboard infers
    /// it if requests are in flight and none finishes. Between two readings none seems to finish, so an old reading would look
    /// like stuck requests. Therefore, if an Envoy's last reading is old, we count only the requests to backends that finished
    /// no request between the last two readings.
    fn add_open_requests(&self, totals: &mut FleetTotals, scope: &FleetScope, now: Instant) {
        // A proxy that has the figure `Waits` tells us which requests in flight are waiting, and for how long.
        let reports_waits = !self.missing.contains(&MissingFigure::Waits);
        let is_fresh =
            self.counted_at.is_some_and(|counted_at| now.duration_since(counted_at) < IN_FLIGHT_VALIDITY);

        for series in self.counts.busy_series() {
            let is_trusted = reports_waits || is_fresh || !self.counts.is_backend_responding(series);
            if is_trusted && let Some(key) = scope.admit(&series.key) {
                totals.add_open(key, &series.open);
            }
        }
    }

    /// Why the proxy's figures are not current. `None` if they are.
    fn unread_reason(&self, now: Instant) -> Option<&str> {
        if self.error.is_some() {
            self.error.as_deref()
        } else if self.read_at.is_some() && self.has_recent_counts(now) {
            None
        } else {
            Some("it is still being read")
        }
    }
}

impl FleetTraffic {
    /// Follows the fleet's configuration and pods.
    pub(super) fn set_targets(&mut self, targets: FleetTargets, now: Instant) {
        if !self.scope.is_built_from(&targets.ports) {
            self.scope = Arc::new(FleetScope::new(targets.ports));
            self.totals.retain(&self.scope);
        }

        self.omission = match &targets.proxies {
            None => Some("they are not listed yet, or the controller may not list and watch pods".to_owned()),
            Some(proxies) if proxies.len() > MAX_PROXIES => {
                Some(format!("only {MAX_PROXIES} of the fleet's {} pods are read", proxies.len()))
            }
            Some(_) => None,
        };

        let mut previous = std::mem::take(&mut self.proxies);
        for target in targets.proxies.unwrap_or_default().into_iter().take(MAX_PROXIES) {
            let proxy = match previous.remove(&target.name) {
                Some(existing) => Proxy { target, ..existing },
                None => Proxy::new(target, now),
            };
            self.proxies.insert(Arc::clone(&proxy.target.name), proxy);
        }
    }

    pub(super) fn scope(&self) -> &Arc<FleetScope> {
        &self.scope
    }

    /// How long this process takes to decode one response from each of the fleet's proxies.
    pub(super) fn decoding_time(&self) -> Duration {
        self.proxies.values().map(|proxy| proxy.decoding_time.max(MIN_DECODING_TIME)).sum()
    }

    /// The proxies to read now. The caller must [record](Self::record) a result for each. `decoding_time` is the sum over all fleets.
    ///
    /// The more time a reading costs the proxy or this process, the longer the pause before the next.
    pub(super) fn start_due(&mut self, decoding_time: Duration, now: Instant) -> Vec<ProxyTarget> {
        let mut due = Vec::new();
        for proxy in self.proxies.values_mut().filter(|proxy| !proxy.is_being_read) {
            let cost = proxy.response_time.max(decoding_time);
            let pause = cost.saturating_mul(PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
            if proxy.read_at.is_none_or(|read_at| now.duration_since(read_at) >= pause) {
                proxy.is_being_read = true;
                due.push(proxy.target.clone());
            }
        }
        due
    }

    /// Records the result of reading a proxy. Does nothing if the proxy has left the fleet meanwhile.
    pub(super) fn record(&mut self, name: &str, reading: Reading, now: Instant) {
        let Some((name, mut proxy)) = self.proxies.remove_entry(name) else { return };
        proxy.is_being_read = false;
        proxy.read_at = Some(now);
        proxy.response_time = reading.response_time;
        proxy.decoding_time = reading.decoding_time;

        let counted = match reading.result {
            Ok(report) => self.add_report(&mut proxy, report, now),
            Err(error) => Err(error),
        };
        if let Err(error) = counted {
            proxy.error = Some(error.to_string());
        }
        self.proxies.insert(name, proxy);

        let counts: Vec<&ProxyCounts> = self.proxies.values().map(|proxy| &proxy.counts).collect();
        self.totals.evict_hosts(&counts);
    }

    /// Adds the report of a proxy that has been taken out of `proxies`. Fails if the fleet would have too many series.
    fn add_report(
        &mut self,
        proxy: &mut Proxy,
        mut report: OutcomeReport,
        now: Instant,
    ) -> Result<(), ReadError> {
        let coverage = std::mem::take(&mut report.traffic.coverage);
        let counts = ProxyCounts::new(report, &self.scope, &proxy.counts);
        let other_series: usize = self.proxies.values().map(|other| other.counts.len()).sum();
        if other_series + counts.len() > MAX_FLEET_SERIES {
            return Err(ReadError::TooManyFleetSeries);
        }

        // If the previous reading is old or missing, all requests since then would appear at once, as a spike. This reading is then only
        // the new baseline.
        if proxy.has_recent_counts(now) {
            self.totals.add(&proxy.counts, &counts, &self.scope);
        }

        proxy.counts = counts;
        proxy.counted_at = Some(now);
        proxy.missing = coverage.missing;
        proxy.error = coverage.unread.into_iter().next().map(|incomplete| incomplete.reason);
        Ok(())
    }

    /// Adds the fleet's figures to `totals`, and notes in `coverage` which of its proxies they lack.
    pub(super) fn report(&self, totals: &mut FleetTotals, coverage: &mut TrafficCoverage, now: Instant) {
        totals.merge(&self.totals);

        let gateway = self.scope.only_gateway();
        let unread = |name: &str, reason: &str| UnreadProxy {
            gateway: gateway.cloned(),
            name: name.to_owned(),
            reason: reason.to_owned(),
        };

        if let Some(reason) = &self.omission {
            coverage.unread.push(unread(SEVERAL_PODS, reason));
        }

        for (name, proxy) in &self.proxies {
            coverage.missing.extend(&proxy.missing);
            match proxy.unread_reason(now) {
                // A pod that is being deleted is expected to stop responding, so it is not reported.
                Some(_) if proxy.target.is_terminating => {}
                Some(reason) => coverage.unread.push(unread(name, reason)),
                None => {
                    coverage.proxies += 1;
                    proxy.add_open_requests(totals, &self.scope, now);
                    totals.add_state(&proxy.counts);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
