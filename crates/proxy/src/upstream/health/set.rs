//! The endpoints of one Service port, or of one `Backend`.

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use portcullis_model::{EndpointState, Endpoints, EndpointsKey, Locality, Selection};

use super::{Health, HealthPolicy, HealthState, seconds};
use crate::clock::Clock;

/// Counters shared by all sets.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    /// The number of ejections.
    pub(crate) ejections: AtomicU64,
    /// Ejections skipped because too few endpoints would have remained.
    pub(crate) ejections_skipped: AtomicU64,
}

/// The endpoints of a backend, across all protocols. At most half of the active ones are ejected, so that a fault
/// in the network or in a shared dependency cannot remove them all. A single endpoint is never ejected.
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
    endpoints: Option<Arc<Endpoints>>,
    locality: Locality,
    members: Vec<Member>,
}

/// An endpoint of a set.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) health: Arc<Health>,
    /// It takes requests now.
    pub(super) used: bool,
    pub(super) state: EndpointState,
    /// The number of recent ejections.
    ejection_count: u32,
    /// When the last ejection ends or ended.
    until: u64,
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

    /// Applies new endpoints. Existing ones keep their health; one that joins others gets a slow start.
    pub(crate) fn update(&self, endpoints: &Arc<Endpoints>, locality: &Locality) {
        let mut state = self.state();
        if state.locality == *locality
            && state.endpoints.as_ref().is_some_and(|known| Arc::ptr_eq(known, endpoints))
        {
            return;
        }
        let has_active = state.members.iter().any(|member| member.used);
        let initial = match has_active && self.policy.slow_start > 0 {
            true => HealthState::SlowStart { since: self.clock.now() },
            false => HealthState::Healthy,
        };
        let selection = Selection::of(endpoints, locality);
        let mut known = std::mem::take(&mut state.members).into_iter().peekable();
        let members = endpoints.endpoints.iter().map(|endpoint| {
            let (used, address) = (selection.includes(endpoint, locality), &endpoint.address);
            while known.next_if(|member| member.health.address < *address).is_some() {} // both are in order
            match known.next_if(|member| member.health.address == *address) {
                Some(member) => Member { used, state: endpoint.state, ..member },
                None => {
                    let health = Arc::new(Health::new(address, initial, self.policy, &self.this));
                    Member { health, used, state: endpoint.state, ejection_count: 0, until: 0 }
                }
            }
        });
        state.members = members.collect();
        (state.endpoints, state.locality) = (Some(Arc::clone(endpoints)), locality.clone());
        self.enforce_ejection_limit(&state);
    }

    /// Ends all ejections if more than half of the remaining endpoints are ejected.
    fn enforce_ejection_limit(&self, state: &State) {
        let now = self.clock.now();
        if state.ejected(now) > state.used().count() / 2 {
            tracing::warn!(backend = %self.key, "too few endpoints remain; ending all ejections");
            let ejected = state.used().filter(|member| member.is_ejected(now));
            ejected.for_each(|member| member.health.set_state(HealthState::Healthy));
        }
    }

    /// Ejects an endpoint, unless too many are ejected already.
    pub(super) fn eject(&self, health: &Health) {
        let mut state = self.state();
        let now = self.clock.now();
        let max_ejected = state.used().count() / 2;
        let is_full = state.ejected(now) >= max_ejected;
        let found = state.members.iter_mut().find(|member| member.health.id == health.id);
        let Some(member) = found.filter(|member| member.used && !member.is_ejected(now)) else { return };
        if is_full {
            self.totals.ejections_skipped.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(backend = %self.key, endpoint = %health.address, "not ejecting a failing endpoint, because too few would remain");
            return;
        }
        if now >= member.until.saturating_add(self.policy.max_ejection) {
            member.ejection_count = 0; // it has been healthy for long enough
        }
        let time =
            self.policy.ejection.saturating_mul(1 << member.ejection_count).min(self.policy.max_ejection);
        member.ejection_count = member.ejection_count.saturating_add(1).min(32);
        member.until = now.saturating_add(time);
        health.set_state(HealthState::Ejected { until: member.until });
        self.totals.ejections.fetch_add(1, Ordering::Relaxed);
        let seconds = seconds(time);
        tracing::warn!(backend = %self.key, endpoint = %health.address, seconds, "ejected an endpoint after consecutive failures");
    }

    /// Every endpoint, in the order of the addresses.
    pub(super) fn members(&self) -> Vec<Member> {
        self.state().members.clone()
    }

    /// The health of every endpoint, and whether it takes requests.
    pub(crate) fn healths(&self) -> Vec<(Arc<Health>, bool)> {
        self.members().into_iter().map(|member| (member.health, member.used)).collect()
    }
}

impl State {
    fn used(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.used)
    }

    fn ejected(&self, now: u64) -> usize {
        self.used().filter(|member| member.is_ejected(now)).count()
    }
}

impl Member {
    fn is_ejected(&self, now: u64) -> bool {
        matches!(self.state(), HealthState::Ejected { until } if until > now)
    }

    /// The stored state, without ending an expired ejection.
    fn state(&self) -> HealthState {
        HealthState::unpack(self.health.state.load(Ordering::Relaxed))
    }

    /// The state at `now`, in the clock's milliseconds.
    pub(super) fn state_at(&self, now: u64) -> HealthState {
        self.state().at(now, self.health.policy.slow_start)
    }
}
