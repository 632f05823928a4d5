//! The health of all endpoints in the configuration.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hashbrown::HashMap;
use portcullis_model::{EndpointAddress, EndpointState, EndpointsKey};

use super::set::Totals;
use super::{EndpointSet, HealthPolicy, HealthState, seconds};
use crate::clock::Clock;
use crate::limits::Limits;

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// The endpoint sets of all backends. The request path never takes its lock.
#[derive(Debug)]
pub(crate) struct EndpointSets {
    policy: HealthPolicy,
    clock: Clock,
    totals: Arc<Totals>,
    sets: Mutex<Map<EndpointsKey, Arc<EndpointSet>>>,
}

/// An endpoint's status, for the admin endpoint and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndpointStatus {
    pub(crate) address: EndpointAddress,
    pub(crate) state: EndpointState,
    /// It takes requests unless it is ejected.
    pub(crate) used: bool,
    /// The remaining ejection time, in seconds.
    pub(crate) ejected: Option<u64>,
    /// It is in slow start.
    pub(crate) warming: bool,
}

impl EndpointSets {
    pub(crate) fn new(limits: &Limits, clock: &Clock) -> EndpointSets {
        EndpointSets {
            policy: HealthPolicy::new(limits),
            clock: clock.clone(),
            totals: Arc::default(),
            sets: Mutex::default(),
        }
    }

    fn sets(&self) -> MutexGuard<'_, Map<EndpointsKey, Arc<EndpointSet>>> {
        self.sets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The endpoints of a backend.
    pub(crate) fn get_or_insert(&self, key: &EndpointsKey) -> Arc<EndpointSet> {
        let mut sets = self.sets();
        let new = || EndpointSet::new(key.clone(), self.policy, self.clock.clone(), &self.totals);
        Arc::clone(sets.entry_ref(key).or_insert_with(new))
    }

    /// Removes a backend that no rule uses any more.
    pub(crate) fn forget(&self, key: &EndpointsKey) {
        self.sets().remove(key);
    }

    /// The number of ejections, and of those skipped because too few endpoints would have remained.
    pub(crate) fn totals(&self) -> (u64, u64) {
        (self.totals.ejections.load(Ordering::Relaxed), self.totals.ejections_skipped.load(Ordering::Relaxed))
    }

    /// The status of every endpoint, sorted by backend and address.
    pub(crate) fn statuses(&self) -> Vec<(EndpointsKey, Vec<EndpointStatus>)> {
        let mut sets: Vec<Arc<EndpointSet>> = self.sets().values().cloned().collect();
        sets.sort_by(|one, other| one.key.cmp(&other.key));
        sets.iter().map(|set| (set.key.clone(), self.statuses_of(set))).collect()
    }

    fn statuses_of(&self, set: &EndpointSet) -> Vec<EndpointStatus> {
        let now = self.clock.now();
        let statuses = set.members().into_iter().map(|member| {
            let state = member.state_at(now);
            EndpointStatus {
                address: member.health.address.clone(),
                state: member.state,
                used: member.used,
                ejected: match state {
                    HealthState::Ejected { until } => Some(seconds(until.saturating_sub(now))),
                    _ => None,
                },
                warming: matches!(state, HealthState::SlowStart { .. }),
            }
        });
        statuses.collect()
    }
}
