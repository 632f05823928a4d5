//! Estimates of how much memory a request or connection uses, in bytes. A route is charged these amounts, as *permits*, so
//! that the process stays within its memory limit. `tests/permits` compares them with what is really allocated.

use super::pools::Amount;
use super::socket_buffers::ReceiveBuffer;
use crate::buffers::READ_BUFFER_BYTES;

/// A request without its head and body: its task and its state.
const REQUEST_BYTES: usize = 6 << 10;
/// A request head is charged this many times its size. It is kept both as received and as sent, and each of those buffers
/// may be twice as large as its content.
const HEAD_COPIES: usize = 4;
/// The state of a request's filters, without the copy of its head that they may keep.
const FILTERS_BYTES: usize = 4 << 10;
/// A response head of up to this size is part of [`REQUEST_BYTES`].
pub(crate) const SMALL_HEAD_BYTES: usize = 1 << 10;
/// A larger response head is kept as received and as sent, which counts as this many copies.
pub(crate) const RESPONSE_HEAD_COPIES: usize = 3;
/// A body that a filter buffers is charged this many times its size. It is kept in parts, joined into one piece, and
/// encoded for the filter's service.
pub(crate) const BODY_COPIES: usize = 3;
/// The state of an L4 connection or a UDP flow.
pub(crate) const SESSION_BYTES: usize = 4 << 10;

/// The state of a TCP socket in the process.
const SOCKET_BYTES: usize = 512;
/// The state of a TCP socket in the kernel, with its file and its entry in epoll. Measured on Linux 6.1 as 2.7 KiB.
const KERNEL_SOCKET_BYTES: usize = 3 << 10;
/// The keys of a TLS connection, and its buffer for one record.
const TLS_BYTES: usize = 12 << 10;
/// The HPACK tables of an HTTP/2 connection, and its buffer for one frame.
const HTTP2_BYTES: usize = 8 << 10;
/// The state of a QUIC connection.
const QUIC_BYTES: usize = 64 << 10;

/// What TLS keeps for a socket that is full. It is the default buffer limit of rustls, and one record.
pub(crate) const TLS_BACKLOG_BYTES: usize = 80 << 10;

/// What is read of an HTTP/1 request's body while it waits for a filter or a connection.
pub(super) const READ_AHEAD_BYTES: usize = 16 << 10;

/// What TLS has received for a transfer that is stalled: one record, and its plaintext.
pub(super) const TLS_INPUT_BYTES: usize = 40 << 10;
/// The size of the chunk that a body's filters work on.
pub(crate) const FILTERED_CHUNK_BYTES: usize = 16 << 10;
/// How many chunks a body's filters hold at most when its receiver does not keep up.
pub(crate) const STALLED_FILTERED_CHUNKS: usize = 3;

/// About what the small buffers of one transfer hold when it stalls.
pub(super) const SMALL_BUFFERS_BYTES: usize = 64 << 10;

/// Data that the QUIC library, quinn, has received is charged this many times its size. The data keeps the whole
/// datagrams that it arrived in allocated, and those may be up to that many times as large as the data itself.
pub(crate) const QUIC_DATA_COPIES: usize = 3;

/// About the most that the large buffers of one transfer hold, with those of its sockets.
pub(super) const LARGE_BUFFERS_BYTES: usize = 512 << 10;

/// What the kernel holds for a receiver that does not keep up: data that is unsent or in flight, and the sender's
/// receive buffer at its first size.
pub(super) const SOCKET_BACKLOG_BYTES: usize = 384 << 10;
/// What the kernel holds for such a receiver once its socket's unsent data is limited to [`MIN_UNSENT_BYTES`].
pub(super) const SMALL_SOCKET_BACKLOG_BYTES: usize = 32 << 10;
/// What the kernel may buffer for a client beyond the data in flight.
pub(crate) const MAX_UNSENT_BYTES: u32 = 128 << 10;
/// What the kernel may buffer for a client whose route may not have large buffers.
pub(super) const MIN_UNSENT_BYTES: u32 = 16 << 10;

/// The memory of a request whose head has this many bytes.
pub(crate) const fn request_bytes(head_bytes: usize) -> usize {
    REQUEST_BYTES + HEAD_COPIES * head_bytes
}

/// The memory of the filters of a request whose head has this many bytes.
pub(crate) const fn filters_bytes(head_bytes: usize) -> usize {
    FILTERS_BYTES + head_bytes
}

/// The memory that quinn needs to keep this much sent data until it is acknowledged. One sixteenth is added for its records
/// of the packets.
pub(crate) const fn quic_sent_bytes(data_bytes: usize) -> usize {
    data_bytes + data_bytes / 16
}

/// A TCP connection, without the kernel's buffers.
pub(crate) const fn tcp_connection(is_tls: bool) -> Amount {
    Amount { bytes: if is_tls { SOCKET_BYTES + TLS_BYTES } else { SOCKET_BYTES }, descriptors: 1 }
}

/// The memory that the kernel may use for a request with its own connection to an endpoint, before the request takes any
/// further permit.
///
/// A response needs no permit until the client's socket is full. If endpoints send slowly, all sockets of a route fill up
/// together, before any transfer stalls. The endpoints then fill the receive buffers.
pub(super) const fn kernel_bytes(receive_buffer: ReceiveBuffer) -> usize {
    let client_socket = KERNEL_SOCKET_BYTES + SMALL_SOCKET_BACKLOG_BYTES;
    let endpoint_socket = KERNEL_SOCKET_BYTES + receive_buffer.bytes();
    client_socket + endpoint_socket
}

/// What an HTTP/1 client of an HTTP/2 endpoint may hold before its request takes any further permit. The response's data is
/// in memory already, so it is passed on until the client's socket is full, and then fills one more buffer.
pub(super) const HTTP1_SEND_BYTES: usize =
    KERNEL_SOCKET_BYTES + SMALL_SOCKET_BACKLOG_BYTES + READ_BUFFER_BYTES;
/// What the kernel takes for an HTTP/2 client that does not read, before any of its streams stalls. Other routes may use the
/// socket too, so its limit on unsent data is never lowered.
pub(super) const HTTP2_SEND_BYTES: usize =
    KERNEL_SOCKET_BYTES + MAX_UNSENT_BYTES as usize + KERNEL_PACKET_BYTES;
/// The largest packet that Linux queues before it cuts packets into segments. Linux checks the limit on unsent data only
/// between two such packets, so a socket can exceed the limit by one packet.
const KERNEL_PACKET_BYTES: usize = 64 << 10;

/// What an HTTP/2 connection may receive before its streams take permits for the data. The connection's task can empty the
/// receive buffer in one turn, and the peer then fills the buffer again.
pub(super) const HTTP2_RECEIVE_BYTES: usize = 2 * ReceiveBuffer::Default.bytes();

/// An HTTP/2 connection, without its streams and the kernel's buffers.
pub(super) const fn http2_connection(is_tls: bool) -> Amount {
    Amount { bytes: tcp_connection(is_tls).bytes + HTTP2_BYTES, descriptors: 1 }
}

/// A QUIC connection, without its streams.
pub(super) const QUIC_CONNECTION: Amount = Amount::memory(QUIC_BYTES);
