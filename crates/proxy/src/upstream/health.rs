//! Outlier detection and slow start. An endpoint with consecutive failures is ejected for a while, and a new or
//! returning one gets its share of requests gradually.
//!
//! An endpoint's health is shared by all rules, protocols and workers that reach it through the same port of the
//! same Service. A successful request costs one or two loads of rarely written memory.
//!
//! Read in this order: [`Health`] (one endpoint), [`EndpointSet`] (a backend's endpoints, and the ejection limit),
//! [`EndpointSets`] (all backends), [`RoundRobin`] (round robin).

mod round_robin;
mod set;
mod sets;
mod state;

#[cfg(test)]
use std::sync::Arc;
use std::sync::Weak;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use portcullis_model::EndpointAddress;

pub(super) use self::round_robin::RoundRobin;
pub(crate) use self::set::EndpointSet;
pub(crate) use self::sets::{EndpointSets, EndpointStatus};
pub(super) use self::state::HealthState;
use super::cluster::next_id;
use crate::clock::millis;
use crate::error::ProxyError;
use crate::limits::Limits;

/// The settings of outlier detection and slow start. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct HealthPolicy {
    /// Consecutive failures before an ejection.
    failures: u32,
    /// The duration of the first ejection; 0 disables ejection.
    ejection: u64,
    /// The maximum duration of an ejection.
    max_ejection: u64,
    /// The duration of slow start; 0 disables it.
    slow_start: u64,
}

impl HealthPolicy {
    pub(super) fn new(limits: &Limits) -> HealthPolicy {
        HealthPolicy {
            failures: u32::try_from(limits.ejection_failures).unwrap_or(u32::MAX).max(1),
            ejection: millis(limits.ejection_time),
            max_ejection: millis(limits.max_ejection_time).max(millis(limits.ejection_time)),
            slow_start: millis(limits.slow_start),
        }
    }
}

/// The health of an endpoint.
#[derive(Debug)]
pub(crate) struct Health {
    /// Unique within the process.
    pub(super) id: u64,
    pub(super) address: EndpointAddress,
    /// A [`HealthState`].
    state: AtomicU64,
    /// Consecutive failures.
    failures: AtomicU32,
    policy: HealthPolicy,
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
            policy,
            set: Weak::clone(set),
        }
    }

    /// An endpoint that belongs to no set, and so is never ejected.
    #[cfg(test)]
    pub(super) fn standalone(address: &EndpointAddress) -> Arc<Health> {
        let policy = HealthPolicy::new(&Limits::default());
        Arc::new(Health::new(address, HealthState::Healthy, policy, &Weak::new()))
    }

    /// The fast path: whether it is neither ejected nor in slow start.
    pub(super) fn is_healthy(&self) -> bool {
        self.state.load(Ordering::Relaxed) == HealthState::Healthy.pack()
    }

    /// The state at `now`, in the clock's milliseconds. The first caller to see an expired ejection makes the
    /// endpoint half-open: one more failure ejects it again.
    pub(super) fn state(&self, now: u64) -> HealthState {
        let packed = self.state.load(Ordering::Relaxed);
        let before = HealthState::unpack(packed);
        let after = before.at(now, self.policy.slow_start);
        if after == before {
            return after;
        }
        let exchanged =
            self.state.compare_exchange(packed, after.pack(), Ordering::Relaxed, Ordering::Relaxed);
        if exchanged.is_ok() && matches!(before, HealthState::Ejected { .. }) {
            self.failures.store(self.policy.failures - 1, Ordering::Relaxed);
            tracing::info!(endpoint = %self.address, "ejection ended; the endpoint is half-open");
        }
        after
    }

    fn set_state(&self, state: HealthState) {
        self.state.store(state.pack(), Ordering::Relaxed);
    }

    /// Records a response, or an established L4 connection.
    pub(crate) fn succeeded(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
        }
    }

    /// Records a failed request or connection, if the endpoint caused it.
    pub(crate) fn note_failure(&self, error: &ProxyError) {
        if error.is_endpoint_failure() {
            self.failed();
        }
    }

    /// Records a failure of the endpoint.
    pub(crate) fn failed(&self) {
        if self.policy.ejection == 0
            || self.failures.fetch_add(1, Ordering::Relaxed) + 1 < self.policy.failures
        {
            return;
        }
        self.failures.store(0, Ordering::Relaxed);
        if let Some(set) = self.set.upgrade() {
            set.eject(self);
        }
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
