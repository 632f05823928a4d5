//! Chooses which client connections to *evict* (close) when a worker runs short of memory or descriptors.
//!
//! Only connections without a request are evicted: idle ones, and *unfinished* ones, which are still in their handshake or
//! request head. No route is charged for them.
//!
//! Each such connection waits under a timeout. So a *search* of the worker's timer wheel finds them all, and shortening a
//! connection's timeout closes it.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use portcullis_model::{BindAddress, Transport};

use super::pressure::Level;
use crate::timer::{ClientHash, ClientWait, WaitingClient, Wheel};

/// A connection is not evicted before it has waited this long, so that a distant client can complete its handshake.
const MIN_WAIT: Duration = Duration::from_secs(1);
/// The minimum wait before eviction when new connections would otherwise have to wait.
const URGENT_MIN_WAIT: Duration = Duration::from_millis(100);
/// The urgent minimum wait when most waiting connections are unfinished ones from a single address. That is probably an
/// attack, and its connections must be evicted as fast as they arrive.
const DOMINANT_MIN_WAIT: Duration = Duration::from_millis(20);
/// An address counts as attacking a worker only with this many unfinished connections. A worker may have just one waiting
/// connection, and a browser opens up to six at once.
const MIN_DOMINANT_CONNECTIONS: usize = 8;

/// The next search starts no sooner than this many times the duration of the last one. That bounds the share of the
/// worker's time that searches take.
pub(super) const SEARCH_REST_FACTOR: u32 = 20;

/// The most connections that an [`EvictionQueue`] keeps from one search.
const MAX_QUEUED: usize = 1024;

/// The estimated memory of an idle connection with TLS, in bytes.
const IDLE_BYTES: usize = 12 << 10;
/// The estimated memory of a connection with an unfinished head of the largest size, in bytes.
const HEAD_BYTES: usize = 80 << 10;

/// Connections without a request, at one moment.
pub(super) struct WaitingConnections(Vec<WaitingClient>);

impl WaitingConnections {
    pub(super) fn all(wheel: &Wheel) -> WaitingConnections {
        WaitingConnections(wheel.waiting_clients())
    }

    /// Keeps only the TCP connections, because only they have a descriptor each.
    pub(super) fn over_tcp(mut self) -> WaitingConnections {
        self.0.retain(|connection| connection.transport == Transport::Tcp);
        self
    }

    /// Keeps only the connections of a port, on any of the addresses that have its number.
    pub(super) fn on_port(mut self, address: &BindAddress) -> WaitingConnections {
        self.0.retain(|connection| {
            connection.transport == address.transport && connection.port == address.port
        });
        self
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// An estimate of the most memory that the connections hold together, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let bytes = |connection: &WaitingClient| match connection.wait {
            ClientWait::NextRequest => IDLE_BYTES,
            ClientWait::Head => HEAD_BYTES,
        };
        self.0.iter().map(bytes).sum()
    }

    /// Evicts up to `count` connections, oldest first, and returns their number.
    pub(super) fn evict(self, count: usize, level: Level) -> usize {
        let mut evicted = 0;
        for connection in self.oldest(count, level) {
            if connection.evict() {
                evicted += 1;
            }
        }
        evicted
    }

    /// Up to `count` of the oldest connections that may be evicted at this level, in no order.
    ///
    /// If most are unfinished connections of one address, as in a Slowloris attack, only those are candidates. Otherwise the
    /// attack would get everybody else's idle connections evicted first, because those are older.
    fn oldest(mut self, count: usize, level: Level) -> Vec<WaitingClient> {
        let mut urgent_min_wait = URGENT_MIN_WAIT;
        if let Some(client) = self.dominant_slow_client() {
            self.0.retain(|connection| connection.client == client && connection.wait == ClientWait::Head);
            urgent_min_wait = dominant_min_wait(self.0.iter().map(|connection| connection.waited));
        }

        let min_wait = if level >= Level::High { urgent_min_wait } else { MIN_WAIT };
        self.0.retain(|connection| connection.waited >= min_wait);

        if count < self.0.len() {
            self.0.select_nth_unstable_by_key(count, |connection| Reverse(connection.waited));
            self.0.truncate(count);
        }
        self.0
    }

    /// The address whose unfinished handshakes and heads are more than half of the connections, and at least
    /// [`MIN_DOMINANT_CONNECTIONS`].
    fn dominant_slow_client(&self) -> Option<ClientHash> {
        let mut unfinished: HashMap<ClientHash, usize> = HashMap::new();
        for connection in self.0.iter().filter(|connection| connection.wait == ClientWait::Head) {
            *unfinished.entry(connection.client).or_default() += 1;
        }
        let (client, _) = unfinished.into_iter().find(|(_, count)| is_dominant(*count, self.0.len()))?;
        Some(client)
    }
}

fn is_dominant(unfinished_connections: usize, all_connections: usize) -> bool {
    unfinished_connections >= MIN_DOMINANT_CONNECTIONS && unfinished_connections > all_connections / 2
}

/// The urgent minimum wait for the unfinished connections of a dominant address, which have waited for these times.
///
/// The short wait applies only if many of them are slow. A burst of fast clients is no attack, and behind a load balancer
/// they share their address with distant clients.
fn dominant_min_wait(waits: impl Iterator<Item = Duration>) -> Duration {
    let slow_connections = waits.filter(|waited| *waited >= DOMINANT_MIN_WAIT).count();
    if slow_connections >= MIN_DOMINANT_CONNECTIONS { DOMINANT_MIN_WAIT } else { URGENT_MIN_WAIT }
}

/// The connections that are next to be evicted for new ones. A search visits every timer, so the result of one search
/// serves many new connections.
#[derive(Default)]
pub(super) struct EvictionQueue {
    /// The oldest is last.
    connections: Vec<WaitingClient>,
    /// No search starts before this.
    next_search: Option<Instant>,
}

impl EvictionQueue {
    /// Evicts the oldest connection that still waits. Returns false if there is none, or if it is too soon to search.
    pub(super) fn evict_oldest(&mut self, search: impl FnOnce() -> WaitingConnections) -> bool {
        if self.evict_queued() {
            return true;
        }
        let start = Instant::now();
        if self.next_search.is_some_and(|next_search| start < next_search) {
            return false;
        }

        self.connections = search().oldest(MAX_QUEUED, Level::High);
        self.connections.sort_unstable_by_key(|connection| connection.waited);
        self.next_search = Some(start + start.elapsed() * SEARCH_REST_FACTOR);
        self.evict_queued()
    }

    /// Evicts the oldest queued connection, skipping those that have stopped waiting. False if none is left.
    fn evict_queued(&mut self) -> bool {
        while let Some(connection) = self.connections.pop() {
            if connection.evict() {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_dominates_with_at_least_eight_unfinished_connections_that_are_the_majority() {
        for (unfinished, all, expected) in [(1, 1, false), (7, 7, false), (8, 15, true), (8, 16, false)] {
            assert_eq!(is_dominant(unfinished, all), expected, "{unfinished} of {all}");
        }
    }

    #[test]
    fn the_short_wait_applies_only_once_eight_connections_have_exceeded_it() {
        for (slow_count, expected_ms) in [(1, 100), (7, 100), (8, 20)] {
            let fast = std::iter::repeat_n(Duration::from_millis(19), 50);
            let slow = std::iter::repeat_n(Duration::from_millis(20), slow_count);
            assert_eq!(
                dominant_min_wait(fast.chain(slow)),
                Duration::from_millis(expected_ms),
                "{slow_count}"
            );
        }
    }
}
