//! Schedules of edits and faults. A schedule is a pure function of its seed.

use portcullis_cluster_testing::relay::{Hidden, KindFault, Link};

use super::world::{Edit, NEW_ROUTES, OLD_ROUTES, PORTS, REQUIRING, Service, World};
use crate::controller::throttling::Seats;

/// How many random choices make a schedule. One choice can add several steps.
const CHOICES: usize = 14;

/// The protecting kind.
pub(super) const POLICIES: &str = "securitypolicies";
const CUSTOM_RESOURCES: [&str; 5] = [POLICIES, "httproutes", "gateways", "gatewayclasses", "envoyproxies"];
const BUILT_IN_RESOURCES: [&str; 3] = ["endpointslices", "secrets", "services"];

/// Longer than a controller takes to notice a silent API server, in milliseconds.
const LONG_WAIT: u64 = 45_000;

/// Some of the controllers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Controllers {
    Only(usize),
    Both,
}

impl Controllers {
    pub(super) fn indices(self) -> std::ops::Range<usize> {
        match self {
            Self::Only(index) => index..index + 1,
            Self::Both => 0..2,
        }
    }
}

/// A fault that lasts until it is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Paused(usize),
    /// Between a controller and the API server.
    Partitioned(usize, Link),
    /// Between all proxies and all controllers.
    ProxiesPartitioned(Link),
    Hidden(Controllers, Hidden),
    Unreadable(Controllers, &'static str, KindFault),
    /// The controllers' role lacks this resource.
    Revoked(&'static str),
    /// API Priority and Fairness gives both controllers this many seats together, and rejects the rest.
    Throttled(Seats),
}

impl Fault {
    /// Whether every controller gets errors for the protecting kind, and so knows that it is not current.
    pub(super) fn rejects_policies(self) -> bool {
        match self {
            Self::Unreadable(Controllers::Both, POLICIES, fault) => fault != KindFault::Delayed,
            Self::Revoked(POLICIES) => true,
            _ => false,
        }
    }

    /// Whether it would keep a controller from receiving those errors.
    const fn isolates_controller(self) -> bool {
        matches!(self, Self::Paused(_) | Self::Partitioned(..))
    }

    /// Whether it is made by objects in etcd, so that a restore would begin or end it.
    const fn is_stored(self) -> bool {
        matches!(self, Self::Revoked(_) | Self::Throttled(_))
    }

    /// Whether both use the same setting of the testbed.
    fn conflicts_with(self, other: Self) -> bool {
        match (self, other) {
            (Self::Paused(one), Self::Paused(other))
            | (Self::Partitioned(one, _), Self::Partitioned(other, _)) => one == other,
            (Self::ProxiesPartitioned(_), Self::ProxiesPartitioned(_))
            | (Self::Hidden(..), Self::Hidden(..)) => true,
            (
                Self::Unreadable(_, one, _) | Self::Revoked(one),
                Self::Unreadable(_, other, _) | Self::Revoked(other),
            ) => one == other,
            _ => false,
        }
    }
}

/// What is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    /// With SIGTERM, so that the leader releases the Lease.
    Gracefully(Controllers),
    Crashed(Controllers),
    ApiServer,
    Etcd,
    /// etcd, the API server and the controllers at once.
    ControlPlane,
}

/// One step. Times are in milliseconds. The API server is up between two steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Edit(Edit),
    Begin(Fault),
    End(Fault),
    Restart(Restart),
    /// Pauses the named process for a time.
    Stall(&'static str, u64),
    /// A pod loses its connection, and tries this controller first.
    Reconnect {
        pod: usize,
        controller: usize,
    },
    /// Creates an object of every kind that a strict decoder rejects. Only the next schedule deletes them for sure.
    CreateUndecodable,
    DeleteUndecodable,
    Backup,
    Restore,
    Wait(u64),
}

/// The schedule of a seed. It ends every fault that it begins.
pub(super) fn schedule(seed: u64) -> Vec<Step> {
    let mut generator = Generator { random: Random(seed), ..Generator::default() };
    // Starting the API server takes most of a seed's time, so it happens at most once.
    let accident = generator.random.pick(&[
        None,
        None,
        None,
        Some(Step::Restore),
        Some(Step::Restore),
        Some(Step::Restart(Restart::ControlPlane)),
        Some(Step::Restart(Restart::ControlPlane)),
        Some(Step::Restart(Restart::ApiServer)),
        Some(Step::Restart(Restart::Etcd)),
        Some(Step::Wait(LONG_WAIT)),
    ]);
    let backup_at = generator.random.below(CHOICES / 3);
    let accident_at = CHOICES / 2 + generator.random.below(CHOICES / 2);
    let mut order = Random(!seed);
    let mut load = Random(seed.rotate_left(32));
    let undecodable_from = load.below(CHOICES / 2);
    let undecodable_until = undecodable_from + 1 + load.below(2 * CHOICES);
    let throttled_from = load.below(CHOICES * 3 / 2);
    let seats = load.pick(&[Seats::Three, Seats::Twelve]);
    for choice in 0..CHOICES {
        if choice == undecodable_from {
            generator.push(Step::CreateUndecodable);
        }
        if choice == undecodable_until {
            generator.push(Step::DeleteUndecodable);
        }
        if choice == throttled_from {
            generator.throttle(seats, &mut load);
        }
        if choice == backup_at && accident == Some(Step::Restore) {
            generator.push(Step::Backup);
        }
        if let Some(accident) = accident.filter(|_| choice == accident_at) {
            generator.push(accident);
        }
        generator.edit_requiring(&mut order);
        generator.choose();
    }
    generator.end_all(|_| true);
    generator.steps
}

#[derive(Default)]
struct Generator {
    random: Random,
    steps: Vec<Step>,
    world: World,
    backup: World,
    active: Vec<Fault>,
}

impl Generator {
    fn choose(&mut self) {
        match self.random.below(20) {
            0..8 => self.edit(),
            8..13 => self.fault(),
            13..16 if self.active.is_empty() => self.edit(),
            13..16 => {
                let fault = self.random.pick(&self.active);
                self.push(Step::End(fault));
            }
            16 => {
                let controllers = self.controllers();
                self.restart(controllers);
            }
            17 => {
                let step = Step::Stall(self.random.pick(&["etcd", "kube-apiserver"]), 2000);
                self.push(step);
            }
            _ => {
                let step = Step::Reconnect { pod: self.random.below(2), controller: self.random.below(2) };
                self.push(step);
            }
        }
        let wait = self.random.pick(&[0, 200, 700, 1500]);
        if wait > 0 {
            self.push(Step::Wait(wait));
        }
    }

    fn edit(&mut self) {
        let route = self.random.pick(&OLD_ROUTES);
        let port = self.random.pick(&PORTS);
        let edit = match self.random.below(10) {
            0 | 1 => return self.new_route(),
            2 if self.world.routes.contains_key(route) => Edit::DeleteRoute(route),
            2 | 3 => match self.world.routes.get(route) {
                Some(Service::Fixed) => Edit::SetRoute(route, Service::Moving),
                Some(Service::Moving) | None => Edit::SetRoute(route, Service::Fixed),
            },
            4..7 if self.world.policies.contains(route) => Edit::DeletePolicy(route),
            4..7 => Edit::AddPolicy(route),
            7 => self.world.next_endpoint(),
            8 if self.world.ports.contains(&port) => Edit::DeleteListener(port),
            8 => Edit::AddListener(port),
            _ if self.world.has_mistake => Edit::FixMistake,
            _ => Edit::MakeMistake,
        };
        self.push(Step::Edit(edit));
    }

    /// Begins to throttle. That matters most to a controller that starts.
    fn throttle(&mut self, seats: Seats, load: &mut Random) {
        self.push(Step::Begin(Fault::Throttled(seats)));
        let controllers = load.pick(&[Controllers::Only(0), Controllers::Only(1), Controllers::Both]);
        self.push(Step::Restart(Restart::Gracefully(controllers)));
    }

    /// Creates or deletes [`REQUIRING`] or its policy.
    fn edit_requiring(&mut self, order: &mut Random) {
        let edit = match order.below(2) {
            0 if self.world.routes.contains_key(REQUIRING) => Edit::DeleteRoute(REQUIRING),
            0 => Edit::SetRoute(REQUIRING, Service::Fixed),
            _ if self.world.policies.contains(REQUIRING) => Edit::DeletePolicy(REQUIRING),
            _ => Edit::AddPolicy(REQUIRING),
        };
        self.push(Step::Edit(edit));
    }

    /// Adds a route, usually after its policy.
    fn new_route(&mut self) {
        let unused = NEW_ROUTES.into_iter().find(|route| !self.world.routes.contains_key(route));
        let Some(route) = unused else { return };
        if self.random.below(3) > 0 {
            self.push(Step::Edit(Edit::AddPolicy(route)));
        }
        let service = self.random.pick(&[Service::Fixed, Service::Moving]);
        self.push(Step::Edit(Edit::SetRoute(route, service)));
    }

    fn fault(&mut self) {
        let controllers = self.controllers();
        let controller = self.random.below(2);
        let link = self.random.pick(&[Link::Closed, Link::Silent]);
        let custom = self.random.pick(&CUSTOM_RESOURCES);
        let built_in = self.random.pick(&BUILT_IN_RESOURCES);
        let any = self.random.pick(&[custom, built_in]);
        let error = self.random.pick(&[KindFault::NotFound, KindFault::Unavailable]);
        let fault = self.random.pick(&[
            Fault::Paused(controller),
            Fault::Partitioned(controller, link),
            Fault::Partitioned(controller, link),
            Fault::ProxiesPartitioned(link),
            Fault::Hidden(Controllers::Both, Hidden::Groups),
            Fault::Hidden(controllers, Hidden::Resource(custom)),
            Fault::Unreadable(controllers, custom, error),
            Fault::Unreadable(controllers, built_in, KindFault::Unavailable),
            Fault::Unreadable(controllers, any, KindFault::Delayed),
            Fault::Unreadable(Controllers::Both, POLICIES, error),
            Fault::Revoked(POLICIES),
            Fault::Revoked(any),
        ]);
        self.push(Step::Begin(fault));
        self.provoke(fault);
    }

    /// Adds the steps without which a fault would rarely matter.
    fn provoke(&mut self, fault: Fault) {
        if fault.rejects_policies() {
            self.new_route();
            self.push(Step::Wait(1500));
        }
        let starting = match fault {
            // Discovery matters most to a controller that starts.
            Fault::Hidden(controllers, _) => controllers,
            Fault::Unreadable(controllers, ..) if self.random.below(2) == 0 => controllers,
            Fault::Revoked(_) if self.random.below(2) == 0 => Controllers::Both,
            Fault::Partitioned(outdated, _) | Fault::Unreadable(Controllers::Only(outdated), ..) => {
                return self.move_to_outdated(outdated);
            }
            _ => return,
        };
        self.restart(starting);
        self.push(Step::Wait(3000));
    }

    /// Lets the other controller's pod get a policy and a route, and then sends it to the controller that misses them.
    fn move_to_outdated(&mut self, controller: usize) {
        if let Some(route) = OLD_ROUTES.into_iter().rfind(|route| !self.world.policies.contains(route)) {
            self.push(Step::Edit(Edit::AddPolicy(route)));
        }
        self.new_route();
        self.push(Step::Wait(1000));
        self.push(Step::Reconnect { pod: 1 - controller, controller });
        self.push(Step::Wait(1500));
    }

    fn restart(&mut self, controllers: Controllers) {
        let gracefully = Restart::Gracefully(controllers);
        let restart = self.random.pick(&[gracefully, gracefully, Restart::Crashed(controllers)]);
        self.push(Step::Restart(restart));
    }

    fn controllers(&mut self) -> Controllers {
        self.random.pick(&[Controllers::Only(0), Controllers::Only(1), Controllers::Both])
    }

    /// Adds a step, after ending the faults that it cannot be combined with.
    fn push(&mut self, step: Step) {
        match step {
            Step::Edit(edit) => self.world.edit(edit),
            Step::Begin(new) => {
                self.end_all(|old| {
                    new.conflicts_with(old) || (new.rejects_policies() && old.isolates_controller())
                });
                self.active.push(new);
            }
            Step::End(ended) => self.active.retain(|&fault| fault != ended),
            Step::Restart(Restart::Gracefully(_) | Restart::Crashed(_) | Restart::ControlPlane) => {
                self.end_all(|fault| matches!(fault, Fault::Paused(_)));
            }
            Step::Backup => {
                self.end_all(Fault::is_stored);
                self.backup = self.world.clone();
            }
            Step::Restore => {
                self.end_all(Fault::is_stored);
                self.world = self.backup.clone();
            }
            Step::Restart(_)
            | Step::Stall(..)
            | Step::Reconnect { .. }
            | Step::CreateUndecodable
            | Step::DeleteUndecodable
            | Step::Wait(_) => {}
        }
        self.steps.push(step);
    }

    fn end_all(&mut self, should_end: impl Fn(Fault) -> bool) {
        self.steps.extend(self.active.extract_if(.., |fault| should_end(*fault)).map(Step::End));
    }
}

/// SplitMix64, written out so that no library's update changes what a seed means.
#[derive(Default)]
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^= bits >> 31;
        usize::try_from(bits >> 32).unwrap() % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

#[test]
fn a_schedule_ends_every_fault_that_it_begins_and_restores_only_a_backup() {
    for seed in 0..1000 {
        let steps = schedule(seed);
        let mut active = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            match *step {
                Step::Begin(fault) => active.push(fault),
                Step::End(fault) => {
                    active.remove(active.iter().position(|&begun| begun == fault).unwrap());
                }
                Step::Restore => assert!(steps[..index].contains(&Step::Backup), "seed {seed}"),
                _ => {}
            }
        }
        assert_eq!(active, [], "seed {seed}");
    }
}
