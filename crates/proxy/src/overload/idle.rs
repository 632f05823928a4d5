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

/// The usual minimum wait before eviction. It is long enough for a distant client to complete its handshake.
const MIN_WAIT: Duration = Duration::from_secs(1);
/// The minimum wait when new connections would otherwise have to wait. It applies to idle connections, and to unfinished
/// ones on a port that is attacked or at its own limit.
const URGENT_MIN_WAIT: Duration = Duration::from_millis(100);
/// The urgent minimum wait when most waiting connections are unfinished ones from a single address. That is probably an
/// attack, and its connections must be evicted as fast as they arrive.
const DOMINANT_MIN_WAIT: Duration = Duration::from_millis(20);
/// Fewer unfinished connections than this do not count as an attack on a worker. A worker may have just one waiting
/// connection, and a browser opens up to six at once.
const MIN_ATTACK_CONNECTIONS: usize = 8;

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
pub(super) struct WaitingConnections {
    connections: Vec<WaitingClient>,
    /// The urgent minimum wait of an unfinished connection, as long as nothing suggests an attack.
    unfinished_min_wait: Duration,
}

impl WaitingConnections {
    pub(super) fn all(wheel: &Wheel) -> WaitingConnections {
        WaitingConnections { connections: wheel.waiting_clients(), unfinished_min_wait: MIN_WAIT }
    }

    /// Keeps only the TCP connections, because only they have a descriptor each.
    pub(super) fn over_tcp(mut self) -> WaitingConnections {
        self.connections.retain(|connection| connection.transport == Transport::Tcp);
        self
    }

    /// Keeps only the connections of a port, on any of the addresses that have its number.
    ///
    /// A new connection waits only a second for room on its port, so unfinished connections cannot keep [`MIN_WAIT`] there.
    pub(super) fn on_port(mut self, address: &BindAddress) -> WaitingConnections {
        self.connections.retain(|connection| {
            connection.transport == address.transport && connection.port == address.port
        });
        self.unfinished_min_wait = URGENT_MIN_WAIT;
        self
    }

    pub(super) fn len(&self) -> usize {
        self.connections.len()
    }

    /// An estimate of the most memory that the connections hold together, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let bytes = |connection: &WaitingClient| match connection.wait {
            ClientWait::NextRequest => IDLE_BYTES,
            ClientWait::Head => HEAD_BYTES,
        };
        self.connections.iter().map(bytes).sum()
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
        let dominant_client = self.dominant_slow_client();
        if let Some(client) = dominant_client {
            self.connections.retain(|connection| connection.client == client && is_unfinished(connection));
        }

        if level < Level::High {
            self.connections.retain(|connection| connection.waited >= MIN_WAIT);
        } else if dominant_client.is_some() {
            self.retain_evictable_of_dominant_client();
        } else {
            self.retain_urgently_evictable();
        }

        let mut connections = self.connections;
        if count < connections.len() {
            connections.select_nth_unstable_by_key(count, |connection| Reverse(connection.waited));
            connections.truncate(count);
        }
        connections
    }

    /// Keeps those unfinished connections of a single address that may be evicted urgently. The address may be a load
    /// balancer with a burst of fast clients, so it counts as an attacker only if many of its connections are slow.
    fn retain_evictable_of_dominant_client(&mut self) {
        let is_slow = |connection: &&WaitingClient| connection.waited >= DOMINANT_MIN_WAIT;
        let is_attacker = self.connections.iter().filter(is_slow).count() >= MIN_ATTACK_CONNECTIONS;

        let min_wait = if is_attacker { DOMINANT_MIN_WAIT } else { self.unfinished_min_wait };
        self.connections.retain(|connection| connection.waited >= min_wait);
    }

    /// Keeps the connections that may be evicted when new connections would otherwise have to wait.
    ///
    /// A distant client's handshake takes longer than [`URGENT_MIN_WAIT`]. So an unfinished connection keeps [`MIN_WAIT`],
    /// unless unfinished connections are the cause of the shortage, and many on its port are slow.
    fn retain_urgently_evictable(&mut self) {
        let unfinished_count = self.connections.iter().filter(|connection| is_unfinished(connection)).count();
        let are_most_unfinished = unfinished_count > self.connections.len() / 2;

        let mut slow_by_port: HashMap<(Transport, u16), usize> = HashMap::new();
        for connection in &self.connections {
            if is_unfinished(connection) && connection.waited >= URGENT_MIN_WAIT {
                *slow_by_port.entry((connection.transport, connection.port)).or_default() += 1;
            }
        }

        let unfinished_min_wait = self.unfinished_min_wait;
        self.connections.retain(|connection| {
            if !is_unfinished(connection) {
                return connection.waited >= URGENT_MIN_WAIT;
            }
            let slow_count = slow_by_port.get(&(connection.transport, connection.port)).copied().unwrap_or(0);
            let is_port_attacked = are_most_unfinished && slow_count >= MIN_ATTACK_CONNECTIONS;
            let min_wait = if is_port_attacked { URGENT_MIN_WAIT } else { unfinished_min_wait };
            connection.waited >= min_wait
        });
    }

    /// The address whose unfinished handshakes and heads are more than half of the connections, and at least
    /// [`MIN_ATTACK_CONNECTIONS`].
    fn dominant_slow_client(&self) -> Option<ClientHash> {
        let mut unfinished: HashMap<ClientHash, usize> = HashMap::new();
        for connection in self.connections.iter().filter(|connection| is_unfinished(connection)) {
            *unfinished.entry(connection.client).or_default() += 1;
        }

        let min_count = MIN_ATTACK_CONNECTIONS.max(self.connections.len() / 2 + 1);
        let (client, _) = unfinished.into_iter().find(|(_, count)| *count >= min_count)?;
        Some(client)
    }
}

fn is_unfinished(connection: &WaitingClient) -> bool {
    connection.wait == ClientWait::Head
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
mod tests;
