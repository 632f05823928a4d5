//! The transport between proxy and agent, and between two agents: Unix sockets of type `SOCK_SEQPACKET`. These keep the
//! boundaries between messages, and can pass file descriptors to the other process along with a message.

use std::fs::{self, Permissions};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::io::retry_on_intr;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg, sockopt,
};
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::io::Interest;
use tokio::net::UnixStream;

use super::{Message, ProtocolError, decode, encode};
use crate::limits::{MAX_DESCRIPTORS, MAX_MESSAGE_BYTES, PEER_TIMEOUT};

/// The room for a message's descriptors in the ancillary data.
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(MAX_DESCRIPTORS));

/// A connection between a proxy and an agent, or between two agents. Several threads may send, since each packet is
/// atomic.
pub(crate) struct Channel(Socket);

impl Channel {
    /// Connects a channel whose calls block for at most [`PEER_TIMEOUT`].
    pub(crate) fn connect(path: &Path) -> io::Result<Self> {
        let channel = Self(Socket::new(Domain::UNIX, Type::SEQPACKET, None)?);
        channel.0.set_write_timeout(Some(PEER_TIMEOUT))?;
        channel.set_read_timeout()?;
        channel.0.connect(&SockAddr::unix(path)?)?;
        Ok(channel)
    }

    /// Makes `receive` fail after `PEER_TIMEOUT`.
    pub(crate) fn set_read_timeout(&self) -> io::Result<()> {
        self.0.set_read_timeout(Some(PEER_TIMEOUT))
    }

    /// Whether the peer runs as this process's effective user. `false` if that cannot be determined.
    pub(crate) fn is_same_user(&self) -> bool {
        sockopt::socket_peercred(&self.0).is_ok_and(|peer| peer.uid == rustix::process::geteuid())
    }

    /// Sends a message with these descriptors, as one packet.
    pub(crate) fn send(&self, message: &impl Message, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
        let packet = encode(message)?;
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if !descriptors.is_empty() {
            let has_room = control.push(SendAncillaryMessage::ScmRights(descriptors));
            if !has_room {
                return Err(io::ErrorKind::InvalidInput.into());
            }
        }
        retry_on_intr(|| sendmsg(&self.0, &[IoSlice::new(&packet)], &mut control, SendFlags::NOSIGNAL))?;
        Ok(())
    }

    /// Receives the next message with its descriptors. If this process is at its limit of open files, the kernel drops
    /// descriptors but still delivers the message. So the caller must check that it got as many as it expects.
    pub(crate) fn receive<M: Message>(&self) -> Result<(M, Vec<OwnedFd>), ProtocolError> {
        let mut packet = [0; MAX_MESSAGE_BYTES];
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let mut slices = [IoSliceMut::new(&mut packet)];
        let received = retry_on_intr(|| recvmsg(&self.0, &mut slices, &mut control, RecvFlags::CMSG_CLOEXEC))
            .map_err(io::Error::from)?;

        let mut descriptors = Vec::new();
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(rights) = message {
                descriptors.extend(rights);
            }
        }

        match packet.get(..received.bytes) {
            // No message is empty, so zero bytes mean that the peer has closed the connection.
            Some([]) => Err(ProtocolError::Closed),
            Some(packet) if !received.flags.contains(ReturnFlags::TRUNC) => {
                Ok((decode(packet)?, descriptors))
            }

            // The packet was larger than any valid message, and has been cut off.
            _ => Err(ProtocolError::Malformed),
        }
    }

    /// Whether the peer has closed the connection. Use it only where the peer sends nothing more: a message would be
    /// consumed and count as a close.
    pub(crate) fn is_closed(&self) -> bool {
        let received = rustix::net::recv(&self.0, &mut [0; 1], RecvFlags::DONTWAIT);
        received != Err(rustix::io::Errno::AGAIN)
    }

    /// Ends the connection, also for threads that are blocked on it.
    pub(crate) fn close(&self) {
        let _ = self.0.shutdown(std::net::Shutdown::Both);
    }
}

impl AsFd for Channel {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// A `Channel` on a Tokio runtime. Both `send` and `receive` can be cancelled.
pub(crate) struct AsyncChannel {
    channel: Channel,
    /// A duplicate of the channel's socket, used only to wait until it is readable or writable. It is not a stream, but
    /// is wrapped in a `UnixStream` because Tokio has no type for `SOCK_SEQPACKET`, and `AsyncFd` needs `unsafe`.
    readiness: UnixStream,
}

impl AsyncChannel {
    pub(crate) fn connect(path: &Path) -> io::Result<Self> {
        let socket = Socket::new(Domain::UNIX, Type::SEQPACKET.nonblocking(), None)?;
        socket.connect(&SockAddr::unix(path)?)?;
        Ok(Self { readiness: UnixStream::from_std(socket.try_clone()?.into())?, channel: Channel(socket) })
    }

    pub(crate) async fn send(&self, message: &impl Message) -> io::Result<()> {
        self.readiness.async_io(Interest::WRITABLE, || self.channel.send(message, &[])).await
    }

    pub(crate) async fn receive<M: Message>(&self) -> Result<(M, Vec<OwnedFd>), ProtocolError> {
        // `async_io` waits and tries again only if the closure returns `Err` with `WouldBlock`. So an I/O error becomes
        // the closure's own error, and every other result, even a protocol error, is wrapped in `Ok`.
        let attempt = || match self.channel.receive() {
            Err(ProtocolError::Io(error)) => Err(error),
            result => Ok(result),
        };
        self.readiness.async_io(Interest::READABLE, attempt).await?
    }
}

/// A non-blocking listener. It does not remove its socket file when it is dropped, because the agent that replaces this
/// one may already have bound its own socket at the same path.
pub(crate) struct Listener(Socket);

impl Listener {
    /// Listens at `path`, replacing an earlier socket. The socket's file gets the permissions `mode`.
    pub(crate) fn bind(path: &Path, mode: u32) -> io::Result<Self> {
        let socket = Socket::new(Domain::UNIX, Type::SEQPACKET.nonblocking(), None)?;
        if let Err(error) = fs::remove_file(path)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(error);
        }

        socket.bind(&SockAddr::unix(path)?)?;
        fs::set_permissions(path, Permissions::from_mode(mode))?;
        socket.listen(4)?;
        Ok(Self(socket))
    }

    /// Accepts a waiting connection, as a blocking channel whose sends time out. `None` if no connection is waiting.
    pub(crate) fn accept(&self) -> io::Result<Option<Channel>> {
        match self.0.accept() {
            Ok((socket, _)) => {
                socket.set_write_timeout(Some(PEER_TIMEOUT))?;
                Ok(Some(Channel(socket)))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
