//! Limits the kernel's receive buffer of an HTTP/2 client connection whose requests are rejected for overload.
//!
//! An HTTP/1 connection closes after such a rejection. An HTTP/2 connection stays open, and its client may keep sending new
//! requests. Their data fills the receive buffer before they are rejected, and makes the kernel grow it. But only an admitted
//! upload holds a permit for that buffer.

use tokio::net::TcpStream;

use super::socket_buffers::{ReceiveBuffer, receive_buffer_bytes, set_receive_buffer_bytes};

/// A small buffer holds at least this many TCP segments. A sender whose segments do not fit the window sends only when a
/// timer expires. That matters on loopback, where a segment has up to 64 KiB.
const MIN_SEGMENTS: usize = 4;

/// A receive buffer whose size the proxy sets. The kernel no longer grows such a buffer by itself.
#[derive(Clone, Copy)]
pub(crate) struct LimitedReceiveBuffer {
    /// The size before the first limit. The buffer never gets more, because its port may have configured a small one.
    original_bytes: u32,
    limit: ReceiveBuffer,
}

impl LimitedReceiveBuffer {
    /// Gives the socket's buffer its first limit.
    pub(crate) fn new(socket: &TcpStream, limit: ReceiveBuffer) -> LimitedReceiveBuffer {
        let original_bytes = u32::try_from(receive_buffer_bytes(socket)).unwrap_or(u32::MAX);
        let buffer = LimitedReceiveBuffer { original_bytes, limit };
        buffer.resize(socket);
        buffer
    }

    /// Resizes the socket's buffer, if the limit has changed.
    pub(crate) fn set_limit(&mut self, socket: &TcpStream, limit: ReceiveBuffer) {
        if limit != self.limit {
            self.limit = limit;
            self.resize(socket);
        }
    }

    /// Gives the socket's buffer its original size again.
    pub(crate) fn restore(self, socket: &TcpStream) {
        set_receive_buffer_bytes(socket, self.original_bytes as usize);
    }

    fn resize(self, socket: &TcpStream) {
        let segment_bytes = socket2::SockRef::from(socket).tcp_mss().unwrap_or(0) as usize;
        let min_bytes = (MIN_SEGMENTS * segment_bytes).min(ReceiveBuffer::Default.bytes());
        let max_bytes = self.limit.bytes().max(min_bytes);
        set_receive_buffer_bytes(socket, max_bytes.min(self.original_bytes as usize));
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    const KIB: usize = 1 << 10;
    const ETHERNET_SEGMENT_BYTES: u32 = 1460;

    #[tokio::test]
    async fn the_buffer_follows_its_limit_but_fits_its_segments_and_never_exceeds_its_original_size() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();

        // The expected sizes are for a small limit, for the default limit, and after restoring.
        for (is_ethernet, original_kib, expected_kib) in [
            (true, 256, [32, 128, 256]),
            (true, 64, [32, 64, 64]),
            (true, 16, [16, 16, 16]),
            (false, 64, [64, 64, 64]),
        ] {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            if is_ethernet {
                socket2::SockRef::from(&socket).set_tcp_mss(ETHERNET_SEGMENT_BYTES).unwrap();
            }
            let socket = socket.connect(listener.local_addr().unwrap()).await.unwrap();
            set_receive_buffer_bytes(&socket, original_kib * KIB);

            let mut buffer = LimitedReceiveBuffer::new(&socket, ReceiveBuffer::Small);
            let small_kib = receive_buffer_bytes(&socket) / KIB;
            buffer.set_limit(&socket, ReceiveBuffer::Default);
            let default_kib = receive_buffer_bytes(&socket) / KIB;
            buffer.restore(&socket);
            let restored_kib = receive_buffer_bytes(&socket) / KIB;

            assert_eq!(
                [small_kib, default_kib, restored_kib],
                expected_kib,
                "{is_ethernet}, {original_kib} KiB"
            );
        }
    }
}
