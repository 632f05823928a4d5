//! Shares a port's connection limit, `connections-per-port`, among its routes, so that one route cannot take all of it.
//!
//! Each port with such a limit has a pool of *slots*, one per allowed connection. A connection holds a slot for its route
//! for as long as it has a request. `Allocator` has the rule that decides how many slots a route may hold.

use std::sync::Mutex;

use hashbrown::HashMap;
use portcullis_filters::budget::Priority;
use portcullis_model::{BindAddress, Origin};

use super::allocator::{Allocator, Holding};
use super::lock;

const ONE_SLOT: Holding = Holding { total: 1, buffered: 0 };

/// The port of a request, and its limit.
#[derive(Clone, Copy)]
pub(crate) struct LimitedPort {
    pub(crate) address: BindAddress,
    /// The most connections that the port may have.
    pub(crate) limit: usize,
    /// Whether the port has several routes. A single route need not leave room for others.
    pub(crate) is_shared: bool,
}

/// The pool of slots of each port. A port has an entry only while one of its slots is held.
#[derive(Default)]
pub(super) struct PortSlots {
    pools: Mutex<HashMap<BindAddress, Allocator>>,
}

impl PortSlots {
    /// Whether the route may have another slot.
    pub(super) fn may_acquire(&self, port: &LimitedPort, route: &Origin) -> bool {
        let pools = lock(&self.pools);
        if !port.is_shared {
            return true;
        }
        pools.get(&port.address).is_none_or(|pool| pool.may_grant(route, 1, Priority::Required))
    }

    /// Takes a slot without consulting the rule; `may_acquire` is for that. This cannot fail: the connection is already
    /// open, so the port's limit has room for it.
    pub(super) fn acquire(&self, port: &LimitedPort, route: &Origin) {
        let mut pools = lock(&self.pools);
        let pool = pools.entry(port.address).or_insert_with(|| Allocator::new(port.limit));
        pool.grant(1);
        pool.report(route, Holding::default(), ONE_SLOT);
    }

    pub(super) fn release(&self, address: &BindAddress, route: &Origin) {
        let mut pools = lock(&self.pools);
        let Some(pool) = pools.get_mut(address) else { return };
        pool.release(1);
        pool.report(route, ONE_SLOT, Holding::default());
        if pool.granted() == 0 {
            pools.remove(address);
        }
    }

    /// How many of a port's connections have a request.
    pub(super) fn granted(&self, address: &BindAddress) -> usize {
        lock(&self.pools).get(address).map_or(0, Allocator::granted)
    }
}
