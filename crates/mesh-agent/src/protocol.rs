//! The messages between proxy and agent, and between an agent and its successor.
//!
//! A packet is two CBOR items, the protocol's version and the message. Descriptors accompany it.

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

/// The name of a set of frontends on one connection.
pub(crate) type SetId = u64;

/// From the proxy to the agent.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    Edit(Edit),
    /// The edits so far are the desired state. Sets that no pod uses are forgotten.
    Commit,
    /// Gets one [`Response::Socket`] or [`Response::SocketError`], in the order of the requests.
    Socket {
        pod: PodUid,
        is_ipv6: bool,
    },
    Release,
}

/// A change of the desired state, which is empty on a new connection.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Edit {
    /// Creates a set, empty or as a copy.
    CreateSet {
        set: SetId,
        base: Option<SetId>,
    },
    AddFrontends {
        set: SetId,
        frontends: Vec<SocketAddr>,
    },
    RemoveFrontends {
        set: SetId,
        frontends: Vec<SocketAddr>,
    },
    SetPod {
        pod: PodUid,
        set: SetId,
    },
    RemovePod {
        pod: PodUid,
    },
}

/// From the agent to the proxy.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    /// With this many descriptors.
    Enrolled {
        pod: PodUid,
        listeners: usize,
    },
    HandedOver {
        pod: PodUid,
    },
    Removed {
        pod: PodUid,
    },
    Failed {
        pod: PodUid,
        reason: String,
    },
    /// With one descriptor.
    Socket,
    SocketError {
        errno: i32,
    },
    Released,
}

/// Between agents, which may be of different releases. The old one starts when the new one connects.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Handover {
    /// With the namespace, the netlink socket that owns the table, and this many listeners.
    Pod {
        pod: PodUid,
        pid: u32,
        is_verified: bool,
        listeners: usize,
    },
    End,
    /// From the new agent, which is responsible from now on.
    Accepted,
}

pub(crate) trait Message: Serialize + DeserializeOwned {
    /// Changes whenever an older peer would misread a message.
    const VERSION: u32;
}

impl Message for Request {
    const VERSION: u32 = 1;
}

impl Message for Response {
    const VERSION: u32 = Request::VERSION;
}

/// The version also covers the names and types of the table's chain and sets.
impl Message for Handover {
    const VERSION: u32 = 1;
}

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

fn decode<M: Message>(mut packet: &[u8]) -> Result<M, ProtocolError> {
    let theirs = ciborium::from_reader(&mut packet).map_err(|_| ProtocolError::Malformed)?;
    if theirs != M::VERSION {
        return Err(ProtocolError::Version { ours: M::VERSION, theirs });
    }
    ciborium::from_reader(packet).map_err(|_| ProtocolError::Malformed)
}

#[cfg(test)]
mod tests;
