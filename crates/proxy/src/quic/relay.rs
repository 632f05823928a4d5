//! A relay: a Unix datagram socket over which, after a hot restart, the new process forwards QUIC packets to a worker
//! of a previous process that is still draining. Each message starts with a header that has the original UDP addresses.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use quinn::udp::{EcnCodepoint, RecvMeta};
use rustix::io::Errno;
use rustix::net::{
    RecvAncillaryBuffer, RecvFlags, ReturnFlags, SendAncillaryBuffer, SendFlags, recvmsg, sendmsg,
};
use socket2::SockRef;
use tokio::io::Interest;

use crate::platform::set_buffer_size;

/// The relay's send buffer, in bytes. When it is full, packets are dropped, as on a full UDP socket. The kernel caps it
/// at `net.core.wmem_max`.
const BUFFER_BYTES: usize = 4 << 20;

/// The size of an encoded address: its family and 16 bytes.
const ADDRESS_BYTES: usize = 1 + 16;
/// The size of a message header. Its fields are: the client's address, port (2) and IPv6 scope ID (4), the destination
/// address, the ECN bits (1), and the *stride* (4). A message may hold several datagrams, and the stride is their size.
const HEADER_BYTES: usize = ADDRESS_BYTES + 2 + 4 + ADDRESS_BYTES + 1 + 4;

/// The two ends of a relay to this process.
pub(super) struct RelayPair {
    /// The receiving end.
    pub(super) receiver: UnixDatagram,
    /// The sending end, for later processes.
    pub(super) sender: OwnedFd,
}

impl RelayPair {
    pub(super) fn open() -> io::Result<RelayPair> {
        let (receiver, sender) = UnixDatagram::pair()?;
        receiver.set_nonblocking(true)?;
        let sender_end = SockRef::from(&sender);
        sender_end.set_nonblocking(true)?;
        set_buffer_size(BUFFER_BYTES, |bytes| sender_end.set_send_buffer_size(bytes))?;
        Ok(RelayPair { receiver, sender: sender.into() })
    }
}

/// The result of sending over a relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    Forwarded,
    /// The buffer is full.
    Dropped,
    /// The other process has closed the relay.
    Ended,
}

/// The sending end of a relay to a worker of a previous process.
#[derive(Debug)]
pub(super) struct Relay {
    sender_end: OwnedFd,
    ended: AtomicBool,
}

impl Relay {
    pub(super) fn new(sender_end: OwnedFd) -> Relay {
        Relay { sender_end, ended: AtomicBool::new(false) }
    }

    /// A duplicate for another process.
    pub(super) fn try_clone(&self) -> io::Result<OwnedFd> {
        self.sender_end.try_clone()
    }

    /// Whether the receiver has closed the relay.
    pub(super) fn is_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Forwards datagrams with their metadata.
    pub(super) fn send(&self, meta: &RecvMeta, datagrams: &[u8]) -> Sent {
        if self.is_ended() {
            return Sent::Ended;
        }
        let header = encode_header(meta);
        let parts = [IoSlice::new(&header), IoSlice::new(datagrams)];
        let mut no_ancillary = SendAncillaryBuffer::default();
        match sendmsg(&self.sender_end, &parts, &mut no_ancillary, SendFlags::DONTWAIT) {
            Ok(_) => Sent::Forwarded,
            // These errors affect only this message. Any other error means that the receiver is gone.
            Err(Errno::AGAIN | Errno::NOBUFS | Errno::NOMEM | Errno::MSGSIZE | Errno::INTR) => Sent::Dropped,
            Err(_) => {
                self.ended.store(true, Ordering::Relaxed);
                Sent::Ended
            }
        }
    }
}

/// Receives from a [`Relay`] as if from a UDP socket.
pub(super) fn poll_receive(
    socket: &tokio::net::UnixDatagram,
    cx: &mut Context<'_>,
    bufs: &mut [IoSliceMut<'_>],
    meta: &mut [RecvMeta],
) -> Poll<io::Result<usize>> {
    loop {
        ready!(socket.poll_recv_ready(cx))?;
        let mut received = 0;
        for (buf, meta) in bufs.iter_mut().zip(meta.iter_mut()) {
            let message = socket.try_io(Interest::READABLE, || receive(socket, buf));
            let Ok(message) = message else { break };
            *meta = message;
            received += 1;
        }
        if received > 0 {
            return Poll::Ready(Ok(received));
        }
    }
}

/// Receives one message. A malformed message yields an empty datagram, which quinn ignores.
///
/// Any failure is reported as `WouldBlock`, because quinn would treat another error as fatal for all its connections.
fn receive(socket: &tokio::net::UnixDatagram, buf: &mut [u8]) -> io::Result<RecvMeta> {
    let mut header = [0; HEADER_BYTES];
    let mut parts = [IoSliceMut::new(&mut header), IoSliceMut::new(buf)];
    let mut no_ancillary = RecvAncillaryBuffer::default();
    let received = recvmsg(socket.as_fd(), &mut parts, &mut no_ancillary, RecvFlags::DONTWAIT);
    let received = received.map_err(|_| io::Error::from(io::ErrorKind::WouldBlock))?;

    let is_truncated = received.flags.contains(ReturnFlags::TRUNC);
    let meta = match received.bytes.checked_sub(HEADER_BYTES) {
        Some(length) if !is_truncated => decode_header(&header, length),
        _ => None,
    };
    Ok(meta.unwrap_or_else(|| RecvMeta { len: 0, ..RecvMeta::default() }))
}

/// The header of a relayed message. `HEADER_BYTES` lists its fields.
fn encode_header(meta: &RecvMeta) -> [u8; HEADER_BYTES] {
    let peer = encode_ip(Some(meta.addr.ip()));
    let port = meta.addr.port().to_be_bytes();
    let scope = match meta.addr {
        SocketAddr::V4(_) => 0,
        SocketAddr::V6(address) => address.scope_id(),
    };
    let local = encode_ip(meta.dst_ip);
    let ecn = meta.ecn.map_or(0, |ecn| ecn as u8);
    let stride = u32::try_from(meta.stride).unwrap_or(u32::MAX);

    let fields = [&peer[..], &port, &scope.to_be_bytes(), &local, &[ecn], &stride.to_be_bytes()];
    let mut header = [0; HEADER_BYTES];
    for (byte, field_byte) in header.iter_mut().zip(fields.into_iter().flatten()) {
        *byte = *field_byte;
    }
    header
}

/// The metadata of a relayed message whose datagrams have `length` bytes. `None` if the header is invalid.
fn decode_header(header: &[u8; HEADER_BYTES], length: usize) -> Option<RecvMeta> {
    let (peer, rest) = header.split_first_chunk()?;
    let (port, rest) = rest.split_first_chunk()?;
    let (scope, rest) = rest.split_first_chunk()?;
    let (local, rest) = rest.split_first_chunk()?;
    let ([ecn], rest) = rest.split_first_chunk()?;
    let (stride, _) = rest.split_first_chunk()?;

    let port = u16::from_be_bytes(*port);
    let addr = match decode_ip(peer)? {
        IpAddr::V4(ip) => (ip, port).into(),
        IpAddr::V6(ip) => SocketAddrV6::new(ip, port, 0, u32::from_be_bytes(*scope)).into(),
    };
    let stride = usize::try_from(u32::from_be_bytes(*stride)).ok()?;
    Some(RecvMeta { addr, len: length, stride, ecn: EcnCodepoint::from_bits(*ecn), dst_ip: decode_ip(local) })
}

/// Encodes an address: its family (4, 6, or 0 for none), then its 16 bytes as IPv6.
fn encode_ip(ip: Option<IpAddr>) -> [u8; ADDRESS_BYTES] {
    let (family, octets) = match ip {
        None => (0, [0; 16]),
        Some(IpAddr::V4(ip)) => (4, ip.to_ipv6_mapped().octets()),
        Some(IpAddr::V6(ip)) => (6, ip.octets()),
    };
    let mut bytes = [0; ADDRESS_BYTES];
    let [family_byte, address_bytes @ ..] = &mut bytes;
    *family_byte = family;
    *address_bytes = octets;
    bytes
}

/// The inverse of `encode_ip`.
fn decode_ip(bytes: &[u8; ADDRESS_BYTES]) -> Option<IpAddr> {
    let (family, octets) = bytes.split_first()?;
    let ip = Ipv6Addr::from(<[u8; 16]>::try_from(octets).ok()?);
    match family {
        4 => ip.to_ipv4_mapped().map(|ip: Ipv4Addr| ip.into()),
        6 => Some(ip.into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use proptest::prelude::*;

    use super::*;

    fn meta(addr: SocketAddr, dst_ip: Option<IpAddr>, ecn: u8, (len, stride): (usize, usize)) -> RecvMeta {
        let ecn = EcnCodepoint::from_bits(ecn);
        RecvMeta { addr, len, stride, ecn, dst_ip }
    }

    fn metadata(meta: &RecvMeta) -> (SocketAddr, usize, usize, Option<u8>, Option<IpAddr>) {
        (meta.addr, meta.len, meta.stride, meta.ecn.map(|ecn| ecn as u8), meta.dst_ip)
    }

    proptest! {
        /// The receiver gets the metadata that the UDP socket reported.
        #[test]
        fn the_header_preserves_the_metadata(
            ip: IpAddr, port: u16, dst_ip: Option<IpAddr>, ecn in 0_u8..4, len in 0_usize..100_000, stride: u32,
        ) {
            let meta = meta(SocketAddr::new(ip, port), dst_ip, ecn, (len, usize::try_from(stride).unwrap()));
            prop_assert_eq!(metadata(&decode_header(&encode_header(&meta), len).unwrap()), metadata(&meta));
        }

        /// Another release may write a different header, which must not cause a panic.
        #[test]
        fn any_header_is_parsed_without_a_panic(header: [u8; 32], rest: [u8; HEADER_BYTES - 32], len: usize) {
            let header: [u8; HEADER_BYTES] = [&header[..], &rest].concat().try_into().unwrap();
            let _ = decode_header(&header, len);
        }
    }

    #[tokio::test]
    async fn datagrams_arrive_in_order_until_their_receiver_has_ended() {
        let pair = RelayPair::open().unwrap();
        let relay = Relay::new(pair.sender);
        let duplicate = Relay::new(relay.try_clone().unwrap());
        let from = SocketAddr::from(([192, 0, 2, 1], 9));
        let first = meta(from, Some([192, 0, 2, 2].into()), 1, (5, 2));
        let second = meta(from, None, 0, (3, 3));
        assert_eq!(relay.send(&first, b"aabbc"), Sent::Forwarded);
        assert_eq!(duplicate.send(&second, b"ddd"), Sent::Forwarded);
        let receiver = tokio::net::UnixDatagram::from_std(pair.receiver).unwrap();
        let (mut one, mut two) = ([0; 64], [0; 64]);
        let mut metas = [RecvMeta::default(); 2];
        let received = poll_fn(|cx| {
            let mut bufs = [IoSliceMut::new(&mut one), IoSliceMut::new(&mut two)];
            poll_receive(&receiver, cx, &mut bufs, &mut metas)
        });
        assert_eq!(received.await.unwrap(), 2);
        assert_eq!((metadata(&metas[0]), &one[..5]), (metadata(&first), &b"aabbc"[..]));
        assert_eq!((metadata(&metas[1]), &two[..3]), (metadata(&second), &b"ddd"[..]));
        drop(receiver);
        assert!(!relay.is_ended());
        assert_eq!((relay.send(&first, b"aabbc"), relay.is_ended()), (Sent::Ended, true));
        assert_eq!(duplicate.send(&second, b"ddd"), Sent::Ended);
    }

    /// A process that does not read must not block the sender.
    #[test]
    fn datagrams_are_dropped_when_the_relay_is_full() {
        let pair = RelayPair::open().unwrap();
        let relay = Relay::new(pair.sender);
        let meta = meta(SocketAddr::from(([192, 0, 2, 1], 9)), None, 0, (1200, 1200));
        let first_dropped = (0..100_000).find(|_| relay.send(&meta, &[0; 1200]) == Sent::Dropped);
        assert!(first_dropped.is_some_and(|passed| passed > 16), "{first_dropped:?}");
    }
}
