//! The socket of a UDP listener, on which the datagrams of all clients arrive.
//!
//! A client accepts a reply only from the address to which it has sent. On a wildcard socket the kernel might choose
//! another local address, so we record each datagram's destination, and send the replies from there.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::UdpSocket;

use super::batch::{self, Batch, Buffer, GroDetector};

/// Identifies a client's flow: its datagrams and the replies to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    pub(super) client: SocketAddr,
    /// The destination address that the client used, on a wildcard socket.
    pub(super) destination: Option<IpAddr>,
}

pub(super) struct Socket {
    socket: UdpSocket,
    /// The socket is bound to a wildcard address, and reports each datagram's destination.
    is_wildcard: bool,
    /// Turns on receive offload (GRO), which reads several datagrams at once, when a client sends bursts.
    gro: GroDetector<SocketAddr>,
}

impl Socket {
    pub(super) fn new(socket: std::net::UdpSocket) -> io::Result<Socket> {
        let local = socket.local_addr()?;
        let is_wildcard = local.ip().is_unspecified();

        // On a wildcard socket, each datagram's destination is needed as the source of its reply.
        if is_wildcard {
            match local {
                SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
                SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
            }
        }
        Ok(Socket { socket: UdpSocket::from_std(socket)?, is_wildcard, gro: GroDetector::new() })
    }

    pub(super) async fn readable(&self) -> io::Result<()> {
        self.socket.readable().await
    }

    /// Tells `gro` that the next datagrams do not arrive together with the previous ones.
    pub(super) fn end_burst(&self) {
        self.gro.end_burst();
    }

    /// Receives datagrams from a client.
    pub(super) fn try_receive<'b>(&self, buffer: &'b mut Buffer) -> io::Result<(Batch<'b>, Peer)> {
        // The kernel reports the destination and the GRO segment size in control messages. Reading those costs more, so
        // we do it only if one of the two is needed.
        let (batch, peer) = if self.is_wildcard || self.gro.is_enabled() {
            let received = batch::try_receive(&self.socket, buffer)?;
            let client = received.from.ok_or(io::ErrorKind::InvalidData)?;
            (received.batch, Peer { client, destination: received.destination })
        } else {
            let (batch, client) = batch::try_receive_one_from(&self.socket, buffer)?;
            (batch, Peer { client, destination: None })
        };
        self.gro.observe(&self.socket, peer.client, batch.size());
        Ok((batch, peer))
    }

    /// Sends a reply without blocking, and returns how many of its datagrams were lost. See [`batch::try_send`].
    pub(super) fn try_send(&self, batch: Batch<'_>, use_gso: &Cell<bool>, peer: Peer) -> io::Result<u64> {
        batch::try_send(&self.socket, batch, use_gso, Some(peer))
    }

    /// Sends a reply, waiting until the socket is writable.
    pub(super) async fn send(&self, batch: Batch<'_>, use_gso: &Cell<bool>, peer: Peer) -> io::Result<u64> {
        loop {
            match self.try_send(batch, use_gso, peer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.socket.writable().await?,
                sent => return sent,
            }
        }
    }
}
