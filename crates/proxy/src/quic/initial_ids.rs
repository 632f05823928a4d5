//! Client-chosen QUIC connection IDs, remembered for a hot restart.
//!
//! In a hot restart, the new process receives all packets, and forwards those of the old process's connections. It
//! recognizes them by their connection IDs, because the IDs that we issue encode the owning process and worker. But until
//! our first reply arrives, a client uses an ID of its own choice (RFC 9000 §7.2). So the old process remembers its recent
//! client-chosen IDs and passes them on, and the new process can forward the packets of handshakes in progress.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use quinn::ConnectionId;

/// The number of IDs kept. Under a flood, some IDs are forgotten early. If a hot restart happens just then, those
/// handshakes are delayed until the client retransmits.
const CAPACITY: usize = 2048;
/// How long a client may use its ID.
const LIFETIME: Duration = Duration::from_secs(10);

/// Recent client-chosen IDs, and the worker that owns each.
#[derive(Debug, Default)]
pub(super) struct InitialIds(VecDeque<InitialId>);

#[derive(Debug)]
struct InitialId {
    recorded_at: Instant,
    id: ConnectionId,
    worker: u16,
}

impl InitialId {
    fn is_expired(&self, now: Instant) -> bool {
        now.duration_since(self.recorded_at) > LIFETIME
    }
}

impl InitialIds {
    /// Records an ID, which must have at most 20 bytes. The oldest one is dropped if it has expired or there is no room.
    pub(super) fn record(&mut self, id: &[u8], worker: u16, now: Instant) {
        // A client's first flight may be several packets with the same ID.
        if self.0.back().is_some_and(|last| *last.id == *id) {
            return;
        }

        if self.0.len() >= CAPACITY || self.0.front().is_some_and(|oldest| oldest.is_expired(now)) {
            self.0.pop_front();
        }
        self.0.push_back(InitialId { recorded_at: now, id: ConnectionId::new(id), worker });
    }

    /// Takes the IDs that have not expired, each with its worker.
    pub(super) fn take(&mut self, now: Instant) -> impl Iterator<Item = (ConnectionId, u16)> + use<> {
        let all = std::mem::take(&mut self.0).into_iter();
        all.filter(move |entry| !entry.is_expired(now)).map(|entry| (entry.id, entry.worker))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_ids_are_kept() {
        let (mut initial_ids, start) = (InitialIds::default(), Instant::now());
        initial_ids.record(&[1; 8], 0, start);
        initial_ids.record(&[2; 8], 1, start + LIFETIME);
        initial_ids.record(&[2; 8], 1, start + LIFETIME);
        let left: Vec<_> = initial_ids.take(start + LIFETIME + Duration::from_millis(1)).collect();
        assert_eq!(left, [(ConnectionId::new(&[2; 8]), 1)]);
        assert_eq!(initial_ids.take(start).count(), 0);
    }

    #[test]
    fn a_flood_does_not_grow_the_list() {
        let (mut initial_ids, now) = (InitialIds::default(), Instant::now());
        for number in 0..10_000_u64 {
            initial_ids.record(&number.to_be_bytes(), 0, now);
        }
        assert_eq!(initial_ids.take(now).count(), CAPACITY);
    }
}
