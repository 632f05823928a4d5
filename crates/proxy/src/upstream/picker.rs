//! Load balancing for one request: its first endpoint, and those of its retries.

use std::rc::Rc;
use std::time::Duration;

use super::hash::{BalancerInput, ConsistentHash};
use super::health::RoundRobin;
use super::pool::{LocalCluster, LocalTarget};
use crate::clock::Clock;

/// Selects the endpoints of one request. It counts against the cluster's request limit until it is dropped.
pub(crate) struct EndpointPicker {
    cluster: Rc<LocalCluster>,
    targets: Rc<[Rc<LocalTarget>]>,
    clock: Clock,
    /// The current endpoint.
    index: usize,
    /// The IDs of the endpoints already tried.
    tried: Vec<u64>,
}

impl Drop for EndpointPicker {
    fn drop(&mut self) {
        self.cluster.requests.set(self.cluster.requests.get().saturating_sub(1));
    }
}

impl EndpointPicker {
    /// Selects by hash if the cluster has a hash policy and the input has its key, otherwise by round robin. `None`
    /// if there is no endpoint.
    pub(super) fn new(
        cluster: Rc<LocalCluster>,
        targets: Rc<[Rc<LocalTarget>]>,
        input: BalancerInput<'_>,
        clock: &Clock,
    ) -> Option<EndpointPicker> {
        let hashed =
            cluster.hash.borrow().as_ref().and_then(|hash| pick_by_hash(hash, input, &targets, clock));
        let index = match hashed {
            Some(index) => index,
            None => {
                let next_index = cluster.next_index.replace(cluster.next_index.get().wrapping_add(1));
                RoundRobin { endpoints: &targets, clock }.pick(next_index)?
            }
        };
        cluster.requests.set(cluster.requests.get() + 1);
        Some(EndpointPicker { cluster, targets, clock: clock.clone(), index, tried: Vec::new() })
    }

    /// The endpoint for the current attempt.
    pub(crate) fn endpoint(&self) -> Option<&Rc<LocalTarget>> {
        self.targets.get(self.index)
    }

    /// Selects the endpoint with this ID, if it still takes requests.
    pub(crate) fn prefer(&mut self, target: u64) {
        self.index = self.targets.iter().position(|one| one.target.id == target).unwrap_or(self.index);
    }

    /// Moves to the next untried endpoint, or simply the next if all were tried. Ejected endpoints are skipped, but
    /// are a last resort if the previous one was unreachable.
    pub(crate) fn next(&mut self, unreachable: bool) {
        self.tried.extend(self.endpoint().map(|endpoint| endpoint.target.id));
        self.index = self.pick_for_retry(unreachable);
    }

    fn pick_for_retry(&self, last_resort: bool) -> usize {
        let round_robin = RoundRobin { endpoints: &self.targets, clock: &self.clock };
        round_robin.pick_for_retry(self.index, |index| self.was_tried(index), last_resort)
    }

    fn was_tried(&self, index: usize) -> bool {
        self.targets.get(index).is_some_and(|endpoint| self.tried.contains(&endpoint.target.id))
    }

    /// Switches to a new list of endpoints.
    pub(super) fn refresh(&mut self, targets: &Rc<[Rc<LocalTarget>]>) {
        if Rc::ptr_eq(targets, &self.targets) {
            return;
        }
        let current = self.endpoint().cloned();
        let position = current.and_then(|current| targets.iter().position(|one| Rc::ptr_eq(one, &current)));
        self.targets = Rc::clone(targets);
        self.index = position.unwrap_or(self.index);
        if position.is_none() || self.was_tried(self.index) {
            self.index = self.pick_for_retry(false);
        }
    }

    /// The cluster's connect timeout, or else the `connect-timeout` limit.
    pub(crate) fn connect_timeout(&self) -> Duration {
        self.cluster.connect_timeout.get()
    }

    /// The number of endpoints.
    pub(crate) fn endpoints(&self) -> usize {
        self.targets.len()
    }
}

/// Skips ejected endpoints. Slow start does not apply, because it would move keys back and forth.
#[inline(never)]
fn pick_by_hash(
    hash: &ConsistentHash,
    input: BalancerInput<'_>,
    targets: &[Rc<LocalTarget>],
    clock: &Clock,
) -> Option<usize> {
    let (round_robin, now) = (RoundRobin { endpoints: targets, clock }, clock.now());
    hash.pick(input, |index| !round_robin.is_ejected(index, now))
}
