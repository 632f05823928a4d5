//! Sockets and descriptors, where Linux and other systems behave differently.

#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), path = "platform/portable_tcp.rs")]
pub(crate) mod tcp;

use std::hash::Hash;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::SockRef;

/// Whether the fallbacks for systems other than Linux are in use.
const PORTABLE: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));

/// The descriptor limit that macOS always accepts: `OPEN_MAX` in its setrlimit(2).
const OPEN_MAX: u64 = 10_240;

/// How many sockets to bind to a port. Only Linux balances traffic over sockets with `SO_REUSEPORT`; elsewhere the
/// workers share one.
pub(crate) fn sockets_per_port(workers: usize) -> usize {
    if PORTABLE { workers.min(1) } else { workers }
}

/// A value that is equal for two descriptors of the same bound socket, for finding duplicates.
///
/// On Linux, several sockets share an address, and the inode number tells them apart. On macOS, IP sockets have no inode
/// number. But there we bind only one socket for each address and type ([`sockets_per_port`]), so the address and the
/// type identify the socket.
pub(crate) fn socket_identity(socket: &OwnedFd) -> io::Result<impl Eq + Hash + use<>> {
    let inode = if PORTABLE { None } else { Some(rustix::fs::fstat(socket)?.st_ino) };
    let socket = SockRef::from(socket);
    Ok((inode, socket.local_addr()?.as_socket(), i32::from(socket.r#type()?)))
}

/// The address that the client of a connection from `peer` connected to, before netfilter redirected it.
#[cfg(target_os = "linux")]
pub(crate) fn original_destination(stream: &TcpStream, peer: SocketAddr) -> io::Result<SocketAddr> {
    let socket = SockRef::from(stream);
    let is_ipv4 = peer.ip().to_canonical().is_ipv4();
    let address = if is_ipv4 { socket.original_dst_v4() } else { socket.original_dst_v6() }?;
    let address = address.as_socket().ok_or(io::ErrorKind::InvalidData)?;
    Ok(SocketAddr::new(address.ip(), address.port())) // without the flow label
}

/// Always fails, because only Linux redirects connections to a mesh proxy.
#[cfg(not(target_os = "linux"))]
pub(crate) fn original_destination(_: &TcpStream, _: SocketAddr) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Sets a socket buffer to `bytes`, or as near as the system allows. Linux caps the size silently. macOS rejects a size
/// above `kern.ipc.maxsockbuf`, so we halve the size until it is accepted.
pub(crate) fn set_buffer_size(mut bytes: usize, set: impl Fn(usize) -> io::Result<()>) -> io::Result<()> {
    loop {
        match set(bytes) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOBUFS) && bytes > 1 => bytes /= 2,
            result => return result,
        }
    }
}

/// Raises the soft limit on file descriptors to the hard limit. Every connection needs a descriptor, and the usual low
/// soft limit exists only for programs that use `select`.
pub(crate) fn raise_descriptor_limit() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, raised(limit)) {
        tracing::warn!(%error, "cannot raise the file descriptor limit");
    }
}

/// The limit with its soft value raised to the hard one. On macOS the hard limit is infinite (`None`), which may be
/// rejected as a soft limit, so `OPEN_MAX` is used there.
fn raised(Rlimit { current, maximum }: Rlimit) -> Rlimit {
    let raised = match maximum {
        Some(maximum) => Some(maximum),
        None => current.map(|current| current.max(OPEN_MAX)),
    };
    Rlimit { current: raised, maximum }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_rejected_buffer_size_is_halved_until_it_is_accepted() {
        let size = Cell::new(0);
        let at_most_3_mib = |bytes| {
            size.set(bytes);
            if bytes <= 3 << 20 { Ok(()) } else { Err(Errno::NOBUFS.into()) }
        };
        set_buffer_size(8 << 20, at_most_3_mib).unwrap();
        assert_eq!(size.get(), 2 << 20);
        let error = set_buffer_size(8 << 20, |_| Err(Errno::NOBUFS.into())).unwrap_err();
        assert_eq!(Errno::from_io_error(&error), Some(Errno::NOBUFS));
    }

    #[test]
    fn the_descriptor_limit_is_never_lowered_or_made_infinite() {
        let soft = |current, maximum| raised(Rlimit { current, maximum }).current;
        assert_eq!(soft(Some(1024), Some(524_288)), Some(524_288));
        assert_eq!(soft(Some(256), None), Some(10_240));
        assert_eq!(soft(Some(65_536), None), Some(65_536));
        assert_eq!(soft(None, None), None);
    }
}
