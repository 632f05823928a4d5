//! The kernel's receive buffers of connections, which may count against the process's memory limit.
//!
//! The kernel fills these buffers whether or not the proxy reads, and many at once when a stalled backend resumes. So if they
//! count against the limit, a request is charged for the whole buffer from the start. The kernel may enlarge a buffer later.
//! That growth is read from the socket, and charged, when the transfer stalls.

use socket2::SockRef;
use tokio::net::TcpStream;

use super::costs::MIN_UNSENT_BYTES;
use crate::platform::tcp;

/// The size of a socket's receive buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReceiveBuffer {
    /// The kernel's default size, which grows only while the proxy reads.
    #[default]
    Default,
    /// A fixed size that is enough for a local network.
    Small,
}

impl ReceiveBuffer {
    /// The bytes that the buffer holds while the proxy does not read. Source: the default of `tcp_rmem` in Linux.
    pub(super) const fn bytes(self) -> usize {
        match self {
            ReceiveBuffer::Default => 128 << 10,
            ReceiveBuffer::Small => 32 << 10,
        }
    }

    /// The value for `SO_RCVBUF`, which Linux doubles (socket(7)). `None` if the option is left alone.
    pub(crate) fn socket_option(self) -> Option<usize> {
        (self == ReceiveBuffer::Small).then_some(self.bytes() / 2)
    }
}

/// Gives a connected socket the receive buffer [`ReceiveBuffer::Small`].
pub(super) fn shrink_receive_buffer(socket: &TcpStream) {
    set_receive_buffer_bytes(socket, ReceiveBuffer::Small.bytes());
}

/// Gives a connected socket a receive buffer of a fixed size, which the kernel does not grow.
pub(super) fn set_receive_buffer_bytes(socket: &TcpStream, bytes: usize) {
    // Linux doubles the size that is set. On failure the buffer keeps its size.
    let _ = SockRef::from(socket).set_recv_buffer_size(bytes / 2);
}

/// The size of a socket's receive buffer, or 0 if the kernel does not tell it.
pub(super) fn receive_buffer_bytes(socket: &TcpStream) -> usize {
    SockRef::from(socket).recv_buffer_size().unwrap_or(0)
}

/// The bytes by which the kernel has enlarged a socket's receive buffer. It fills them while the proxy does not read.
pub(super) fn receive_buffer_growth(socket: &TcpStream) -> usize {
    receive_buffer_bytes(socket).saturating_sub(ReceiveBuffer::Default.bytes())
}

/// Makes the kernel buffer little for a socket from now on: few unsent bytes, and no larger receive buffer.
pub(super) fn limit_socket_buffers(socket: &TcpStream) {
    tcp::limit_unsent(socket, MIN_UNSENT_BYTES);

    // Setting a size turns off the kernel's automatic growth, so set the current size again. A buffer that has already
    // grown is left alone. It may be full, and after shrinking it, its size would no longer show how much it holds.
    if let Ok(bytes) = SockRef::from(socket).recv_buffer_size()
        && bytes <= ReceiveBuffer::Default.bytes()
    {
        set_receive_buffer_bytes(socket, bytes);
    }
}
