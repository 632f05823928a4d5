//! Tests the accounts with a simulation of workers whose routes take and return permits for memory and descriptors.
//!
//! *Greedy* routes take permits until they are refused. The tests check that the pools never grant more than they have, and
//! that greedy routes cannot starve small ones. An *owner* is a route or namespace that holds permits.

use std::rc::Rc;
use std::sync::Arc;

use portcullis_filters::budget::Priority;
use portcullis_telemetry::Resource;
use proptest::prelude::*;

use super::{Account, Batch, Permit};
use crate::overload::allocator::tests::route;
use crate::overload::pools::{Amount, SharedPools};

const CAPACITY: Amount = Amount { bytes: 200 << 20, descriptors: 20_000 };
/// The greedy routes, as `namespace/name`. The last two share a namespace.
const ROUTES: [&str; 5] = ["a/1", "b/1", "c/1", "d/1", "d/2"];
/// Routes with few requests: one in a namespace of its own, and one in a namespace with greedy routes.
const SMALL_ROUTES: [&str; 2] = ["quiet/1", "d/quiet"];
/// An ordinary request, with both of its connections.
const SMALL_REQUEST: Amount = Amount { bytes: 14 << 10, descriptors: 2 };
const PRIORITIES: [Priority; 3] = [Priority::Optional, Priority::Required, Priority::Buffered];

struct Worker {
    batch: Rc<Batch>,
    /// The accounts of [`ROUTES`], and then those of [`SMALL_ROUTES`].
    accounts: Vec<Rc<Account>>,
}

struct Simulation {
    pools: Arc<SharedPools>,
    workers: Vec<Worker>,
    /// The permits that are held, each with the amount that it was granted.
    permits: Vec<(Permit, Amount)>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A route takes permits of one size until it has `count` more, or is refused.
    Take {
        worker: usize,
        route: usize,
        size: Amount,
        count: usize,
        priority: Priority,
    },
    /// Every `n`th permit is returned.
    Release {
        n: usize,
    },
    Synchronize {
        worker: usize,
    },
    /// The memory pool is resized to this percentage of its initial size.
    Resize {
        percent: usize,
    },
}

/// Generates a sequence of steps. `resize_weight` is the weight of `Step::Resize` among them.
fn steps(priorities: &'static [Priority], resize_weight: u32) -> impl Strategy<Value = Vec<Step>> {
    let size = (0..512usize << 10, 0..40usize).prop_map(|(bytes, descriptors)| Amount { bytes, descriptors });
    let take = (0..16usize, 0..ROUTES.len(), size, 1..600usize, prop::sample::select(priorities)).prop_map(
        |(worker, route, size, count, priority)| Step::Take { worker, route, size, count, priority },
    );
    let step = prop_oneof![
        12 => take,
        2 => (1..5usize).prop_map(|n| Step::Release { n }),
        2 => (0..16usize).prop_map(|worker| Step::Synchronize { worker }),
        resize_weight => (10..150usize).prop_map(|percent| Step::Resize { percent }),
    ];
    prop::collection::vec(step, 1..40)
}

impl Simulation {
    fn new(workers: usize) -> Simulation {
        let pools = Arc::new(SharedPools::new(workers, false));
        pools.resize(Resource::Memory, CAPACITY.bytes, 0);
        pools.resize(Resource::Descriptors, CAPACITY.descriptors, 0);
        let worker = |_| {
            let batch = Batch::new(&pools);
            let paths = ROUTES.iter().chain(&SMALL_ROUTES);
            let accounts = paths.map(|path| Account::new(&route(path), &batch)).collect();
            Worker { batch, accounts }
        };
        let workers = (0..workers).map(worker).collect();
        Simulation { pools, workers, permits: Vec::new() }
    }

    fn take(&self, worker: usize, route: usize, size: Amount, priority: Priority) -> Option<Permit> {
        let mut permit = Permit::new(&self.workers[worker % self.workers.len()].accounts[route], priority);
        permit.resize(size).ok()?;
        Some(permit)
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Take { worker, route, mut size, count, priority } => {
                if priority == Priority::Buffered {
                    size.descriptors = 0;
                }
                for _ in 0..count {
                    let Some(permit) = self.take(worker, route, size, priority) else { break };
                    self.permits.push((permit, size));
                }
            }
            Step::Release { n } => {
                let mut numbers = 0..;
                self.permits.retain(|_| numbers.next().unwrap() % n != 0);
            }
            Step::Synchronize { worker } => self.synchronize(worker % self.workers.len()),
            Step::Resize { percent } => {
                self.pools.resize(Resource::Memory, CAPACITY.bytes / 100 * percent, 0);
            }
        }
    }

    fn synchronize(&self, worker: usize) {
        let Worker { batch, accounts } = &self.workers[worker];
        batch.synchronize(accounts.iter());
    }

    fn synchronize_all(&self) {
        for worker in 0..self.workers.len() {
            self.synchronize(worker);
        }
    }

    /// What the owners of the permits were granted.
    fn admitted(&self) -> Amount {
        self.permits.iter().fold(Amount::ZERO, |sum, (_, size)| sum + *size)
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn permits_never_exceed_the_capacity_and_return_to_zero(workers in 1..=16usize, steps in steps(&PRIORITIES, 2)) {
        let mut simulation = Simulation::new(workers);
        for step in steps {
            simulation.run(step);
            let pools = simulation.pools.lock();
            prop_assert!(simulation.admitted().fits_into(pools.granted()), "{step:?}");
            prop_assert!(pools.granted().fits_into(pools.capacity()), "{step:?}");
        }

        simulation.permits.clear();
        simulation.synchronize_all();
        prop_assert_eq!(simulation.pools.lock().granted(), Amount::ZERO);
        prop_assert!(!simulation.pools.lock().has_owners());
    }

    /// Admitted work keeps its permits, whatever other owners do and even if a pool shrinks.
    #[test]
    fn a_permit_is_never_revoked(workers in 1..=16usize, steps in steps(&PRIORITIES, 4)) {
        let mut simulation = Simulation::new(workers);
        for step in steps {
            simulation.run(step);
            simulation.synchronize_all();
            prop_assert_eq!(simulation.pools.lock().granted(), simulation.admitted(), "{:?}", step);
            for (permit, size) in &mut simulation.permits {
                prop_assert!(permit.resize(*size).is_ok(), "{step:?}");
            }
        }
    }

    /// This must hold even before the workers have reported to the pools which routes hold their permits.
    #[test]
    fn a_small_owner_is_never_refused_beside_greedy_ones(workers in 1..=16usize, steps in steps(&PRIORITIES, 0)) {
        let mut simulation = Simulation::new(workers);
        for (number, step) in steps.into_iter().enumerate() {
            simulation.run(step);
            for small in ROUTES.len()..ROUTES.len() + SMALL_ROUTES.len() {
                let permit = simulation.take(number, small, SMALL_REQUEST, Priority::Required);
                prop_assert!(permit.is_some(), "route {small} after {step:?}");
            }
        }
    }
}

#[test]
fn far_from_the_limit_a_request_writes_nothing_shared() {
    let simulation = Simulation::new(16);
    drop(simulation.take(0, 0, SMALL_REQUEST, Priority::Required));

    // Any access to the pools would now block.
    let _pools = simulation.pools.lock();
    for route in 0..ROUTES.len() {
        let permits = [(); 8].map(|()| simulation.take(0, route, SMALL_REQUEST, Priority::Required));
        assert!(permits.iter().all(Option::is_some));
    }
}

#[test]
fn a_lone_route_gets_the_same_share_on_any_number_of_workers() {
    for workers in [1, 2, 16, 64] {
        let simulation = Simulation::new(workers);
        let size = Amount { bytes: 0, descriptors: 1 };
        let mut permits = Vec::new();
        while let Some(permit) = simulation.take(permits.len(), 0, size, Priority::Required) {
            permits.push(permit);
        }
        assert_eq!(permits.len() * 1000 / CAPACITY.descriptors, 838, "{workers} workers");
    }
}
