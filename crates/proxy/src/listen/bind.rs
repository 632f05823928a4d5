//! Binds a set of `SO_REUSEPORT` sockets, making sure that no other process holds the port.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use portcullis_model::BindAddress;
use socket2::{Domain, Protocol, Socket, Type};

use crate::platform::{self, set_buffer_size};

/// The listen backlog. The kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 4096;

/// The UDP receive buffer, in bytes. The kernel caps it at `net.core.rmem_max`.
const DATAGRAM_BUFFER: usize = 4 << 20;

/// Why an address cannot be bound.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BindFailure {
    /// Another socket, of this or another process, is bound to it.
    #[error("the port is in use")]
    InUse,
    /// The process lacks the permission, as for ports below 1024.
    #[error("no permission to bind the port")]
    NoPermission,
    /// The address belongs to no interface of this host.
    #[error("the address is not local")]
    NotLocal,
    /// The port plus the offset exceeds 65535.
    #[error("the port and the offset add up to more than 65535")]
    PortTooHigh,
    /// Any other error, with the system's message.
    #[error("{0}")]
    Other(String),
}

/// Whether `is_taken` holds for all of the addresses. False if there are none.
///
/// A wildcard address also counts as taken if the wildcard of the other IP family is taken on the same port. That agrees
/// with how the status of a listener is reported.
pub fn are_all_ports_taken<'a>(
    addresses: impl IntoIterator<Item = &'a BindAddress>,
    is_taken: impl Fn(BindAddress) -> bool,
) -> bool {
    let wildcards = [IpAddr::from(Ipv4Addr::UNSPECIFIED), IpAddr::from(Ipv6Addr::UNSPECIFIED)];
    let is_address_taken = |address: &BindAddress| {
        if address.ip.is_unspecified() {
            wildcards.into_iter().any(|ip| is_taken(BindAddress { ip, ..*address }))
        } else {
            is_taken(*address)
        }
    };

    let mut addresses = addresses.into_iter().peekable();
    addresses.peek().is_some() && addresses.all(is_address_taken)
}

impl From<io::Error> for BindFailure {
    fn from(error: io::Error) -> BindFailure {
        match error.kind() {
            io::ErrorKind::AddrInUse => BindFailure::InUse,
            io::ErrorKind::PermissionDenied => BindFailure::NoPermission,
            io::ErrorKind::AddrNotAvailable => BindFailure::NotLocal,
            _ => BindFailure::Other(error.to_string()),
        }
    }
}

/// Binds one listening socket per worker. `overlaps_own_socket` means that one of our own sockets already overlaps the
/// address. For example, `0.0.0.0:80` and `10.0.0.1:80` overlap.
pub(crate) fn bind_set(
    address: SocketAddr,
    workers: usize,
    overlaps_own_socket: bool,
) -> Result<Vec<TcpListener>, BindFailure> {
    let sockets = bind_all(address, workers, overlaps_own_socket, open_stream)?;
    // Listen only after all are bound, so that a partial failure drops no connection.
    for socket in &sockets {
        super::socket_options::set_inherited_defaults(&socket.into());
        socket.listen(BACKLOG)?;
    }
    Ok(sockets.into_iter().map(TcpListener::from).collect())
}

/// Like [`bind_set`], for UDP. The kernel sends all datagrams of a client to one of the sockets.
pub(crate) fn bind_datagrams(
    address: SocketAddr,
    workers: usize,
    overlaps_own_socket: bool,
) -> Result<Vec<UdpSocket>, BindFailure> {
    let sockets = bind_all(address, workers, overlaps_own_socket, open_datagrams)?;
    Ok(sockets.into_iter().map(UdpSocket::from).collect())
}

/// Binds the sockets of one address, which `open` creates. Fails if another process holds the port.
///
/// Two processes that both set `SO_REUSEPORT` share a port without any error. For port 0, the kernel may even pick a port
/// that is shared in this way. To detect the other process, our first socket binds without the option, which fails if
/// the port is taken. It sets the option afterwards, so that our other sockets can join it.
///
/// With `overlaps_own_socket`, that bind would fail because of our own socket. The check is then skipped, except for
/// port 0, where the kernel picks a free port.
fn bind_all(
    mut address: SocketAddr,
    workers: usize,
    overlaps_own_socket: bool,
    open: fn(SocketAddr) -> io::Result<Socket>,
) -> io::Result<Vec<Socket>> {
    let mut shares_port_at_bind = overlaps_own_socket && address.port() != 0;
    let mut sockets = Vec::new();
    for _ in 0..platform::sockets_per_port(workers) {
        let socket = open(address)?;
        socket.set_reuse_port(shares_port_at_bind)?; // false only for the first socket, and only if it makes the check
        socket.bind(&address.into())?;
        socket.set_reuse_port(true)?; // lets the later sockets join the first

        // The other sockets join the first, on the port that the kernel has picked if it was 0.
        address = socket.local_addr()?.as_socket().unwrap_or(address);
        shares_port_at_bind = true;
        sockets.push(socket);
    }
    Ok(sockets)
}

/// Creates an unbound UDP socket. It does not set `SO_REUSEADDR`, which for UDP would share the port with any process
/// that also sets it.
fn open_datagrams(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    set_buffer_size(DATAGRAM_BUFFER, |bytes| socket.set_recv_buffer_size(bytes))?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    Ok(socket)
}

/// Creates an unbound TCP socket.
fn open_stream(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    socket.set_reuse_address(true)?; // restarts do not wait for TIME_WAIT
    socket.set_tcp_nodelay(true)?; // accepted connections inherit it
    if address.is_ipv6() {
        socket.set_only_v6(true)?; // the configuration lists IPv4 separately, and it gets sockets of its own
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loopback() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 0))
    }

    #[test]
    fn the_sockets_of_a_set_share_one_port() {
        let sockets = bind_set(loopback(), 3, false).unwrap();
        let ports: Vec<_> = sockets.iter().map(|socket| socket.local_addr().unwrap()).collect();
        assert_eq!(ports.len(), 3);
        assert!(ports.iter().all(|port| *port == ports[0]));
    }

    #[test]
    fn a_port_held_with_reuseport_by_another_socket_is_in_use() {
        let other_socket = open_stream(loopback()).unwrap();
        other_socket.set_reuse_port(true).unwrap();
        other_socket.bind(&loopback().into()).unwrap();
        other_socket.listen(1).unwrap();
        let address = other_socket.local_addr().unwrap().as_socket().unwrap();
        assert_eq!(bind_set(address, 1, false).unwrap_err(), BindFailure::InUse);
    }

    /// Among this many random ports, some would collide.
    #[test]
    fn an_ephemeral_port_is_never_shared() {
        let sets: Vec<_> = (0..600).map(|_| bind_datagrams(loopback(), 1, false).unwrap()).collect();
        let ports = sets.iter().flatten().map(|socket| socket.local_addr().unwrap());
        assert_eq!(ports.collect::<std::collections::HashSet<_>>().len(), 600);
    }

    #[test]
    fn every_socket_of_a_set_has_clients() {
        let (streams, datagrams) =
            (bind_set(loopback(), 3, false).unwrap(), bind_datagrams(loopback(), 3, false).unwrap());
        for _ in 0..100 {
            UdpSocket::bind(loopback()).unwrap().send_to(b"x", datagrams[0].local_addr().unwrap()).unwrap();
            std::net::TcpStream::connect(streams[0].local_addr().unwrap()).unwrap();
        }
        assert!(streams.iter().all(|socket| socket.accept().is_ok()));
        assert!(datagrams.iter().all(|socket| socket.recv(&mut [0]).is_ok()));
    }

    #[test]
    fn an_address_of_another_host_is_not_local() {
        let elsewhere = SocketAddr::from(([192, 0, 2, 1], 0));
        assert_eq!(bind_set(elsewhere, 1, false).unwrap_err(), BindFailure::NotLocal);
    }
}
