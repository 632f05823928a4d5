//! The timeouts of client connections that have no request, and their eviction.
//!
//! Under overload, the proxy *evicts* such connections to make room for others. Each of them already waits under a timeout,
//! so the timer wheel knows them all, and no separate list is needed. To evict one, we let its timer expire early.

use std::hash::BuildHasher;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use portcullis_model::{BindAddress, Transport};

use super::{Entry, NEVER, TICK, Timer, Wheel, ticks_in};

/// The deadline that marks a connection as evicted. No real deadline has this value, because those are at least tick 1.
const EVICTED: u64 = 0;

/// What a connection without a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientWait {
    /// The rest of a handshake or of a request head.
    Head,
    /// Another request, or the client's close.
    NextRequest,
}

/// A hash of a client's IPv4 address or IPv6 network, by which eviction recognizes a client that holds many connections.
/// It is short, because every connection has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ClientHash([u8; 2]);

#[cfg(test)]
impl ClientHash {
    /// A hash without the collisions that a real one has by chance.
    pub(crate) fn numbered(number: u16) -> ClientHash {
        ClientHash(number.to_le_bytes())
    }
}

/// Whose connection a timer belongs to.
#[derive(Clone, Copy, Default)]
pub(super) struct ClientMark {
    hash: ClientHash,
    transport: Transport,
    port: u16,
}

/// A connection without a request.
pub(crate) struct WaitingClient {
    pub(crate) client: ClientHash,
    pub(crate) transport: Transport,
    /// The port that the client connected to, as it is configured.
    pub(crate) port: u16,
    pub(crate) wait: ClientWait,
    pub(crate) waited: Duration,
    /// The timer's deadline when the connection was found. A changed deadline shows that this wait has ended.
    deadline: u64,
    entry: Rc<Entry>,
}

impl WaitingClient {
    /// The connection of a timer's entry at the tick `now`. `None` unless it waits for its client.
    fn from_entry(entry: &Rc<Entry>, now: u64) -> Option<WaitingClient> {
        let wait = entry.wait.get()?;
        let deadline = entry.deadline.get();
        if deadline == NEVER {
            return None;
        }

        let began = deadline.saturating_sub(entry.wait_ticks.get().into());
        let waited = TICK.saturating_mul(u32::try_from(now.saturating_sub(began)).unwrap_or(u32::MAX));
        let ClientMark { hash, transport, port } = entry.client.get();
        Some(WaitingClient { client: hash, transport, port, wait, waited, deadline, entry: Rc::clone(entry) })
    }

    /// Evicts the connection by expiring its timer now. Returns false, and does nothing, if the wait has ended since the
    /// connection was found, for example because a request has arrived.
    pub(crate) fn evict(&self) -> bool {
        if self.entry.deadline.get() != self.deadline || self.entry.wait.get().is_none() {
            return false;
        }
        self.entry.deadline.set(EVICTED);
        self.entry.wait.set(None);
        self.entry.wake();
        true
    }
}

impl Wheel {
    fn hash(&self, client: IpAddr) -> ClientHash {
        let network = match client.to_canonical() {
            IpAddr::V4(address) => u128::from(address.to_bits()),
            // One host may have a whole /64 (RFC 4291 §2.5.4).
            IpAddr::V6(address) => address.to_bits() & !u128::from(u64::MAX),
        };
        let [low, high, ..] = self.hasher.hash_one(network).to_le_bytes();
        ClientHash([low, high])
    }

    /// The connections whose timers were set with [`Timer::set_for_client`].
    pub(crate) fn waiting_clients(&self) -> Vec<WaitingClient> {
        let now = self.tick(Instant::now());
        let mut clients = Vec::new();
        for (tick, entries) in self.buckets.borrow().iter() {
            // An entry that was rescheduled for an earlier tick is also still in its old bucket. It must count only once.
            let scheduled = entries.iter().filter(|entry| entry.next_check.get() == *tick);
            clients.extend(scheduled.filter_map(|entry| WaitingClient::from_entry(entry, now)));
        }
        clients
    }
}

impl Timer {
    /// Marks this as the timer of a connection from `client` to a port.
    pub(crate) fn identify_client(&self, client: IpAddr, address: &BindAddress) {
        let hash = self.wheel.hash(client);
        self.entry.client.set(ClientMark { hash, transport: address.transport, port: address.port });
    }

    /// Like [`Timer::set`], for a connection that has no request. This makes the connection eligible for eviction.
    #[inline]
    pub(crate) fn set_for_client(&self, wait: ClientWait, remaining: Duration) {
        self.continue_for_client(wait, Duration::ZERO, remaining);
    }

    /// Like [`Timer::set_for_client`], for a connection that has `waited` already. Eviction takes that time into account.
    #[inline]
    pub(crate) fn continue_for_client(&self, wait: ClientWait, waited: Duration, remaining: Duration) {
        self.set(remaining);
        let ticks = ticks_in(waited.saturating_add(remaining));
        self.entry.wait.set(Some(wait));
        self.entry.wait_ticks.set(u32::try_from(ticks).unwrap_or(u32::MAX));
    }

    /// Whether the timer has expired early, because its connection must make room for others.
    pub(crate) fn is_evicted(&self) -> bool {
        self.entry.deadline.get() == EVICTED
    }
}
