//! Passes the enrolled pods from an old agent (the predecessor) to a new one (the successor), so that an upgrade does
//! not interrupt the pods' connections.
//!
//! In an *enrolled* pod, an nftables table redirects connections to listeners that the proxy accepts on. The table and
//! the listeners together are the pod's *interception*. The table belongs to a netlink socket, and the kernel deletes
//! the table when that socket is closed. So a pod is handed over by passing descriptors: its network namespace, the
//! netlink socket and the listeners.
//!
//! The old agent keeps its copies of the descriptors until the new one has accepted. So the tables and the queues of
//! the listeners last throughout, and a handover that fails changes nothing.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use super::pods::Pod;
use crate::PodUid;
use crate::limits::MAX_PODS;
use crate::pod::{Interception, Node};
use crate::protocol::{Channel, Handover, ProtocolError};

#[derive(Debug, thiserror::Error)]
pub(super) enum HandoverError {
    #[error("the other agent runs as a different user")]
    User,
    #[error(transparent)]
    Pod(#[from] crate::pod::EnrolError),
    #[error(transparent)]
    Protocol(#[from] ProtocolError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// The old agent's part: sends the descriptors of every pod that it intercepts, and waits until the successor has
/// accepted them.
pub(super) fn give(successor: &Channel, pods: &BTreeMap<PodUid, Pod>) -> Result<(), HandoverError> {
    if !successor.is_same_user() {
        return Err(HandoverError::User);
    }
    successor.set_read_timeout()?;

    for (uid, pod) in pods {
        // A pod without an interception has been handed over before.
        let Some(interception) = &pod.interception else { continue };
        let message = Handover::Pod {
            pod: uid.clone(),
            pid: pod.pid,
            is_verified: interception.is_verified(),
            listeners: interception.listeners().descriptors().len(),
        };
        let mut descriptors = vec![pod.namespace.as_fd()];
        descriptors.extend(interception.descriptors());
        successor.send(&message, &descriptors)?;
    }
    successor.send(&Handover::End, &[])?;

    match successor.receive()? {
        (Handover::Accepted, _) => Ok(()),
        _ => Err(ProtocolError::Unexpected.into()),
    }
}

/// What the new agent has received from the old one.
pub(super) struct Takeover {
    pub(super) pods: Vec<(PodUid, Pod)>,
    /// The connection to the old agent. Keep it open: once it closes, the old agent assumes that this agent has ended,
    /// and may take charge of the pods again.
    pub(super) predecessor: Channel,
}

/// The new agent's part: receives the pods of the agent that listens at `socket`, and accepts them. `None` if no agent
/// listens there.
pub(super) fn take(socket: &Path, node: &Node) -> Result<Option<Takeover>, HandoverError> {
    let predecessor = match Channel::connect(socket) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused) => {
            return Ok(None);
        }
        result => result?,
    };
    if !predecessor.is_same_user() {
        return Err(HandoverError::User);
    }

    let mut pods = Vec::new();
    loop {
        match predecessor.receive()? {
            (Handover::Pod { pod, pid, is_verified, listeners }, descriptors) if pods.len() < MAX_PODS => {
                let (namespace, interception) = split_descriptors(descriptors, listeners, is_verified)?;

                // Check the namespace like one that this agent has found itself.
                let namespace = node.admit(namespace.into())?;
                pods.push((pod, Pod::new(namespace, pid, interception)));
            }
            (Handover::End, _) => break,
            _ => return Err(ProtocolError::Unexpected.into()),
        }
    }

    predecessor.send(&Handover::Accepted, &[])?;
    Ok(Some(Takeover { pods, predecessor }))
}

/// Turns the descriptors of one pod's message into its namespace and its interception. They must be the namespace, the
/// netlink socket, and then exactly `listeners` listeners.
fn split_descriptors(
    descriptors: Vec<OwnedFd>,
    listeners: usize,
    is_verified: bool,
) -> Result<(OwnedFd, Interception), HandoverError> {
    let mut descriptors = descriptors.into_iter();
    match (descriptors.next(), descriptors.next()) {
        (Some(namespace), Some(netlink)) if descriptors.len() == listeners => {
            Ok((namespace, Interception::inherit(netlink, descriptors.collect(), is_verified)?))
        }
        _ => Err(ProtocolError::MissingDescriptors.into()),
    }
}
