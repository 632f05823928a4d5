//! The fallback for `tcp.rs` on systems other than Linux, which lack `accept4(2)` and `MSG_MORE`. It has the same
//! functions. Those that are only optimizations on Linux do nothing here.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

/// Accepts a connection as a non-blocking socket.
pub(crate) fn accept(listener: impl AsFd) -> io::Result<(std::net::TcpStream, SocketAddr)> {
    let (socket, peer) = SockRef::from(&listener).accept()?;
    socket.set_nonblocking(true)?;
    Ok((socket.into(), peer.as_socket().ok_or(io::ErrorKind::ConnectionAborted)?))
}

/// Opens a connection. The receive buffer size is ignored. It only serves to save memory on Linux, where socket buffers
/// count against a cgroup's limit.
pub(crate) async fn connect(address: SocketAddr, _: Option<usize>) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}

/// On Linux, this sends a stream's last bytes in one packet with its FIN. Here it queues nothing and returns 0, so the
/// caller continues with an ordinary write.
pub(crate) fn queue_before_fin(_: &TcpStream, _: &[u8]) -> usize {
    0
}

/// Does nothing: only the socket's send buffer limits the unsent bytes.
pub(crate) fn limit_unsent(_: &impl AsFd, _: u32) {}

/// Does nothing: the system decides when to give up retransmitting.
pub(crate) fn limit_unacknowledged_time(_: &TcpStream, _: Duration) {}
