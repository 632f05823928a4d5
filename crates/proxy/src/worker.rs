//! The per-thread state that a worker's connections and requests share.
//!
//! The routes of different Kubernetes namespaces share a worker, and one must not starve the others. So memory and CPU time
//! come from *budgets*, of which each namespace gets a share.

mod memory;
mod pod;

use std::cell::Cell;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use portcullis_filters::budget::{CpuScheduler, CpuShare, FilterBudgets};
use portcullis_model::BindAddress;
use portcullis_telemetry::{ExportQueue, WorkerMetrics};
use tokio::sync::Notify;

pub(crate) use self::pod::ClientPod;
use crate::budget::{Budget, ConcurrencyLimit, SharedBudget, Throttle};
use crate::buffers::Buffers;
use crate::error::ProxyError;
use crate::limits::TaskLimit;
use crate::overload::{LimitedPort, OverloadManager};
use crate::scratch::Scratches;
use crate::shared::{ClosingLimit, Phase, ProxyState};
use crate::tables::ExportChannel;
use crate::tasks::Tasks;
use crate::timer::{Timer, Wheel};
use crate::tls::ClientAuth;
use crate::tunnel::Tunnels;
use crate::turns::Turns;
use crate::upstream::{
    EndpointPicker, LocalTarget, Pools, Preconnection, ProtocolRequirement, ReceiveMemory,
};
use crate::view::{ConfigSnapshot, LocalCaches, View};
use crate::window::WindowBudget;

/// How many of a worker's HTTP/1 connections may keep their request state, which takes kilobytes, between requests. That
/// saves allocating it again. The other connections free it after each request.
const ACTIVE_CONNECTIONS: usize = 256;

/// The name under which the budgets count work that belongs to no namespace: matching a request to a route, and buffering
/// a body when no route has asked for that.
const NO_NAMESPACE: &str = "";

/// The state that a worker's tasks share. In mesh mode each client pod has one too: see [`Worker::for_pod`].
pub(crate) struct Worker {
    pub(crate) index: usize,
    pub(crate) shared: Arc<ProxyState>,
    pub(crate) metrics: Arc<WorkerMetrics>,
    pub(crate) buffers: Rc<Buffers>,
    /// The pool of working memory for requests.
    pub(crate) scratches: Rc<Scratches>,
    pub(crate) tunnels: Rc<Tunnels>,
    /// Keeps large transfers and TLS handshakes from holding up other requests.
    pub(crate) turns: Turns,
    pub(crate) pools: Pools,
    /// The memory budget for bodies buffered for retries, mirrors and filters.
    bodies: Rc<SharedBudget>,
    pub(crate) filter_budgets: Rc<FilterBudgets>,
    /// The memory budget for the growth of flow-control windows.
    pub(crate) window_budget: Rc<WindowBudget>,
    /// Limits concurrent mirrored requests.
    pub(crate) mirror_limit: Rc<SharedBudget>,
    /// Limits background fetches.
    pub(crate) fetches: Rc<Throttle>,
    /// Limits the threads that parse fetched documents.
    pub(crate) parsers: Rc<Throttle>,
    /// Limits the HTTP/1 connections that keep their exchange state to [`ACTIVE_CONNECTIONS`].
    pub(crate) active_connections: Rc<ConcurrencyLimit>,
    /// Telemetry that waits for export.
    pub(crate) exports: Rc<ExportQueue<ExportChannel>>,
    /// Notified of every new configuration.
    pub(crate) refreshed: Rc<Notify>,
    /// This worker's view of the current configuration.
    view: View,
    /// The timer wheel, which has all timeouts of this thread.
    pub(crate) wheel: Rc<Wheel>,
    pub(crate) overload: Rc<OverloadManager>,
    random: Cell<u64>,
    /// Spawns tasks. For a client pod it tracks them, so that they all end, and close their sockets, when the pod is removed.
    pub(crate) tasks: Tasks,
    /// The client pod that this worker belongs to, in mesh mode.
    pub(crate) pod: Option<Box<ClientPod>>,
}

/// Counts a client connection as open until it is dropped.
pub(crate) struct OpenConnection(Arc<WorkerMetrics>);

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.connection_closed();
    }
}

impl Worker {
    pub(crate) fn new(index: usize, shared: Arc<ProxyState>) -> Worker {
        let metrics = shared.metrics.get(index).cloned().unwrap_or_default();
        let buffers = Rc::default();

        // The limit `copied-bytes` is the memory for copies of bodies.
        let bodies = Rc::new(SharedBudget::new(shared.options.limits.copied_bytes.0));
        let window_budget = WindowBudget::new(&shared.options.limits, &metrics);
        let wheel = Wheel::new();
        let overload = OverloadManager::new(&shared.overload, index, &wheel);
        let filter_budgets = Rc::new(FilterBudgets {
            encoders: SharedBudget::new(shared.options.limits.compression_bytes.0),
            scripts: SharedBudget::new(shared.options.limits.lua_bytes.0),
            script_time: shared.options.limits.lua_time,
            cpu: CpuScheduler::default(),
        });
        let turns = Turns::new(&filter_budgets);
        Worker {
            index,
            metrics,
            scratches: Rc::new(Scratches::new(&buffers, &bodies.share(NO_NAMESPACE), &shared.options.limits)),
            buffers,
            mirror_limit: Rc::new(SharedBudget::new(shared.options.limits.mirror_requests)),
            fetches: Rc::new(Throttle::new(TaskLimit::FETCHES)),
            parsers: Rc::new(Throttle::new(TaskLimit::PARSERS)),
            bodies,
            filter_budgets,
            pools: Pools::new(
                &shared.options.limits,
                Arc::clone(&shared.upstream),
                &shared.options.clock,
                ReceiveMemory { window_budget: Rc::clone(&window_budget), overload: Rc::clone(&overload) },
            ),
            window_budget,
            active_connections: ConcurrencyLimit::new(ACTIVE_CONNECTIONS),
            tunnels: Rc::new(Tunnels::new(&turns)),
            turns,
            exports: Rc::default(),
            refreshed: Rc::default(),
            view: View::default(),
            overload,
            wheel,
            random: Cell::new(seed()),
            tasks: Tasks::default(),
            pod: None,
            shared,
        }
    }

    pub(crate) fn timer(&self) -> Timer {
        self.wheel.timer()
    }

    /// A namespace's share of the memory for bodies.
    pub(crate) fn body_budget(&self, namespace: Option<&Arc<str>>) -> Rc<Budget> {
        self.bodies.share(namespace.map_or(NO_NAMESPACE, |namespace| namespace))
    }

    /// A port's connection limit, for overload protection, which divides it among the port's routes. `None` unless
    /// `connections-per-port` is set. Also `None` for a client pod, whose connections have a limit of their own.
    #[inline]
    pub(crate) fn limited_port(&self, address: &BindAddress) -> Option<LimitedPort> {
        let limit = self.shared.options.limits.connections_per_port;
        if limit == 0 || self.pod.is_some() {
            return None;
        }
        Some(LimitedPort { address: *address, limit, is_shared: self.has_several_routes(address) })
    }

    #[cold]
    fn has_several_routes(&self, address: &BindAddress) -> bool {
        self.config().port(address).is_some_and(|port| port.has_several_routes())
    }

    /// A namespace's share of the worker's time.
    pub(crate) fn cpu_share(&self, namespace: Option<&Arc<str>>) -> CpuShare {
        self.filter_budgets.cpu.share(namespace.map_or(NO_NAMESPACE, |namespace| namespace))
    }

    /// Runs CPU-heavy `work`, such as matching regular expressions, when it is the namespace's turn. Fails if the work
    /// exceeds the CPU limit.
    pub(crate) async fn run_limited<T>(
        &self,
        namespace: Option<&Arc<str>>,
        work: impl FnOnce() -> T,
    ) -> Result<T, ProxyError> {
        let namespace = namespace.map_or(NO_NAMESPACE, |namespace| namespace);
        self.filter_budgets.cpu.run_limited(namespace, work).await.ok_or(ProxyError::CPU_LIMIT)
    }

    /// Drives the CPU scheduler. Work that has used up its namespace's time slice waits for the next *round*. This task
    /// starts a round after each poll for I/O, so that other requests get in between. Never completes.
    pub(crate) async fn schedule_filters(self: Rc<Worker>) {
        let scheduler = &self.filter_budgets.cpu;
        loop {
            scheduler.needed().await;
            tokio::task::yield_now().await; // returns only after the runtime has polled for I/O

            // A namespace that has used too much time is paused for a while. If all waiting namespaces are paused, we
            // sleep until the first pause ends. If another namespace begins to wait before then, `throttling` completes, and
            // we start over.
            if let Some(end) = scheduler.paused_until()
                && tokio::time::timeout_at(end.into(), scheduler.throttling()).await.is_ok()
            {
                continue;
            }

            scheduler.start_round(Instant::now());
        }
    }

    /// The newest configuration.
    pub(crate) fn config(&self) -> Rc<ConfigSnapshot> {
        self.view.current(&self.shared)
    }

    /// This worker's caches of references to parts of the configuration. A request takes its references from here, which
    /// avoids changing reference counts that all workers share.
    #[inline]
    pub(crate) fn locals(&self) -> &LocalCaches {
        &self.view.locals
    }

    /// Watches a connection with a client certificate, and completes when the connection must be closed by force.
    ///
    /// As soon as a new configuration would reject the certificate, this sets [`ClientAuth::is_revoked`], so that the
    /// connection can close gracefully. It completes after a grace period, the limit `revoked-client-time`.
    pub(crate) async fn client_revoked(&self, client: &ClientAuth, address: &BindAddress) {
        loop {
            // Registered before the check, so that a configuration that arrives after it still wakes this task.
            let mut changed = pin!(self.refreshed.notified());
            changed.as_mut().enable();
            if self.config().port(address).is_some_and(|port| !client.is_valid_on(&port.tls)) {
                break;
            }
            changed.await;
        }

        client.revoke();
        tokio::time::sleep(self.shared.options.limits.revoked_client_time).await;
    }

    /// Opens, in the background, the connections that a cluster's policy wants ahead of demand.
    #[inline(never)]
    pub(crate) fn preconnect(
        self: &Rc<Worker>,
        picker: &EndpointPicker,
        endpoint: &Rc<LocalTarget>,
        requirement: ProtocolRequirement,
    ) {
        for planned in self.pools.plan_preconnections(picker, endpoint) {
            self.connect_in_background(planned, picker, requirement);
        }
    }

    /// Spawns a task that opens a planned connection and adds it to its pool.
    pub(crate) fn connect_in_background(
        self: &Rc<Worker>,
        planned: Preconnection,
        picker: &EndpointPicker,
        requirement: ProtocolRequirement,
    ) {
        let worker = Rc::clone(self);
        let timeout = self.pools.connect_timeout(picker);
        self.tasks.spawn(async move {
            worker.pools.preconnect(planned, requirement, &worker.timer(), timeout).await;
        });
    }

    /// Counts and logs that a client's connection is closed for a limit.
    #[cold]
    pub(crate) fn report_limit(&self, limit: ClosingLimit, client: SocketAddr) {
        self.metrics.refused(limit.reason());
        self.shared.limit_log.log(limit, client, &self.shared.options);
    }

    /// Whether the proxy is draining: it is shutting down, and asks its clients to disconnect.
    pub(crate) fn draining(&self) -> bool {
        self.shared.phase() >= Phase::AcceptingDrain
    }

    /// Whether new connections and flows are taken. That may go on during a drain.
    pub(crate) fn is_accepting(&self) -> bool {
        self.shared.phase() < Phase::Draining
    }

    /// Completes once clients are asked to disconnect.
    pub(crate) async fn drain_begun(&self) {
        while !self.draining() {
            self.refreshed.notified().await;
        }
    }

    pub(crate) fn open_connection(&self) -> OpenConnection {
        self.metrics.connection_opened();
        OpenConnection(Arc::clone(&self.metrics))
    }

    /// A pseudo-random number (SplitMix64). Not for cryptographic use.
    pub(crate) fn random(&self) -> u64 {
        let state = self.random.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.random.set(state);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A nonce for `Sec-WebSocket-Key` (RFC 6455 §4.1). Not for cryptographic use.
    pub(crate) fn nonce(&self) -> [u8; 16] {
        (u128::from(self.random()) << 64 | u128::from(self.random())).to_ne_bytes()
    }
}

fn seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(std::time::SystemTime::now())
}
