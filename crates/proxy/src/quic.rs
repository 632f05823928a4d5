//! QUIC: a socket and an endpoint for each worker and port that serves HTTP/3.
//!
//! A packet can reach a worker or process that does not have its connection. The kernel picks a worker by a datagram's
//! addresses, which change when a client migrates. And in a hot restart (`--takeover`) the old process hands its
//! sockets over, so the new one receives all packets while the old one drains.
//!
//! Each connection ID that we issue therefore encodes the worker that owns the connection, and the generation of its
//! process: a number that grows by one with each hot restart. The receiver forwards a packet to that owner, which sends
//! its own packets directly.
//!
//! Read in this order:
//!
//! 1. [`connection_id`] (the encoding) and [`identity`] (the secret that successive processes share).
//! 2. [`port_state`] (what the workers of a port share) and [`socket`] (forwarding between workers).
//! 3. [`predecessors`] and [`relay`] (forwarding to old processes), [`initial_ids`] (connection IDs that clients choose)
//!    and [`handover`] (the steps of a hot restart).
//! 4. [`crypto`] (TLS settings by SNI) and [`endpoint`] (accepting connections).
//! 5. [`congestion`] and [`stream_window`] (how fast connections send and receive), and [`secret_file`] (keeping the
//!    secret across restarts).

mod congestion;
mod connection_id;
mod crypto;
mod endpoint;
mod handover;
mod identity;
mod initial_ids;
mod port_state;
mod predecessors;
mod relay;
mod secret_file;
mod socket;
mod stream_window;

pub(crate) use endpoint::{EndpointSetup, serve};
pub(crate) use handover::PreparedPort;
pub(crate) use identity::Keys;
pub(crate) use port_state::PortState;
pub(crate) use secret_file::SecretFile;
pub(crate) use socket::Sockets;

pub use congestion::CongestionControl;
pub use handover::{DrainingRelays, HandoverError, HandoverState};
pub use identity::Identity;
