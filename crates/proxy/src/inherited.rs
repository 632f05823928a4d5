//! Listening sockets inherited through systemd socket activation, or from the previous process in a hot restart.

use std::collections::HashSet;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::path::Path;

use hashbrown::HashMap;
use socket2::{SockRef, Type};

use crate::platform;
use crate::quic::{Identity, SecretFile};

/// Sockets passed to a proxy at startup. The proxy uses them instead of binding. A socket whose address is not configured
/// yet is kept until a later configuration has that address.
#[derive(Debug, Default)]
pub struct InheritedFds {
    listeners: SocketsByAddress<TcpListener>,
    datagrams: SocketsByAddress<UdpSocket>,
    identity: Option<Identity>,
    secret_file: Option<SecretFile>,
}

type SocketsByAddress<S> = HashMap<SocketAddr, Vec<S>, foldhash::fast::RandomState>;

impl InheritedFds {
    /// Adopts listening TCP sockets and bound UDP sockets. The same socket may arrive twice, from both a service manager
    /// and the previous process. The second copy is ignored.
    ///
    /// Fails if a descriptor is neither a stream socket nor a datagram socket.
    pub fn new(sockets: impl IntoIterator<Item = OwnedFd>) -> io::Result<InheritedFds> {
        let mut inherited = InheritedFds::default();
        let mut seen = HashSet::new();
        for socket in sockets {
            if !seen.insert(platform::socket_identity(&socket)?) {
                continue;
            }

            let socket_ref = SockRef::from(&socket);
            socket_ref.set_nonblocking(true)?;
            match socket_ref.r#type()? {
                Type::STREAM => {
                    socket_ref.set_tcp_nodelay(true)?; // accepted connections inherit it
                    let listener = TcpListener::from(socket);
                    inherited.listeners.entry(listener.local_addr()?).or_default().push(listener);
                }
                Type::DGRAM => {
                    let socket = UdpSocket::from(socket);
                    inherited.datagrams.entry(socket.local_addr()?).or_default().push(socket);
                }
                _ => return Err(io::ErrorKind::Unsupported.into()),
            }
        }
        Ok(inherited)
    }

    /// Sets the QUIC identity that the previous process has passed on in a hot restart. It has the secret that both
    /// processes need to validate each other's connection IDs and tokens. The previous process keeps receiving QUIC
    /// packets until [`crate::ProxyHandle::take_over_quic`].
    #[must_use]
    pub fn with_quic_identity(self, identity: Identity) -> InheritedFds {
        InheritedFds { identity: Some(identity), ..self }
    }

    /// Keeps the QUIC secret in a state directory, once a port serves QUIC. With the same secret, a restarted process can
    /// send valid stateless resets to the clients of the earlier process. They then learn at once that their connections
    /// are gone, instead of timing out.
    #[doc(hidden)]
    #[must_use]
    pub fn with_state_dir(self, directory: &Path) -> InheritedFds {
        InheritedFds { secret_file: Some(SecretFile::new(directory)), ..self }
    }

    pub(crate) fn secret_file(&self) -> Option<&SecretFile> {
        self.secret_file.as_ref()
    }

    /// Takes the QUIC identity, if there is one.
    pub(crate) fn take_identity(&mut self) -> Option<Identity> {
        self.identity.take()
    }

    /// Takes the TCP sockets of an address.
    pub(crate) fn take(&mut self, address: SocketAddr) -> Vec<TcpListener> {
        self.listeners.remove(&address).unwrap_or_default()
    }

    /// Takes the UDP sockets of an address.
    pub(crate) fn take_datagrams(&mut self, address: SocketAddr) -> Vec<UdpSocket> {
        self.datagrams.remove(&address).unwrap_or_default()
    }
}

/// Pairs worker indices with the inherited sockets of one address, so that every worker has a socket and every socket
/// has a worker. The kernel sends connections to each of the sockets, so those to a socket without a worker would hang.
pub(crate) fn distribute(sockets: Vec<TcpListener>, workers: usize) -> io::Result<Vec<(usize, TcpListener)>> {
    // If there are fewer sockets than workers, the sockets are duplicated in turn.
    let mut duplicates = Vec::new();
    for index in sockets.len()..workers {
        let socket = sockets.get(index % sockets.len().max(1)).ok_or(io::ErrorKind::NotFound)?;
        duplicates.push(socket.try_clone()?);
    }

    // If there are more, some workers get several.
    let numbered = sockets.into_iter().chain(duplicates).enumerate();
    Ok(numbered.map(|(index, socket)| (index % workers.max(1), socket)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listeners(number: usize) -> Vec<TcpListener> {
        (0..number).map(|_| TcpListener::bind(("127.0.0.1", 0)).unwrap()).collect()
    }

    #[test]
    fn sockets_are_found_by_their_address_once() {
        let sockets = listeners(2);
        let addresses: Vec<SocketAddr> = sockets.iter().map(|socket| socket.local_addr().unwrap()).collect();
        let datagrams = UdpSocket::bind(addresses[1]).unwrap();
        let again = sockets[0].try_clone().unwrap();
        let sockets = sockets.into_iter().chain([again]).map(OwnedFd::from).chain([datagrams.into()]);
        let mut inherited = InheritedFds::new(sockets).unwrap();
        assert_eq!(inherited.take(addresses[1]).len(), 1);
        assert_eq!(inherited.take(addresses[1]).len(), 0);
        assert_eq!(inherited.take(addresses[0]).len(), 1);
        assert_eq!(inherited.take_datagrams(addresses[0]).len(), 0);
        assert_eq!(inherited.take_datagrams(addresses[1]).len(), 1);
    }

    /// A new binary may have more or fewer workers than the old one had.
    #[test]
    fn every_socket_has_a_worker_and_every_worker_a_socket() {
        for (sockets, workers, expected) in
            [(1, 3, vec![0, 1, 2]), (2, 2, vec![0, 1]), (3, 2, vec![0, 1, 0]), (2, 3, vec![0, 1, 2])]
        {
            let shared = distribute(listeners(sockets), workers).unwrap();
            assert_eq!(shared.iter().map(|(worker, _)| *worker).collect::<Vec<_>>(), expected);
        }
        assert_eq!(distribute(Vec::new(), 0).unwrap().len(), 0);
    }
}
