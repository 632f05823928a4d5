//! The fallback for systems without Linux's UDP batching (GRO for receiving, GSO for sending). It has the same functions
//! as `offload.rs`, and with it datagrams are received and sent singly.

use std::io;
use std::os::fd::AsFd;

use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, ControlMessageOwned};

pub(super) fn enable_gro(_: &impl AsFd) {}

pub(super) fn gro_size(_: &ControlMessageOwned) -> Option<usize> {
    None
}

/// Fails as Linux does for a path that does not support GSO, so that the caller falls back to single datagrams.
pub(super) fn gso_message(_: &u16) -> io::Result<ControlMessage<'_>> {
    Err(Errno::EINVAL.into())
}
