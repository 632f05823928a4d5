//! Outlier detection and slow start. Outlier detection *ejects* an endpoint that fails several times in a row: it gets no
//! requests for a while. *Slow start* gives a new or returning endpoint its share of the requests only gradually.
//!
//! An endpoint's health is shared by all rules, protocols and workers that reach it through the same port of the
//! same Service, under the same traffic policy. To keep that sharing cheap, the default outlier detection writes
//! nothing for a successful request to an endpoint that has not been failing.
//!
//! Read in this order: [`Health`] (one endpoint), [`EndpointSet`] (a backend's endpoints, and how many may be ejected),
//! [`EndpointSets`] (all backends), [`RoundRobin`] (selecting among them). A traffic policy can add its own outlier detection
//! ([`outliers`]) and active health checks ([`checks`]).

mod checks;
mod durations;
mod outliers;
mod round_robin;
mod set;
mod sets;
mod state;

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use portcullis_model::{EndpointAddress, HealthCheck, OutlierDetection};

pub(super) use self::checks::{CheckFailure, CheckOutcome};
use self::durations::RecentDurations;
use self::outliers::OutlierCounters;
pub(super) use self::round_robin::RoundRobin;
pub(crate) use self::set::EndpointSet;
pub(super) use self::set::Member;
pub(crate) use self::sets::{EndpointSets, EndpointStatus};
pub(super) use self::state::HealthState;
use super::cluster::next_id;
use super::load_report::ReportedLoad;
use super::policy::Gauge;
use crate::clock::millis;
use crate::error::ProxyError;
use crate::limits::Limits;
use crate::reason::Reason;

/// The process-wide settings of outlier detection and slow start. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct HealthPolicy {
    /// Consecutive failures before an ejection.
    failure_threshold: u32,
    /// The duration of the first ejection; 0 disables ejection.
    first_ejection: u64,
    /// The maximum duration of an ejection.
    max_ejection: u64,
    /// The duration of slow start; 0 disables it.
    slow_start: u64,
}

impl HealthPolicy {
    pub(super) fn new(limits: &Limits) -> HealthPolicy {
        HealthPolicy {
            failure_threshold: u32::try_from(limits.ejection_failures).unwrap_or(u32::MAX).max(1),
            first_ejection: millis(limits.ejection_time),
            max_ejection: millis(limits.max_ejection_time).max(millis(limits.ejection_time)),
            slow_start: millis(limits.slow_start),
        }
    }
}

/// A gauge that every request writes, if it is in use. It has a cache line of its own. Otherwise each write would slow down
/// the other workers' reads of the neighbouring fields in `Health`.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(super) struct ContendedGauge(Gauge);

impl std::ops::Deref for ContendedGauge {
    type Target = Gauge;

    fn deref(&self) -> &Gauge {
        &self.0
    }
}

/// The health of an endpoint.
#[derive(Debug)]
pub(crate) struct Health {
    /// Identifies the endpoint within the process.
    pub(super) id: u64,
    pub(super) address: EndpointAddress,
    /// A packed [`HealthState`].
    state: AtomicU64,
    /// Consecutive failures that count toward the next ejection.
    failures: AtomicU32,
    /// Failures since the endpoint's last response. Unlike `failures`, this does not restart at the ejection threshold.
    failure_streak: AtomicU64,
    /// When the endpoint last failed, in the clock's milliseconds.
    failed_at: AtomicU64,
    /// The endpoint fails its active health check, or is new and waits for its first.
    fails_health_check: AtomicBool,
    policy: HealthPolicy,
    /// The duration of slow start in milliseconds: the traffic policy's, or else the process-wide one.
    slow_start: AtomicU64,
    /// Set if a traffic policy replaces the default outlier detection.
    detection: ArcSwapOption<OutlierDetection>,
    /// The counters for that policy's outlier detection.
    outliers: OutlierCounters,
    /// The requests in flight to the endpoint, on all workers. Counted only if a feature needs the number.
    pub(super) active: ContendedGauge,
    /// The connections to the endpoint, on all workers. Counted only if a circuit breaker needs the number.
    pub(super) connections: Gauge,
    /// The load that the endpoint reports about itself, for balancing by utilization.
    pub(super) load: ReportedLoad,
    /// How long its last requests took, for reporting an unusually slow endpoint.
    pub(crate) durations: RecentDurations,
    /// Why the last attempt failed, with the error of the system or of TLS if that was while connecting.
    pub(super) last_error: ArcSwapOption<(Reason, Option<String>)>,
    /// Why the last active health check failed. Unlike `last_error`, no request reads this, so a mutex does no harm, and
    /// it is cheaper to drop than an `ArcSwap`.
    check_error: Mutex<Option<String>>,
    /// The backend that the endpoint belongs to, which decides on ejections.
    set: Weak<EndpointSet>,
}

impl Health {
    fn new(
        address: &EndpointAddress,
        state: HealthState,
        policy: HealthPolicy,
        set: &Weak<EndpointSet>,
    ) -> Health {
        Health {
            id: next_id(),
            address: address.clone(),
            state: AtomicU64::new(state.pack()),
            failures: AtomicU32::new(0),
            failure_streak: AtomicU64::new(0),
            failed_at: AtomicU64::new(0),
            fails_health_check: AtomicBool::new(false),
            policy,
            slow_start: AtomicU64::new(policy.slow_start),
            detection: ArcSwapOption::empty(),
            outliers: OutlierCounters::default(),
            active: ContendedGauge::default(),
            connections: Gauge::default(),
            load: ReportedLoad::default(),
            durations: RecentDurations::default(),
            last_error: ArcSwapOption::empty(),
            check_error: Mutex::default(),
            set: Weak::clone(set),
        }
    }

    /// An endpoint that belongs to no set, and so is never ejected.
    pub(super) fn standalone(address: &EndpointAddress) -> Arc<Health> {
        Health::standalone_in(address, HealthState::Healthy)
    }

    /// Like [`Health::standalone`], in a given state.
    pub(super) fn standalone_in(address: &EndpointAddress, state: HealthState) -> Arc<Health> {
        Arc::new(Health::new(address, state, HealthPolicy::new(&Limits::default()), &Weak::new()))
    }

    /// Whether the endpoint is available and not in slow start. This is the fast path, which needs no clock.
    pub(super) fn is_healthy(&self) -> bool {
        self.state.load(Ordering::Relaxed) == HealthState::Healthy.pack() && !self.fails_health_check()
    }

    /// Whether the endpoint fails its active health check, or waits for its first.
    fn fails_health_check(&self) -> bool {
        self.fails_health_check.load(Ordering::Relaxed)
    }

    /// Whether the endpoint is neither ejected nor failing its health check.
    pub(super) fn is_available(&self, now: u64) -> bool {
        !self.fails_health_check() && !matches!(self.state(now), HealthState::Ejected { .. })
    }

    fn slow_start(&self) -> u64 {
        self.slow_start.load(Ordering::Relaxed)
    }

    /// The fraction of its full share of requests that slow start allows the endpoint, from 0.1 to 1.
    pub(super) fn slow_start_factor(&self, now: u64) -> f64 {
        match self.state(now) {
            state @ HealthState::SlowStart { .. } => {
                // `share` is a fraction of 2^32.
                state.share(now, self.slow_start()) as f64 / (1u64 << 32) as f64
            }
            HealthState::Healthy | HealthState::Ejected { .. } => 1.0,
        }
    }

    /// The state at `now`, in the clock's milliseconds. No timer ends an ejection: the first caller to see that it has
    /// expired ends it. Under the default outlier detection the endpoint is then *half-open*: one more failure ejects it
    /// again.
    pub(super) fn state(&self, now: u64) -> HealthState {
        let packed = self.state.load(Ordering::Relaxed);
        let before = HealthState::unpack(packed);
        let after = before.at(now, self.slow_start());
        if after == before {
            return after;
        }

        let exchanged =
            self.state.compare_exchange(packed, after.pack(), Ordering::Relaxed, Ordering::Relaxed);
        if exchanged.is_ok() && matches!(before, HealthState::Ejected { .. }) {
            if self.detection.load().is_some() {
                tracing::info!(endpoint = %self.address, "ejection ended");
            } else {
                // One short of the threshold, so that the next failure ejects it.
                self.failures.store(self.policy.failure_threshold - 1, Ordering::Relaxed);
                tracing::info!(endpoint = %self.address, "ejection ended; the endpoint is half-open");
            }
        }
        after
    }

    fn set_state(&self, state: HealthState) {
        self.state.store(state.pack(), Ordering::Relaxed);
    }

    /// Records a response, which resets the failure counters. They are written only if they are not zero, because all workers
    /// share them, and a write for every request would be slow.
    pub(crate) fn succeeded(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
        }
        if self.failure_streak.load(Ordering::Relaxed) != 0 {
            self.failure_streak.store(0, Ordering::Relaxed);
        }
    }

    /// Records an established L4 connection, or a reply to a UDP flow. A policy's outlier detection counts it as a 200.
    pub(crate) fn connected(&self) {
        self.succeeded();
        if let Some(detection) = &*self.detection.load() {
            self.record_response(detection, 200);
        }
    }

    /// Why the last active health check failed, if it got as far as a connection.
    pub(super) fn check_error(&self) -> MutexGuard<'_, Option<String>> {
        self.check_error.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a failed request or connection, if the endpoint caused it.
    pub(crate) fn note_failure(&self, error: &ProxyError) {
        let counts_against_endpoint =
            error.is_endpoint_failure() || (error.is_local_origin() && self.detection.load().is_some());
        if !counts_against_endpoint {
            return;
        }

        // If the last error has the same reason, it is kept. It may include the system's error text, which we lack here.
        if self.last_error.load().as_ref().is_none_or(|last| last.0 != error.reason) {
            self.last_error.store(Some(Arc::new((error.reason, None))));
        }
        self.failed();
    }

    /// Records a failure of the endpoint, and ejects it after too many.
    pub(crate) fn failed(&self) {
        if let Some(set) = self.set.upgrade() {
            self.failed_at.store(set.now(), Ordering::Relaxed);
        }
        self.failure_streak.fetch_add(1, Ordering::Release);

        if let Some(detection) = &*self.detection.load() {
            return self.record_local_failure(detection);
        }

        // The default outlier detection.
        if self.policy.first_ejection == 0 {
            return;
        }
        let failures = self.failures.fetch_add(1, Ordering::Relaxed) + 1;
        if failures >= self.policy.failure_threshold {
            self.failures.store(0, Ordering::Relaxed);
            self.eject();
        }
    }

    /// Whether the endpoint has failed since its last response.
    pub(super) fn is_failing(&self) -> bool {
        self.failure_streak.load(Ordering::Acquire) > 0
    }

    /// The whole seconds since the endpoint's last failure. `None` if it has responded since.
    fn seconds_since_failure(&self, now: u64) -> Option<u64> {
        self.is_failing().then(|| now.saturating_sub(self.failed_at.load(Ordering::Relaxed)) / 1000)
    }

    fn eject(&self) {
        if let Some(set) = self.set.upgrade() {
            set.eject(self);
        }
    }

    /// Records the result of an active health check. `None` if the endpoint is no longer checked.
    pub(super) fn record_check(
        &self,
        config: &HealthCheck,
        failure: Option<CheckFailure<'_>>,
    ) -> Option<CheckOutcome> {
        self.set.upgrade()?.record_check(self, config, failure)
    }
}

impl AsRef<Health> for Health {
    fn as_ref(&self) -> &Health {
        self
    }
}

/// Converts milliseconds to seconds, rounded up for display.
fn seconds(millis: u64) -> u64 {
    Duration::from_millis(millis).as_secs_f64().ceil() as u64
}
