//! Authentication and authorization of proxies.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;

use super::event::Node;

/// The other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// A local process that could open the Unix socket.
    Local,
    /// A TLS client with this verified certificate chain, leaf first.
    Certified(Arc<[CertificateDer<'static>]>),
}

/// Decides whether a peer may act as a node. Called once per stream, and for module downloads.
pub type NodeAuthorizer = Arc<dyn Fn(&Peer, &Node) -> bool + Send + Sync>;
