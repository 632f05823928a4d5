//! QUIC: a socket and an endpoint for each worker and port that serves HTTP/3.
//!
//! The kernel picks a worker by a datagram's addresses, so a client that migrates reaches a different one. Each
//! connection ID that we issue therefore encodes the worker that owns the connection, and other workers forward its
//! packets. It also encodes the process generation: after a handover the new process receives all packets and
//! forwards those of existing connections to the old process, which sends its own packets directly.
//!
//! Read in this order: [`connection_id`] (the encoding), [`identity`] (the secret shared by successive processes),
//! [`port_state`] (a port's shared state), [`socket`] (forwarding between workers), [`predecessors`] and [`relay`]
//! (forwarding to old processes), [`initial_ids`] (connections without one of our IDs yet), [`handover`] (the
//! handover), [`crypto`] (TLS settings by SNI), [`endpoint`] (accepting connections).

mod connection_id;
mod crypto;
mod endpoint;
mod handover;
mod identity;
mod initial_ids;
mod port_state;
mod predecessors;
mod relay;
mod socket;

pub(crate) use endpoint::{EndpointSetup, HandshakePermit, serve};
pub(crate) use handover::PreparedPort;
pub(crate) use identity::Keys;
pub(crate) use port_state::PortState;
pub(crate) use socket::Sockets;

pub use handover::{DrainingRelays, HandoverError, HandoverState};
pub use identity::Identity;
