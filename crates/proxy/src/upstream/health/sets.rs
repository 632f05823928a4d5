//! The health of all endpoints in the configuration: a registry of the `EndpointSet`s, each of which has the endpoints of one
//! backend. It also summarizes them for the admin endpoint and metrics.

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

/// A backend and its *variant*. Different routes may apply different traffic policies to one backend. Each policy is a
/// variant, and keeps its own view of the endpoints' health.
type SetKey = (EndpointsKey, Option<Arc<str>>);

/// The endpoint sets of all backends. The request path never takes the locks of this type.
#[derive(Debug)]
pub(crate) struct EndpointSets {
    policy: HealthPolicy,
    clock: Clock,
    totals: Arc<Totals>,
    sets: Mutex<Map<SetKey, Arc<EndpointSet>>>,
    /// The endpoint sets of each client pod, in mesh mode.
    pods: Mutex<Vec<Weak<EndpointSets>>>,
}

/// An endpoint's status, for the admin endpoint and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndpointStatus {
    pub(crate) address: EndpointAddress,
    pub(crate) state: EndpointState,
    /// The endpoint is meant to take new requests: it is neither terminating nor passed over for closer endpoints. It may
    /// still be ejected or unhealthy.
    pub(crate) used: bool,
    /// The remaining ejection time, in seconds.
    pub(crate) ejected: Option<u64>,
    /// The endpoint is in slow start.
    pub(crate) warming: bool,
    /// The endpoint fails its active health check, or waits for its first.
    pub(crate) unhealthy: bool,
    /// Failures since the endpoint's last response.
    pub(crate) failures: u64,
    /// How long ago the endpoint last failed, unless it has responded since.
    pub(crate) seconds_since_failure: Option<u64>,
}

impl EndpointStatus {
    /// Merges another variant's status of the same endpoint into this one, keeping the worse values. Returns false,
    /// and changes nothing, if `other` is the status of another endpoint.
    fn merge(&mut self, other: &EndpointStatus) -> bool {
        if self.address != other.address {
            return false;
        }

        self.used |= other.used;
        self.ejected = self.ejected.max(other.ejected);
        self.warming |= other.warming;
        self.unhealthy |= other.unhealthy;
        self.failures = self.failures.max(other.failures);
        self.seconds_since_failure = match (self.seconds_since_failure, other.seconds_since_failure) {
            (Some(own), Some(others)) => Some(own.min(others)),
            (own, others) => own.or(others),
        };
        true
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

    /// A separate registry for a client pod in mesh mode, so that each pod has its own view of the endpoints' health. Its
    /// ejections and statuses are included in what `self` reports.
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
        let new_set = || EndpointSet::new(key.clone(), self.policy, self.clock.clone(), &self.totals);
        Arc::clone(sets.entry((key.clone(), variant.cloned())).or_insert_with(new_set))
    }

    /// Removes a set that no rule uses any more.
    pub(crate) fn forget(&self, key: EndpointsKey, variant: Option<Arc<str>>) {
        self.sets().remove(&(key, variant));
    }

    /// The number of ejections, and of those skipped because too few endpoints would have remained.
    pub(crate) fn totals(&self) -> (u64, u64) {
        (self.totals.ejections.load(Ordering::Relaxed), self.totals.ejections_skipped.load(Ordering::Relaxed))
    }

    /// The status of every endpoint, sorted by backend and address. An endpoint has a status in each variant of its backend,
    /// and for each client pod. These are merged into one, with the worst values.
    pub(crate) fn statuses(&self) -> Vec<(EndpointsKey, Vec<EndpointStatus>)> {
        let mut sets: Vec<Arc<EndpointSet>> = self.sets().values().cloned().collect();
        for pod in self.pods().iter().filter_map(Weak::upgrade) {
            sets.extend(pod.sets().values().cloned());
        }
        sets.sort_by(|one, other| one.key.cmp(&other.key));

        let mut backends = Vec::new();
        for variants in sets.chunk_by(|one, other| one.key == other.key) {
            let Some(first) = variants.first() else { continue };
            let mut statuses: Vec<EndpointStatus> =
                variants.iter().flat_map(|set| self.statuses_of(set)).collect();
            statuses.sort_by(|one, other| one.address.cmp(&other.address));
            statuses.dedup_by(|next, kept| kept.merge(next));
            backends.push((first.key.clone(), statuses));
        }
        backends
    }

    /// Up to two findings for each backend: why one of its endpoints fails, and which endpoint is far slower than the others.
    pub(crate) fn faults(&self) -> Vec<(EndpointsKey, EndpointFault)> {
        let sets: Vec<Arc<EndpointSet>> = self.sets().values().cloned().collect();
        let mut unreachable = BTreeMap::new();
        let mut slow = BTreeMap::new();
        for set in sets {
            let members = set.members();
            if let Some(fault) = members.iter().find_map(fault_of) {
                unreachable.insert(set.key.clone(), fault);
            }
            if let Some(fault) = slow_member(&members) {
                slow.insert(set.key.clone(), fault);
            }
        }
        unreachable.into_iter().chain(slow).collect()
    }

    /// The status of each endpoint of one set.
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
                unhealthy: member.health.fails_health_check(),
                failures: member.health.failure_streak.load(Ordering::Relaxed),
                seconds_since_failure: member.health.seconds_since_failure(now),
            }
        });
        statuses.collect()
    }
}

/// Why an endpoint fails, if it does. The error of a request is preferred to that of a health check.
fn fault_of(Member { health, .. }: &Member) -> Option<EndpointFault> {
    if !health.is_failing() && !health.fails_health_check() {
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

/// The endpoint that is far slower than the other healthy ones, if there is one.
fn slow_member(members: &[Member]) -> Option<EndpointFault> {
    let serving = || members.iter().filter(|member| member.used && member.health.is_healthy());
    let recent: Vec<_> = serving().map(|member| &member.health.durations).collect();
    let slow = durations::slowest(&recent)?;
    let address = serving().nth(slow.index)?.health.address.to_string();
    Some(EndpointFault::Slow { address, own_millis: slow.own_millis, others_millis: slow.others_millis })
}
