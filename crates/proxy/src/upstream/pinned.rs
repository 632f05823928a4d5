//! Backend connections that belong to one client connection.
//!
//! NTLM and Negotiate (RFC 4559 §6) authenticate a connection, not a request: whoever sends the next request on it acts
//! as the user who authenticated. So an HTTP/1 connection that has carried such credentials never returns to the shared
//! pool. It is *pinned* to its client's connection instead, and serves only that client.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use portcullis_http1::{Known, KnownSet, RequestHead};

use super::connection::{Upstream, UpstreamStream};

const CREDENTIALS: [Known; 2] = [Known::Authorization, Known::ProxyAuthorization];

/// Whether a request has credentials that authenticate the connection. Schemes are case-insensitive (RFC 9110
/// §11.1). What follows the scheme is not checked, because backends differ in what they accept there.
pub(crate) fn authenticates_connection(request: &RequestHead) -> bool {
    if !request.fields.known().intersects(const { KnownSet::of(&CREDENTIALS) }) {
        return false;
    }
    let mut credentials = CREDENTIALS.into_iter().flat_map(|name| request.fields.known_values(name));
    credentials.any(|value| has_scheme(value, b"NTLM") || has_scheme(value, b"Negotiate"))
}

fn has_scheme(credentials: &[u8], scheme: &[u8]) -> bool {
    // The HTTP parser trims header values, but a filter may have set this value with leading whitespace.
    let start = credentials.trim_ascii_start().get(..scheme.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(scheme))
}

/// The idle backend connections that are pinned to one client connection, oldest first. They close when it is dropped.
#[derive(Default)]
pub(crate) struct PinnedConnections(OnceCell<Rc<RefCell<Vec<PinnedConnection>>>>);

/// An idle connection, with the IDs of its cluster and its target.
struct PinnedConnection {
    cluster_id: u64,
    target_id: u64,
    stream: UpstreamStream,
}

impl PinnedConnections {
    /// Whether the client may have any pinned connection. This is nearly always false.
    pub(crate) fn is_used(&self) -> bool {
        self.0.get().is_some()
    }

    /// Another handle on the same connections, for a QUIC client that has migrated to a new address.
    pub(crate) fn share(&self) -> PinnedConnections {
        PinnedConnections(OnceCell::from(Rc::clone(self.0.get_or_init(Rc::default))))
    }

    /// The ID of the target that the client last used in a cluster, if a connection to it is pinned. The client's next
    /// request should go there, because that is where it has authenticated.
    pub(crate) fn target_in(&self, cluster_id: u64) -> Option<u64> {
        self.0
            .get()?
            .borrow()
            .iter()
            .rfind(|pinned| pinned.cluster_id == cluster_id)
            .map(|pinned| pinned.target_id)
    }

    /// Takes the most recently used connection to a target. Connections that the endpoint has closed are dropped.
    pub(crate) fn take(&self, target_id: u64) -> Option<Upstream> {
        let mut connections = self.0.get()?.borrow_mut();
        loop {
            let index = connections.iter().rposition(|pinned| pinned.target_id == target_id)?;
            let mut stream = connections.remove(index).stream;
            let io_polled = None; // so the socket is checked with a system call
            if stream.is_idle(io_polled) {
                return Some(Upstream { stream, reused: true, pinned: true });
            }
        }
    }

    /// Keeps a connection for the client's next request. Beyond `limit` connections the oldest is closed.
    pub(crate) fn insert(&self, cluster_id: u64, target_id: u64, stream: UpstreamStream, limit: usize) {
        let mut connections = self.0.get_or_init(Rc::default).borrow_mut();
        connections.push(PinnedConnection { cluster_id, target_id, stream });
        if connections.len() > limit {
            connections.remove(0);
        }
    }
}
