//! The permits of one route on one worker.
//!
//! While the pools are not contended, a worker takes a [`Batch`] from them, and its accounts take their permits from that.
//! Otherwise the batch is empty, so that each permit goes to the shared pools, and is decided by their rule.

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

/// The permits that a worker has taken for no owner yet.
pub(super) struct Batch {
    pub(super) shared: Arc<SharedPools>,
    spare: Cell<Amount>,
    /// More than this returns to the pools.
    max_spare: Cell<Amount>,
    /// As of the worker's last access to the pools.
    is_contended: Cell<bool>,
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
        batch.give_back(&mut shared.lock(), Amount::ZERO);
        Rc::new(batch)
    }

    /// Returns the spare permits, and tells the pools what each account holds if they are contended.
    pub(super) fn synchronize<'a>(&self, accounts: impl Iterator<Item = &'a Rc<Account>>) {
        let mut pools = self.shared.lock();
        self.give_back(&mut pools, Amount::ZERO);
        accounts.for_each(|account| account.report(&mut pools));
    }

    pub(super) fn has_uncontended_memory(&self, bytes: usize) -> bool {
        !self.is_contended.get() && self.memory_capacity.get() >= bytes
    }

    /// Returns the spare permits, and learns whether the pools are contended once `wanted` is granted.
    fn give_back(&self, pools: &mut Pools, wanted: Amount) {
        pools.release(self.spare.take());
        self.max_spare.take();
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
    held: Cell<Amount>,
    /// The part of the held bytes with [`Priority::Buffered`].
    buffered_bytes: Cell<usize>,
    /// What the pools have for it.
    reported: Cell<Usage>,
    /// Tunnels, L4 connections and UDP flows count as requests.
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

    /// Takes a permit, which must be given to [`Self::put_back`]. Fails with the resource that the route may not have.
    #[inline]
    pub(super) fn take(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        self.take_as(wanted, priority, Grant::ByRule)
    }

    /// Takes a permit that the rule has allowed a moment ago, or that passes from another route to this one.
    pub(super) fn take_allowed(&self, wanted: Amount, priority: Priority) {
        let _always_granted = self.take_as(wanted, priority, Grant::Always);
    }

    #[inline]
    fn take_as(&self, wanted: Amount, priority: Priority, grant: Grant) -> Result<(), Resource> {
        let spare = self.batch.spare.get();
        if !wanted.fits_into(spare) {
            return self.take_from_pools(wanted, priority, grant);
        }
        self.batch.spare.set(spare - wanted);
        self.count(wanted, priority);
        Ok(())
    }

    #[cold]
    fn take_from_pools(&self, wanted: Amount, priority: Priority, grant: Grant) -> Result<(), Resource> {
        let mut pools = self.batch.shared.lock();
        self.batch.give_back(&mut pools, wanted);
        if self.batch.is_contended.get() && grant == Grant::ByRule {
            self.report(&mut pools);
            pools.check(&self.route, wanted, priority)?;
        }
        pools.grant(wanted);
        self.count(wanted, priority);
        self.report(&mut pools);
        self.batch.refill(&mut pools);
        Ok(())
    }

    #[inline]
    fn count(&self, amount: Amount, priority: Priority) {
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

    #[cold]
    fn put_back_into_pools(&self) {
        let mut pools = self.batch.shared.lock();
        self.batch.give_back(&mut pools, Amount::ZERO);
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
        self.take_as(wanted.beyond(*held), priority, grant)?;
        if !held.fits_into(wanted) {
            self.put_back(held.beyond(wanted), priority);
        }
        *held = wanted;
        Ok(())
    }

    fn report(&self, pools: &mut Pools) {
        let usage = if self.batch.is_contended.get() {
            Usage { total: self.held.get(), buffered_bytes: self.buffered_bytes.get() }
        } else {
            Usage::default()
        };
        pools.report(&self.route, self.reported.replace(usage), usage);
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

    /// Fails like [`Self::take`], but takes nothing.
    #[inline]
    pub(super) fn check(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        if self.batch.is_contended.get() { self.ask_pools(wanted, priority) } else { Ok(()) }
    }

    #[cold]
    fn ask_pools(&self, wanted: Amount, priority: Priority) -> Result<(), Resource> {
        self.batch.shared.lock().check(&self.route, wanted, priority)
    }

    /// Whether the route holds less than this fraction of the memory, if the other workers have as much of it as this one.
    pub(super) fn holds_less_than(&self, divisor: usize) -> bool {
        let estimate = self.held.get().bytes.saturating_mul(self.batch.shared.workers());
        estimate < self.batch.memory_capacity.get() / divisor
    }

    /// Counts and logs that the route was refused a permit.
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

    /// Makes an empty reservation take permits for a body. One that is required is a filter's, and so may be copied.
    pub(crate) fn charge_body(self: &Rc<Account>, reservation: &mut Reservation, priority: Priority) {
        let copies = if priority == Priority::Required { BODY_COPIES } else { 1 };
        reservation.charge_to(Some(Charge { account: Rc::<Account>::clone(self), priority, copies }));
    }
}

/// Whether the rule may refuse a permit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grant {
    ByRule,
    /// The rule has allowed it a moment ago.
    Always,
}

impl MemoryAccount for Account {
    fn try_acquire(&self, bytes: usize, priority: Priority) -> bool {
        let taken = self.take(Amount::memory(bytes), priority);
        taken.map_err(|resource| self.refusal(resource, priority)).is_ok()
    }

    fn acquire(&self, bytes: usize, priority: Priority) {
        self.take_allowed(Amount::memory(bytes), priority);
    }

    fn release(&self, bytes: usize, priority: Priority) {
        self.put_back(Amount::memory(bytes), priority);
    }

    fn affordable(&self, wanted: usize, priority: Priority) -> usize {
        // At least half of the pool is free while it is not contended.
        let mut bytes = wanted.min(self.batch.memory_capacity.get() / 4);
        while bytes > 0 && !self.can_afford(bytes, priority) {
            bytes /= 2;
        }
        bytes
    }
}

/// A permit that returns when it is dropped.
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

    /// Grows or shrinks. Fails if the route may not have that much, and then stays as it is.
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
