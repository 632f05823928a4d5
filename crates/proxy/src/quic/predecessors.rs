//! Finds the previous process that a QUIC packet belongs to, after a zero-downtime restart (`--takeover`).
//!
//! The new process receives all packets of a port, while previous ones still drain their connections. It forwards
//! their packets over relays: Unix sockets, one for each worker of each previous process.
//!
//! A process's *generation* is a number that grows by one with each restart. A connection ID that we issued encodes the
//! generation and the worker ([`Owner`]), which is all we need. But a client's first packets have an ID of the client's
//! own choice. So each process also passes on a table of those IDs, with the worker that owns each.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use quinn::ConnectionId;
use quinn::udp::RecvMeta;
use serde::{Deserialize, Serialize};

use super::connection_id::{MAX_ID_BYTES, Owner};
use super::relay::{Relay, Sent};

/// The sockets over which an old process receives the packets of its connections on one port.
#[derive(Debug)]
pub(crate) struct Relays {
    pub(crate) info: RelayInfo,
    /// The sending end for each worker of the old process.
    pub(crate) senders: Vec<OwnedFd>,
}

/// The description of a process's relays. It is sent as JSON to the new process, which may be of another release, so the
/// format must stay compatible.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RelayInfo {
    /// The port's address.
    pub(crate) address: SocketAddr,
    pub(crate) generation: u8,
    pub(crate) workers: usize,
    /// Client-chosen connection IDs, and the worker that owns each.
    #[serde(rename = "openings")]
    pub(crate) initial_ids: Vec<(Vec<u8>, u16)>,
}

/// All previous processes of a port.
#[derive(Debug, Default)]
pub(crate) struct Predecessors(Vec<Process>);

/// A previous process: the relay to each of its workers, and the worker of each client-chosen ID.
#[derive(Debug)]
struct Process {
    generation: u8,
    relays: Vec<Relay>,
    initial_ids: HashMap<ConnectionId, u16>,
}

/// A worker of a previous process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RelayIndex {
    process: usize,
    worker: u16,
}

impl Predecessors {
    /// `relays` must list the newest process first. Generations wrap around, so two processes could have the same one. Only
    /// the newer of the two is kept.
    pub(crate) fn new(relays: impl IntoIterator<Item = Relays>) -> Predecessors {
        let mut processes: Vec<Process> = Vec::new();
        for Relays { info, senders } in relays {
            if processes.iter().all(|process| process.generation != info.generation) {
                processes.push(Process::new(info, senders));
            }
        }
        Predecessors(processes)
    }

    /// The worker that owns a server-chosen connection ID, unless its relay has closed.
    pub(super) fn find_by_owner(&self, owner: Owner) -> Option<RelayIndex> {
        let process = self.0.iter().position(|process| process.generation == owner.generation)?;
        self.if_relay_open(RelayIndex { process, worker: owner.worker })
    }

    /// The worker that owns a client-chosen ID, unless its relay has closed. The ID must have at most 20 bytes.
    pub(super) fn find_by_client_id(&self, id: &[u8]) -> Option<RelayIndex> {
        // The usual case: there has been no hot restart.
        if self.0.is_empty() {
            return None;
        }
        let id = ConnectionId::new(id);
        for (index, process) in self.0.iter().enumerate() {
            if let Some(&worker) = process.initial_ids.get(&id) {
                return self.if_relay_open(RelayIndex { process: index, worker });
            }
        }
        None
    }

    fn relay(&self, index: RelayIndex) -> Option<&Relay> {
        self.0.get(index.process)?.relays.get(usize::from(index.worker))
    }

    /// Returns `index`, unless its relay is unknown or has closed.
    fn if_relay_open(&self, index: RelayIndex) -> Option<RelayIndex> {
        if self.relay(index)?.is_ended() { None } else { Some(index) }
    }

    /// Forwards datagrams to a worker of a previous process.
    pub(super) fn send(&self, index: RelayIndex, meta: &RecvMeta, datagrams: &[u8]) -> Sent {
        self.relay(index).map_or(Sent::Ended, |relay| relay.send(meta, datagrams))
    }

    /// Duplicates the relays for the next hot restart, so that the next process can reach these older processes too.
    /// Processes whose relays have all closed are left out.
    pub(super) fn relays(&self, address: SocketAddr) -> Vec<Relays> {
        let mut duplicates = Vec::new();
        for process in &self.0 {
            if process.relays.iter().all(Relay::is_ended) {
                continue;
            }
            match process.relays(address) {
                Ok(relays) => duplicates.push(relays),
                Err(error) => tracing::warn!(
                    %error,
                    "cannot pass on the QUIC relay of an older process; its connections will be lost"
                ),
            }
        }
        duplicates
    }
}

impl Process {
    fn new(info: RelayInfo, senders: Vec<OwnedFd>) -> Process {
        // The IDs come from another process, and `ConnectionId::new` must not be given one that is too long.
        let initial_ids = info.initial_ids.into_iter().filter(|(id, _)| id.len() <= MAX_ID_BYTES);
        Process {
            generation: info.generation,
            relays: senders.into_iter().map(Relay::new).collect(),
            initial_ids: initial_ids.map(|(id, worker)| (ConnectionId::new(&id), worker)).collect(),
        }
    }

    /// Duplicates this process's relays, with their description.
    fn relays(&self, address: SocketAddr) -> io::Result<Relays> {
        let initial_ids = self.initial_ids.iter().map(|(id, worker)| (id.to_vec(), *worker)).collect();
        let workers = self.relays.len();
        let info = RelayInfo { address, generation: self.generation, workers, initial_ids };
        Ok(Relays { info, senders: self.relays.iter().map(Relay::try_clone).collect::<io::Result<_>>()? })
    }
}

#[cfg(test)]
mod tests {
    use super::super::relay::RelayPair;
    use super::*;

    fn relays(generation: u8, initial_ids: &[(&[u8], u16)]) -> (Relays, RelayPair) {
        let pair = RelayPair::open().unwrap();
        let initial_ids = initial_ids.iter().map(|(id, worker)| (id.to_vec(), *worker)).collect();
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let info = RelayInfo { address, generation, workers: 1, initial_ids };
        (Relays { info, senders: vec![pair.sender.try_clone().unwrap()] }, pair)
    }

    /// Generations wrap around, and descriptions from another process are validated.
    #[test]
    fn the_newest_process_of_a_generation_wins_and_unknown_workers_are_ignored() {
        let (latest, pair) = relays(7, &[(&[1; 8], 0), (&[2; 8], 1), (&[3; 21], 0)]);
        let (before, _ended) = relays(7, &[(&[4; 8], 0)]);
        let predecessors = Predecessors::new([latest, before]);
        let at = predecessors.find_by_owner(Owner { generation: 7, worker: 0 });
        assert!(at.is_some() && at == predecessors.find_by_client_id(&[1; 8]));
        assert_eq!(predecessors.find_by_owner(Owner { generation: 7, worker: 1 }), None);
        assert_eq!(predecessors.find_by_owner(Owner { generation: 8, worker: 0 }), None);
        assert_eq!(
            (predecessors.find_by_client_id(&[2; 8]), predecessors.find_by_client_id(&[4; 8])),
            (None, None)
        );
        drop(pair);
        assert_eq!(predecessors.send(at.unwrap(), &RecvMeta::default(), b"x"), Sent::Ended);
        assert_eq!(predecessors.find_by_client_id(&[1; 8]), None, "a closed relay is no longer found");
    }
}
