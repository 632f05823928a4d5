//! The listeners on a pod's loopback addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use rustix::io::Errno;
use socket2::Socket;

use super::Namespace;
use crate::limits::LISTEN_BACKLOG;

const PREFERRED_PORT: u16 = 15801;

/// A pod's listeners with their addresses: one for IPv4, and one for IPv6 if the pod has it.
pub(crate) struct Listeners(Vec<(Socket, SocketAddr)>);

impl Listeners {
    /// Listens on the loopback addresses in a pod's namespace.
    pub(super) fn bind(namespace: &Namespace) -> io::Result<Self> {
        let mut listeners = vec![listen_on_preferred_port(namespace, Ipv4Addr::LOCALHOST.into())?];
        match listen_on_preferred_port(namespace, Ipv6Addr::LOCALHOST.into()) {
            Ok(listener) => listeners.push(listener),
            Err(error) if lacks_address_family(&error) => {}
            Err(error) => return Err(error),
        }
        Ok(Self(listeners))
    }

    /// Takes over the listeners that the previous agent has handed over.
    pub(super) fn inherit(descriptors: Vec<OwnedFd>) -> io::Result<Self> {
        let mut listeners = Vec::new();
        for descriptor in descriptors {
            listeners.push(with_address(descriptor.into())?);
        }
        Ok(Self(listeners))
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.0.iter().map(|(_, address)| *address).collect()
    }

    pub(crate) fn descriptors(&self) -> Vec<BorrowedFd<'_>> {
        self.0.iter().map(|(listener, _)| listener.as_fd()).collect()
    }

    /// Resets the connections that no proxy has accepted, so that their clients try again.
    pub(crate) fn reset_queued(&self) {
        for (listener, _) in &self.0 {
            // At most one full queue, so that connections which keep arriving cannot hold the agent here.
            for _ in 0..=LISTEN_BACKLOG {
                let Ok((connection, _)) = listener.accept() else { break };
                // With a linger time of zero, closing the connection sends a reset.
                let _ = connection.set_linger(Some(Duration::ZERO));
            }
        }
    }
}

/// Listens on `PREFERRED_PORT`, or on any free port if that one is taken.
fn listen_on_preferred_port(namespace: &Namespace, ip: IpAddr) -> io::Result<(Socket, SocketAddr)> {
    match listen(namespace, (ip, PREFERRED_PORT).into()) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => listen(namespace, (ip, 0).into()),
        result => result,
    }
}

/// Whether listening failed because the pod has no loopback address of that family.
fn lacks_address_family(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL))
}

/// Listens at `address` in a pod's namespace. Returns the listener and the address that it is bound to.
pub(super) fn listen(namespace: &Namespace, address: SocketAddr) -> io::Result<(Socket, SocketAddr)> {
    let listener = namespace.tcp_socket(address.is_ipv6())?;
    listener.set_reuse_address(true)?;
    listener.bind(&address.into())?;
    listener.listen(LISTEN_BACKLOG)?;
    with_address(listener)
}

/// Pairs a listener with its local address.
fn with_address(listener: Socket) -> io::Result<(Socket, SocketAddr)> {
    let address = listener.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidInput)?;
    Ok((listener, address))
}
