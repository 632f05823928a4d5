//! Budgets: limits on the memory and CPU time that one feature may use on a worker, and how namespaces divide them fairly.
//!
//! A budget caps one feature, such as `compression-bytes`. It does not say whether the process as a whole has the memory. That
//! is decided by the route's `MemoryAccount`, which the proxy keeps. So a `Reservation` must get room from both.

mod account;
mod by_namespace;
mod cpu;

use std::cell::Cell;
use std::cmp::Ordering;
use std::rc::Rc;
use std::time::Duration;

#[doc(hidden)]
pub use self::account::{Charge, MemoryAccount, Priority};
pub use self::by_namespace::ByNamespace;
pub(crate) use self::cpu::run_limited;
pub use self::cpu::{CpuScheduler, CpuShare};

/// What the filters on one worker share, besides the memory for bodies.
pub struct FilterBudgets {
    /// The memory of compression's encoders, in bytes.
    pub encoders: SharedBudget,
    /// The memory of Lua interpreters, in bytes.
    pub scripts: SharedBudget,
    /// The time of one call of a Lua script.
    pub script_time: Duration,
    /// The time of filters whose work depends on what a namespace configures.
    pub cpu: CpuScheduler,
}

impl FilterBudgets {
    /// The default of [`script_time`](Self::script_time).
    pub const DEFAULT_SCRIPT_TIME: Duration = portcullis_lua::Limits::DEFAULT.time;

    /// The default of a worker's memory for bodies, in bytes. No body that a filter buffers can be larger.
    pub const DEFAULT_BODY_BYTES: usize = 64 << 20;

    /// Budgets that never run out. Each thread that asks gets one set, which is never freed.
    pub(crate) fn unlimited() -> &'static FilterBudgets {
        thread_local! {
            static UNLIMITED: &'static FilterBudgets = Box::leak(Box::new(FilterBudgets {
                encoders: SharedBudget::new(usize::MAX),
                scripts: SharedBudget::new(usize::MAX),
                script_time: FilterBudgets::DEFAULT_SCRIPT_TIME,
                cpu: CpuScheduler::unlimited(),
            }));
        }
        UNLIMITED.with(|budgets| *budgets)
    }
}

/// A limit that namespaces share. Each namespace may use the limit minus half of what the others use.
///
/// So however much a single namespace has taken, a second one still gets at least half of the limit, without anything being
/// taken back from the first. All namespaces together stay below twice the limit.
pub struct SharedBudget {
    pool: Rc<Pool>,
    shares: ByNamespace<Budget>,
}

/// The limit of a budget, and what all of its shares use together.
struct Pool {
    limit: usize,
    used: Cell<usize>,
}

/// An amount that requests may reserve: one namespace's share of a [`SharedBudget`], or a limit of its own.
pub struct Budget {
    pool: Rc<Pool>,
    used: Cell<usize>,
}

/// One request's part of a budget. It is released on drop.
pub struct Reservation {
    budget: Rc<Budget>,
    reserved: usize,
    charge: Option<Charge>,
}

impl SharedBudget {
    /// A budget of which a namespace that is alone may use this much.
    #[must_use]
    pub fn new(limit: usize) -> SharedBudget {
        SharedBudget { pool: Rc::new(Pool { limit, used: Cell::new(0) }), shares: ByNamespace::default() }
    }

    /// A namespace's share.
    pub fn share(&self, namespace: &str) -> Rc<Budget> {
        self.shares.get_or_insert(namespace, || Budget { pool: Rc::clone(&self.pool), used: Cell::new(0) })
    }
}

impl Budget {
    /// A budget that is not divided.
    #[must_use]
    pub fn new(limit: usize) -> Rc<Budget> {
        SharedBudget::new(limit).share("")
    }

    /// What is left.
    #[inline]
    pub fn available(&self) -> usize {
        let others = self.pool.used.get() - self.used.get();
        self.pool.limit.saturating_sub(self.used.get() + others / 2)
    }
}

impl Reservation {
    /// An empty reservation.
    #[inline]
    pub fn new(budget: &Rc<Budget>) -> Reservation {
        Reservation { budget: Rc::clone(budget), reserved: 0, charge: None }
    }

    /// Makes this reservation also charge a route's account for whatever it reserves. It must still be empty.
    #[doc(hidden)]
    #[inline]
    pub fn charge_to(&mut self, charge: Option<Charge>) {
        debug_assert_eq!(self.reserved, 0);
        self.charge = charge;
    }

    /// How much of `wanted` both the budget and the account have room for.
    pub(crate) fn affordable(&self, wanted: usize) -> usize {
        let wanted = wanted.min(self.available());
        match &self.charge {
            Some(Charge { account, priority, copies }) => {
                account.affordable(wanted * copies, *priority) / copies
            }
            None => wanted,
        }
    }

    /// A reservation of this amount. `None` if the budget has too little left.
    pub fn of(budget: &Rc<Budget>, amount: usize) -> Option<Reservation> {
        let mut reservation = Reservation::new(budget);
        reservation.grow(amount).then_some(reservation)
    }

    /// The budget that this reservation is a part of.
    #[inline]
    #[must_use]
    pub fn budget(&self) -> &Rc<Budget> {
        &self.budget
    }

    /// The reserved amount.
    #[inline]
    #[must_use]
    pub fn reserved(&self) -> usize {
        self.reserved
    }

    /// What is left in the budget.
    #[inline]
    #[must_use]
    pub fn available(&self) -> usize {
        self.budget.available()
    }

    /// Reserves more. Returns false if the budget has too little left, or the route may not have more memory.
    #[inline]
    pub fn grow(&mut self, amount: usize) -> bool {
        if amount > self.available() {
            return false;
        }
        if let Some(Charge { account, priority, copies }) = &self.charge
            && !account.try_acquire(amount * copies, *priority)
        {
            return false;
        }
        self.update_usage(self.reserved + amount);
        true
    }

    /// Releases part of the reservation.
    #[inline]
    pub fn shrink(&mut self, amount: usize) {
        if self.reserved > 0 {
            self.set(self.reserved.saturating_sub(amount));
        }
    }

    /// Records what is in use, even if that exceeds the budget.
    #[inline]
    pub(crate) fn set(&mut self, amount: usize) {
        if let Some(Charge { account, priority, copies }) = &self.charge {
            match amount.cmp(&self.reserved) {
                Ordering::Greater => account.acquire((amount - self.reserved) * copies, *priority),
                Ordering::Less => account.release((self.reserved - amount) * copies, *priority),
                Ordering::Equal => {}
            }
        }
        self.update_usage(amount);
    }

    /// Sets the reserved amount, and updates what the namespace and the whole budget use.
    #[inline]
    fn update_usage(&mut self, amount: usize) {
        for used in [&self.budget.used, &self.budget.pool.used] {
            used.set(used.get() - self.reserved + amount);
        }
        self.reserved = amount;
    }
}

/// The crate's trait of the same name, through which filters use a reservation that their `Host` gives them.
impl crate::Reservation for Reservation {
    fn grow(&mut self, bytes: usize) -> bool {
        Reservation::grow(self, bytes)
    }

    fn release(&mut self) {
        self.set(0);
    }
}

impl Drop for Reservation {
    #[inline]
    fn drop(&mut self) {
        self.shrink(self.reserved);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_bytes_are_unavailable_until_released() {
        let budget = Budget::new(10);
        let (mut one, mut other) = (Reservation::new(&budget), Reservation::new(&budget));
        assert!(one.grow(7) && !other.grow(4) && other.grow(3));
        one.shrink(4);
        assert!(other.grow(4) && !other.grow(1));
        drop(other);
        assert!(one.grow(7));
        assert_eq!(one.reserved(), 10);
    }

    #[test]
    fn a_namespace_that_takes_all_it_can_leaves_half_as_much_to_the_next() {
        let budget = SharedBudget::new(64);
        let take_all = |namespace| {
            let share = budget.share(namespace);
            Reservation::of(&share, share.available()).unwrap()
        };
        let [a, b, c] = ["a", "b", "c"].map(take_all);
        assert_eq!([&a, &b, &c].map(Reservation::reserved), [64, 32, 16]);
        assert_eq!(["a", "b", "c", "d"].map(|namespace| budget.share(namespace).available()), [0, 0, 0, 8]);
        drop(a);
        assert_eq!(["a", "b", "c"].map(|namespace| budget.share(namespace).available()), [40, 24, 32]);
    }
}
