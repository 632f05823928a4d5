//! The messages between the proxy and the mesh's node agent, and between an agent and its *successor*, the agent that
//! replaces it in an upgrade.
//!
//! The proxy tells the agent the *desired state*: which pods to enrol, and the frontends of each. A *frontend* is a
//! Service's ClusterIP and port. To *enrol* a pod is to open listeners in its network namespace, and to add an nftables
//! table there that redirects the pod's connections to frontends to those listeners.
//!
//! A packet is two CBOR items: the protocol's version, and the message. File descriptors may be sent along with it.

mod channel;
mod decoder;
mod encoder;

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) use self::channel::{AsyncChannel, Channel, Listener};
pub(crate) use self::decoder::StateDecoder;
pub(crate) use self::encoder::{Rejection, StateEncoder};
use crate::PodUid;

/// Identifies a set of frontends on one connection. Pods with equal frontends share a set.
pub(crate) type SetId = u64;

/// A message from the proxy to the agent.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Changes the desired state. It takes effect with the next `Commit`.
    Edit(Edit),
    /// The edits so far are the desired state. Sets that no pod uses are forgotten.
    Commit,
    /// Asks for a TCP socket in the pod's network namespace, for an upstream connection. The agent answers with one
    /// [`Response::Socket`] or [`Response::SocketError`], in the order of the requests.
    Socket { pod: PodUid, is_ipv6: bool },
    /// Announces that the proxy is about to drain, so that the agent stops redirecting connections to it.
    Release,
}

/// A change to the desired state. On a new connection, that state starts out empty.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Edit {
    /// Creates a set, which is a copy of `base`, or empty without one.
    CreateSet { set: SetId, base: Option<SetId> },
    /// Adds frontends to a set. A long list is split over several edits, so that each fits in a message.
    AddFrontends { set: SetId, frontends: Vec<SocketAddr> },
    /// Removes frontends from a set. A long list is split in the same way.
    RemoveFrontends { set: SetId, frontends: Vec<SocketAddr> },
    /// Adds a pod or changes it, so that it has the frontends of this set.
    SetPod { pod: PodUid, set: SetId },
    /// Removes a pod from the desired state.
    RemovePod { pod: PodUid },
}

/// A message from the agent to the proxy.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The pod is enrolled. The descriptors of its listeners accompany the message, and `listeners` is their number.
    Enrolled { pod: PodUid, listeners: usize },
    /// A successor has taken over the pod's listeners.
    HandedOver { pod: PodUid },
    /// The agent has forgotten the pod.
    Removed { pod: PodUid },
    /// The pod cannot be enrolled.
    Failed { pod: PodUid, reason: String },
    /// The answer to a request for a socket, whose descriptor accompanies the message.
    Socket,
    /// The answer to a request for a socket that could not be created.
    SocketError { errno: i32 },
    /// The answer to a `Release`.
    Released,
}

/// A message between two agents, which may be of different releases. The old agent sends first, as soon as the new one
/// connects.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Handover {
    /// One of the old agent's pods. These descriptors accompany the message: the pod's network namespace, the netlink
    /// socket that owns the pod's nftables table, and the listeners, whose number is `listeners`. `is_verified` says
    /// whether a test connection has already shown that the redirection works in this pod.
    Pod { pod: PodUid, pid: u32, is_verified: bool, listeners: usize },
    /// The old agent has sent all of its pods.
    End,
    /// The new agent has received the pods, and is responsible for them from now on.
    Accepted,
}

/// A type that is sent as a packet.
pub(crate) trait Message: Serialize + DeserializeOwned {
    /// The protocol's version. It changes whenever an older peer would misread a message.
    const VERSION: u32;
}

impl Message for Request {
    const VERSION: u32 = 1;
}

impl Message for Response {
    const VERSION: u32 = Request::VERSION;
}

/// The successor keeps using the nftables tables that the old agent created. So this version must also change when the
/// names or types of a table's chain and sets do.
impl Message for Handover {
    const VERSION: u32 = 1;
}

/// Why a connection between a proxy and an agent, or between two agents, cannot be used any longer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("the peer closed the connection")]
    Closed,
    #[error("the peer uses protocol version {theirs}, not {ours}")]
    Version { ours: u32, theirs: u32 },
    #[error("malformed message")]
    Malformed,
    #[error("unexpected message")]
    Unexpected,
    #[error("descriptors are missing from a message; the limit of open files may be too low")]
    MissingDescriptors,
    #[error("set {0} does not exist")]
    UnknownSet(SetId),
    #[error("the desired state exceeds a limit")]
    Limit,
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

fn encode<M: Message>(message: &M) -> std::io::Result<Vec<u8>> {
    let mut packet = Vec::new();
    ciborium::into_writer(&M::VERSION, &mut packet).map_err(std::io::Error::other)?;
    ciborium::into_writer(message, &mut packet).map_err(std::io::Error::other)?;
    Ok(packet)
}

/// Decodes a packet. Fails if it is malformed or of another version.
fn decode<M: Message>(mut packet: &[u8]) -> Result<M, ProtocolError> {
    let theirs = ciborium::from_reader(&mut packet).map_err(|_| ProtocolError::Malformed)?;
    if theirs != M::VERSION {
        return Err(ProtocolError::Version { ours: M::VERSION, theirs });
    }
    ciborium::from_reader(packet).map_err(|_| ProtocolError::Malformed)
}

#[cfg(test)]
mod tests;
