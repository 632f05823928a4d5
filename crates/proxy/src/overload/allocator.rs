//! The rule by which routes share one *pool* of a resource, such as memory, so that no route or namespace can starve the
//! others. It is pure: no clock, no lock and no I/O.
//!
//! A *permit* is the right to use some of the pool. The *owners* of permits are namespaces and their routes. An owner's
//! *allowance* is the most that it may hold, and is proportional to the square of what is free.
//!
//! The square matters when several greedy owners come one after another. If the allowance were linear in what is free, each
//! would take the same fraction of what the previous one left, and a few would leave next to nothing. With the square, each
//! takes a smaller fraction than the one before.

use std::sync::Arc;

use hashbrown::HashMap;
use portcullis_filters::budget::Priority;
use portcullis_model::Origin;

/// A *small* route may grow even if its namespace has used up its allowance. To count as small, a route may hold at most
/// this fraction (1/4) of the allowance.
const SMALL_ROUTE_ALLOWANCE_DIVISOR: u128 = 4;
/// A small route may also hold at most this fraction (1/64) of the pool. Without that, a namespace could gain much by
/// having many small routes.
const SMALL_ROUTE_POOL_DIVISOR: u128 = 64;
/// Added to that fraction of the pool. In a tiny pool the fraction is 0, but one request needs two descriptors.
const SMALL_ROUTE_MIN_UNITS: u128 = 2;

/// While a pool shrinks or is overcommitted, it keeps this fraction (1/16) of the granted amount free, so that small owners are
/// still served.
const KEPT_FREE_DIVISOR: usize = 16;

/// What a route or a namespace holds of one pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Holding {
    pub(super) total: usize,
    /// The part with [`Priority::Buffered`].
    pub(super) buffered: usize,
}

impl Holding {
    /// The amount that counts against a further permit of this priority, once the namespace has used up its allowance.
    ///
    /// Refusing a `Buffered` permit, which is for data that waits for a slow receiver, ends a running transfer. So only
    /// other such data counts against it. A route with many healthy requests can then still buffer a little, although
    /// another route has grown.
    fn relevant_to(self, priority: Priority) -> usize {
        match priority {
            Priority::Optional | Priority::Required => self.total,
            Priority::Buffered => self.buffered,
        }
    }

    /// Updates a sum after one of its parts has changed from `previous` to `current`.
    fn replace_part(&mut self, previous: Holding, current: Holding) {
        self.total = self.total - previous.total + current.total;
        self.buffered = self.buffered - previous.buffered + current.buffered;
    }
}

/// The allowance is `ALLOWANCE_FACTOR * free² / capacity`. With 32, an owner that is alone can get 84 % of the pool.
const ALLOWANCE_FACTOR: u128 = 32;

/// An owner gets optional permits only while it holds at most this fraction (1/4) of its allowance, and at most half of
/// the pool.
const OPTIONAL_DIVISOR: u128 = 4;

/// A namespace that has used up its allowance may still hold this fraction (1/16) of it in [`Priority::Buffered`] permits.
/// With the whole allowance, one namespace would take as much from the others as two overloaded namespaces.
const EXCESS_BUFFERED_DIVISOR: u128 = 16;

#[derive(Debug, Default)]
struct NamespaceHoldings {
    sum: Holding,
    routes: HashMap<Origin, Holding>,
}

/// One pool: bytes of memory, file descriptors, or the connections of a port.
///
/// `granted` may be more than the sum of `namespaces`. Far from the limit, workers take permits without reporting who
/// holds them.
#[derive(Debug)]
pub(super) struct Allocator {
    capacity: usize,
    granted: usize,
    /// The holdings of each namespace that is known to hold something.
    namespaces: HashMap<Arc<str>, NamespaceHoldings>,
}

impl Allocator {
    pub(super) fn new(capacity: usize) -> Allocator {
        Allocator { capacity, granted: 0, namespaces: HashMap::new() }
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    pub(super) fn granted(&self) -> usize {
        self.granted
    }

    /// Sets a new capacity. No permit is revoked, so the pool shrinks only as fast as permits return. Meanwhile the larger
    /// of `min_free` and a sixteenth of the granted amount stays free, if that much was free before.
    pub(super) fn resize(&mut self, capacity: usize, min_free: usize) {
        let kept_free = min_free.max(self.granted / KEPT_FREE_DIVISOR);
        let needed = self.granted.saturating_add(kept_free);
        let lowest = needed.min(self.capacity); // what is needed may delay shrinking, but never grows the pool
        self.capacity = capacity.max(lowest);
    }

    /// Whether a route may have `wanted` more.
    pub(super) fn may_grant(&self, route: &Origin, wanted: usize, priority: Priority) -> bool {
        if wanted == 0 {
            return true;
        }
        let free = self.capacity.saturating_sub(self.granted);
        let Some(free_after_grant) = free.checked_sub(wanted) else { return false };

        let allowance = self.allowance(free_after_grant, priority);
        let (namespace_holding, route_holding) = self.holdings(route);
        if namespace_holding.total as u128 + wanted as u128 <= allowance {
            return true;
        }

        // The namespace has used up its allowance. Its running transfers may still buffer a little.
        let after_grant = |holding: Holding| holding.relevant_to(priority) as u128 + wanted as u128;
        let excess_buffered_limit = allowance / EXCESS_BUFFERED_DIVISOR;
        if priority == Priority::Buffered && after_grant(namespace_holding) <= excess_buffered_limit {
            return true;
        }

        // Apart from that, only a small route may still grow.
        let limit_by_pool = self.capacity as u128 / SMALL_ROUTE_POOL_DIVISOR + SMALL_ROUTE_MIN_UNITS;
        let limit_by_allowance = allowance / SMALL_ROUTE_ALLOWANCE_DIVISOR;
        after_grant(route_holding) <= limit_by_pool.min(limit_by_allowance)
    }

    /// The most that a namespace may hold if that leaves this much free.
    fn allowance(&self, free: usize, priority: Priority) -> u128 {
        // Add one, or the allowance would be 0 for the last free unit, and a tiny pool could not be used up.
        let free = free as u128 + 1;
        let capacity = self.capacity as u128;
        let allowance = (free * free).saturating_mul(ALLOWANCE_FACTOR) / capacity;
        match priority {
            Priority::Optional => (allowance / OPTIONAL_DIVISOR).min(capacity / 2),
            Priority::Required | Priority::Buffered => allowance,
        }
    }

    /// What the route's namespace holds, and what the route itself holds.
    fn holdings(&self, route: &Origin) -> (Holding, Holding) {
        let Some(namespace) = self.namespaces.get(&route.namespace) else { return Default::default() };
        (namespace.sum, namespace.routes.get(route).copied().unwrap_or_default())
    }

    pub(super) fn grant(&mut self, amount: usize) {
        self.granted += amount;
    }

    /// Grants a permit that the rule refuses, for something that is already in use, such as the first read of a response.
    ///
    /// One owner's permits of this kind could leave nothing for the other owners. So the pool grows as far as is needed to keep
    /// a sixteenth of the granted amount free, if that much was free before. [`Self::resize`] shrinks the pool again.
    pub(super) fn overcommit(&mut self, amount: usize) {
        let free = self.capacity.saturating_sub(self.granted);
        self.granted += amount;

        let kept_free = free.min(self.granted / KEPT_FREE_DIVISOR);
        self.capacity = self.capacity.max(self.granted + kept_free);
    }

    pub(super) fn release(&mut self, amount: usize) {
        self.granted -= amount;
    }

    /// Updates what a route is known to hold. Each worker reports only its own part, so `previous` is what the same worker
    /// reported last time, and `current` replaces that in the sum.
    pub(super) fn report(&mut self, route: &Origin, previous: Holding, current: Holding) {
        if previous == current {
            return;
        }
        let namespace = self.namespaces.entry(Arc::clone(&route.namespace)).or_default();
        namespace.sum.replace_part(previous, current);
        let holding = namespace.routes.entry(route.clone()).or_default();
        holding.replace_part(previous, current);

        if holding.total == 0 {
            namespace.routes.remove(route);
        }
        if namespace.routes.is_empty() {
            self.namespaces.remove(&route.namespace);
        }
    }

    #[cfg(test)]
    pub(super) fn has_owners(&self) -> bool {
        !self.namespaces.is_empty()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::overload) fn route(path: &str) -> Origin {
        let (namespace, name) = path.split_once('/').unwrap();
        Origin { kind: "HTTPRoute".into(), namespace: namespace.into(), name: name.into() }
    }

    /// Grants one unit at a time for as long as the rule allows, and returns their number.
    fn take_all(allocator: &mut Allocator, path: &str, priority: Priority) -> usize {
        let unit = Holding { total: 1, buffered: usize::from(priority == Priority::Buffered) };
        let mut taken = 0;
        while allocator.may_grant(&route(path), 1, priority) {
            allocator.grant(1);
            allocator.report(&route(path), Holding::default(), unit);
            taken += 1;
        }
        taken
    }

    #[test]
    fn each_greedy_route_leaves_room_for_the_next() {
        let cases: [(&[&str], &[usize]); 3] = [
            (&["a/1", "b/1", "c/1", "d/1", "e/1"], &[8382, 1046, 278, 109, 54]),
            (&["a/1", "a/2", "a/3", "b/1"], &[8382, 158, 158, 802]),
            (&["a/1", "b/1", "a/2"], &[8382, 1046, 145]),
        ];
        for (routes, expected) in cases {
            let mut allocator = Allocator::new(10_000);
            let taken: Vec<_> =
                routes.iter().map(|path| take_all(&mut allocator, path, Priority::Required)).collect();
            assert_eq!(taken, expected, "{routes:?}");
        }
    }

    #[test]
    fn routes_of_different_kinds_do_not_share_the_room_of_their_name() {
        let mut allocator = Allocator::new(10_000);
        take_all(&mut allocator, "a/1", Priority::Required);
        let tcp_route = Origin { kind: "TCPRoute".into(), ..route("a/1") };
        assert!(allocator.may_grant(&tcp_route, 1, Priority::Required));
    }

    #[test]
    fn fifty_routes_that_grow_together_get_no_more_than_one() {
        let mut allocator = Allocator::new(10_000);
        for number in 0..20_000 {
            let route = route(&format!("a/{}", number % 50));
            if allocator.may_grant(&route, 1, Priority::Required) {
                allocator.grant(1);
                allocator.report(&route, Holding::default(), Holding { total: 1, buffered: 0 });
            }
        }
        assert_eq!(allocator.granted(), 8382);
    }

    #[test]
    fn a_route_loses_what_is_optional_first_and_its_buffered_data_last() {
        let mut allocator = Allocator::new(10_000);
        let priorities = [Priority::Optional, Priority::Required, Priority::Buffered];
        assert_eq!(priorities.map(|priority| take_all(&mut allocator, "a/1", priority)), [5000, 3382, 331]);
    }

    #[test]
    fn buffered_data_alone_gets_the_whole_allowance() {
        assert_eq!(take_all(&mut Allocator::new(10_000), "a/1", Priority::Buffered), 8382);
    }

    #[test]
    fn an_overloaded_namespace_with_buffered_data_leaves_room_for_what_another_already_uses() {
        for (held, priority, room) in [(3_300, Priority::Required, 48), (600, Priority::Optional, 232)] {
            let mut allocator = Allocator::new(10_000);
            allocator.grant(held);
            allocator.report(&route("quiet/1"), Holding::default(), Holding { total: held, buffered: 0 });
            take_all(&mut allocator, "noisy/1", Priority::Required);
            take_all(&mut allocator, "noisy/1", Priority::Buffered);

            assert_eq!(take_all(&mut allocator, "quiet/1", priority), room, "{held}");
        }
    }

    #[test]
    fn a_pool_of_a_few_units_can_be_used_up() {
        for capacity in [0, 1, 2, 5] {
            assert_eq!(take_all(&mut Allocator::new(capacity), "a/1", Priority::Required), capacity);
        }
    }

    #[test]
    fn a_pool_that_shrinks_stops_a_large_route_and_still_serves_a_small_one() {
        let mut allocator = Allocator::new(10_000);
        take_all(&mut allocator, "a/1", Priority::Optional);
        allocator.resize(100, 0);
        assert_eq!(allocator.capacity(), 5312);
        assert_eq!(["a/1", "b/1"].map(|path| take_all(&mut allocator, path, Priority::Required)), [0, 153]);

        allocator.resize(100, 0);
        assert_eq!(allocator.capacity(), 5312, "what small routes take does not raise it");
    }

    #[test]
    fn an_overcommitted_pool_keeps_a_sixteenth_free_but_never_more_than_was_free() {
        for (granted, overcommitted, expected_free) in
            [(8_000, 1_000, 1_000), (8_000, 8_000, 1_000), (9_900, 500, 100)]
        {
            let mut allocator = Allocator::new(10_000);
            allocator.grant(granted);
            allocator.overcommit(overcommitted);
            assert_eq!(
                allocator.capacity() - allocator.granted(),
                expected_free,
                "{granted} and {overcommitted}"
            );
        }
    }
}
