//! Who may be at the other end of a connection, and for which nodes it speaks.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;

use super::event::Node;

/// The other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// A process of this host that could open the socket.
    Local,
    /// Who proved to have the key of the first of these certificates, which is under an authority that the server trusts.
    Certified(Arc<[CertificateDer<'static>]>),
}

/// Says whether a peer speaks for a node. It is asked once a stream.
pub type Authoriser = Arc<dyn Fn(&Peer, &Node) -> bool + Send + Sync>;
