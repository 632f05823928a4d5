//! Listening sockets for the admin endpoint and the xDS server, on which `[::]` means every address of the host.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

/// The listen backlog. The kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 1024;

/// The address to bind for `address`: `0.0.0.0` instead of `[::]` if the kernel has no IPv6.
#[must_use]
pub fn with_ipv4_fallback(address: SocketAddr) -> SocketAddr {
    if address.ip() == Ipv6Addr::UNSPECIFIED && kernel_lacks_ipv6() {
        return SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
    }
    address
}

fn kernel_lacks_ipv6() -> bool {
    let socket = Socket::new(Domain::IPV6, Type::STREAM, None);
    socket.is_err_and(|error| Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT))
}

/// Binds a non-blocking TCP listener. `[::]` accepts both families whatever `net.ipv6.bindv6only` says, and only
/// IPv4 if the kernel has no IPv6.
///
/// # Errors
/// If the address cannot be bound.
pub fn bind_dual_stack(address: SocketAddr) -> io::Result<TcpListener> {
    let address = with_ipv4_fallback(address);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    socket.set_reuse_address(true)?; // restarts do not wait for TIME_WAIT
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}
