//! Listening sockets. Each address and port has one socket per worker. This file has the state that those sockets share,
//! which enforces the port's connection limit.

pub(crate) mod acceptor;
pub(crate) mod balance;
pub(crate) mod bind;
pub(crate) mod connection_counts;
pub(crate) mod dual_stack;
pub(crate) mod exhaustion;
pub(crate) mod proxy_protocol;
pub(crate) mod socket_options;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};

use portcullis_model::BindAddress;

use crate::overload::CountedSocket;

/// Once no more than 1/16 of a port's connection limit is free, each new connection evicts (closes) an old one that has no
/// request. Starting before the port is full leaves room for new connections while the evicted ones close.
const PORT_HEADROOM_DIVISOR: usize = 16;

/// An address and port that is bound, shared by all workers.
#[derive(Debug)]
pub(crate) struct OpenPort {
    /// The address as it is configured.
    pub(crate) address: BindAddress,
    /// The address that is really bound. It differs if, for example, the process adds an offset to all ports.
    pub(crate) local: SocketAddr,
    /// Connections start with a PROXY protocol header, unless the port's socket options say otherwise.
    pub(crate) proxy_protocol: bool,
    connections: AtomicUsize,
}

/// One connection's share of a port's connection limit.
pub(crate) struct ConnectionSlot(std::sync::Arc<OpenPort>);

/// An accepted connection's peer, with the guards that count the connection: towards the port's limit, towards a
/// worker's load, and towards the file descriptors of the process.
pub(crate) struct AcceptedConnection {
    pub(crate) peer: SocketAddr,
    pub(crate) slot: ConnectionSlot,
    pub(crate) assignment: balance::Assignment,
    pub(crate) counted: CountedSocket,
}

impl OpenPort {
    pub(crate) fn new(address: BindAddress, local: SocketAddr, proxy_protocol: bool) -> OpenPort {
        OpenPort { address, local, proxy_protocol, connections: AtomicUsize::new(0) }
    }

    /// Reserves a slot for a connection, unless the port already has `limit` connections. Zero means no limit.
    pub(crate) fn admit(self: &std::sync::Arc<OpenPort>, limit: usize) -> Option<ConnectionSlot> {
        // The slot is made first, so that dropping it undoes the increment if the port is full.
        let slot = ConnectionSlot(std::sync::Arc::clone(self));
        let open_before = self.connections.fetch_add(1, Ordering::Relaxed);
        let has_room = limit == 0 || open_before < limit;
        has_room.then_some(slot)
    }

    /// Whether the port is so full that a new connection should evict an old one. A `limit` of zero means no limit.
    pub(crate) fn is_nearly_full(&self, limit: usize) -> bool {
        limit > 0 && self.connections.load(Ordering::Relaxed) >= limit - limit / PORT_HEADROOM_DIVISOR
    }
}

impl ConnectionSlot {
    pub(crate) fn port(&self) -> &std::sync::Arc<OpenPort> {
        &self.0
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_port_admits_as_many_connections_as_its_limit_and_again_when_one_ends() {
        let address = BindAddress::tcp(Ipv4Addr::LOCALHOST.into(), 80);
        let port = Arc::new(OpenPort::new(address, SocketAddr::from(([127, 0, 0, 1], 80)), false));
        let (one, two) = (port.admit(2), port.admit(2));
        assert!(one.is_some() && two.is_some());
        assert!(port.admit(2).is_none());
        drop(one);
        assert!(port.admit(2).is_some());
    }
}
