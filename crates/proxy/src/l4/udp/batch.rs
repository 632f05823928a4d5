//! Receives and sends UDP datagrams in batches, to save system calls.
//!
//! With generic receive offload (GRO), the kernel delivers several equal-sized datagrams of one sender in a single read.
//! With generic segmentation offload (GSO), it splits a single write into several datagrams. See `UDP_GRO` and
//! `UDP_SEGMENT` in udp(7). Datagrams that are received as one batch are forwarded as one batch, and are still separate
//! datagrams on the wire.

use std::cell::Cell;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsFd, AsRawFd};

use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg};
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::offload;
use super::socket::Peer;

/// The receive buffer size: one byte more than the largest datagram or batch, so that none is truncated (RFC 768).
const BUFFER_BYTES: usize = 65_536;

/// One or more datagrams of the same size; the last may be shorter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch<'a> {
    bytes: &'a [u8],
    size: usize,
}

/// A received batch with its addresses.
pub(super) struct ReceivedBatch<'a> {
    pub(super) batch: Batch<'a>,
    pub(super) from: Option<SocketAddr>,
    /// The destination address, if the socket reports it (`IP_PKTINFO`).
    pub(super) destination: Option<IpAddr>,
}

impl<'a> Batch<'a> {
    pub(super) fn new(bytes: &'a [u8], size: usize) -> Batch<'a> {
        Batch { bytes, size }
    }

    pub(super) fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The size of each datagram except possibly the last, in bytes.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// The individual datagrams. An empty datagram counts as one.
    pub(super) fn datagrams(&self) -> impl Iterator<Item = &'a [u8]> {
        // `chunks` yields nothing for an empty slice, so an empty datagram is added separately.
        let empty = self.bytes.is_empty().then_some(self.bytes);
        empty.into_iter().chain(self.bytes.chunks(self.size.max(1)))
    }

    pub(super) fn count(&self) -> u64 {
        self.datagrams().count() as u64
    }

    fn is_single_datagram(&self) -> bool {
        self.bytes.len() <= self.size
    }
}

/// Enables GRO on a socket only once the socket has received a burst of equal-sized datagrams from one sender, because
/// GRO makes each read slightly more expensive. `S` identifies a sender.
pub(super) struct GroDetector<S> {
    enabled: Cell<bool>,
    /// The sender and the length of the previous datagram.
    last: Cell<Option<(S, usize)>>,
    /// How many consecutive datagrams had that sender and length.
    burst_length: Cell<u32>,
}

/// The number of consecutive equal-sized datagrams that enables GRO.
const BURST_LENGTH: u32 = 4;

impl<S: Copy + PartialEq> GroDetector<S> {
    pub(super) fn new() -> GroDetector<S> {
        GroDetector { enabled: Cell::new(false), last: Cell::new(None), burst_length: Cell::new(0) }
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.enabled.get()
    }

    /// Ends the current burst. Called between two rounds of reads, because GRO helps only with datagrams that arrive
    /// together.
    pub(super) fn end_burst(&self) {
        self.last.set(None);
    }

    /// Records a datagram, and enables GRO after a burst.
    pub(super) fn observe(&self, socket: &impl AsFd, from: S, length: usize) {
        if self.enabled.get() {
            return;
        }

        let current = Some((from, length));
        let continues_burst = self.last.replace(current) == current;
        self.burst_length.set(if continues_burst { self.burst_length.get() + 1 } else { 1 });
        if self.burst_length.get() >= BURST_LENGTH {
            offload::enable_gro(socket);
            self.enabled.set(true);
        }
    }
}

/// A receive buffer.
pub(super) struct Buffer {
    bytes: Box<[u8]>,
    /// Space for control messages: the destination address and the segment size.
    control: Vec<u8>,
}

impl Buffer {
    pub(super) fn new() -> Buffer {
        Buffer { bytes: vec![0; BUFFER_BYTES].into(), control: nix::cmsg_space!(in6_pktinfo, i32) }
    }
}

/// Receives one datagram on a connected socket without GRO.
pub(super) fn try_receive_one<'b>(socket: &UdpSocket, buffer: &'b mut Buffer) -> io::Result<Batch<'b>> {
    let length = socket.try_recv(&mut buffer.bytes)?;
    Ok(Batch { bytes: buffer.bytes.get(..length).unwrap_or_default(), size: length })
}

/// Like [`try_receive_one`], for an unconnected socket. Also returns the sender.
pub(super) fn try_receive_one_from<'b>(
    socket: &UdpSocket,
    buffer: &'b mut Buffer,
) -> io::Result<(Batch<'b>, SocketAddr)> {
    let (length, from) = socket.try_recv_from(&mut buffer.bytes)?;
    Ok((Batch { bytes: buffer.bytes.get(..length).unwrap_or_default(), size: length }, from))
}

/// Receives a batch with its control messages.
pub(super) fn try_receive<'b>(socket: &UdpSocket, buffer: &'b mut Buffer) -> io::Result<ReceivedBatch<'b>> {
    let Buffer { bytes, control } = buffer;
    let (length, size, from, destination) = socket.try_io(Interest::READABLE, || {
        let mut into = [IoSliceMut::new(bytes)];
        let fd = socket.as_raw_fd();
        let received =
            recvmsg::<SockaddrStorage>(fd, &mut into, Some(control.as_mut_slice()), MsgFlags::MSG_DONTWAIT)?;

        let mut size = received.bytes; // without a GRO message, the batch is one datagram
        let mut destination = None;
        for message in received.cmsgs()? {
            match message {
                ControlMessageOwned::Ipv4PacketInfo(info) => {
                    destination = Some(IpAddr::from(info.ipi_addr.s_addr.to_ne_bytes()));
                }
                ControlMessageOwned::Ipv6PacketInfo(info) => {
                    destination = Some(IpAddr::from(info.ipi6_addr.s6_addr));
                }
                other => size = offload::gro_size(&other).unwrap_or(size),
            }
        }
        let from = received.address.as_ref().and_then(socket_address);
        Ok((received.bytes, size, from, destination))
    })?;
    Ok(ReceivedBatch {
        batch: Batch { bytes: bytes.get(..length).unwrap_or_default(), size },
        from,
        destination,
    })
}

/// Sends a batch, and returns how many of its datagrams were lost. Fails only if nothing was sent. `to` is `None` for a
/// connected socket.
///
/// GSO is used while `use_gso` is set. If the network path rejects GSO, this clears `use_gso` and sends the datagrams
/// singly.
pub(super) fn try_send(
    socket: &UdpSocket,
    batch: Batch<'_>,
    use_gso: &Cell<bool>,
    to: Option<Peer>,
) -> io::Result<u64> {
    if batch.is_single_datagram() {
        return send_one(socket, batch.bytes, to).map(|()| 0);
    }

    if use_gso.get() {
        match send_with_cmsgs(socket, batch.bytes, to, u16::try_from(batch.size).ok()) {
            // Too large for the path (EINVAL, EMSGSIZE), or no checksum offload (EIO).
            Err(error) if is_gso_unsupported(&error) => use_gso.set(false),
            sent => return sent.map(|()| 0),
        }
    }

    let mut lost = 0;
    let mut has_sent_any = false;
    for datagram in batch.datagrams() {
        match send_one(socket, datagram, to) {
            Ok(()) => has_sent_any = true,
            Err(error) if !has_sent_any => return Err(error),
            Err(_) => lost += 1,
        }
    }
    Ok(lost)
}

fn is_gso_unsupported(error: &io::Error) -> bool {
    use nix::libc::{EINVAL, EIO, EMSGSIZE};
    error.raw_os_error().is_some_and(|number| [EINVAL, EIO, EMSGSIZE].contains(&number))
}

/// Sends one datagram, with the cheapest system call that can address it.
fn send_one(socket: &UdpSocket, datagram: &[u8], to: Option<Peer>) -> io::Result<()> {
    match to {
        None => socket.try_send(datagram).map(drop),
        Some(Peer { client, destination: None }) => socket.try_send_to(datagram, client).map(drop),
        to => send_with_cmsgs(socket, datagram, to, None),
    }
}

/// Sends with control messages, which set the source address and the GSO segment `size`.
fn send_with_cmsgs(socket: &UdpSocket, bytes: &[u8], to: Option<Peer>, size: Option<u16>) -> io::Result<()> {
    let source_v4 = to.and_then(source_info_v4);
    let source_v6 = to.and_then(source_info_v6);
    let source_message = match (&source_v4, &source_v6) {
        (Some(source), _) => Some(ControlMessage::Ipv4PacketInfo(source)),
        (None, Some(source)) => Some(ControlMessage::Ipv6PacketInfo(source)),
        (None, None) => None,
    };
    let size_message = size.as_ref().map(offload::gso_message).transpose()?;

    // There are up to two control messages. These two variables let their slice be built without allocating.
    let (two_messages, at_most_one);
    let control: &[ControlMessage<'_>] = if let (Some(source), Some(size)) = (source_message, size_message) {
        two_messages = [source, size];
        &two_messages
    } else {
        at_most_one = source_message.or(size_message);
        at_most_one.as_slice()
    };

    let to = to.map(|peer| SockaddrStorage::from(peer.client));
    socket.try_io(Interest::WRITABLE, || {
        sendmsg(socket.as_raw_fd(), &[IoSlice::new(bytes)], control, MsgFlags::MSG_DONTWAIT, to.as_ref())?;
        Ok(())
    })
}

fn socket_address(storage: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = storage.as_sockaddr_in().map(|address| SocketAddrV4::from(*address).into());
    v4.or_else(|| storage.as_sockaddr_in6().map(|address| SocketAddrV6::from(*address).into()))
}

/// The source address of an IPv4 reply: the address to which the client has sent. On a wildcard socket the kernel might
/// choose another local address, and the client would ignore the reply.
fn source_info_v4(peer: Peer) -> Option<in_pktinfo> {
    let IpAddr::V4(destination) = peer.destination? else { return None };
    let source = in_addr { s_addr: u32::from_ne_bytes(destination.octets()) };
    Some(in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: source, ipi_addr: source })
}

/// The source address of an IPv6 reply. It names the network interface too, because a client with a link-local address
/// is reachable only through the interface on which it has arrived.
fn source_info_v6(peer: Peer) -> Option<in6_pktinfo> {
    let IpAddr::V6(destination) = peer.destination? else { return None };
    let interface_index = match peer.client {
        SocketAddr::V6(client) => client.scope_id(),
        SocketAddr::V4(_) => 0,
    };
    Some(in6_pktinfo { ipi6_addr: in6_addr { s6_addr: destination.octets() }, ipi6_ifindex: interface_index })
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// A batch above `UDP_MAX_SEGMENTS` is sent singly, and so are all later ones.
    #[tokio::test]
    async fn a_batch_that_gso_rejects_is_sent_singly() {
        let from = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let to = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        from.connect(to.local_addr().unwrap()).await.unwrap();
        from.writable().await.unwrap();
        let (bytes, use_gso) = ([7; 300], Cell::new(true));
        assert_eq!(try_send(&from, Batch::new(&bytes, 2), &use_gso, None).unwrap(), 0);
        assert!(!use_gso.get());
        let mut buffer = [0; 10];
        for _ in 0..150 {
            assert_eq!(to.recv(&mut buffer).await.unwrap(), 2);
        }
    }

    #[test]
    fn a_batch_splits_into_its_datagrams() {
        let lengths =
            |bytes: &[u8], size| Batch::new(bytes, size).datagrams().map(<[u8]>::len).collect::<Vec<_>>();
        assert_eq!(lengths(&[0; 25], 10), [10, 10, 5]);
        assert_eq!(lengths(&[0; 10], 10), [10]);
        assert_eq!(lengths(&[], 0), [0]);
    }
}
