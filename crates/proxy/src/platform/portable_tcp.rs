//! The TCP operations for systems without `accept4(2)` and `MSG_MORE`.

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

/// Opens a connection. The size of the receive buffer is ignored: only Linux's cgroups call for a smaller one.
pub(crate) async fn connect(address: SocketAddr, _: Option<usize>) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}

/// Takes nothing, so the caller continues with an ordinary write.
pub(crate) fn queue_before_fin(_: &TcpStream, _: &[u8]) -> usize {
    0
}

/// Leaves the limit to the socket's send buffer.
pub(crate) fn limit_unsent(_: &impl AsFd, _: u32) {}

/// Leaves it to the system when to give up retransmitting.
pub(crate) fn limit_unacknowledged_time(_: &TcpStream, _: Duration) {}
