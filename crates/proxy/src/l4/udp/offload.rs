//! Linux's UDP segmentation offloads, with which one system call moves a *batch* of equal-sized datagrams: `UDP_GRO` for
//! receiving and `UDP_SEGMENT` (GSO) for sending. See udp(7).

use std::io;
use std::os::fd::AsFd;

use nix::sys::socket::{ControlMessage, ControlMessageOwned, setsockopt, sockopt};

/// Asks for batches. Without kernel support, datagrams keep arriving singly.
pub(super) fn enable_gro(socket: &impl AsFd) {
    let _ = setsockopt(socket, sockopt::UdpGroSegment, &true);
}

/// The size of a received batch's datagrams in bytes, if this message has it.
#[inline]
pub(super) fn gro_size(message: &ControlMessageOwned) -> Option<usize> {
    match message {
        ControlMessageOwned::UdpGroSegments(size) => usize::try_from(*size).ok(),
        _ => None,
    }
}

/// The message that splits a batch into datagrams of `size` bytes.
#[inline]
pub(super) fn gso_message(size: &u16) -> io::Result<ControlMessage<'_>> {
    Ok(ControlMessage::UdpGsoSegments(size))
}
