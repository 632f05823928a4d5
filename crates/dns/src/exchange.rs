//! Sends one DNS query to one server, over UDP or TCP. These functions may wait forever, so the caller must apply a
//! timeout.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::limits::{FIRST_RETRANSMISSION_DELAY, MAX_DATAGRAM_BYTES};
use crate::response::{Response, ResponseError};

/// Builds a recursive query with a random ID. The name must be absolute.
#[must_use]
pub fn request(name: &Name, kind: RecordType) -> Message {
    let mut request = Message::query();
    request.metadata.recursion_desired = true;
    request.add_query(Query::query(name.clone(), kind));
    request
}

/// Queries over UDP, and then over TCP if the response is incomplete.
///
/// # Errors
/// When the server cannot be reached, or its response over TCP is unusable.
pub async fn query(server: SocketAddr, request: &Message) -> io::Result<Response> {
    match query_over_udp(server, request).await? {
        Some(response) => Ok(response),
        None => query_over_tcp(server, request).await,
    }
}

/// Queries over UDP, and sends the query again at growing intervals until a response arrives.
///
/// Returns `None` if the response is incomplete.
async fn query_over_udp(server: SocketAddr, request: &Message) -> io::Result<Option<Response>> {
    // Each query has its own socket, and so its own random port. Since the socket is connected, the kernel drops
    // datagrams from other senders. Both make it hard to forge a response (RFC 5452 §9).
    let unspecified: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(unspecified, 0)).await?;
    socket.connect(server).await?;

    let encoded = request.to_vec().map_err(io::Error::other)?;
    let mut delay = FIRST_RETRANSMISSION_DELAY;
    loop {
        socket.send(&encoded).await?;
        if let Ok(result) = timeout(delay, receive(&socket, request)).await {
            return result;
        }
        delay = delay.saturating_mul(2);
    }
}

/// Waits for the response to `request`, and ignores other datagrams. Returns `None` if the response is incomplete.
async fn receive(socket: &UdpSocket, request: &Message) -> io::Result<Option<Response>> {
    loop {
        // Wait for a datagram without reading it. Thousands of queries may wait at once, so the 64 KiB buffer is
        // allocated only afterwards.
        socket.peek_sender().await?;
        let mut datagram = Vec::with_capacity(MAX_DATAGRAM_BYTES);
        socket.recv_buf(&mut datagram).await?;

        match Response::decode(request, &datagram) {
            Ok(response) => return Ok(Some(response)),
            // A malformed response is treated as truncated too, because some forwarders cut a datagram short without
            // setting the TC bit.
            Err(ResponseError::Truncated | ResponseError::Malformed(_)) => return Ok(None),
            Err(ResponseError::Unrelated) => {}
        }
    }
}

/// Queries over TCP only.
///
/// # Errors
/// When the server cannot be reached, or its response is unusable.
pub async fn query_over_tcp(server: SocketAddr, request: &Message) -> io::Result<Response> {
    let encoded = send_over_tcp(&[server], request).await?;
    Response::decode(request, &encoded).map_err(io::Error::other)
}

/// Sends any message to a server with these addresses, and returns the encoded response (RFC 1035 §4.2.2).
///
/// # Errors
/// When the server cannot be reached, or closes the connection early.
pub async fn send_over_tcp(addresses: &[SocketAddr], request: &Message) -> io::Result<Vec<u8>> {
    let encoded = request.to_vec().map_err(io::Error::other)?;
    let length = u16::try_from(encoded.len()).map_err(io::Error::other)?;
    let mut stream = TcpStream::connect(addresses).await?;

    // Over TCP, each message is preceded by its length in two bytes.
    stream.write_all(&[length.to_be_bytes().as_slice(), &encoded].concat()).await?;

    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    Ok(response)
}
