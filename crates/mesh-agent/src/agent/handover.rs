//! Passing the pods to a new agent. Both hold every descriptor until the new one has accepted, so the tables and the
//! listeners' queues last throughout, and a handover that fails changes nothing.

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

/// The old agent's part.
pub(super) fn give(successor: &Channel, pods: &BTreeMap<PodUid, Pod>) -> Result<(), HandoverError> {
    if !successor.is_same_user() {
        return Err(HandoverError::User);
    }
    successor.set_read_timeout()?;
    for (uid, pod) in pods {
        let Some(interception) = &pod.interception else { continue };
        let descriptors: Vec<_> =
            [pod.namespace.as_fd()].into_iter().chain(interception.descriptors()).collect();
        let listeners = interception.listeners().descriptors().len();
        let is_verified = interception.is_verified();
        successor
            .send(&Handover::Pod { pod: uid.clone(), pid: pod.pid, is_verified, listeners }, &descriptors)?;
    }
    successor.send(&Handover::End, &[])?;
    match successor.receive()?.0 {
        Handover::Accepted => Ok(()),
        _ => Err(ProtocolError::Unexpected.into()),
    }
}

/// What the new agent has got.
pub(super) struct Takeover {
    pub(super) pods: Vec<(PodUid, Pod)>,
    /// While this is open, the old agent stays passive.
    pub(super) predecessor: Channel,
}

/// The new agent's part. `None` if no agent listens at `socket`.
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
                let (namespace, interception) = split(descriptors, listeners, is_verified)?;
                pods.push((pod, Pod::new(node.admit(namespace.into())?, pid, interception)));
            }
            (Handover::End, _) => break,
            _ => return Err(ProtocolError::Unexpected.into()),
        }
    }
    predecessor.send(&Handover::Accepted, &[])?;
    Ok(Some(Takeover { pods, predecessor }))
}

fn split(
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
