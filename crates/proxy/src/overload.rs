//! Keeps the process within its limits of memory and file descriptors, and any one route from using them up.
//!
//! Memory and descriptors are each a pool ([`pools`]). Before a request uses either, it takes *permits* from the pool for
//! its route. The [`allocator`] has the fairness rule that grants or refuses a permit, and a permit is never revoked.
//! Refusing work is called *shedding*. The pools are *contended* when they are close to their limit.
//!
//! A request's [`admission`] holds its permits, and [`costs`] says how many it needs. Each worker adds up the permits of a
//! route in one of its [`accounts`]. While the pools are not contended, an account needs no lock shared with other workers.
//!
//! A connection without a request belongs to no route. Such connections are [`idle`], and each worker's [`manager`]
//! *evicts* (closes) them when their memory or descriptors are needed. [`descriptors`] and [`memory`] measure the
//! process, and the pools are sized from those measurements.

mod accounts;
mod actions;
mod admission;
mod allocator;
pub(crate) mod costs;
mod descriptors;
mod idle;
mod limited_buffer;
mod manager;
mod memory;
mod pools;
mod port_slots;
mod pressure;
mod progress;
mod shared_connection;
mod socket_buffers;
mod unrouted;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
pub(crate) use portcullis_filters::budget::Priority;
use portcullis_io::MemoryMeter;
use portcullis_model::BindAddress;
use portcullis_telemetry::{MetricFamily, OverloadReport, Resource};

pub(crate) use self::accounts::{Account, Permit};
pub(crate) use self::admission::{Admission, Backlog, ClientConnection, RequestCost};
pub(crate) use self::descriptors::{CountedSocket, Descriptors};
pub(crate) use self::limited_buffer::LimitedReceiveBuffer;
pub(crate) use self::manager::OverloadManager;
use self::memory::{MemoryMonitor, MemorySample};
pub(crate) use self::pools::Amount;
use self::pools::SharedPools;
pub(crate) use self::port_slots::LimitedPort;
use self::pressure::{GRANTED_DESCRIPTORS_PERCENT, Level, MEMORY, percent_of};
pub(crate) use self::progress::{Activity, RequestDetails, RequestProgress, Wait};
pub(crate) use self::shared_connection::SharedConnection;
pub(crate) use self::socket_buffers::ReceiveBuffer;
pub(crate) use self::unrouted::UnroutedRequest;

/// How often the limits are read again, because a pod can be resized. Shedding is considered over when one such interval
/// passes without anything being refused or evicted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// How often memory is measured, unless new connections cause that sooner.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// How often memory is measured while the pools are contended.
const CONTENDED_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// A port at its connection limit evicts this fraction (1/32) of its connections at a time. If it evicted only one, every
/// new connection would have to wait for an eviction.
const PORT_EVICTION_DIVISOR: usize = 32;
/// A port stops evicting this long after a connection last waited for it.
const PORT_EVICTION_TIME: Duration = Duration::from_millis(100);

/// The overload state that all workers share.
pub(crate) struct OverloadState {
    pools: Arc<SharedPools>,
    memory: Mutex<MemoryMonitor>,
    /// The ports at which a new connection waits for another to be evicted.
    full_ports: Mutex<HashMap<BindAddress, PendingEvictions>>,
}

/// The evictions that a full port is waiting for.
struct PendingEvictions {
    /// How many connections are still to be evicted.
    connections: usize,
    /// When the port stops evicting.
    until: Instant,
}

impl OverloadState {
    /// Reads the limits, and sizes the pools. `memory_limit` is in bytes. Without one, the limits of the cgroup and the
    /// process apply.
    pub(crate) fn new(workers: usize, memory_limit: Option<usize>) -> OverloadState {
        let state = OverloadState {
            // The backlog in the kernel's socket buffers counts against the memory pool only without a `memory_limit`.
            pools: Arc::new(SharedPools::new(workers, memory_limit.is_none())),
            memory: Mutex::new(MemoryMonitor::new(memory_limit)),
            full_ports: Mutex::default(),
        };
        state.read_limits();
        state.sample_memory(Instant::now());
        state
    }

    /// Follows the limits and the measured memory, and logs the end of shedding. Never completes.
    pub(crate) async fn monitor(&self) {
        tokio::join!(self.follow_limits(), self.follow_memory());
    }

    /// Reads the limits periodically. Shedding has ended when an interval passes without an overload action.
    async fn follow_limits(&self) {
        loop {
            self.read_limits();
            let earlier_actions = self.pools.actions.counts();
            tokio::time::sleep(REFRESH_INTERVAL).await;
            if self.pools.actions.counts() == earlier_actions {
                self.pools.actions.end_shedding();
            }
        }
    }

    /// Measures the memory periodically. While memory is short, wakes the workers each time so that they can free some. Wakes
    /// them once more when the shortage ends.
    async fn follow_memory(&self) {
        let mut earlier_level = Level::Normal;
        loop {
            let level = self.memory_level(Instant::now());
            if level > Level::Normal || earlier_level > Level::Normal {
                self.pools.wake_workers();
            }
            earlier_level = level;

            let is_contended = self.pools.lock().is_contended();
            tokio::time::sleep(if is_contended { CONTENDED_SAMPLE_INTERVAL } else { SAMPLE_INTERVAL }).await;
        }
    }

    pub(crate) fn metrics(&self) -> Vec<MetricFamily> {
        let descriptors = Descriptors::now();
        let memory = self.sample_memory(Instant::now());
        let report = OverloadReport {
            memory_used: memory.map(|memory| memory.used),
            memory_limit: memory.map(|memory| memory.limit),
            descriptors_used: descriptors.open(),
            descriptors_limit: descriptors.limit,
            actions: self.pools.actions.counts(),
        };
        let mut families = report.families();
        if let Some(memory) = memory {
            families.push(MetricFamily::reserved_memory(memory.reserved));
        }

        let granted = self.pools.lock().granted();
        families.extend(MetricFamily::permits(
            granted.bytes,
            granted.descriptors,
            self.pools.actions.degraded(),
        ));
        families
    }

    /// Reads the limits of descriptors and memory again.
    fn read_limits(&self) {
        descriptors::refresh();
        let capacity = percent_of(Descriptors::now().capacity(), GRANTED_DESCRIPTORS_PERCENT);
        self.pools.resize(Resource::Descriptors, capacity, 0);

        // Reading the memory limit does I/O. Do not hold the lock meanwhile, or workers would wait for it.
        let configured = lock(&self.memory).configured_limit;
        let meter = match configured {
            Some(limit) => MemoryMeter::of_process(limit),
            None => MemoryMeter::lowest(),
        };
        // After a failure the previous limit stays in force.
        if let Ok(meter) = meter {
            lock(&self.memory).set_meter(meter);
        }
    }

    fn sample_memory(&self, now: Instant) -> Option<MemorySample> {
        lock(&self.memory).sample(&self.pools, now)
    }

    fn memory_level(&self, now: Instant) -> Level {
        self.sample_memory(now).map_or(Level::Normal, |memory| MEMORY.level(memory.used, memory.limit))
    }

    /// Asks the workers to evict connections of a port that has reached its `limit`.
    fn request_port_evictions(&self, address: &BindAddress, limit: usize) {
        let until = Instant::now() + PORT_EVICTION_TIME;
        let mut ports = lock(&self.full_ports);
        if let Some(pending) = ports.get_mut(address) {
            pending.until = until;
            return;
        }
        ports
            .insert(*address, PendingEvictions { connections: limit.div_ceil(PORT_EVICTION_DIVISOR), until });
        self.pools.wake_workers();
    }

    fn has_pending_port_evictions(&self) -> bool {
        !lock(&self.full_ports).is_empty()
    }

    /// The ports that are to evict connections, and how many.
    fn pending_port_evictions(&self) -> Vec<(BindAddress, usize)> {
        let now = Instant::now();
        let mut ports = lock(&self.full_ports);
        ports.retain(|_, pending| pending.connections > 0 && now < pending.until);
        ports.iter().map(|(address, pending)| (*address, pending.connections)).collect()
    }

    /// Counts the connections that a worker has evicted for a full port.
    fn on_port_evictions(&self, address: &BindAddress, evicted: usize) {
        if let Some(pending) = lock(&self.full_ports).get_mut(address) {
            pending.connections = pending.connections.saturating_sub(evicted);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
