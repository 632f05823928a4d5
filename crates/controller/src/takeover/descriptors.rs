//! Passes file descriptors over a Unix socket (`SCM_RIGHTS`, unix(7)).

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use tokio::io::Interest;
use tokio::net::UnixStream;

/// How many descriptors are sent together. The kernel's limit is 253.
const MAX_DESCRIPTORS_PER_MESSAGE: usize = 64;
/// The tag of a message with descriptors.
const BATCH_TAG: u8 = b's';
/// The tag of the final message, which has no descriptors.
const END_TAG: u8 = b'e';

/// Linux can mark descriptors close-on-exec as it delivers them. Elsewhere that takes another call.
#[cfg(all(target_os = "linux", not(feature = "portable")))]
const CLOSE_ON_EXEC: RecvFlags = RecvFlags::CMSG_CLOEXEC;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
const CLOSE_ON_EXEC: RecvFlags = RecvFlags::empty();

/// Sends sockets, followed by the end marker.
pub(super) async fn send(stream: &UnixStream, sockets: &[OwnedFd]) -> io::Result<()> {
    for batch in sockets.chunks(MAX_DESCRIPTORS_PER_MESSAGE) {
        let batch: Vec<BorrowedFd<'_>> = batch.iter().map(AsFd::as_fd).collect();
        send_message(stream, BATCH_TAG, &batch).await?;
    }
    send_message(stream, END_TAG, &[]).await
}

/// Sends one message: a tag byte and its descriptors.
async fn send_message(stream: &UnixStream, tag: u8, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    let send = || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_DESCRIPTORS_PER_MESSAGE))];
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        if !descriptors.is_empty() {
            let has_room = ancillary.push(SendAncillaryMessage::ScmRights(descriptors));
            if !has_room {
                return Err(io::ErrorKind::InvalidInput.into());
            }
        }
        Ok(sendmsg(stream, &[IoSlice::new(&[tag])], &mut ancillary, SendFlags::empty())?)
    };
    stream.async_io(Interest::WRITABLE, send).await.map(drop)
}

/// Receives what [`send`] sends.
pub(super) async fn receive(stream: &UnixStream) -> io::Result<Vec<OwnedFd>> {
    let mut sockets = Vec::new();
    loop {
        match stream.async_io(Interest::READABLE, || receive_message(stream, &mut sockets)).await? {
            BATCH_TAG => {}
            END_TAG => return Ok(sockets),
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// Receives one message. Adds its descriptors to `sockets`, and returns its tag byte.
fn receive_message(stream: &UnixStream, sockets: &mut Vec<OwnedFd>) -> io::Result<u8> {
    let mut tag = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_DESCRIPTORS_PER_MESSAGE))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(stream, &mut [IoSliceMut::new(&mut tag)], &mut ancillary, CLOSE_ON_EXEC)?;
    if received.bytes == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    for message in ancillary.drain() {
        if let RecvAncillaryMessage::ScmRights(descriptors) = message {
            for descriptor in descriptors {
                if CLOSE_ON_EXEC.is_empty() {
                    fcntl_setfd(&descriptor, FdFlags::CLOEXEC)?;
                }
                sockets.push(descriptor);
            }
        }
    }

    let [tag] = tag;
    Ok(tag)
}
