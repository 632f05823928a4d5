//! The rule by which routes share one pool. It is pure: no clock, no lock and no I/O.
//!
//! An owner's *allowance* falls with the square of what is free. With a linear rule, each greedy owner would take the same
//! fraction of what the previous one left, and a few would leave next to nothing.

use std::sync::Arc;

use hashbrown::HashMap;
use portcullis_filters::budget::Priority;
use portcullis_model::Origin;

/// A route may grow whatever the rest of its namespace holds, while it has at most these fractions of the allowance and of
/// the pool. The latter keeps a namespace from gaining much by having many routes.
const SMALL_ROUTE_ALLOWANCE_DIVISOR: u128 = 4;
const SMALL_ROUTE_POOL_DIVISOR: u128 = 64;
/// In a pool of a few units, a small route may still have the descriptors of one request.
const SMALL_ROUTE_MIN_UNITS: u128 = 2;

/// A pool that shrinks keeps this fraction of what is granted free, so that small owners are still served.
const KEPT_FREE_DIVISOR: usize = 16;

/// What a route or a namespace holds of one pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Holding {
    pub(super) total: usize,
    /// The part with [`Priority::Buffered`].
    pub(super) buffered: usize,
}

impl Holding {
    /// What counts against a further permit. Data for a slow receiver is judged by itself, so that a route with many
    /// working requests loses none of them when a neighbour grows.
    fn relevant_to(self, priority: Priority) -> usize {
        match priority {
            Priority::Optional | Priority::Required => self.total,
            Priority::Buffered => self.buffered,
        }
    }

    fn replace_part(&mut self, previous: Holding, current: Holding) {
        self.total = self.total - previous.total + current.total;
        self.buffered = self.buffered - previous.buffered + current.buffered;
    }
}

/// The allowance as a share of the pool is this factor times the square of the free share. A lone owner thus gets 84 %.
const ALLOWANCE_FACTOR: u128 = 32;

/// An owner gets what is optional only within this fraction of its allowance, and within half of the pool.
const OPTIONAL_DIVISOR: u128 = 4;

#[derive(Debug, Default)]
struct NamespaceHoldings {
    sum: Holding,
    routes: HashMap<Origin, Holding>,
}

/// One pool: bytes of memory, file descriptors, or the connections of a port.
///
/// What is granted and who holds it are told apart, because far from the limit the workers do not name the owners.
#[derive(Debug)]
pub(super) struct Allocator {
    capacity: usize,
    granted: usize,
    /// Only those that hold something.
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

    /// Follows a limit. No permit is revoked, so the pool shrinks only as fast as permits return. Meanwhile at least
    /// `min_free` stays free, if it was.
    pub(super) fn resize(&mut self, capacity: usize, min_free: usize) {
        let needed = self.granted.saturating_add(min_free.max(self.granted / KEPT_FREE_DIVISOR));
        self.capacity = capacity.max(needed.min(self.capacity));
    }

    /// Whether a route may have `wanted` more.
    pub(super) fn may_grant(&self, route: &Origin, wanted: usize, priority: Priority) -> bool {
        if wanted == 0 {
            return true;
        }
        let Some(left) = self.capacity.saturating_sub(self.granted).checked_sub(wanted) else { return false };

        let allowance = self.allowance(left, priority);
        let (namespace_holds, route_holds) = self.holdings(route);
        let after = |holding: Holding| holding.relevant_to(priority) as u128 + wanted as u128;
        let small_route = self.capacity as u128 / SMALL_ROUTE_POOL_DIVISOR + SMALL_ROUTE_MIN_UNITS;
        after(namespace_holds) <= allowance
            || after(route_holds) <= small_route.min(allowance / SMALL_ROUTE_ALLOWANCE_DIVISOR)
    }

    /// The most that a namespace may hold if that leaves this much free.
    fn allowance(&self, free: usize, priority: Priority) -> u128 {
        // One more, so that a pool of a few units can be used up.
        let free = free as u128 + 1;
        let capacity = self.capacity as u128;
        let allowance = (free * free).saturating_mul(ALLOWANCE_FACTOR) / capacity;
        match priority {
            Priority::Optional => (allowance / OPTIONAL_DIVISOR).min(capacity / 2),
            Priority::Required | Priority::Buffered => allowance,
        }
    }

    /// What the route's namespace holds, and what the route does.
    fn holdings(&self, route: &Origin) -> (Holding, Holding) {
        let Some(namespace) = self.namespaces.get(&route.namespace) else { return Default::default() };
        (namespace.sum, namespace.routes.get(route).copied().unwrap_or_default())
    }

    pub(super) fn grant(&mut self, amount: usize) {
        self.granted += amount;
    }

    pub(super) fn release(&mut self, amount: usize) {
        self.granted -= amount;
    }

    /// Replaces one part of what a route is known to hold, such as that on one worker.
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
        assert_eq!(priorities.map(|priority| take_all(&mut allocator, "a/1", priority)), [5000, 3382, 1046]);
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
}
