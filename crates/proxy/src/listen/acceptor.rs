//! Takes connections from a listening socket's backlog.
//!
//! After a connection arrives, the usual loop calls `accept` until it fails, to learn that the backlog is empty. But Linux
//! builds a whole socket before `accept` finds the backlog empty, which costs five times as much as a `poll`. So after
//! each of the first few connections of a burst, we ask with `poll` whether another is waiting.

use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::Interest;

use super::socket_options;
use crate::platform::tcp;

/// How many connections of a burst are each followed by a `poll`. In a longer burst, further polls would together cost
/// more than the one failed `accept` that they save.
const POLLED_ACCEPTS: u32 = 4;

/// A listening socket that is registered with a worker's Tokio runtime. The connections that it returns are registered
/// with no runtime yet, so any worker can take them.
pub(crate) struct Acceptor {
    /// The listening socket. It is wrapped in a `TcpStream` only for `try_io`, with which we can tell Tokio that the socket
    /// is no longer ready. Tokio's `TcpListener` offers no way to do that other than a failed `accept`.
    socket: tokio::net::TcpStream,
    /// The connections accepted since the backlog was last empty.
    burst: u32,
}

impl Acceptor {
    /// Registers a non-blocking socket with the current runtime.
    pub(crate) fn new(listener: TcpListener) -> io::Result<Acceptor> {
        // The socket may come from systemd or from an earlier release, and then lacks these defaults.
        socket_options::set_inherited_defaults(&(&listener).into());
        let socket = tokio::net::TcpStream::from_std(OwnedFd::from(listener).into())?;
        Ok(Acceptor { socket, burst: 0 })
    }

    /// Waits for the next connection. Cancelling the future loses no connection.
    pub(crate) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            poll_fn(|cx| self.socket.poll_read_ready(cx)).await?;
            let accepted = self.socket.try_io(Interest::READABLE, || {
                let is_in_short_burst = (1..=POLLED_ACCEPTS).contains(&self.burst);
                if is_in_short_burst && self.is_backlog_empty() {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                self.try_accept()
            });

            if accepted.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
                self.burst = 0;
            } else {
                self.burst = self.burst.saturating_add(1);
                return accepted;
            }
        }
    }

    /// Takes a connection from the backlog, even if Tokio has not noticed it yet. Fails with `WouldBlock` if there is none.
    pub(crate) fn try_accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        tcp::accept(&self.socket)
    }

    /// Asks `poll`, without waiting, whether no connection is waiting.
    fn is_backlog_empty(&self) -> bool {
        poll(&mut [PollFd::new(&self.socket, PollFlags::IN)], Some(&Timespec::default())) == Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn bursts_of_every_length_are_accepted_whole_and_in_order() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let mut acceptor = Acceptor::new(listener).unwrap();
        for length in 1..=POLLED_ACCEPTS + 2 {
            let clients: Vec<_> = (0..length).map(|_| TcpStream::connect(address).unwrap()).collect();
            for client in &clients {
                let (stream, peer) = acceptor.accept().await.unwrap();
                assert_eq!(peer, client.local_addr().unwrap());
                assert!(socket2::SockRef::from(&stream).nonblocking().unwrap());
            }
            assert!(acceptor.accept().now_or_never().is_none());
            assert_eq!(acceptor.burst, 0);
        }
    }

    #[tokio::test]
    async fn a_connection_has_tcp_keepalive_by_default() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let mut acceptor = Acceptor::new(listener).unwrap();
        let _client = TcpStream::connect(address).unwrap();
        let (stream, _) = acceptor.accept().await.unwrap();

        let socket = socket2::SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap().as_secs(), 120);
        assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), 30);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), 6);
    }
}
