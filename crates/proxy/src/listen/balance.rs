//! Balancing of new connections across workers.
//!
//! Each worker has its own listening socket, and the kernel picks a socket by hash. That evens out over thousands of
//! connections, but not over the few long-lived connections of a load balancer or gRPC client: with two workers, two
//! connections land on the same worker half the time. So a worker passes a new connection on if another worker has fewer.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::AcceptedConnection;

/// Sends a connection to a worker.
type Inbox = Box<dyn Fn(std::net::TcpStream, AcceptedConnection) + Send + Sync>;

/// The number of other workers compared for each connection. Each costs a cache miss.
const WORKERS_COMPARED: usize = 7;
/// A transfer costs a wakeup. So a worker keeps a connection unless its load exceeds another worker's by more than that
/// worker's load divided by this.
const IMBALANCE_DIVISOR: usize = 8;

/// The number of TCP connections of each worker.
pub(crate) struct WorkerBalancer(Box<[Arc<Load>]>);

/// The load of one worker, on its own cache line.
#[derive(Default)]
#[repr(align(64))]
struct Load {
    worker: usize,
    connections: AtomicUsize,
    inbox: OnceLock<Inbox>,
}

/// Counts a connection towards a worker's load, including while it is being transferred.
pub(crate) struct Assignment(Arc<Load>);

impl WorkerBalancer {
    pub(crate) fn new(workers: usize) -> WorkerBalancer {
        WorkerBalancer((0..workers).map(|worker| Arc::new(Load { worker, ..Load::default() })).collect())
    }

    /// Registers how to send connections to a worker.
    pub(crate) fn register(&self, worker: usize, inbox: Inbox) {
        if let Some(load) = self.0.get(worker) {
            load.inbox.get_or_init(|| inbox);
        }
    }

    /// Assigns a connection to the `worker` that accepted it, unless another worker has clearly fewer connections. Only the
    /// next `WORKERS_COMPARED` workers by index are considered, wrapping around. `None` if there is no such `worker`.
    pub(crate) fn assign(&self, worker: usize) -> Option<Assignment> {
        let (before, rest) = self.0.split_at_checked(worker)?;
        let (acceptor, following) = rest.split_first()?;

        let others = following.iter().chain(before).take(WORKERS_COMPARED);
        let lightest =
            others.map(|other| (other.connections(), other)).min_by_key(|(connections, _)| *connections);
        let load = match lightest {
            Some((fewest, other)) if acceptor.connections() > fewest + fewest / IMBALANCE_DIVISOR => other,
            _ => acceptor,
        };
        load.connections.fetch_add(1, Ordering::Relaxed);
        Some(Assignment(Arc::clone(load)))
    }

    /// Whether no connection is open or being transferred.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|load| load.connections() == 0)
    }
}

impl Load {
    fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

impl Assignment {
    pub(crate) fn worker(&self) -> usize {
        self.0.worker
    }
}

impl Drop for Assignment {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Sends a connection to its assigned worker. If that worker has stopped, the proxy is exiting and the connection is
/// dropped.
pub(crate) fn hand_over(stream: std::net::TcpStream, accepted: AcceptedConnection) {
    let load = Arc::clone(&accepted.assignment.0);
    if let Some(inbox) = load.inbox.get() {
        inbox(stream, accepted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_connections_are_spread_evenly_and_the_least_loaded_worker_is_next() {
        let balance = WorkerBalancer::new(3);
        let mut assignments: Vec<_> = (0..6).filter_map(|_| balance.assign(1)).collect();
        assert_eq!(assignments.iter().map(Assignment::worker).collect::<Vec<_>>(), [1, 2, 0, 1, 2, 0]);
        assignments.pop();
        assert_eq!(balance.assign(1).unwrap().worker(), 0);
        assert!(!balance.is_empty());
        assignments.clear();
        assert!(balance.is_empty());
    }

    #[test]
    fn a_small_imbalance_causes_no_transfer() {
        let balance = WorkerBalancer::new(2);
        let _eighty_each: Vec<_> = (0..160).map(|number| balance.assign(number % 2)).collect();
        let more: Vec<_> = (0..20).filter_map(|_| balance.assign(0)).collect();
        // Worker 0 keeps connections until it has more than 80 + 80/8 = 90, so the twelfth is the first to move.
        assert_eq!(more.iter().position(|assignment| assignment.worker() == 1), Some(11));
    }
}
