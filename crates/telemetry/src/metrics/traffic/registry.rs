//! The traffic series of a proxy. A *series* is the request counters of one combination of Gateway, route and backend.
//!
//! A series is created by its first request, and keeps its counts when the configuration changes. The number of series
//! is limited. Requests that find no room for their series are all counted in one *overflow series*.
//!
//! Looking up a series takes the registry's lock, which is too slow to do for every request. So a compiled route rule
//! caches each of its series in a [`SeriesSlot`], and only the slot's first request takes the lock. When a new
//! configuration compiles the rule again, its slots start empty, and find the same series by their keys.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::reading::SeriesReading;
use super::{Fault, RequestOutcome, SeriesId, Traffic, TrafficCounters, TrafficKey, TrafficTotals};
use crate::metrics::sharded::Sharded;
use crate::{OpenRequests, SeriesKey};

type Series = Arc<TrafficSeries>;

/// The counters of one combination of Gateway, route and backend.
#[derive(Debug)]
pub struct TrafficSeries {
    id: SeriesId,
    counters: Sharded<TrafficCounters>,
}

impl TrafficSeries {
    /// The ID of the series, which is unique within its registry.
    #[inline]
    #[must_use]
    pub fn id(&self) -> SeriesId {
        self.id
    }

    /// Counts a request, and what went wrong with it. `worker` must be the index of the calling worker.
    #[inline]
    pub fn count(&self, worker: usize, request: &RequestOutcome, fault: Option<Fault>) {
        self.counters.write(worker, |counters| {
            counters.count(request);
            if let Some(fault) = fault {
                counters.count_fault(fault);
            }
        });
    }

    /// Counts another fault of a request that has more than one, without counting the request again.
    pub fn count_fault(&self, worker: usize, fault: Fault) {
        self.counters.write(worker, |counters| counters.count_fault(fault));
    }

    /// Counts the status of a request that is a gRPC call.
    pub fn count_grpc_status(&self, worker: usize, status: u8) {
        self.counters.write(worker, |counters| counters.grpc_statuses.count(status));
    }
}

/// All series of a proxy.
#[derive(Debug)]
pub struct TrafficRegistry {
    entries: Mutex<BTreeMap<TrafficKey, Entry>>,
    workers: usize,
    limit: usize,
    /// The series of all requests for which the limit leaves no series of their own.
    overflow: Series,
    /// Starts at 1, and increases whenever a series is removed. A slot that found no room remembers the epoch, and
    /// does not take the lock to try again until the epoch has changed. A new slot has 0, which matches no epoch.
    epoch: AtomicU64,
    /// The ID of the next series. The overflow series has the ID 0.
    next_id: AtomicU64,
}

#[derive(Debug)]
struct Entry {
    series: Series,
    /// The generation of the configuration for which [`TrafficRegistry::prune`] last examined the series. It is reset
    /// to `None` whenever a slot takes the series.
    examined_at: Option<u64>,
}

/// A rule's reference to one series. Empty until its first request.
#[derive(Debug, Default)]
pub struct SeriesSlot {
    series: OnceLock<Series>,
    /// The registry's epoch when it last had no room for this slot.
    overflowed_at: AtomicU64,
}

impl TrafficRegistry {
    /// A registry with a limit on its series. A namespace that is alone may have `limit` series. Otherwise it may have
    /// `limit` minus half the number of series in the other namespaces. So one namespace cannot use up all the room, and all
    /// namespaces together may exceed `limit`.
    #[must_use]
    pub fn new(workers: usize, limit: usize) -> TrafficRegistry {
        TrafficRegistry {
            entries: Mutex::default(),
            workers,
            limit,
            overflow: new_series(workers, SeriesId(0)),
            epoch: AtomicU64::new(1),
            next_id: AtomicU64::new(1),
        }
    }

    /// Each worker's counters of a slot's series, or of the overflow series. `key` is called if the slot is empty.
    #[deprecated(note = "it allocates counters for every worker; use `series`")]
    pub fn counters<'s>(
        &'s self,
        slot: &'s SeriesSlot,
        key: impl FnOnce() -> TrafficKey,
    ) -> &'s [TrafficCounters] {
        self.series(slot, key).counters.split()
    }

    /// A slot's series, or the overflow series. `key` is called if the slot is empty.
    #[inline]
    pub fn series<'s>(&'s self, slot: &'s SeriesSlot, key: impl FnOnce() -> TrafficKey) -> &'s TrafficSeries {
        match slot.series.get() {
            Some(series) => series,
            // There was no room for this slot, and no series has been freed since.
            None if slot.overflowed_at.load(Ordering::Relaxed) == self.epoch.load(Ordering::Relaxed) => {
                &self.overflow
            }
            None => self.fill(slot, key()),
        }
    }

    /// Gives an empty slot the series of `key`, which is created if need be. Returns the overflow series if there is no
    /// room.
    #[cold]
    fn fill<'s>(&'s self, slot: &'s SeriesSlot, key: TrafficKey) -> &'s TrafficSeries {
        let mut entries = self.entries();
        if !entries.contains_key(&key) && !self.has_room(&entries, key.namespace()) {
            slot.overflowed_at.store(self.epoch.load(Ordering::Relaxed), Ordering::Relaxed);
            return &self.overflow;
        }

        let entry = entries.entry(key).or_insert_with(|| {
            let id = SeriesId(self.next_id.fetch_add(1, Ordering::Relaxed));
            Entry { series: new_series(self.workers, id), examined_at: None }
        });
        entry.examined_at = None;
        slot.series.get_or_init(|| Arc::clone(&entry.series))
    }

    /// Whether `namespace` may have one more series.
    fn has_room(&self, entries: &BTreeMap<TrafficKey, Entry>, namespace: Option<&str>) -> bool {
        if entries.len() < self.limit {
            return true;
        }
        let in_namespace = entries.keys().filter(|key| key.namespace() == namespace).count();
        has_share(in_namespace, entries.len(), self.limit)
    }

    /// Whether there are at least `limit` series. From then on, a namespace gets another only if `has_share` allows it.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.entries().len() >= self.limit
    }

    /// Frees the series that the configuration no longer has.
    ///
    /// `generation` identifies the current configuration. `find_gone` is given the keys of candidates, and returns the
    /// keys that this configuration no longer has. It runs without the lock. A series that stays unused is a candidate
    /// only once for each generation.
    ///
    /// Normally the candidates are the series that no slot holds. But one long request keeps its whole old
    /// configuration alive, with all the slots in it, so outdated series can look used for a long time. When the
    /// registry is full we cannot wait for that, and so every series is a candidate.
    pub fn prune(&self, generation: u64, find_gone: impl FnOnce(Vec<TrafficKey>) -> Vec<TrafficKey>) {
        let mut candidates = Vec::new();
        let mut entries = self.entries();
        let is_full = entries.len() >= self.limit;
        for (key, entry) in &mut *entries {
            let is_examined = entry.examined_at == Some(generation);
            if (is_full || entry.is_unused()) && !is_examined {
                entry.examined_at = Some(generation);
                candidates.push(key.clone());
            }
        }
        drop(entries);
        if candidates.is_empty() {
            return;
        }

        let gone = find_gone(candidates);
        let mut entries = self.entries();
        for key in gone {
            // If a slot took the series while the lock was released, `fill` has reset `examined_at`. That series is in
            // use again, so it stays.
            if entries.get(&key).is_some_and(|entry| entry.examined_at == Some(generation)) {
                entries.remove(&key);
                self.epoch.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Reads every series that has had a request, in the order of their keys.
    #[must_use]
    pub fn read(&self) -> Vec<Traffic> {
        let traffic = self.read_all().into_iter().map(|reading| reading.traffic);
        traffic.filter(|traffic| traffic.totals.requests() > 0).collect()
    }

    /// What each series counts, except for the overflow series.
    #[must_use]
    pub fn keys(&self) -> HashMap<SeriesId, SeriesKey> {
        self.entries().iter().map(|(key, entry)| (entry.series.id, key.clone().into())).collect()
    }

    /// Reads all series, including the overflow series. The registry does not know the requests in flight, so `open`
    /// is left empty in each reading.
    pub(super) fn read_all(&self) -> Vec<SeriesReading> {
        // The counters are read after the lock is released.
        let mut all_series: Vec<(TrafficKey, Series)> =
            self.entries().iter().map(|(key, entry)| (key.clone(), Arc::clone(&entry.series))).collect();
        all_series.push((TrafficKey::Overflow, Arc::clone(&self.overflow)));
        all_series.into_iter().map(|(key, series)| read_series(key, &series)).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<TrafficKey, Entry>> {
        // A panic cannot leave the map half updated, so a poisoned lock is safe to use.
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    /// Whether no slot holds the series, so that only the registry does.
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.series) == 1
    }
}

/// Sums the workers' counters of a series.
fn read_series(key: TrafficKey, series: &TrafficSeries) -> SeriesReading {
    let mut totals = TrafficTotals::default();
    for counters in series.counters.iter() {
        totals.add(&counters.read());
    }

    let faults = series.counters.iter().flat_map(|counters| counters.faults.read()).collect();
    let grpc_statuses = series.counters.iter().flat_map(|counters| counters.grpc_statuses.read()).collect();
    SeriesReading {
        id: series.id,
        traffic: Traffic { key, totals },
        faults,
        grpc_statuses,
        open: OpenRequests::default(),
    }
}

/// Whether a namespace that has `in_namespace` of the `total` series may have one more. The series of other namespaces
/// count only half against the limit, so that a namespace still has room after another has reached the limit.
pub(in crate::metrics) fn has_share(in_namespace: usize, total: usize, limit: usize) -> bool {
    let in_other_namespaces = total - in_namespace;
    in_namespace + in_other_namespaces / 2 < limit
}

fn new_series(workers: usize, id: SeriesId) -> Series {
    Arc::new(TrafficSeries { id, counters: Sharded::new(workers, TrafficCounters::new(id)) })
}

#[cfg(test)]
mod tests {
    use portcullis_model::Origin;

    use super::*;

    fn key(name: &str) -> TrafficKey {
        let (namespace, name) = name.split_once('/').unwrap_or(("shop", name));
        let origin =
            |kind: &str| Origin { kind: kind.into(), namespace: namespace.into(), name: name.into() };
        TrafficKey::Route {
            gateway: origin("Gateway"),
            route: origin("HTTPRoute"),
            backend: None,
            client_namespace: None,
        }
    }

    fn count(registry: &TrafficRegistry, slot: &SeriesSlot, name: &str, worker: usize) {
        registry.series(slot, || key(name)).count(worker, &RequestOutcome::default(), None);
    }

    fn requests(registry: &TrafficRegistry) -> Vec<(TrafficKey, u64)> {
        registry.read().into_iter().map(|traffic| (traffic.key, traffic.totals.requests())).collect()
    }

    #[test]
    fn only_the_first_request_of_a_slot_builds_a_key_even_if_it_overflows() {
        let (registry, slots) = (TrafficRegistry::new(2, 1), <[SeriesSlot; 2]>::default());
        assert_eq!(requests(&registry), []);
        for (slot, name) in slots.iter().zip(["a", "b"]) {
            count(&registry, slot, name, 0);
            registry.series(slot, || unreachable!()).count(1, &RequestOutcome::default(), None);
        }
        assert_eq!(requests(&registry), [(key("a"), 2), (TrafficKey::Overflow, 2)]);
    }

    #[test]
    fn a_series_outlives_its_slots_until_it_is_gone_and_then_makes_room() {
        let (registry, waiting) = (TrafficRegistry::new(1, 1), SeriesSlot::default());
        count(&registry, &SeriesSlot::default(), "a", 0);
        count(&registry, &waiting, "b", 0);
        registry.prune(1, |_| Vec::new());
        registry.prune(1, |_| unreachable!("it was examined for this generation"));

        let recompiled = SeriesSlot::default();
        count(&registry, &recompiled, "a", 0);
        registry.prune(2, |_| Vec::new());
        assert_eq!(requests(&registry), [(key("a"), 2), (TrafficKey::Overflow, 1)]);

        drop(recompiled);
        registry.prune(3, |all| all);
        count(&registry, &waiting, "b", 0);
        assert_eq!(requests(&registry), [(key("b"), 1), (TrafficKey::Overflow, 1)]);
    }

    #[test]
    fn a_series_in_a_slot_is_examined_only_at_the_limit() {
        let (registry, slots) = (TrafficRegistry::new(1, 2), <[SeriesSlot; 3]>::default());
        count(&registry, &slots[0], "a", 0);
        registry.prune(1, |_| unreachable!("a slot holds it"));
        count(&registry, &slots[1], "b", 0);
        registry.prune(1, |all| {
            assert_eq!(all, [key("a"), key("b")]);
            vec![key("a")]
        });
        count(&registry, &slots[2], "c", 0);
        assert_eq!(requests(&registry), [(key("b"), 1), (key("c"), 1)]);
    }

    #[test]
    fn a_series_that_gets_a_request_during_pruning_is_kept() {
        let (registry, slot) = (TrafficRegistry::new(1, 1), SeriesSlot::default());
        count(&registry, &SeriesSlot::default(), "a", 0);
        registry.prune(1, |all| {
            count(&registry, &slot, "a", 0);
            all
        });
        assert_eq!(requests(&registry), [(key("a"), 2)]);
        drop(slot);
        registry.prune(1, |all| all);
        assert_eq!(requests(&registry), []);
    }

    #[test]
    fn a_namespace_that_takes_all_it_can_leaves_half_as_many_series_to_the_next() {
        let registry = TrafficRegistry::new(1, 8);
        let take_all = |namespace| {
            for route in 0..20 {
                count(&registry, &SeriesSlot::default(), &format!("{namespace}/{route}"), 0);
            }
            registry.read().iter().filter(|traffic| traffic.key.namespace() == Some(namespace)).count()
        };
        assert_eq!(["a", "b", "c", "d", "e", "f"].map(take_all), [8, 4, 2, 1, 1, 0]);
    }
}
