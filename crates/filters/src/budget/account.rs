//! How a reservation of memory is charged to the pool of the whole process, which the proxy keeps. A *permit* is the
//! right of a route to use some of that pool.

use std::rc::Rc;

/// How much a request needs a permit. When memory runs short, a route is refused the optional permits first.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// The request is served even without the permit: an encoder, a large buffer, a mirror, the copy of a body for a
    /// retry.
    Optional,
    /// The request gets 503 without the permit.
    Required,
    /// Data that waits for a receiver that does not keep up. The transfer ends without the permit.
    Buffered,
}

/// The memory permits of one route. All amounts are in bytes.
#[doc(hidden)]
pub trait MemoryAccount {
    /// Takes a permit. False if the route may not have that much more.
    fn try_acquire(&self, bytes: usize, priority: Priority) -> bool;

    /// Takes a permit that cannot be refused, because the memory is already in use. The caller should have kept that use
    /// within what [`affordable`](Self::affordable) returned.
    fn acquire(&self, bytes: usize, priority: Priority);

    /// Returns a permit, or a part of one.
    fn release(&self, bytes: usize, priority: Priority);

    /// About the largest permit up to `wanted` that would be granted now.
    fn affordable(&self, wanted: usize, priority: Priority) -> usize;
}

/// The permits that a reservation takes.
#[doc(hidden)]
pub struct Charge {
    /// The account of the route that holds the permits.
    pub account: Rc<dyn MemoryAccount>,
    /// What the permits are for.
    pub priority: Priority,
    /// The bytes of memory for each reserved byte.
    pub copies: usize,
}

impl Charge {
    /// A charge for memory that is not copied.
    pub(crate) fn new(account: Rc<dyn MemoryAccount>, priority: Priority) -> Charge {
        Charge { account, priority, copies: 1 }
    }
}
