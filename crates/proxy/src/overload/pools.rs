//! The pools that all workers share: memory, file descriptors, and the connections of each port that has a limit.
//!
//! A route takes *permits* from the pools before it uses these resources. While the pools have plenty of room, each worker
//! takes a *batch* of permits at once, and nobody tracks which route holds what. Once the pool of memory or that of
//! descriptors is half full, both are *contended*: workers report what each route holds, and the fairness rule in
//! `Allocator` decides on every permit.

use std::ops::{Add, Sub};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};

use portcullis_filters::budget::Priority;
use portcullis_model::Origin;
use portcullis_telemetry::Resource;
use tokio::sync::Notify;

use super::actions::ActionCounts;
use super::allocator::{Allocator, Holding};
use super::lock;
use super::port_slots::PortSlots;
use super::pressure::percent_of;

/// Up to this percentage of a pool, the fairness rule refuses nobody, so it does not matter who holds what.
const CONTENDED_PERCENT: usize = 50;
/// The pools stay contended until they are below this percentage. The gap to `CONTENDED_PERCENT` keeps them from switching
/// back and forth.
const UNCONTENDED_PERCENT: usize = 40;

/// The batches of all workers together are this fraction (1/32) of a pool.
const BATCH_DIVISOR: usize = 32;

/// Some memory and descriptors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amount {
    pub(crate) bytes: usize,
    pub(crate) descriptors: usize,
}

impl Amount {
    pub(crate) const ZERO: Amount = Amount { bytes: 0, descriptors: 0 };

    pub(crate) const fn memory(bytes: usize) -> Amount {
        Amount { bytes, descriptors: 0 }
    }

    #[inline]
    pub(super) fn fits_into(self, other: Amount) -> bool {
        self.bytes <= other.bytes && self.descriptors <= other.descriptors
    }

    /// How much this amount exceeds `other`, in each resource. Zero for a resource of which it has less.
    #[inline]
    pub(super) fn beyond(self, other: Amount) -> Amount {
        Amount {
            bytes: self.bytes.saturating_sub(other.bytes),
            descriptors: self.descriptors.saturating_sub(other.descriptors),
        }
    }
}

impl Add for Amount {
    type Output = Amount;

    #[inline]
    fn add(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes + other.bytes, descriptors: self.descriptors + other.descriptors }
    }
}

impl Sub for Amount {
    type Output = Amount;

    #[inline]
    fn sub(self, other: Amount) -> Amount {
        Amount { bytes: self.bytes - other.bytes, descriptors: self.descriptors - other.descriptors }
    }
}

/// What a route holds on one worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) total: Amount,
    /// The part of the bytes of `total` that has [`Priority::Buffered`].
    pub(super) buffered_bytes: usize,
}

impl Usage {
    fn memory(self) -> Holding {
        Holding { total: self.total.bytes, buffered: self.buffered_bytes }
    }

    fn descriptors(self) -> Holding {
        Holding { total: self.total.descriptors, buffered: 0 }
    }
}

/// The pools of one proxy.
pub(super) struct SharedPools {
    pools: Mutex<Pools>,
    pub(super) ports: PortSlots,
    pub(super) actions: ActionCounts,
    /// Whether a socket's kernel buffers need a permit even while they are empty. They do once the measurement of memory
    /// shows that they count against the limit, because a peer could fill them at any time and get the process killed.
    reserves_socket_buffers: AtomicBool,
    /// Whether socket buffers need permits once they are full. This is fixed at the start. They do unless `memory-bytes`
    /// is set, because that limit covers only the process's own memory.
    pub(super) counts_socket_backlog: bool,
    /// Wakes the overload managers, one for each worker.
    wakeups: Box<[Notify]>,
}

/// The pools of memory and descriptors.
pub(super) struct Pools {
    memory: Allocator,
    descriptors: Allocator,
    /// Whether one of the pools is so full that each permit is decided by the allocator's rule.
    is_contended: bool,
}

impl SharedPools {
    /// Pools that are unlimited until `resize` gives them a capacity.
    pub(super) fn new(workers: usize, counts_socket_backlog: bool) -> SharedPools {
        let unlimited = || Allocator::new(usize::MAX / 2);
        SharedPools {
            pools: Mutex::new(Pools { memory: unlimited(), descriptors: unlimited(), is_contended: false }),
            ports: PortSlots::default(),
            actions: ActionCounts::default(),
            reserves_socket_buffers: AtomicBool::new(false),
            counts_socket_backlog,
            wakeups: (0..workers.max(1)).map(|_| Notify::new()).collect(),
        }
    }

    pub(super) fn workers(&self) -> usize {
        self.wakeups.len()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Pools> {
        lock(&self.pools)
    }

    /// Sets a pool's capacity: see [`Allocator::resize`]. If that leaves it half full, the pools become contended.
    pub(super) fn resize(&self, resource: Resource, capacity: usize, min_free: usize) {
        let mut pools = self.lock();
        match resource {
            Resource::Memory => pools.memory.resize(capacity, min_free),
            Resource::Descriptors => pools.descriptors.resize(capacity, min_free),
        }
        self.update_contention(&mut pools, Amount::ZERO);
    }

    /// Returns whether the pools are contended once `wanted` is granted. If they were not contended before, all workers
    /// are woken to report what their routes hold.
    pub(super) fn update_contention(&self, pools: &mut Pools, wanted: Amount) -> bool {
        let percent = if pools.is_contended { UNCONTENDED_PERCENT } else { CONTENDED_PERCENT };
        let capacity = pools.capacity();
        let threshold = Amount {
            bytes: percent_of(capacity.bytes, percent),
            descriptors: percent_of(capacity.descriptors, percent),
        };

        let is_contended = !(pools.granted() + wanted).fits_into(threshold);
        if is_contended && !pools.is_contended {
            self.wake_workers();
        }
        pools.is_contended = is_contended;
        is_contended
    }

    /// What one worker takes at a time while the pools are not contended.
    pub(super) fn batch_size(&self, pools: &Pools) -> Amount {
        let capacity = pools.capacity();
        let divisor = BATCH_DIVISOR * self.workers();
        Amount { bytes: capacity.bytes / divisor, descriptors: capacity.descriptors / divisor }
    }

    #[inline]
    pub(super) fn reserves_socket_buffers(&self) -> bool {
        self.reserves_socket_buffers.load(Ordering::Relaxed)
    }

    pub(super) fn set_reserves_socket_buffers(&self, reserves: bool) {
        // Every worker reads the flag for its requests, and a write would take its cache line from all of them. So write
        // only when it changes.
        if reserves != self.reserves_socket_buffers() {
            self.reserves_socket_buffers.store(reserves, Ordering::Relaxed);
        }
    }

    pub(super) fn wake_workers(&self) {
        for wakeup in &self.wakeups {
            wakeup.notify_one();
        }
    }

    /// Completes once [`Self::wake_workers`] has been called since it last completed for this worker.
    pub(super) async fn woken(&self, worker: usize) {
        match self.wakeups.get(worker) {
            Some(wakeup) => wakeup.notified().await,
            None => std::future::pending().await,
        }
    }
}

impl Pools {
    pub(super) fn capacity(&self) -> Amount {
        Amount { bytes: self.memory.capacity(), descriptors: self.descriptors.capacity() }
    }

    /// All permits that are granted, including the unused parts of the workers' batches.
    pub(super) fn granted(&self) -> Amount {
        Amount { bytes: self.memory.granted(), descriptors: self.descriptors.granted() }
    }

    pub(super) fn is_contended(&self) -> bool {
        self.is_contended
    }

    /// Checks whether a route may have `wanted` more. Fails with the resource that it may not have more of.
    pub(super) fn check(&self, route: &Origin, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        if !self.descriptors.may_grant(route, wanted.descriptors, priority) {
            return Err(Resource::Descriptors);
        }
        if !self.memory.may_grant(route, wanted.bytes, priority) {
            return Err(Resource::Memory);
        }
        Ok(())
    }

    pub(super) fn grant(&mut self, amount: Amount) {
        self.memory.grant(amount.bytes);
        self.descriptors.grant(amount.descriptors);
    }

    /// Grants a permit against the rule: see [`Allocator::overcommit`]. The limit on descriptors is a hard one, so their pool
    /// does not grow.
    pub(super) fn overcommit(&mut self, amount: Amount) {
        self.memory.overcommit(amount.bytes);
        self.descriptors.grant(amount.descriptors);
    }

    pub(super) fn release(&mut self, amount: Amount) {
        self.memory.release(amount.bytes);
        self.descriptors.release(amount.descriptors);
    }

    /// Replaces what one worker has reported for a route.
    pub(super) fn report(&mut self, route: &Origin, previous: Usage, current: Usage) {
        self.memory.report(route, previous.memory(), current.memory());
        self.descriptors.report(route, previous.descriptors(), current.descriptors());
    }

    #[cfg(test)]
    pub(super) fn has_owners(&self) -> bool {
        self.memory.has_owners() || self.descriptors.has_owners()
    }
}
