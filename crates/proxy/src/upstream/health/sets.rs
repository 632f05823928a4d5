//! The health of all endpoints in the configuration.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use hashbrown::HashMap;
use portcullis_model::{EndpointAddress, EndpointState, EndpointsKey};
use portcullis_telemetry::EndpointFault;

use super::set::Totals;
use super::{EndpointSet, HealthPolicy, HealthState, Member, durations, seconds};
use crate::clock::Clock;
use crate::limits::Limits;

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// A backend, and the variant of its clusters: a backend has one for each traffic policy that applies to it.
type SetKey = (EndpointsKey, Option<Arc<str>>);

/// The endpoint sets of all backends. The request path never takes its lock.
#[derive(Debug)]
pub(crate) struct EndpointSets {
    policy: HealthPolicy,
    clock: Clock,
    totals: Arc<Totals>,
    sets: Mutex<Map<SetKey, Arc<EndpointSet>>>,
    /// Those of each client pod, in mesh mode.
    pods: Mutex<Vec<Weak<EndpointSets>>>,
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
    /// It fails its active health check, or waits for its first.
    pub(crate) unhealthy: bool,
    /// Failures since its last response.
    pub(crate) failures: u64,
    /// How long ago the last of those was.
    pub(crate) seconds_since_failure: Option<u64>,
}

impl EndpointStatus {
    /// Adds another variant's status, unless that is of another endpoint.
    fn merge(&mut self, other: &EndpointStatus) -> bool {
        let is_same = self.address == other.address;
        if is_same {
            self.used |= other.used;
            self.ejected = self.ejected.max(other.ejected);
            self.warming |= other.warming;
            self.unhealthy |= other.unhealthy;
            self.failures = self.failures.max(other.failures);
            self.seconds_since_failure =
                self.seconds_since_failure.into_iter().chain(other.seconds_since_failure).min();
        }
        is_same
    }
}

impl EndpointSets {
    pub(crate) fn new(limits: &Limits, clock: &Clock) -> EndpointSets {
        EndpointSets {
            policy: HealthPolicy::new(limits),
            clock: clock.clone(),
            totals: Arc::default(),
            sets: Mutex::default(),
            pods: Mutex::default(),
        }
    }

    /// Separate sets for a client pod, which are included in the totals and statuses of these.
    pub(crate) fn for_pod(&self) -> Arc<EndpointSets> {
        let sets = Arc::new(EndpointSets {
            policy: self.policy,
            clock: self.clock.clone(),
            totals: Arc::clone(&self.totals),
            sets: Mutex::default(),
            pods: Mutex::default(),
        });
        let mut pods = self.pods();
        pods.retain(|pod| pod.strong_count() > 0);
        pods.push(Arc::downgrade(&sets));
        sets
    }

    fn pods(&self) -> MutexGuard<'_, Vec<Weak<EndpointSets>>> {
        self.pods.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sets(&self) -> MutexGuard<'_, Map<SetKey, Arc<EndpointSet>>> {
        self.sets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The endpoints of a backend. Each variant of its clusters has its own health.
    pub(crate) fn get_or_insert(&self, key: &EndpointsKey, variant: Option<&Arc<str>>) -> Arc<EndpointSet> {
        let mut sets = self.sets();
        let new = || EndpointSet::new(key.clone(), self.policy, self.clock.clone(), &self.totals);
        Arc::clone(sets.entry((key.clone(), variant.cloned())).or_insert_with(new))
    }

    /// Removes a set that no rule uses any more.
    pub(crate) fn forget(&self, key: EndpointsKey, variant: Option<Arc<str>>) {
        self.sets().remove(&(key, variant));
    }

    /// The number of ejections, and of those skipped because too few endpoints would have remained.
    pub(crate) fn totals(&self) -> (u64, u64) {
        (self.totals.ejections.load(Ordering::Relaxed), self.totals.ejections_skipped.load(Ordering::Relaxed))
    }

    /// The status of every endpoint, sorted by backend and address. It is the worst among the backend's variants
    /// and the client pods.
    pub(crate) fn statuses(&self) -> Vec<(EndpointsKey, Vec<EndpointStatus>)> {
        let mut sets: Vec<Arc<EndpointSet>> = self.sets().values().cloned().collect();
        for pod in self.pods().iter().filter_map(Weak::upgrade) {
            sets.extend(pod.sets().values().cloned());
        }
        sets.sort_by(|one, other| one.key.cmp(&other.key));
        let backends = sets.chunk_by(|one, other| one.key == other.key).filter_map(|variants| {
            let mut statuses: Vec<EndpointStatus> =
                variants.iter().flat_map(|set| self.statuses_of(set)).collect();
            statuses.sort_by(|one, other| one.address.cmp(&other.address));
            statuses.dedup_by(|other, kept| kept.merge(other));
            Some((variants.first()?.key.clone(), statuses))
        });
        backends.collect()
    }

    /// For each backend, why an endpoint fails, and which is far slower than the others.
    pub(crate) fn faults(&self) -> Vec<(EndpointsKey, EndpointFault)> {
        let sets: Vec<Arc<EndpointSet>> = self.sets().values().cloned().collect();
        let mut unreachable = BTreeMap::new();
        let mut slow = BTreeMap::new();
        for set in sets {
            let members = set.members();
            unreachable.extend(members.iter().find_map(failure).map(|fault| (set.key.clone(), fault)));
            slow.extend(slow_member(&members).map(|fault| (set.key.clone(), fault)));
        }
        unreachable.into_iter().chain(slow).collect()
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
                unhealthy: member.health.is_unhealthy(),
                failures: member.health.failure_streak.load(Ordering::Relaxed),
                seconds_since_failure: member.health.seconds_since_failure(now),
            }
        });
        statuses.collect()
    }
}

fn failure(Member { health, .. }: &Member) -> Option<EndpointFault> {
    if !health.is_failing() && !health.is_unhealthy() {
        return None;
    }
    if !health.is_failing()
        && let Some(cause) = health.check_error().clone()
    {
        return Some(EndpointFault::FailedCheck { cause });
    }

    let (reason, cause) = &*health.last_error.load_full()?;
    Some(EndpointFault::Unreachable { reason: reason.as_str().to_owned(), cause: cause.clone() })
}

fn slow_member(members: &[Member]) -> Option<EndpointFault> {
    let serving = || members.iter().filter(|member| member.used && member.health.is_healthy());
    let slow = durations::slowest(&serving().map(|member| &member.health.durations).collect::<Vec<_>>())?;
    let address = serving().nth(slow.index)?.health.address.to_string();
    Some(EndpointFault::Slow { address, own_millis: slow.own_millis, others_millis: slow.others_millis })
}
