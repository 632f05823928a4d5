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

/// Decides whether a peer may act as a node, which is the identity that a proxy claims in its first request.
///
/// The server calls it once per stream. It also calls it when an Envoy downloads the code of a Wasm or dynamic module
/// from the server, because a peer may only download the modules of a configuration that it may receive.
pub type NodeAuthorizer = Arc<dyn Fn(&Peer, &Node) -> bool + Send + Sync>;
