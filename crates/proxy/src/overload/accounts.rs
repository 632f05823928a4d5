//! Accounts: the permits that one route holds on one worker. A permit is the right to use some memory or descriptors.
//!
//! Permits come from pools that all workers share, behind a lock. The pools are *contended* when they are close to their
//! limit.
//!
//! - Without contention, a worker takes a whole [`Batch`] of permits at once. Its accounts take from that without a lock.
//! - Under contention, the batch stays empty. Every permit then comes from the shared pools, where a fairness rule may
//!   refuse it to a route that already holds much.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use portcullis_filters::budget::{Charge, MemoryAccount, Priority, Reservation};
use portcullis_model::Origin;
use portcullis_telemetry::{OverloadAction, Resource};
use slab::Slab;

use super::costs::BODY_COPIES;
use super::pools::{Amount, Pools, SharedPools, Usage};
use super::progress::OpenRequest;
use crate::error::ProxyError;

/// The permits that a worker has taken from the pools and not yet given to any route.
pub(super) struct Batch {
    pub(super) shared: Arc<SharedPools>,
    /// The permits that are left in the batch.
    spare: Cell<Amount>,
    /// When `spare` exceeds this amount, it is returned to the pools.
    max_spare: Cell<Amount>,
    /// Whether the pools were contended when the worker last accessed them.
    is_contended: Cell<bool>,
    /// The size of the memory pool at that time, in bytes.
    memory_capacity: Cell<usize>,
}

impl Batch {
    pub(super) fn new(shared: &Arc<SharedPools>) -> Rc<Batch> {
        let batch = Batch {
            shared: Arc::clone(shared),
            spare: Cell::default(),
            max_spare: Cell::default(),
            is_contended: Cell::new(false),
            memory_capacity: Cell::new(0),
        };

        // There are no spare permits yet. The call is made because it also copies the state of the pools into the batch.
        batch.return_spare_and_refresh(&mut shared.lock(), Amount::ZERO);
        Rc::new(batch)
    }

    /// Returns the spare permits, and tells the pools what each account holds if they are contended.
    pub(super) fn synchronize<'a>(&self, accounts: impl Iterator<Item = &'a Rc<Account>>) {
        let mut pools = self.shared.lock();
        self.return_spare_and_refresh(&mut pools, Amount::ZERO);
        for account in accounts {
            account.report(&mut pools);
        }
    }

    /// Whether the pools were contended when the worker last accessed them.
    pub(super) fn is_contended(&self) -> bool {
        self.is_contended.get()
    }

    /// Whether the pools are not contended, and the memory pool has at least this many bytes in all.
    pub(super) fn has_uncontended_memory(&self, bytes: usize) -> bool {
        !self.is_contended.get() && self.memory_capacity.get() >= bytes
    }

    /// Returns the spare permits to the pools. Also updates the batch's view of the pools: their capacity, and whether they
    /// would be contended after granting `wanted`.
    fn return_spare_and_refresh(&self, pools: &mut Pools, wanted: Amount) {
        pools.release(self.spare.take());
        self.max_spare.set(Amount::ZERO);
        self.is_contended.set(self.shared.update_contention(pools, wanted));
        self.memory_capacity.set(pools.capacity().bytes);
    }

    /// Fills an empty batch, unless the pools are contended.
    fn refill(&self, pools: &mut Pools) {
        if self.is_contended.get() {
            return;
        }
        let size = self.shared.batch_size(pools);
        pools.grant(size);
        self.spare.set(size);
        self.max_spare.set(size + size);
    }
}

/// What one route holds on one worker, and its open requests.
pub(crate) struct Account {
    pub(super) route: Origin,
    pub(super) batch: Rc<Batch>,
    pub(super) held: Cell<Amount>,
    /// The part of the held bytes with [`Priority::Buffered`]: data that waits for a slow receiver.
    buffered_bytes: Cell<usize>,
    /// The usage that was last reported to the pools for this account.
    reported: Cell<Usage>,
    /// The route's open requests on this worker. Tunnels, L4 connections and UDP flows count as requests.
    pub(super) requests: RefCell<Slab<OpenRequest>>,
}

impl Account {
    pub(super) fn new(route: &Origin, batch: &Rc<Batch>) -> Rc<Account> {
        Rc::new(Account {
            route: route.clone(),
            batch: Rc::clone(batch),
            held: Cell::default(),
            buffered_bytes: Cell::new(0),
            reported: Cell::default(),
            requests: RefCell::default(),
        })
    }

    /// Takes a permit, which must later be given to [`Self::put_back`]. Fails with the resource that the route may not
    /// have more of.
    #[inline]
    pub(super) fn take(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        self.take_with_grant(wanted, priority, Grant::ByRule)
    }

    /// Takes a permit even if the fairness rule refuses it. That is right if the rule has allowed the permit a moment ago, or
    /// if the permit is being moved here from another route.
    pub(super) fn take_allowed(&self, wanted: Amount, priority: Priority) {
        let _always_granted = self.take_with_grant(wanted, priority, Grant::Always);
    }

    /// Takes a permit from the worker's batch, or from the pools if the batch has too little.
    #[inline]
    fn take_with_grant(&self, wanted: Amount, priority: Priority, grant: Grant) -> Result<(), Resource> {
        let spare = self.batch.spare.get();
        if !wanted.fits_into(spare) {
            return self.take_from_pools(wanted, priority, grant);
        }
        self.batch.spare.set(spare - wanted);
        self.add_held(wanted, priority);
        Ok(())
    }

    /// Takes a permit from the shared pools. The fairness rule is consulted only under contention.
    #[cold]
    fn take_from_pools(&self, wanted: Amount, priority: Priority, grant: Grant) -> Result<(), Resource> {
        let mut pools = self.batch.shared.lock();
        self.batch.return_spare_and_refresh(&mut pools, wanted);
        let mut verdict = Ok(());
        if self.batch.is_contended.get() {
            self.report(&mut pools);
            verdict = pools.check(&self.route, wanted, priority);
        }

        match (verdict, grant) {
            (Ok(()), _) => pools.grant(wanted),
            (Err(_), Grant::Always) => pools.overcommit(wanted),
            (Err(resource), Grant::ByRule) => return Err(resource),
        }
        self.add_held(wanted, priority);
        self.report(&mut pools);
        self.batch.refill(&mut pools);
        Ok(())
    }

    /// Adds a granted permit to what the account holds.
    #[inline]
    fn add_held(&self, amount: Amount, priority: Priority) {
        self.held.set(self.held.get() + amount);
        if priority == Priority::Buffered {
            self.buffered_bytes.set(self.buffered_bytes.get() + amount.bytes);
        }
    }

    /// Returns a permit, or a part of one.
    #[inline]
    pub(super) fn put_back(&self, amount: Amount, priority: Priority) {
        self.held.set(self.held.get() - amount);
        if priority == Priority::Buffered {
            self.buffered_bytes.set(self.buffered_bytes.get() - amount.bytes);
        }

        let spare = self.batch.spare.get() + amount;
        self.batch.spare.set(spare);
        if !spare.fits_into(self.batch.max_spare.get()) {
            self.put_back_into_pools();
        }
    }

    /// Returns all of the batch's spare permits to the pools, and takes a batch of the normal size again unless they are
    /// contended.
    #[cold]
    fn put_back_into_pools(&self) {
        let mut pools = self.batch.shared.lock();
        self.batch.return_spare_and_refresh(&mut pools, Amount::ZERO);
        self.report(&mut pools);
        self.batch.refill(&mut pools);
    }

    /// Changes a permit from `held` to `wanted`. If that is refused, it stays as it is.
    #[inline]
    pub(super) fn resize(
        &self,
        held: &mut Amount,
        wanted: Amount,
        priority: Priority,
        grant: Grant,
    ) -> Result<(), Resource> {
        // `a.beyond(b)` is the part of `a` that exceeds `b`. Memory may grow while descriptors shrink, or the reverse, so both
        // taking and putting back may be needed.
        self.take_with_grant(wanted.beyond(*held), priority, grant)?;
        if !held.fits_into(wanted) {
            self.put_back(held.beyond(wanted), priority);
        }
        *held = wanted;
        Ok(())
    }

    /// Tells the pools what the account holds. They track routes only under contention, so otherwise this reports zero.
    fn report(&self, pools: &mut Pools) {
        let usage = if self.batch.is_contended.get() {
            Usage { total: self.held.get(), buffered_bytes: self.buffered_bytes.get() }
        } else {
            Usage::default()
        };
        let previous = self.reported.replace(usage);
        pools.report(&self.route, previous, usage);
    }

    /// Whether a permit of this many bytes would be granted now.
    #[inline]
    pub(super) fn can_afford(&self, bytes: usize, priority: Priority) -> bool {
        self.check(Amount::memory(bytes), priority).is_ok()
    }

    /// Whether a request of this cost would be admitted now.
    pub(crate) fn can_admit(&self, cost: Amount) -> bool {
        self.check(cost, Priority::Required).is_ok()
    }

    /// Checks whether [`Self::take`] would succeed, without taking anything.
    #[inline]
    pub(super) fn check(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        if self.batch.is_contended.get() { self.ask_pools(wanted, priority) } else { Ok(()) }
    }

    #[cold]
    fn ask_pools(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        self.batch.shared.lock().check(&self.route, wanted, priority)
    }

    /// Whether the route holds less than `1 / divisor` of the memory pool. This is an estimate, which assumes that the route
    /// holds as much on every other worker as on this one.
    pub(super) fn holds_less_than(&self, divisor: usize) -> bool {
        let estimate = self.held.get().bytes.saturating_mul(self.batch.shared.workers());
        estimate < self.batch.memory_capacity.get() / divisor
    }

    /// Counts and logs that the route was refused a permit, and returns the error for the request.
    #[cold]
    pub(super) fn refusal(&self, resource: Resource, priority: Priority) -> ProxyError {
        let actions = &self.batch.shared.actions;
        match priority {
            Priority::Optional => actions.record_degraded(),
            Priority::Required => actions.record(resource, OverloadAction::RejectRequest, Some(&self.route)),
            Priority::Buffered => actions.record(resource, OverloadAction::CancelRequest, Some(&self.route)),
        }
        ProxyError::OVERLOADED
    }

    /// Makes an empty reservation take permits from this account as it grows with a body. A body with
    /// `Priority::Required` is buffered for a filter, which may copy it, so it is charged `BODY_COPIES` times.
    pub(crate) fn charge_body(self: &Rc<Account>, reservation: &mut Reservation, priority: Priority) {
        let copies = if priority == Priority::Required { BODY_COPIES } else { 1 };
        reservation.charge_to(Some(Charge { account: Rc::<Account>::clone(self), priority, copies }));
    }
}

/// Whether the pools' fairness rule may refuse a permit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grant {
    /// The rule decides.
    ByRule,
    /// The permit is granted in any case: its memory is already in use, or the rule has allowed it a moment ago.
    Always,
}

impl MemoryAccount for Account {
    fn try_acquire(&self, bytes: usize, priority: Priority) -> bool {
        match self.take(Amount::memory(bytes), priority) {
            Ok(()) => true,
            Err(resource) => {
                self.refusal(resource, priority);
                false
            }
        }
    }

    fn acquire(&self, bytes: usize, priority: Priority) {
        self.take_allowed(Amount::memory(bytes), priority);
    }

    fn release(&self, bytes: usize, priority: Priority) {
        self.put_back(Amount::memory(bytes), priority);
    }

    fn affordable(&self, wanted: usize, priority: Priority) -> usize {
        // Without contention, `can_afford` accepts any amount, however large. At least half of the pool is free then, so cap
        // the amount at a quarter of the pool to be safe.
        let mut bytes = wanted.min(self.batch.memory_capacity.get() / 4);
        while bytes > 0 && !self.can_afford(bytes, priority) {
            bytes /= 2;
        }
        bytes
    }
}

/// A permit that is returned to its account when it is dropped.
pub(crate) struct Permit {
    account: Rc<Account>,
    priority: Priority,
    held: Amount,
}

impl Permit {
    /// An empty permit.
    pub(crate) fn new(account: &Rc<Account>, priority: Priority) -> Permit {
        Permit { account: Rc::clone(account), priority, held: Amount::ZERO }
    }

    /// Grows or shrinks the permit. Fails if the route may not have that much, and the permit then stays as it is.
    #[inline]
    pub(crate) fn resize(&mut self, wanted: Amount) -> Result<(), ProxyError> {
        let resized = self.account.resize(&mut self.held, wanted, self.priority, Grant::ByRule);
        resized.map_err(|resource| self.account.refusal(resource, self.priority))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.account.put_back(self.held, self.priority);
    }
}

#[cfg(test)]
mod simulation;
