//! A worker's client connections that have no request: idle ones, and those in a handshake or a request head.
//!
//! Each waits under a timeout, so the timer wheel knows them all, and shortening that timeout closes one.

use std::cmp::Reverse;
use std::time::Duration;

use hashbrown::HashMap;
use portcullis_model::Transport;
use portcullis_telemetry::Resource;

use crate::timer::{ClientHash, ClientWait, WaitingClient, Wheel};

/// A connection is not closed before it has waited this long. Otherwise, in a burst, no handshake would complete.
const MIN_WAIT: Duration = Duration::from_secs(1);

/// A connection counts against its client's address after this long. Before, its request may only be unread.
const COUNTED_WAIT: Duration = Duration::from_millis(250);

/// The estimated memory of an idle connection with TLS, and of one with an unfinished head of the largest size. In bytes.
const IDLE_BYTES: usize = 12 << 10;
const HEAD_BYTES: usize = 80 << 10;

/// The connections that hold a resource, at one moment.
pub(super) struct WaitingConnections {
    resource: Resource,
    connections: Vec<WaitingClient>,
    /// What each client address holds.
    by_client: HashMap<ClientHash, usize>,
}

fn usage(connection: &WaitingClient, resource: Resource) -> usize {
    match (resource, connection.wait) {
        (Resource::Descriptors, _) => usize::from(connection.transport == Transport::Tcp),
        (Resource::Memory, ClientWait::NextRequest) => IDLE_BYTES,
        (Resource::Memory, ClientWait::Head) => HEAD_BYTES,
    }
}

fn usage_by_client<'c>(
    connections: impl Iterator<Item = &'c WaitingClient>,
    resource: Resource,
) -> HashMap<ClientHash, usize> {
    let mut by_client = HashMap::new();
    for connection in connections.filter(|connection| connection.waited >= COUNTED_WAIT) {
        *by_client.entry(connection.client).or_default() += usage(connection, resource);
    }
    by_client
}

impl WaitingConnections {
    pub(super) fn find(wheel: &Wheel, resource: Resource) -> WaitingConnections {
        let mut connections = wheel.waiting_clients();
        connections.retain(|connection| usage(connection, resource) > 0);
        let by_client = usage_by_client(connections.iter(), resource);
        WaitingConnections { resource, connections, by_client }
    }

    pub(super) fn len(&self) -> usize {
        self.connections.len()
    }

    /// What they hold together.
    pub(super) fn total(&self) -> usize {
        self.connections.iter().map(|connection| usage(connection, self.resource)).sum()
    }

    /// The client addresses whose unfinished handshakes and heads hold at least this much. Idle connections do not count:
    /// a load balancer has many, and its new ones must still be accepted.
    pub(super) fn slow_clients_holding(&self, amount: usize) -> impl Iterator<Item = ClientHash> {
        let unfinished = self.connections.iter().filter(|connection| connection.wait == ClientWait::Head);
        let by_client = usage_by_client(unfinished, self.resource);
        by_client.into_iter().filter(move |(_, held)| *held >= amount).map(|(client, _)| client)
    }

    /// Closes up to `count` connections: those of the addresses that hold the most, and of those the ones that have
    /// waited longest. Returns their number.
    pub(super) fn close(mut self, count: usize) -> usize {
        // An address far below the heaviest waits for that one's connections to become old enough.
        let heaviest = self.by_client.values().copied().max().unwrap_or(0);
        let held = |connection: &WaitingClient| self.by_client.get(&connection.client).copied().unwrap_or(0);
        let is_dominated = heaviest > self.total() / 2;
        self.connections.retain(|connection| {
            connection.waited >= MIN_WAIT && (!is_dominated || held(connection) == heaviest)
        });
        self.connections.sort_unstable_by_key(|connection| Reverse((held(connection), connection.waited)));
        self.connections.truncate(count);
        self.connections.iter().for_each(WaitingClient::expire);
        self.connections.len()
    }
}
