//! Load shedding: keeps the process within its limits of memory and file descriptors, at the cost of their heaviest
//! users.
//!
//! [`descriptors`] and [`memory`] measure the process, and [`pressure`] turns that into levels. Each worker's
//! [`manager`] keeps the open requests of each route in [`accounts`]. Near a limit the workers add these up in the
//! [`ledger`], which says whose requests to reject or cancel. Connections without a request belong to no route, so
//! [`idle`] ranks them by client address and age. [`socket_buffers`] reserves what the kernel may take at any moment.
//!
//! Far from the limits, a request only enters and leaves its route's account, and notes its [`progress`] there.

mod accounts;
mod descriptors;
mod idle;
mod ledger;
mod manager;
mod memory;
mod pressure;
mod progress;
mod socket_buffers;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use portcullis_io::MemoryMeter;
use portcullis_model::Origin;
use portcullis_telemetry::{MetricFamily, OverloadAction, OverloadReport, Resource};
use tokio::sync::Notify;

pub(crate) use self::accounts::{Admission, Backlog, ClientSocket, RequestCost, SocketShare, cancellable};
pub(crate) use self::descriptors::{CountedSocket, Descriptors};
use self::ledger::Ledger;
pub(crate) use self::manager::OverloadManager;
use self::memory::{MemoryMonitor, MemorySample};
pub(crate) use self::progress::{Activity, RequestDetails, RequestProgress, Wait};
pub(crate) use self::socket_buffers::ReceiveBuffer;

/// How often the limits are read again: a pod can be resized. Shedding has ended after this long without an action.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// What the workers' managers share.
pub(crate) struct OverloadState {
    workers: usize,
    memory: Mutex<MemoryMonitor>,
    ledger: Mutex<Ledger>,
    /// Notified when a worker finds the process near a limit, so that the others add their requests to the ledger.
    pressure_began: Notify,
    actions: [[AtomicU64; OverloadAction::ALL.len()]; Resource::ALL.len()],
    /// The start of shedding has been logged, and its end has not.
    is_shedding: AtomicBool,
}

impl OverloadState {
    /// `memory_limit` is in bytes. Without one, the limits of the cgroup and the process apply.
    pub(crate) fn new(workers: usize, memory_limit: Option<usize>) -> OverloadState {
        let state = OverloadState {
            workers: workers.max(1),
            memory: Mutex::new(MemoryMonitor::new(memory_limit, workers)),
            ledger: Mutex::default(),
            pressure_began: Notify::new(),
            actions: Default::default(),
            is_shedding: AtomicBool::new(false),
        };
        state.read_limits();
        state
    }

    /// Follows changes of the limits, and logs the end of shedding. Never completes.
    pub(crate) async fn monitor(&self) {
        let mut actions = 0;
        loop {
            self.read_limits();
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let earlier_actions = actions;
            actions = self.actions.as_flattened().iter().map(|count| count.load(Ordering::Relaxed)).sum();
            if actions == earlier_actions && self.is_shedding.swap(false, Ordering::Relaxed) {
                tracing::info!("load shedding has ended");
            }
        }
    }

    pub(crate) fn metrics(&self) -> Vec<MetricFamily> {
        let descriptors = Descriptors::now();
        let memory = self.sample_memory(Instant::now());
        let counts = |counts: &[AtomicU64; _]| counts.each_ref().map(|count| count.load(Ordering::Relaxed));
        let report = OverloadReport {
            memory_used: memory.map(|memory| memory.used),
            memory_limit: memory.map(|memory| memory.limit),
            descriptors_used: descriptors.open(),
            descriptors_limit: descriptors.limit,
            actions: self.actions.each_ref().map(counts),
        };
        let mut families = report.families();
        if let Some(memory) = memory {
            families.push(MetricFamily::reserved_memory(memory.committed - memory.used));
        }
        families
    }

    fn read_limits(&self) {
        descriptors::refresh();
        // Not under the lock, for which workers would wait.
        let configured = lock(&self.memory).configured_limit;
        // After a failure the previous limit stays in force.
        if let Ok(meter) = configured.map_or_else(MemoryMeter::lowest, MemoryMeter::of_process) {
            lock(&self.memory).set_meter(meter);
        }
    }

    fn sample_memory(&self, now: Instant) -> Option<MemorySample> {
        lock(&self.memory).sample(now)
    }

    /// Counts an action against a route, or against connections without a request. The first one is logged.
    fn record(&self, resource: Resource, action: OverloadAction, route: Option<&Origin>) {
        let counter = self.actions.get(resource as usize).and_then(|actions| actions.get(action as usize));
        if let Some(counter) = counter {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        if !self.is_shedding.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                resource = resource.as_str(),
                action = action.as_str(),
                route = route.map(tracing::field::display),
                "near a limit of the process; shedding load"
            );
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
