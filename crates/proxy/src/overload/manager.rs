//! A worker's overload manager. It has two jobs:
//!
//! - It keeps the worker's *accounts*, one for each route. An account holds the route's *permits*: its right to use memory
//!   and file descriptors.
//! - It *evicts* (closes) client connections that have no request, when memory or descriptors are short. A *search* is a
//!   scan of the worker's timers for such connections.
//!
//! A `Level` says how short a resource is: normal, elevated, high or critical.
//!
//! Far from a limit the manager sleeps without a timer. Instead, each new connection checks the descriptors and the memory,
//! and wakes the managers of all workers if either is short.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use portcullis_filters::budget::ByNamespace;
use portcullis_model::{BindAddress, Origin};
use portcullis_telemetry::{OverloadAction, Resource};

use super::OverloadState;
use super::accounts::{Account, Batch};
use super::descriptors::Descriptors;
use super::idle::{EvictionQueue, SEARCH_REST_FACTOR, WaitingConnections};
use super::pressure::{DESCRIPTORS, Level, MEMORY, WORTH_CLOSING_PERCENT, percent_of};
use super::progress::{OpenRequest, RequestProgress};
use crate::timer::Wheel;

/// The time between two searches for connections to evict. A search that takes long is followed by a longer pause.
const EVICTION_INTERVAL: Duration = Duration::from_millis(25);

/// Some steps, such as accepting a connection, take memory that no permit covers. The memory level is checked at one in
/// this many of those steps.
const STEPS_PER_MEMORY_CHECK: usize = 8;

/// When memory is short, a search evicts this fraction (1/8) of the connections without a request.
const MEMORY_EVICTION_DIVISOR: usize = 8;

/// A walk over the open requests looks at this many of an account's slots at a time. It also yields to other tasks after
/// visiting about this many requests.
const VISITED_AT_ONCE: usize = 1024;

/// The memory addresses of a route's namespace and name, which are cheaper to hash than their text. The route's account
/// keeps both strings allocated, so the addresses cannot be reused for another route.
type RouteKey = (usize, usize);

/// The overload handling of one worker.
pub(crate) struct OverloadManager {
    shared: Arc<OverloadState>,
    worker: usize,
    wheel: Rc<Wheel>,
    batch: Rc<Batch>,
    accounts: RefCell<HashMap<RouteKey, Rc<Account>, foldhash::fast::RandomState>>,
    /// Accounts belong to routes, but Lua scripts are charged per namespace. This has a made-up route for each namespace.
    script_owners: ByNamespace<Origin>,
    /// The steps that have taken memory without a permit since the memory was last checked.
    steps_without_permit: Cell<usize>,
    /// The level of the measured memory.
    memory_level: Cell<Level>,
    /// The level at which connections are evicted for memory. It equals `memory_level` if this worker's connections
    /// without a request hold enough memory to be worth evicting, and is normal otherwise.
    eviction_memory_level: Cell<Level>,
    descriptor_level: Cell<Level>,
    /// Whether the worker should keep freeing its spare buffers: memory is short, and traffic holds enough of it for that to
    /// help.
    needs_spare_memory: Cell<bool>,
    /// No search for connections to evict starts before this.
    next_search: Cell<Instant>,
    /// Whether the manager was woken before `next_search`, and so still owes a search.
    is_search_postponed: Cell<bool>,
    /// The connections to evict for new ones when the process is near a limit.
    process_evictions: RefCell<EvictionQueue>,
    /// The connections to evict for new ones when a port is near its limit.
    port_evictions: RefCell<HashMap<BindAddress, EvictionQueue>>,
}

impl OverloadManager {
    pub(crate) fn new(shared: &Arc<OverloadState>, worker: usize, wheel: &Rc<Wheel>) -> Rc<OverloadManager> {
        Rc::new(OverloadManager {
            shared: Arc::clone(shared),
            worker,
            wheel: Rc::clone(wheel),
            batch: Batch::new(&shared.pools),
            accounts: RefCell::default(),
            script_owners: ByNamespace::default(),
            steps_without_permit: Cell::new(0),
            memory_level: Cell::new(shared.memory_level(Instant::now())),
            eviction_memory_level: Cell::default(),
            descriptor_level: Cell::default(),
            needs_spare_memory: Cell::new(false),
            next_search: Cell::new(Instant::now()),
            is_search_postponed: Cell::new(false),
            process_evictions: RefCell::default(),
            port_evictions: RefCell::default(),
        })
    }

    /// The account of a route, or of a Gateway for the filters of its listeners.
    #[inline]
    pub(crate) fn account(&self, route: &Origin) -> Rc<Account> {
        let key = (route.namespace.as_ptr().addr(), route.name.as_ptr().addr());
        let existing = self.accounts.borrow().get(&key).cloned();
        existing.unwrap_or_else(|| self.open_account(key, route))
    }

    #[cold]
    fn open_account(&self, key: RouteKey, route: &Origin) -> Rc<Account> {
        let account = Account::new(route, &self.batch);
        self.accounts.borrow_mut().insert(key, Rc::clone(&account));
        account
    }

    /// The account of a namespace's scripts. Together they count as one more route of that namespace.
    pub(crate) fn script_account(&self, namespace: &str) -> Rc<Account> {
        let owner =
            || Origin { kind: "EnvoyExtensionPolicy".into(), namespace: namespace.into(), name: "*".into() };
        self.account(&self.script_owners.get_or_insert(namespace, owner))
    }

    /// Notes a new connection with a client or an endpoint.
    pub(crate) fn on_new_connection(&self) {
        if descriptor_level() > self.descriptor_level.get() {
            self.descriptor_level.set(descriptor_level());
            self.shared.pools.wake_workers();
        }
        self.on_memory_without_permit();
    }

    /// Notes a step that takes memory which no route can be charged for yet, such as a part of a request head.
    pub(crate) fn on_memory_without_permit(&self) {
        self.steps_without_permit.set(self.steps_without_permit.get() + 1);
        if self.steps_without_permit.get() < STEPS_PER_MEMORY_CHECK {
            return;
        }
        self.steps_without_permit.set(0);
        if self.shared.memory_level(Instant::now()) > self.memory_level.get() {
            self.shared.pools.wake_workers();
        }
    }

    /// Whether to serve a new QUIC connection. Unlike a TCP connection, it cannot be left waiting in the kernel's backlog, so
    /// it is rejected if memory is critically short.
    pub(crate) fn admits_quic_client(&self) -> bool {
        self.on_memory_without_permit();
        if self.eviction_memory_level.get() < Level::Critical {
            return true;
        }
        self.shared.pools.actions.record(Resource::Memory, OverloadAction::RejectConnection, None);
        false
    }

    /// The resource that has no room for another connection.
    pub(crate) fn lacking_resource(&self) -> Option<Resource> {
        if descriptor_level() == Level::Critical {
            Some(Resource::Descriptors)
        } else if self.eviction_memory_level.get() == Level::Critical {
            Some(Resource::Memory)
        } else {
            None
        }
    }

    /// Whether new connections must wait in the backlog until evictions have made room. Counts a pause if so.
    pub(crate) fn pauses_accepting(&self) -> bool {
        let Some(lacking) = self.lacking_resource() else { return false };
        self.on_new_connection();
        self.shared.pools.actions.record(lacking, OverloadAction::PauseAccepting, None);
        true
    }

    /// If the process is near a limit, evicts one of this worker's connections to make room for a new one.
    #[inline]
    pub(crate) fn replace_near_limit(&self) {
        if self.descriptor_level.get() >= Level::High {
            self.replace_oldest(Resource::Descriptors);
        } else if self.eviction_memory_level.get() >= Level::High {
            self.replace_oldest(Resource::Memory);
        }
    }

    #[cold]
    fn replace_oldest(&self, resource: Resource) {
        let search = || WaitingConnections::all(&self.wheel).over_tcp();
        if self.process_evictions.borrow_mut().evict_oldest(search) {
            self.count_evictions(resource, 1);
        }
    }

    /// Evicts one of this worker's connections of a port, to make room for a new one.
    #[cold]
    pub(crate) fn replace_oldest_on(&self, address: &BindAddress) {
        let search = || WaitingConnections::all(&self.wheel).on_port(address);
        if self.port_evictions.borrow_mut().entry(*address).or_default().evict_oldest(search) {
            self.count_evictions(Resource::Descriptors, 1);
        }
    }

    /// Asks all workers to evict connections of a port that has reached its `limit`. False if that is futile, because
    /// every connection of the port has a request.
    #[cold]
    pub(crate) fn make_room_on(&self, address: &BindAddress, limit: usize) -> bool {
        if self.shared.pools.ports.granted(address) >= limit {
            return false;
        }
        self.shared.request_port_evictions(address, limit);
        true
    }

    fn eviction_level(&self) -> Level {
        self.descriptor_level.get().max(self.eviction_memory_level.get())
    }

    /// Whether descriptors or memory are so short that connections are being evicted. No connection should then stay open
    /// longer than it must.
    pub(crate) fn is_short_of_connections(&self) -> bool {
        self.eviction_level() >= Level::Elevated
    }

    /// Whether a connection should close after its last response.
    #[inline]
    pub(crate) fn disables_keepalive(&self) -> bool {
        self.eviction_level() >= Level::High
    }

    /// Whether the measured memory is near its limit.
    #[inline]
    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.memory_level.get() >= Level::Elevated
    }

    /// Whether the pools are contended, and the kernel's socket buffers count against the memory limit.
    pub(crate) fn is_short_of_socket_buffers(&self) -> bool {
        self.batch.is_contended() && self.shared.pools.reserves_socket_buffers()
    }

    /// Whether the memory pool has at least this many bytes, and no pool is near its limit.
    pub(crate) fn has_uncontended_memory(&self, bytes: usize) -> bool {
        self.batch.has_uncontended_memory(bytes)
    }

    /// Whether memory is so short that the worker should keep freeing its spare buffers.
    pub(crate) fn needs_spare_memory(&self) -> bool {
        self.needs_spare_memory.get()
    }

    /// Waits until [`Self::evaluate`] is due.
    pub(crate) async fn wait(&self) {
        let has_pending_work = self.is_search_postponed.get()
            || self.is_short_of_connections()
            || self.needs_spare_memory()
            || self.shared.has_pending_port_evictions();
        if !has_pending_work {
            return self.shared.pools.woken(self.worker).await;
        }
        tokio::select! {
            () = self.shared.pools.woken(self.worker) => {}
            () = tokio::time::sleep_until(self.next_search.get().into()) => {}
        }
    }

    /// Reports what each route holds if the pools are contended, and evicts connections if their room is needed.
    /// Returns false if it is too soon to search for connections to evict.
    pub(crate) fn evaluate(&self) -> bool {
        self.batch.synchronize(self.accounts.borrow().values());
        let now = Instant::now();
        if now < self.next_search.get() {
            self.is_search_postponed.set(true);
            return false;
        }
        self.is_search_postponed.set(false);

        self.evict_for_descriptors();
        self.evict_for_memory(now);
        self.evict_for_ports();
        self.next_search.set(now + EVICTION_INTERVAL.max(now.elapsed() * SEARCH_REST_FACTOR));
        true
    }

    /// Evicts this worker's share of the sockets by which the process exceeds the elevated level.
    fn evict_for_descriptors(&self) {
        let descriptors = Descriptors::now();
        let level = DESCRIPTORS.level(descriptors.sockets, descriptors.capacity());
        self.descriptor_level.set(level);
        if level == Level::Normal {
            return;
        }

        // The `+ 1` brings the count below the threshold, not just down to it.
        let excess = descriptors.sockets - percent_of(descriptors.capacity(), DESCRIPTORS.elevated) + 1;
        let waiting = WaitingConnections::all(&self.wheel).over_tcp();
        let evicted = waiting.evict(excess.div_ceil(self.shared.pools.workers()), level);
        self.count_evictions(Resource::Descriptors, evicted);
    }

    /// Updates the memory levels, and evicts some connections if memory is short and that would free enough of it.
    fn evict_for_memory(&self, now: Instant) {
        // Start from the normal state. What follows raises it as far as the sample calls for.
        self.memory_level.set(Level::Normal);
        self.eviction_memory_level.set(Level::Normal);
        self.needs_spare_memory.set(false);

        let Some(memory) = self.shared.sample_memory(now) else { return };
        let level = MEMORY.level(memory.used, memory.limit);
        self.memory_level.set(level);
        if level == Level::Normal {
            return;
        }

        let min_worthwhile_bytes = percent_of(memory.limit, WORTH_CLOSING_PERCENT);
        let waiting = WaitingConnections::all(&self.wheel);

        // If this worker's waiting connections hold too little memory, evicting them would not help. Freeing spare buffers
        // may still help, if requests hold much.
        if waiting.bytes() < min_worthwhile_bytes / self.shared.pools.workers() {
            self.needs_spare_memory.set(self.shared.pools.lock().granted().bytes >= min_worthwhile_bytes);
            return;
        }

        self.eviction_memory_level.set(level);
        self.needs_spare_memory.set(true);
        let count = waiting.len().div_ceil(MEMORY_EVICTION_DIVISOR);
        self.count_evictions(Resource::Memory, waiting.evict(count, level));
    }

    /// Evicts this worker's share of the connections that full ports have asked for.
    fn evict_for_ports(&self) {
        for (address, wanted) in self.shared.pending_port_evictions() {
            let waiting = WaitingConnections::all(&self.wheel).on_port(&address);
            let evicted = waiting.evict(wanted.div_ceil(self.shared.pools.workers()), Level::High);
            self.shared.on_port_evictions(&address, evicted);
            self.count_evictions(Resource::Descriptors, evicted);
        }
    }

    fn count_evictions(&self, resource: Resource, count: usize) {
        for _ in 0..count {
            self.shared.pools.actions.record(resource, OverloadAction::CloseIdleConnection, None);
        }
    }

    /// Returns the worker's spare permits, and forgets the results of searches and the accounts that nothing uses.
    pub(crate) fn sweep(&self) {
        self.process_evictions.take();
        self.port_evictions.take();

        let mut accounts = self.accounts.borrow_mut();
        self.batch.synchronize(accounts.values());
        accounts.retain(|_, account| {
            account.requests.borrow_mut().shrink_to_fit();

            // The map itself holds one reference.
            Rc::strong_count(account) > 1
        });
    }

    /// Visits each open request, with the route or listener of its account. Other tasks run in between.
    pub(crate) async fn visit_requests(&self, mut visit: impl FnMut(&Origin, &RequestProgress)) {
        self.walk(|route, request| visit(route, &request.progress)).await;
    }

    /// Has the tasks of waiting requests put their details into their [`RequestProgress`].
    pub(crate) async fn collect_details(&self) {
        self.walk(|_, request| request.ask_for_details()).await;
        // Tasks run in the order in which they were woken. So after this yield, all that were woken above have had their turn.
        tokio::task::yield_now().await;
    }

    /// Calls `visit` for each open request. It yields now and then, and requests come and go meanwhile. So it cannot keep an
    /// iterator, and goes by slot number instead.
    async fn walk(&self, mut visit: impl FnMut(&Origin, &mut OpenRequest)) {
        let accounts: Vec<_> = self.accounts.borrow().values().cloned().collect();
        let mut visited_since_yield = 0;
        for account in accounts {
            let mut first_slot = 0;
            while first_slot < account.requests.borrow().capacity() {
                for slot in first_slot..first_slot + VISITED_AT_ONCE {
                    if let Some(request) = account.requests.borrow_mut().get_mut(slot) {
                        visited_since_yield += 1;
                        visit(&account.route, request);
                    }
                }
                first_slot += VISITED_AT_ONCE;

                if visited_since_yield >= VISITED_AT_ONCE {
                    visited_since_yield = 0;
                    tokio::task::yield_now().await;
                }
            }
        }
    }
}

fn descriptor_level() -> Level {
    let descriptors = Descriptors::now();
    DESCRIPTORS.level(descriptors.sockets, descriptors.capacity())
}
