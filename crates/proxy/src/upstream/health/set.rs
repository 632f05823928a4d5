//! The health of a backend's endpoints as a group: those of one Service port, or of one `Backend`.
//!
//! We call such a group a *set*, and its endpoints *members*. A set carries each endpoint's health across endpoint updates.
//! It also makes the decisions that depend on the other endpoints: whether outlier detection may eject one more endpoint,
//! and whether a new endpoint gets a slow start or waits for its first active health check.

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use portcullis_model::{
    Endpoint, EndpointState, Endpoints, EndpointsKey, HealthCheck, Hostname, Locality, OutlierDetection,
    Selection, TrafficPolicy,
};

use super::checks::{CheckFailure, CheckHistory, CheckOutcome};
use super::outliers::{self, Ejection};
use super::{Health, HealthPolicy, HealthState, seconds};
use crate::clock::{Clock, millis};

/// Counters shared by all sets.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    /// The number of ejections.
    pub(crate) ejections: AtomicU64,
    /// Ejections skipped because too few endpoints would have remained.
    pub(crate) ejections_skipped: AtomicU64,
}

/// The endpoints of a backend, across all protocols.
///
/// By default, at most half of the endpoints that take requests are ejected at once. A fault in the network or in a shared
/// dependency makes them all fail, and must not remove them all. Half is rounded down, so by default the only endpoint of
/// a backend is never ejected.
#[derive(Debug)]
pub(crate) struct EndpointSet {
    pub(super) key: EndpointsKey,
    policy: HealthPolicy,
    clock: Clock,
    totals: Arc<Totals>,
    /// Locked on configuration changes, and when an endpoint reaches the failure threshold.
    state: Mutex<State>,
    this: Weak<EndpointSet>,
}

#[derive(Debug, Default)]
struct State {
    /// The endpoints that `members` were built from. `None` makes the next update rebuild them.
    endpoints: Option<Arc<Endpoints>>,
    locality: Locality,
    members: Vec<Member>,
    settings: SetSettings,
}

/// What a traffic policy changes about a set.
#[derive(Clone, Debug, Default, PartialEq)]
struct SetSettings {
    /// The duration of slow start, in milliseconds.
    slow_start: Option<u64>,
    detection: Option<Arc<OutlierDetection>>,
    /// The endpoints have active health checks.
    is_checked: bool,
    /// The policy divides traffic among zones itself, so the topology hints of Kubernetes are ignored.
    ignores_hints: bool,
}

/// An endpoint of a set.
#[derive(Clone, Debug)]
pub(in crate::upstream) struct Member {
    pub(in crate::upstream) health: Arc<Health>,
    /// The endpoint takes new requests: it is neither terminating nor passed over for closer ones.
    pub(in crate::upstream) used: bool,
    pub(super) state: EndpointState,
    pub(in crate::upstream) hostname: Option<Hostname>,
    pub(in crate::upstream) zone: Option<Arc<str>>,
    checks: CheckHistory,
    last_ejection: Ejection,
}

impl EndpointSet {
    pub(super) fn new(
        key: EndpointsKey,
        policy: HealthPolicy,
        clock: Clock,
        totals: &Arc<Totals>,
    ) -> Arc<EndpointSet> {
        Arc::new_cyclic(|this| EndpointSet {
            key,
            policy,
            clock,
            totals: Arc::clone(totals),
            state: Mutex::default(),
            this: Weak::clone(this),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A panic cannot leave the state inconsistent: each change replaces one word or a whole list.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn now(&self) -> u64 {
        self.clock.now()
    }

    /// Applies a traffic policy. The endpoints keep their health. Call [`Self::update`] next.
    pub(crate) fn configure(&self, policy: &TrafficPolicy) {
        let settings = SetSettings {
            slow_start: policy.slow_start.map(millis),
            detection: policy.outlier_detection.map(Arc::new),
            is_checked: policy.health_check.is_some(),
            ignores_hints: policy.zones.is_some(),
        };
        let mut state = self.state();
        if state.settings == settings {
            return;
        }

        for member in &mut state.members {
            member.configure(&settings);
        }
        state.settings = settings;
        state.endpoints = None;
    }

    /// Applies new endpoints. Existing endpoints keep their health. `locality` is where the proxy runs, which decides which
    /// endpoints are close enough to be used.
    pub(crate) fn update(&self, endpoints: &Arc<Endpoints>, locality: &Locality) {
        let mut state = self.state();
        let has_same_endpoints =
            state.endpoints.as_ref().is_some_and(|current| Arc::ptr_eq(current, endpoints));
        if has_same_endpoints && state.locality == *locality {
            return;
        }

        let are_others_serving = state.members.iter().any(|member| member.used);

        // Topology hints are ignored by acting as if the proxy's locality were unknown.
        let hinted_locality = if state.settings.ignores_hints { &Locality::default() } else { locality };
        let selection = Selection::of(endpoints, hinted_locality);

        // The old members and the new endpoints are both sorted by address, so one pass matches them.
        let mut old_members = std::mem::take(&mut state.members).into_iter().peekable();
        let mut members = Vec::with_capacity(endpoints.endpoints.len());
        for endpoint in &endpoints.endpoints {
            // Skip the members whose endpoints have been removed.
            while old_members.next_if(|member| member.health.address < endpoint.address).is_some() {}
            let existing = old_members.next_if(|member| member.health.address == endpoint.address);
            let member =
                existing.unwrap_or_else(|| self.new_member(endpoint, &state.settings, are_others_serving));
            members.push(Member {
                used: selection.includes(endpoint, hinted_locality),
                state: endpoint.state,
                hostname: endpoint.hostname.clone(),
                zone: endpoint.zone.clone(),
                ..member
            });
        }

        state.members = members;
        state.endpoints = Some(Arc::clone(endpoints));
        state.locality = locality.clone();
        state.release_unchecked();
        self.enforce_ejection_limit(&state);
    }

    /// The member for a new endpoint. `are_others_serving` says that other endpoints are taking requests already. Only then
    /// does the new endpoint wait for its first health check, if there are checks, and get a slow start. Otherwise no
    /// endpoint would take the requests meanwhile.
    fn new_member(&self, endpoint: &Endpoint, settings: &SetSettings, are_others_serving: bool) -> Member {
        let has_slow_start = settings.slow_start.unwrap_or(self.policy.slow_start) > 0;
        let initial = if are_others_serving && has_slow_start {
            HealthState::SlowStart { since: self.clock.now() }
        } else {
            HealthState::Healthy
        };
        let mut member = Member {
            health: Arc::new(Health::new(&endpoint.address, initial, self.policy, &self.this)),
            used: false,
            state: endpoint.state,
            hostname: None,
            zone: None,
            checks: CheckHistory::default(),
            last_ejection: Ejection::default(),
        };
        if *settings != SetSettings::default() {
            member.configure(settings);
            member
                .health
                .fails_health_check
                .store(settings.is_checked && are_others_serving, Ordering::Relaxed);
        }
        member
    }

    /// Removing endpoints can leave a larger share of the remaining ones ejected than is allowed. If so, this ends all
    /// ejections.
    fn enforce_ejection_limit(&self, state: &State) {
        let now = self.clock.now();
        if state.ejected(now) > state.max_ejected() {
            tracing::warn!(backend = %self.key, "too few endpoints remain; ending all ejections");
            for member in state.used().filter(|member| member.is_ejected(now)) {
                member.health.set_state(HealthState::Healthy);
            }
        }
    }

    /// Ejects an endpoint, unless too many are ejected already.
    pub(super) fn eject(&self, health: &Health) {
        let mut state = self.state();
        let now = self.clock.now();
        let is_at_limit = state.ejected(now) >= state.max_ejected();
        let detection = state.settings.detection.clone();

        let Some(member) = state.member(health) else { return };
        if !member.used || member.is_ejected(now) {
            return;
        }
        if is_at_limit {
            self.totals.ejections_skipped.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(
                backend = %self.key,
                endpoint = %health.address,
                "not ejecting a failing endpoint, because too few would remain"
            );
            return;
        }

        let ejection = match detection {
            Some(detection) => {
                outliers::next_ejection(&detection, member.last_ejection, self.policy.max_ejection, now)
            }
            None => member.next_ejection(now),
        };
        member.last_ejection = ejection;
        health.set_state(HealthState::Ejected { until: ejection.until });

        self.totals.ejections.fetch_add(1, Ordering::Relaxed);
        let seconds = seconds(ejection.until.saturating_sub(now));
        tracing::warn!(backend = %self.key, endpoint = %health.address, seconds, "ejected an endpoint after consecutive failures");
    }

    /// Applies the result of an active health check. `None` if the endpoint is no longer checked.
    pub(super) fn record_check(
        &self,
        health: &Health,
        config: &HealthCheck,
        failure: Option<CheckFailure<'_>>,
    ) -> Option<CheckOutcome> {
        let mut state = self.state();
        if !state.settings.is_checked {
            return None;
        }
        let member = state.member(health)?;
        let outcome = member.checks.record(config, failure);
        let now = self.clock.now();

        let was_unhealthy = health.fails_health_check.swap(!outcome.is_healthy, Ordering::Relaxed);
        if outcome.is_transition
            && let Some(CheckFailure { cause, .. }) = failure
        {
            tracing::warn!(backend = %self.key, endpoint = %health.address, %cause, "an endpoint fails its health check");
        } else if was_unhealthy && outcome.is_healthy {
            tracing::info!(backend = %self.key, endpoint = %health.address, "an endpoint passes its health check");

            // An endpoint that returns gets a slow start, unless outlier detection still has it ejected.
            if !member.is_ejected(now) {
                health.set_state(HealthState::SlowStart { since: now });
            }
        }
        Some(outcome)
    }

    /// Every endpoint, in the order of the addresses.
    pub(in crate::upstream) fn members(&self) -> Vec<Member> {
        self.state().members.clone()
    }

    /// The health of every endpoint, and whether it takes requests.
    #[cfg(test)]
    fn healths(&self) -> Vec<(Arc<Health>, bool)> {
        self.members().into_iter().map(|member| (member.health, member.used)).collect()
    }
}

impl State {
    /// The most endpoints that may be ejected at once.
    fn max_ejected(&self) -> usize {
        let used = self.used().count();
        self.settings.detection.as_ref().map_or(used / 2, |detection| outliers::max_ejected(detection, used))
    }

    /// The member that this `Health` belongs to. `None` if its endpoint has been removed. An endpoint that has since been
    /// added at the same address is another member, with another ID.
    fn member(&mut self, health: &Health) -> Option<&mut Member> {
        let index =
            self.members.binary_search_by(|member| member.health.address.cmp(&health.address)).ok()?;
        self.members.get_mut(index).filter(|member| member.health.id == health.id)
    }

    /// New endpoints normally wait for their first health check. If that would leave no endpoint to take requests, as when a
    /// rollout has replaced all of them, this lets the new endpoints take requests at once.
    fn release_unchecked(&self) {
        if self.used().all(|member| member.health.fails_health_check()) {
            for member in self.used().filter(|member| member.checks.is_empty()) {
                member.health.fails_health_check.store(false, Ordering::Relaxed);
            }
        }
    }

    /// The members that take new requests.
    fn used(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.used)
    }

    /// How many of the members that take new requests are ejected.
    fn ejected(&self, now: u64) -> usize {
        self.used().filter(|member| member.is_ejected(now)).count()
    }
}

impl Member {
    /// Applies a policy's settings to the endpoint's health. If the policy has no health checks, the results of earlier
    /// checks are forgotten.
    fn configure(&mut self, settings: &SetSettings) {
        let health = &self.health;
        health.slow_start.store(settings.slow_start.unwrap_or(health.policy.slow_start), Ordering::Relaxed);
        health.detection.store(settings.detection.clone());
        if !settings.is_checked {
            health.fails_health_check.store(false, Ordering::Relaxed);
            self.checks = CheckHistory::default();
        }
    }

    /// An ejection that starts now, under the default outlier detection. Each repeated ejection lasts twice as long as
    /// the one before, unless the endpoint has since stayed in use for the maximum ejection time.
    fn next_ejection(&self, now: u64) -> Ejection {
        let policy = &self.health.policy;
        let has_recovered = now >= self.last_ejection.until.saturating_add(policy.max_ejection);

        // The cap of 32 keeps the shift below from overflowing.
        let earlier_ejections = if has_recovered { 0 } else { self.last_ejection.count.min(32) };
        let duration = policy.first_ejection.saturating_mul(1 << earlier_ejections).min(policy.max_ejection);
        Ejection { count: earlier_ejections + 1, until: now.saturating_add(duration) }
    }

    fn is_ejected(&self, now: u64) -> bool {
        matches!(self.state(), HealthState::Ejected { until } if until > now)
    }

    /// The stored state, without ending an expired ejection.
    fn state(&self) -> HealthState {
        HealthState::unpack(self.health.state.load(Ordering::Relaxed))
    }

    /// The state at `now`, in the clock's milliseconds.
    pub(super) fn state_at(&self, now: u64) -> HealthState {
        self.state().at(now, self.health.slow_start())
    }
}
