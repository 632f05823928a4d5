//! Hot restart (`--takeover`): what the old process passes to the new one, in two steps.
//!
//! First the new process gets a [`HandoverState`], with the listening sockets and the QUIC secret, and starts serving.
//! Then the old process stops reading its QUIC sockets, and passes on [`DrainingRelays`]: Unix sockets over which the
//! new process forwards the packets of the connections that are still draining.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use super::identity::{Identity, Keys};
use super::port_state::PortState;
use super::predecessors::{Predecessors, RelayInfo, Relays};
use super::relay::RelayPair;

/// What a new process needs to start serving. The old process has given nothing up yet, so nothing is lost if the new
/// process fails to start.
pub struct HandoverState {
    /// Duplicates of all listener sockets and of the admin socket.
    pub sockets: Vec<OwnedFd>,
    /// The new process's QUIC identity.
    pub identity: Identity,
    pub(crate) ports_to_hand_over: Vec<PreparedPort>,
}

/// A QUIC port that is prepared for a handover. Its relay sockets, one pair for each worker, are opened ahead, so that the
/// second step cannot fail.
pub(crate) struct PreparedPort {
    address: SocketAddr,
    port_state: PortState,
    pairs: Vec<RelayPair>,
}

impl PreparedPort {
    pub(crate) fn prepare(address: SocketAddr, port_state: &PortState) -> io::Result<PreparedPort> {
        Ok(PreparedPort { address, port_state: port_state.clone(), pairs: port_state.open_relay_pairs()? })
    }
}

/// The relays over which a new process forwards QUIC packets to the processes that are draining.
#[derive(Debug, Default)]
pub struct DrainingRelays(Vec<Relays>);

/// Why relays cannot be serialized or restored.
#[derive(Debug, thiserror::Error)]
pub enum HandoverError {
    /// The description of the relays is invalid.
    #[error(transparent)]
    Unreadable(#[from] serde_json::Error),
    /// The number of sockets does not match the description.
    #[error("received {0} relay sockets, which does not match their description")]
    Sockets(usize),
}

impl DrainingRelays {
    /// Stops reading those of the prepared ports that the new process serves, and returns their relays. This process keeps
    /// receiving on the other ports.
    pub(crate) fn hand_over(
        ports_to_hand_over: Vec<PreparedPort>,
        keys: &Keys,
        served_by_new_process: &[SocketAddr],
    ) -> DrainingRelays {
        let mut relays = Vec::new();
        for port in ports_to_hand_over {
            if served_by_new_process.contains(&port.address) {
                relays.extend(port.port_state.hand_over(port.pairs, port.address, keys.generation));
            }
        }
        DrainingRelays(relays)
    }

    /// Splits the relays into a description and their sockets, for sending to the new process. The sockets must stay in
    /// this order, because the description refers to them by position.
    ///
    /// Fails if the description cannot be serialized.
    pub fn into_parts(self) -> Result<(Vec<u8>, Vec<OwnedFd>), HandoverError> {
        let infos: Vec<&RelayInfo> = self.0.iter().map(|relays| &relays.info).collect();
        let description = serde_json::to_vec(&infos)?;
        Ok((description, self.0.into_iter().flat_map(|relays| relays.senders).collect()))
    }

    /// The inverse of [`DrainingRelays::into_parts`].
    ///
    /// Fails if the description is invalid or does not match the sockets.
    pub fn from_parts(info: &[u8], sockets: Vec<OwnedFd>) -> Result<DrainingRelays, HandoverError> {
        let infos: Vec<RelayInfo> = serde_json::from_slice(info)?;
        let expected_sockets = infos.iter().fold(0, |sum: usize, info| sum.saturating_add(info.workers));
        if sockets.len() != expected_sockets {
            return Err(HandoverError::Sockets(sockets.len()));
        }

        // The sockets are in the order of the description, one for each worker.
        let mut sockets = sockets.into_iter();
        let mut relays = Vec::new();
        for info in infos {
            let senders = sockets.by_ref().take(info.workers).collect();
            relays.push(Relays { info, senders });
        }
        Ok(DrainingRelays(relays))
    }

    /// Groups the relays by port. A port may have relays to several old processes, if these are still draining.
    pub(crate) fn by_port(self) -> HashMap<SocketAddr, Predecessors> {
        let mut ports: HashMap<SocketAddr, Vec<Relays>> = HashMap::new();
        for relays in self.0 {
            ports.entry(relays.info.address).or_default().push(relays);
        }
        ports.into_iter().map(|(address, relays)| (address, Predecessors::new(relays))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relays_survive_a_round_trip_through_their_parts() {
        let keys = Keys::new(Identity::random().unwrap()).unwrap();
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let (handed_over_port, kept_port) = (PortState::new(2, false), PortState::new(1, false));
        let ports_to_hand_over = vec![
            PreparedPort::prepare(address(1), &handed_over_port).unwrap(),
            PreparedPort::prepare(address(2), &kept_port).unwrap(),
        ];
        let draining = DrainingRelays::hand_over(ports_to_hand_over, &keys, &[address(1), address(3)]);
        assert!(handed_over_port.is_handed_over() && !kept_port.is_handed_over());
        let (info, mut sockets) = draining.into_parts().unwrap();
        assert_eq!(sockets.len(), 2);
        let whole = DrainingRelays::from_parts(&info, std::mem::take(&mut sockets)).unwrap();
        let again = whole.into_parts().unwrap();
        assert_eq!((&again.0, again.1.len()), (&info, 2));
        let ports = DrainingRelays::from_parts(&info, again.1).unwrap().by_port();
        assert_eq!(ports.keys().collect::<Vec<_>>(), [&address(1)]);
        assert!(matches!(DrainingRelays::from_parts(&info, Vec::new()), Err(HandoverError::Sockets(0))));
        assert!(matches!(DrainingRelays::from_parts(b"?", Vec::new()), Err(HandoverError::Unreadable(_))));
    }

    /// After two handovers, the newest process reaches both predecessors.
    #[test]
    fn open_relays_are_passed_on_to_each_new_process() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let mut keys = Keys::new(Identity::random().unwrap()).unwrap();
        let mut port_states = vec![PortState::new(2, false)];
        let mut draining = DrainingRelays::default();
        let mut lengths = Vec::new();
        for workers in [1, 3, 2] {
            let port_state = port_states.last().unwrap().clone();
            let ports_to_hand_over = vec![PreparedPort::prepare(address, &port_state).unwrap()];
            draining = DrainingRelays::hand_over(ports_to_hand_over, &keys, &[address]);
            let (info, sockets) = draining.into_parts().unwrap();
            lengths.push(sockets.len());
            draining = DrainingRelays::from_parts(&info, sockets).unwrap();
            let next = PortState::new(workers, true);
            next.start_receiving(draining.by_port().remove(&address).unwrap());
            port_states.push(next);
            keys = Keys::new(keys.successor()).unwrap();
            draining = DrainingRelays::default();
        }
        assert!(draining.0.is_empty());
        // Each handover passes one socket for every worker of every earlier process.
        assert_eq!(lengths, [2, 2 + 1, 2 + 1 + 3]);
    }
}
