//! Which worker serves a new connection.
//!
//! The kernel chooses a socket by a hash. That evens out over thousands of connections, but not over the few long ones of a
//! load balancer or of gRPC clients: two of them meet on one of two workers every other time.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::Accepted;

/// Sends a connection to a worker.
type Inbox = Box<dyn Fn(std::net::TcpStream, Accepted) + Send + Sync>;

/// Other workers that are looked at for a connection; each is a miss of the cache.
const COMPARED: usize = 7;
/// A worker keeps a connection while it has no more than this part of another's on top: handing over costs a wake.
const SLACK: usize = 8;

/// The connections over TCP of every worker.
pub(crate) struct Balance(Box<[Arc<Load>]>);

/// Of one worker, on a cache line of its own.
#[derive(Default)]
#[repr(align(64))]
struct Load {
    worker: usize,
    connections: AtomicUsize,
    inbox: OnceLock<Inbox>,
}

/// A connection's part in a worker's load, from before it arrives there.
pub(crate) struct Seat(Arc<Load>);

impl Balance {
    pub(crate) fn new(workers: usize) -> Balance {
        Balance((0..workers).map(|worker| Arc::new(Load { worker, ..Load::default() })).collect())
    }

    /// Notes where a worker takes connections; it is not kept from ending by that.
    pub(crate) fn enrol(&self, worker: usize, inbox: Inbox) {
        if let Some(load) = self.0.get(worker) {
            load.inbox.get_or_init(|| inbox);
        }
    }

    /// The seat of a connection that a worker has accepted: with itself, unless one of the next has clearly fewer.
    pub(crate) fn seat(&self, worker: usize) -> Option<Seat> {
        let (before, rest) = self.0.split_at_checked(worker)?;
        let (own, after) = rest.split_first()?;
        let others = after.iter().chain(before).take(COMPARED).map(|other| (other.connections(), other));
        let least = others.min_by_key(|(connections, _)| *connections);
        let lighter = least.filter(|(least, _)| own.connections() > least + least / SLACK);
        let load = lighter.map_or(own, |(_, other)| other);
        load.connections.fetch_add(1, Ordering::Relaxed);
        Some(Seat(Arc::clone(load)))
    }

    /// Whether no connection is served, nor on its way between workers.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|load| load.connections() == 0)
    }
}

impl Load {
    fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

impl Seat {
    pub(crate) fn worker(&self) -> usize {
        self.0.worker
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Gives a connection to the worker of its seat. Workers end together, and their connections with them.
pub(crate) fn hand_over(stream: std::net::TcpStream, accepted: Accepted) {
    let load = Arc::clone(&accepted.seat.0);
    if let Some(inbox) = load.inbox.get() {
        inbox(stream, accepted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_connections_are_spread_evenly_and_a_seat_that_is_left_is_taken_next() {
        let balance = Balance::new(3);
        let mut seats: Vec<_> = (0..6).filter_map(|_| balance.seat(1)).collect();
        assert_eq!(seats.iter().map(Seat::worker).collect::<Vec<_>>(), [1, 2, 0, 1, 2, 0]);
        seats.pop();
        assert_eq!(balance.seat(1).unwrap().worker(), 0);
        assert!(!balance.is_empty());
        seats.clear();
        assert!(balance.is_empty());
    }

    #[test]
    fn among_many_a_small_difference_is_not_worth_a_wake() {
        let balance = Balance::new(2);
        let _eighty_each: Vec<_> = (0..160).map(|number| balance.seat(number % 2)).collect();
        let more: Vec<_> = (0..20).filter_map(|_| balance.seat(0)).collect();
        assert_eq!(more.iter().position(|seat| seat.worker() == 1), Some(11));
    }
}
