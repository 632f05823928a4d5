//! One worker's decisions: which routes may grow, which requests and idle connections end, and whether to accept.
//!
//! They are made in an *evaluation*, and read from flags until the next. Requests and connections trigger evaluations
//! as they make progress, because memory can fill faster than a timer gets its turn on a busy worker.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use portcullis_model::Origin;
use portcullis_telemetry::{OverloadAction, Resource};
use tokio::sync::Notify;

use super::accounts::{Account, Admission, OpenRequest, RequestCost};
use super::descriptors::Descriptors;
use super::idle::WaitingConnections;
use super::ledger::{PARTS_PER_DESCRIPTOR, Usage, WeightedUsage};
use super::memory::{MAX_SAMPLE_INTERVAL, MemorySample};
use super::pressure::{
    COMMITTED_MEMORY, CONNECTION_DESCRIPTORS, Level, MEMORY, REQUEST_DESCRIPTORS, WORTH_SHEDDING, share,
};
use super::{OverloadState, RequestProgress, lock};
use crate::error::ProxyError;
use crate::timer::{ClientHash, Wheel};

/// The longest time between evaluations near a limit.
const PRESSURE_INTERVAL: Duration = Duration::from_millis(25);
/// How long after a route was heavy its cap is lifted, if the process is no longer near a limit.
const COOL_DOWN: Duration = Duration::from_secs(1);
/// The shortest time between two searches for idle connections, and between two raises of a cap.
const STEP_INTERVAL: Duration = Duration::from_millis(50);

/// The fewest and the most ticks between two checks for a due evaluation.
const MIN_TICKS: usize = 8;
const MAX_TICKS: usize = 1024;
/// The most memory that one tick stands for, in bytes: a request can fill its socket's send buffer at once.
const BYTES_PER_TICK: usize = 4 << 20;
/// An evaluation is due when this fraction of the descriptors was taken since the last.
const DESCRIPTOR_STEPS: usize = 64;

/// At the critical level, an evaluation cancels one in this many of a heavy route's requests. Memory can run out
/// faster than descriptors.
const CANCELLED_FOR_MEMORY: usize = 4;
const CANCELLED_FOR_DESCRIPTORS: usize = 8;
/// When memory is short, a search closes one in this many of the connections without a request.
const CLOSED_FOR_MEMORY: usize = 8;

/// A client address is heavy if its unfinished handshakes and heads hold this percentage of a limit.
const HEAVY_CLIENT: usize = 25;

/// A walk over the open requests looks at this many of an account's places at a time. It lets other tasks run after about
/// as many requests.
const VISITED_AT_ONCE: usize = 1024;

/// The addresses of a route's namespace and name, which are cheaper to hash than their text. Its account keeps them
/// allocated, so they cannot come to mean another route.
type RouteKey = (usize, usize);

/// A resource, and how short of it the process is.
type Shortage = (Level, Resource);

/// The shedding of one worker.
pub(crate) struct OverloadManager {
    shared: Arc<OverloadState>,
    wheel: Rc<Wheel>,
    accounts: RefCell<HashMap<RouteKey, Rc<Account>, foldhash::fast::RandomState>>,
    admitted: Cell<u64>,
    ended: Cell<u64>,
    ticks_left: Cell<usize>,
    schedule: Cell<Schedule>,
    /// The process is near a limit, so this worker's accounts are in the ledger.
    is_under_pressure: Cell<bool>,
    memory_level: Cell<Level>,
    /// In bytes.
    memory_limit: Cell<usize>,
    /// The higher level of the two resources for connections without a request, and that resource.
    connection_level: Cell<Shortage>,
    heavy_clients: RefCell<Vec<ClientHash>>,
    next_step: Cell<Instant>,
    /// The end of the [`COOL_DOWN`].
    capped_until: Cell<Instant>,
    /// Tasks that are already woken will free memory, or enter it into the accounts.
    has_pending_tasks: Cell<bool>,
    /// Some of those are of cancelled requests.
    has_pending_cancellations: Cell<bool>,
    /// Wakes [`OverloadManager::wait`].
    changed: Notify,
}

/// When the next evaluation is due: at a time, or at a number of sockets or open requests.
#[derive(Clone, Copy)]
struct Schedule {
    at: Instant,
    sockets: usize,
    open_requests: usize,
    /// Between two checks of this.
    ticks: usize,
}

/// What an evaluation is based on.
#[derive(Clone, Copy)]
struct Measurement {
    descriptors: Descriptors,
    memory: Option<MemorySample>,
    open_requests: usize,
}

impl Measurement {
    fn limit(&self, resource: Resource) -> usize {
        match resource {
            Resource::Memory => self.memory.map_or(usize::MAX, |memory| memory.limit),
            Resource::Descriptors => self.descriptors.capacity(),
        }
    }

    fn memory_level(&self) -> Level {
        self.memory.map_or(Level::Normal, |memory| MEMORY.level(memory.used, memory.limit))
    }

    /// Reserved memory keeps routes from growing, but only memory in use has requests cancelled.
    fn committed_level(&self) -> Level {
        let is_full =
            self.memory.is_some_and(|memory| memory.committed >= share(memory.limit, COMMITTED_MEMORY));
        if is_full { self.memory_level().max(Level::High) } else { self.memory_level() }
    }

    /// The sockets that are open, or that this worker's requests are about to open.
    fn expected_sockets(&self) -> usize {
        self.descriptors.sockets + self.open_requests
    }

    fn is_near_a_limit(&self) -> bool {
        self.committed_level() > Level::Normal
            || REQUEST_DESCRIPTORS.level(self.expected_sockets(), self.descriptors.capacity()) > Level::Normal
    }

    /// The level of a resource for requests that together hold this.
    fn request_level(&self, resource: Resource, held: Usage) -> Level {
        let limit = self.limit(resource);
        match resource {
            Resource::Memory if held.bytes < share(limit, WORTH_SHEDDING) => Level::Normal,
            Resource::Memory => self.committed_level(),
            // Requests that wait for a service over HTTP/2 are presumed to hold a socket, and do not.
            Resource::Descriptors => {
                let presumed = held.descriptor_parts / PARTS_PER_DESCRIPTOR;
                REQUEST_DESCRIPTORS.level(presumed.min(2 * self.descriptors.sockets), limit)
            }
        }
    }
}

impl OverloadManager {
    pub(crate) fn new(shared: &Arc<OverloadState>, wheel: &Rc<Wheel>) -> Rc<OverloadManager> {
        let now = Instant::now();
        Rc::new(OverloadManager {
            shared: Arc::clone(shared),
            wheel: Rc::clone(wheel),
            accounts: RefCell::default(),
            admitted: Cell::new(0),
            ended: Cell::new(0),
            ticks_left: Cell::new(0),
            schedule: Cell::new(Schedule { at: now, sockets: 0, open_requests: 0, ticks: 0 }),
            is_under_pressure: Cell::new(false),
            memory_level: Cell::default(),
            memory_limit: Cell::new(usize::MAX),
            connection_level: Cell::new((Level::Normal, Resource::Descriptors)),
            heavy_clients: RefCell::default(),
            next_step: Cell::new(now),
            capped_until: Cell::new(now),
            has_pending_tasks: Cell::new(false),
            has_pending_cancellations: Cell::new(false),
            changed: Notify::new(),
        })
    }

    /// Enters a request into its route's account. Fails if the route may not grow.
    #[inline]
    pub(crate) fn admit(self: &Rc<Self>, route: &Origin, cost: RequestCost) -> Result<Admission, ProxyError> {
        self.tick();
        let key = (route.namespace.as_ptr().addr(), route.name.as_ptr().addr());
        let known = self.accounts.borrow().get(&key).cloned();
        let account = known.unwrap_or_else(|| self.open_account(key, route));
        if let Some(resource) = account.lacks() {
            self.shared.record(resource, OverloadAction::RejectRequest, Some(route));
            return Err(ProxyError::OVERLOADED);
        }
        self.admitted.set(self.admitted.get() + 1);
        Ok(Admission::new(self, account, self.admitted.get(), cost))
    }

    #[cold]
    fn open_account(&self, key: RouteKey, route: &Origin) -> Rc<Account> {
        let account = Rc::new(Account::new(route));
        self.accounts.borrow_mut().insert(key, Rc::clone(&account));
        account
    }

    #[inline]
    pub(super) fn on_request_end(&self) {
        self.ended.set(self.ended.get() + 1);
    }

    fn open_requests(&self) -> usize {
        usize::try_from(self.admitted.get() - self.ended.get()).unwrap_or(usize::MAX)
    }

    /// Whether to keep a new connection of a client. Not if that address is heavy.
    pub(crate) fn admits_client(&self, address: IpAddr) -> bool {
        self.tick();
        let (level, resource) = self.connection_level.get();
        let is_rejected =
            level >= Level::High && self.heavy_clients.borrow().contains(&self.wheel.hash(address));
        if is_rejected {
            self.shared.record(resource, OverloadAction::RejectConnection, None);
        }
        !is_rejected
    }

    /// The same for QUIC, which needs no descriptor and has no backlog to wait in.
    pub(crate) fn admits_quic_client(&self, address: IpAddr) -> bool {
        self.tick();
        match self.connection_level.get() {
            (Level::Critical, Resource::Memory) => {
                self.shared.record(Resource::Memory, OverloadAction::RejectConnection, None);
                false
            }
            (_, Resource::Memory) => self.admits_client(address),
            (_, Resource::Descriptors) => true,
        }
    }

    /// Whether new connections must wait in the backlog. Counts a pause if so.
    pub(crate) fn pauses_accepting(&self) -> bool {
        let descriptors = Descriptors::now();
        let lacking = match self.connection_level.get() {
            (Level::Critical, Resource::Memory) => Resource::Memory,
            _ if connection_level(descriptors) == Level::Critical => Resource::Descriptors,
            _ => return false,
        };
        self.shared.record(lacking, OverloadAction::PauseAccepting, None);
        true
    }

    /// Whether idle connections are being closed, so that none should stay open longer than it must.
    pub(crate) fn is_short_of_connections(&self) -> bool {
        self.connection_level.get().0 >= Level::Elevated
    }

    /// Whether a connection should close after its last response.
    #[inline]
    pub(crate) fn disables_keepalive(&self) -> bool {
        self.connection_level.get().0 >= Level::High
    }

    /// Whether buffers should be small.
    #[inline]
    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.memory_level.get() >= Level::Elevated
    }

    /// Whether memory is short, and traffic holds enough of it that spare buffers are worth freeing again and again.
    pub(crate) fn needs_spare_memory(&self) -> bool {
        let threshold = share(self.memory_limit.get(), WORTH_SHEDDING);
        let is_held_by_requests = || lock(&self.shared.ledger).total().bytes >= threshold;
        let is_held_by_connections =
            matches!(self.connection_level.get(), (level, Resource::Memory) if level > Level::Normal);
        self.is_short_of_memory() && (is_held_by_connections || is_held_by_requests())
    }

    /// Whether a connection that can take much memory in one read should first let the woken tasks run.
    #[inline]
    pub(crate) fn has_pending_tasks(&self) -> bool {
        self.has_pending_tasks.get()
    }

    pub(super) fn has_pending_cancellations(&self) -> bool {
        self.has_pending_cancellations.get()
    }

    /// Counts a head or a large part of a body that is in memory, and whose stream's task has not run yet.
    #[inline]
    pub(crate) fn on_unaccounted_input(&self) {
        self.tick();
        if self.is_short_of_memory() {
            self.await_pending_tasks();
        }
    }

    /// Notes that tasks were woken or spawned whose memory the next evaluation should know about.
    #[cold]
    fn await_pending_tasks(&self) {
        self.has_pending_tasks.set(true);
        self.changed.notify_one(); // tasks run in the order in which they were woken
    }

    /// Counts a step that may have taken memory or a descriptor.
    #[inline]
    pub(crate) fn tick(&self) {
        match self.ticks_left.get().checked_sub(1) {
            Some(left) => self.ticks_left.set(left),
            None => self.evaluate_if_due(),
        }
    }

    /// Waits until an evaluation is due, or pending tasks have run.
    pub(crate) async fn wait(&self) {
        let is_at_rest = !self.is_under_pressure.get() && self.open_requests() == 0;
        let until = if is_at_rest { Instant::now() + MAX_SAMPLE_INTERVAL } else { self.schedule.get().at };
        tokio::select! {
            biased;
            () = self.changed.notified() => {}
            () = self.shared.pressure_began.notified() => self.schedule_now(),
            () = tokio::time::sleep_until(until.into()) => {}
        }
        self.has_pending_tasks.set(false);
        self.has_pending_cancellations.set(false);
    }

    fn schedule_now(&self) {
        self.schedule.set(Schedule { at: Instant::now(), ..self.schedule.get() });
    }

    /// Visits each open request, with the route or listener of its account. Other tasks run in between.
    pub(crate) async fn visit_requests(&self, mut visit: impl FnMut(&Origin, &RequestProgress)) {
        self.walk(|route, request| visit(route, &request.progress)).await;
    }

    /// Has the tasks of waiting requests put their details into their [`RequestProgress`].
    pub(crate) async fn collect_details(&self) {
        self.walk(|_, request| request.ask_for_details()).await;
        tokio::task::yield_now().await; // tasks run in the order in which they were woken
    }

    async fn walk(&self, mut visit: impl FnMut(&Origin, &mut OpenRequest)) {
        let accounts: Vec<_> = self.accounts.borrow().values().cloned().collect();
        let mut visited = 0;
        for account in accounts {
            for first in (0..).step_by(VISITED_AT_ONCE) {
                let has_more = account.visit(first..first + VISITED_AT_ONCE, |request| {
                    visited += 1;
                    visit(&account.route, request);
                });
                if visited >= VISITED_AT_ONCE {
                    visited = 0;
                    tokio::task::yield_now().await;
                }
                if !has_more {
                    break;
                }
            }
        }
    }

    /// Forgets routes without requests.
    pub(crate) fn sweep(&self) {
        self.accounts.borrow_mut().retain(|_, account| account.sweep());
    }

    #[inline(never)]
    pub(crate) fn evaluate_if_due(&self) {
        let now = Instant::now();
        let descriptors = Descriptors::now();
        let open_requests = self.open_requests();
        let due = self.schedule.get();
        if now >= due.at || descriptors.sockets >= due.sockets || open_requests >= due.open_requests {
            let measured = Measurement { descriptors, memory: self.shared.sample_memory(now), open_requests };
            self.evaluate(&measured, now);
            self.schedule.set(self.next_schedule(&measured, now));
            self.changed.notify_one();
        }
        self.ticks_left.set(self.schedule.get().ticks);
    }

    fn next_schedule(&self, measured: &Measurement, now: Instant) -> Schedule {
        let interval = if self.is_under_pressure.get() { PRESSURE_INTERVAL } else { MAX_SAMPLE_INTERVAL };
        let sample_due = measured.memory.map(|memory| memory.valid_until);
        let capacity = measured.descriptors.capacity();
        let calm_sockets =
            share(capacity, REQUEST_DESCRIPTORS.elevated).saturating_sub(measured.expected_sockets());
        let step = (calm_sockets / 2).max(capacity / DESCRIPTOR_STEPS);
        let own_step = (step / self.shared.workers).max(1);
        let headroom =
            measured.memory.map_or(usize::MAX, |memory| memory.limit.saturating_sub(memory.committed));
        let ticks = (headroom / self.shared.workers / BYTES_PER_TICK).min(own_step);
        Schedule {
            at: sample_due.into_iter().fold(now + interval, Instant::min),
            sockets: measured.descriptors.sockets.saturating_add(step.max(1)),
            open_requests: measured.open_requests.saturating_add(own_step),
            ticks: ticks.clamp(MIN_TICKS, MAX_TICKS),
        }
    }

    fn evaluate(&self, measured: &Measurement, now: Instant) {
        let is_under_pressure = measured.is_near_a_limit() || now < self.capped_until.get();
        let was_under_pressure = self.is_under_pressure.replace(is_under_pressure);
        self.memory_level.set(measured.memory_level());
        self.memory_limit.set(measured.limit(Resource::Memory));
        if !is_under_pressure {
            if was_under_pressure {
                self.stop_shedding();
            }
            return;
        }
        if !was_under_pressure {
            self.shared.pressure_began.notify_waiters();
        }
        if now >= self.next_step.get() {
            self.next_step.set(now + STEP_INTERVAL);
            self.accounts.borrow().values().for_each(|account| account.raise_cap());
            self.shed_connections(measured);
        }
        self.shed_requests(measured, now);
    }

    fn stop_shedding(&self) {
        let mut ledger = lock(&self.shared.ledger);
        for account in self.accounts.borrow().values() {
            account.publish(&mut ledger, WeightedUsage::default());
            account.set_cap(None);
        }
        self.connection_level.set((Level::Normal, Resource::Descriptors));
    }

    /// Keeps heavy routes from growing, and at the critical level cancels some of their requests.
    fn shed_requests(&self, measured: &Measurement, now: Instant) {
        for (account, (level, resource)) in self.judge_accounts(measured) {
            if level == Level::Critical {
                let divisor = match resource {
                    Resource::Memory => CANCELLED_FOR_MEMORY,
                    Resource::Descriptors => CANCELLED_FOR_DESCRIPTORS,
                };
                for _ in 0..account.cancel(resource, divisor) {
                    self.shared.record(resource, OverloadAction::CancelRequest, Some(&account.route));
                }
                account.publish(&mut lock(&self.shared.ledger), account.usage());
                self.has_pending_cancellations.set(true);
                self.await_pending_tasks();
            }
            account.set_cap(Some(resource));
            self.capped_until.set(now + COOL_DOWN);
        }
    }

    /// Publishes the accounts. Returns those that are heavy in a scarce resource, each with the worst such shortage.
    fn judge_accounts(&self, measured: &Measurement) -> Vec<(Rc<Account>, Shortage)> {
        let accounts = self.accounts.borrow();
        let usages: Vec<_> = accounts.values().map(|account| (account, account.usage())).collect();
        let mut ledger = lock(&self.shared.ledger);
        for (account, usage) in &usages {
            account.publish(&mut ledger, *usage);
        }
        ledger.rank();
        let levels =
            Resource::ALL.map(|resource| (measured.request_level(resource, ledger.total()), resource));
        let verdict = |account: &Account| {
            let scarce = levels.into_iter().filter(|(level, _)| *level >= Level::High);
            let heavy = scarce.filter(|(_, resource)| ledger.is_heavy(&account.route, *resource));
            heavy.max_by_key(|(level, _)| *level)
        };
        accounts.values().filter_map(|account| Some((Rc::clone(account), verdict(account)?))).collect()
    }

    /// Closes connections without a request, and finds the clients that hold too many.
    fn shed_connections(&self, measured: &Measurement) {
        self.heavy_clients.borrow_mut().clear();
        let levels = Resource::ALL.map(|resource| (self.shed_connections_for(resource, measured), resource));
        let highest = levels.into_iter().max_by_key(|(level, _)| *level);
        self.connection_level.set(highest.unwrap_or((Level::Normal, Resource::Descriptors)));
    }

    /// Returns the level of the resource for such connections.
    fn shed_connections_for(&self, resource: Resource, measured: &Measurement) -> Level {
        let level = match resource {
            Resource::Memory => measured.memory_level(),
            Resource::Descriptors => connection_level(measured.descriptors),
        };
        if level == Level::Normal {
            return level;
        }
        let waiting = WaitingConnections::find(&self.wheel, resource);
        let limit = measured.limit(resource);
        let own_limit = limit / self.shared.workers;
        let excess = match resource {
            Resource::Memory if waiting.total() < share(own_limit, WORTH_SHEDDING) => return Level::Normal,
            Resource::Memory => waiting.len().div_ceil(CLOSED_FOR_MEMORY),
            Resource::Descriptors => {
                let allowed = share(limit, CONNECTION_DESCRIPTORS.elevated);
                measured.descriptors.sockets.saturating_sub(allowed).div_ceil(self.shared.workers)
            }
        };
        self.heavy_clients
            .borrow_mut()
            .extend(waiting.slow_clients_holding(share(own_limit, HEAVY_CLIENT).max(1)));
        for _ in 0..waiting.close(excess) {
            self.shared.record(resource, OverloadAction::CloseIdleConnection, None);
        }
        level
    }
}

fn connection_level(descriptors: Descriptors) -> Level {
    CONNECTION_DESCRIPTORS.level(descriptors.sockets, descriptors.capacity())
}
