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

/// One listener for IPv4, and one for IPv6 if the pod has it.
pub(crate) struct Listeners(Vec<(Socket, SocketAddr)>);

impl Listeners {
    pub(super) fn bind(namespace: &Namespace) -> io::Result<Self> {
        let bind = |ip: IpAddr| match listen(namespace, (ip, PREFERRED_PORT).into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => listen(namespace, (ip, 0).into()),
            result => result,
        };
        let mut listeners = vec![bind(Ipv4Addr::LOCALHOST.into())?];
        match bind(Ipv6Addr::LOCALHOST.into()) {
            Err(error)
                if matches!(Errno::from_io_error(&error), Some(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL)) => {
            }
            result => listeners.push(result?),
        }
        Ok(Self(listeners))
    }

    pub(super) fn inherit(descriptors: Vec<OwnedFd>) -> io::Result<Self> {
        descriptors
            .into_iter()
            .map(|listener| with_address(listener.into()))
            .collect::<Result<_, _>>()
            .map(Self)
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
            for (connection, _) in (0..=LISTEN_BACKLOG).map_while(|_| listener.accept().ok()) {
                let _ = connection.set_linger(Some(Duration::ZERO));
            }
        }
    }
}

pub(super) fn listen(namespace: &Namespace, address: SocketAddr) -> io::Result<(Socket, SocketAddr)> {
    let listener = namespace.tcp_socket(address.is_ipv6())?;
    listener.set_reuse_address(true)?;
    listener.bind(&address.into())?;
    listener.listen(LISTEN_BACKLOG)?;
    with_address(listener)
}

fn with_address(listener: Socket) -> io::Result<(Socket, SocketAddr)> {
    let address = listener.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidInput)?;
    Ok((listener, address))
}
