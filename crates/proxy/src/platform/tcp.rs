//! TCP operations that take fewer system calls or packets on Linux than those of Tokio and the standard library.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType};
use tokio::io::Interest;
use tokio::net::TcpStream;

const SOCKET_FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

/// Accepts a connection as a non-blocking socket.
pub(crate) fn accept(listener: impl AsFd) -> io::Result<(std::net::TcpStream, SocketAddr)> {
    let (socket, peer) = rustix::net::acceptfrom_with(listener, SOCKET_FLAGS)?;
    Ok((socket.into(), peer.ok_or(Errno::CONNABORTED)?.try_into()?))
}

/// Like [`TcpStream::connect`], but saves a system call: it reads `SO_ERROR` only if the socket is reported as failed.
///
/// `receive_buffer` sets `SO_RCVBUF`. It is a parameter here because it must be set before the TCP handshake announces
/// a window.
pub(crate) async fn connect(address: SocketAddr, receive_buffer: Option<usize>) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = rustix::net::socket_with(family, SocketType::STREAM, SOCKET_FLAGS, None)?;
    if let Some(bytes) = receive_buffer {
        socket2::SockRef::from(&socket).set_recv_buffer_size(bytes)?;
    }

    match rustix::net::connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }

    let stream = TcpStream::from_std(socket.into())?;
    let has_failed = stream.ready(Interest::WRITABLE).await?.is_write_closed();
    if has_failed && let Some(error) = stream.take_error()? {
        return Err(error);
    }
    Ok(stream)
}

/// Queues a stream's last bytes without sending them yet (`MSG_MORE`), so that they leave in one packet with the FIN.
///
/// Returns how many bytes were queued, which is 0 on any error. The caller must write the rest normally, which also
/// reports such an error. It must then shut down or close at once, because the queued bytes wait for that.
pub(crate) fn queue_before_fin(stream: &TcpStream, bytes: &[u8]) -> usize {
    rustix::net::send(stream, bytes, SendFlags::MORE | SendFlags::NOSIGNAL).unwrap_or(0)
}

/// Limits the bytes that a socket takes beyond those in flight (`TCP_NOTSENT_LOWAT`).
pub(crate) fn limit_unsent(stream: &impl AsFd, bytes: u32) {
    // On failure the kernel only buffers more.
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(bytes);
}

/// Fails the connection if sent data is not acknowledged within this time (`TCP_USER_TIMEOUT`).
pub(crate) fn limit_unacknowledged_time(stream: &TcpStream, timeout: Duration) {
    // On failure the kernel only retransmits for longer.
    let _ = socket2::SockRef::from(stream).set_tcp_user_timeout(Some(timeout));
}
