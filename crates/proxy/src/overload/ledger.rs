//! What the requests of each namespace and route hold, summed over the workers.

use std::ops::{AddAssign, SubAssign};
use std::sync::Arc;

use hashbrown::HashMap;
use portcullis_model::Origin;
use portcullis_telemetry::Resource;

use super::pressure::share;

/// A namespace is heavy with this percentage of what the heaviest holds. The margin keeps equal ones from taking
/// turns to grow.
const HEAVY_NAMESPACE: usize = 75;
/// The same for a route within its namespace.
const HEAVY_ROUTE: usize = 50;

/// In comparisons, what is stalled weighs this many times as much as what is working. With a higher weight, a namespace
/// with many WebSockets could leave the others too little for their ordinary requests, which all wait for a moment.
const STALLED_WEIGHT: usize = 4;

/// The requests of an HTTP/2 connection share its descriptor.
pub(super) const PARTS_PER_DESCRIPTOR: usize = 1024;

/// What some requests hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// An estimate, which ranks users. Whether memory is short is measured.
    pub(super) bytes: usize,
    /// In units of one [`PARTS_PER_DESCRIPTOR`]th.
    pub(super) descriptor_parts: usize,
}

impl Usage {
    pub(super) fn of(self, resource: Resource) -> usize {
        match resource {
            Resource::Memory => self.bytes,
            Resource::Descriptors => self.descriptor_parts,
        }
    }

    fn max(self, other: Usage) -> Usage {
        Usage {
            bytes: self.bytes.max(other.bytes),
            descriptor_parts: self.descriptor_parts.max(other.descriptor_parts),
        }
    }
}

/// What some requests hold, and what that weighs against others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WeightedUsage {
    pub(super) actual: Usage,
    pub(super) weighted: Usage,
}

impl WeightedUsage {
    /// Of tunnels and responses whose receivers keep up.
    pub(super) fn working(actual: Usage) -> WeightedUsage {
        WeightedUsage { actual, weighted: actual }
    }

    /// Of requests without a response, and transfers that wait for their receivers.
    pub(super) fn stalled(actual: Usage) -> WeightedUsage {
        let weighted = Usage {
            bytes: actual.bytes * STALLED_WEIGHT,
            descriptor_parts: actual.descriptor_parts * STALLED_WEIGHT,
        };
        WeightedUsage { actual, weighted }
    }
}

impl AddAssign for WeightedUsage {
    fn add_assign(&mut self, other: WeightedUsage) {
        self.actual += other.actual;
        self.weighted += other.weighted;
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Usage) {
        self.bytes += other.bytes;
        self.descriptor_parts += other.descriptor_parts;
    }
}

impl SubAssign for Usage {
    fn sub_assign(&mut self, other: Usage) {
        self.bytes = self.bytes.saturating_sub(other.bytes);
        self.descriptor_parts = self.descriptor_parts.saturating_sub(other.descriptor_parts);
    }
}

/// The weighted usage of namespaces and routes that have any.
#[derive(Default)]
pub(super) struct Ledger {
    /// Not weighted.
    total: Usage,
    namespaces: HashMap<Arc<str>, NamespaceUsage>,
    /// For each resource, as of [`Ledger::rank`].
    heaviest_namespace: Usage,
}

#[derive(Default)]
struct NamespaceUsage {
    total: Usage,
    /// By name.
    routes: HashMap<Arc<str>, Usage>,
    /// For each resource, as of [`Ledger::rank`].
    heaviest_route: Usage,
}

impl Ledger {
    pub(super) fn total(&self) -> Usage {
        self.total
    }

    /// Replaces what one worker has reported for a route.
    pub(super) fn replace(&mut self, route: &Origin, previous: WeightedUsage, current: WeightedUsage) {
        if previous == current {
            return;
        }
        self.total -= previous.actual;
        self.total += current.actual;

        let namespace = self.namespaces.entry(Arc::clone(&route.namespace)).or_default();
        let of_route = namespace.routes.entry(Arc::clone(&route.name)).or_default();
        for usage in [&mut namespace.total, of_route] {
            *usage -= previous.weighted;
            *usage += current.weighted;
        }
        if *of_route == Usage::default() {
            namespace.routes.remove(&route.name);
        }
        if namespace.routes.is_empty() {
            self.namespaces.remove(&route.namespace);
        }
    }

    /// Finds the heaviest users.
    pub(super) fn rank(&mut self) {
        self.heaviest_namespace = Usage::default();
        for namespace in self.namespaces.values_mut() {
            namespace.heaviest_route = namespace.routes.values().copied().fold(Usage::default(), Usage::max);
            self.heaviest_namespace = self.heaviest_namespace.max(namespace.total);
        }
    }

    /// Whether a route is among the heaviest of a namespace that is among the heaviest. Namespaces are compared first,
    /// so that more routes gain one nothing.
    pub(super) fn is_heavy(&self, route: &Origin, resource: Resource) -> bool {
        let Some(namespace) = self.namespaces.get(&route.namespace) else { return false };
        let Some(usage) = namespace.routes.get(&route.name) else { return false };
        usage.of(resource) > 0
            && namespace.total.of(resource) >= share(self.heaviest_namespace.of(resource), HEAVY_NAMESPACE)
            && usage.of(resource) >= share(namespace.heaviest_route.of(resource), HEAVY_ROUTE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(path: &str) -> Origin {
        let (namespace, name) = path.split_once('/').unwrap();
        Origin { kind: "HTTPRoute".into(), namespace: namespace.into(), name: name.into() }
    }

    fn descriptors(descriptors: usize) -> WeightedUsage {
        WeightedUsage::stalled(Usage { bytes: 1, descriptor_parts: descriptors })
    }

    #[test]
    fn the_heaviest_routes_of_the_heaviest_namespaces_are_heavy() {
        type Usages = &'static [(&'static str, usize)];
        let cases: [(Usages, &[&str]); 6] = [
            (&[("a/one", 700)], &["a/one"]),
            (&[("a/one", 700), ("b/one", 10)], &["a/one"]),
            (&[("a/one", 700), ("a/two", 10)], &["a/one"]),
            (&[("a/one", 400), ("b/one", 300), ("c/one", 299)], &["a/one", "b/one"]),
            (
                &[("a/one", 200), ("a/two", 200), ("a/three", 200), ("b/one", 400)],
                &["a/one", "a/two", "a/three"],
            ),
            (&[("a/one", 0)], &[]),
        ];
        for (usages, expected) in cases {
            let mut ledger = Ledger::default();
            for (path, held) in usages {
                ledger.replace(&route(path), WeightedUsage::default(), descriptors(*held));
            }
            ledger.rank();
            let paths = usages.iter().map(|(path, _)| *path);
            let heavy: Vec<_> =
                paths.filter(|path| ledger.is_heavy(&route(path), Resource::Descriptors)).collect();
            assert_eq!(heavy, expected, "{usages:?}");
        }
    }

    #[test]
    fn the_reports_of_workers_add_up_and_leave_nothing_behind() {
        let mut ledger = Ledger::default();
        let route = route("a/one");
        let none = WeightedUsage::default();
        ledger.replace(&route, none, descriptors(5));
        ledger.replace(&route, none, descriptors(7));
        ledger.replace(&route, descriptors(5), descriptors(1));
        assert_eq!(ledger.total(), Usage { bytes: 2, descriptor_parts: 8 });
        ledger.replace(&route, descriptors(1), none);
        ledger.replace(&route, descriptors(7), none);
        assert_eq!((ledger.total(), ledger.namespaces.len()), (none.actual, 0));
    }

    #[test]
    fn a_stalled_route_is_heavy_before_a_larger_one_that_works() {
        let routes = [route("a/websockets"), route("b/hanging")];
        for (stalled, expected) in [(200, [false, true]), (125, [true, true]), (50, [true, false])] {
            let mut ledger = Ledger::default();
            ledger.replace(
                &routes[0],
                WeightedUsage::default(),
                WeightedUsage::working(descriptors(500).actual),
            );
            ledger.replace(&routes[1], WeightedUsage::default(), descriptors(stalled));
            ledger.rank();
            assert_eq!(
                routes.each_ref().map(|route| ledger.is_heavy(route, Resource::Descriptors)),
                expected
            );
        }
    }
}
