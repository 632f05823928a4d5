//! The UDP echo server (RFC 862).

use std::net::SocketAddr;

use tokio::net::UdpSocket;

use crate::FatalError;

/// The largest datagram, in bytes.
const MAX_DATAGRAM_BYTES: usize = 65_535;

/// Binds the socket.
pub(super) async fn bind(address: SocketAddr) -> Result<UdpSocket, FatalError> {
    UdpSocket::bind(address).await.map_err(|error| {
        FatalError::new(format!("cannot listen on {address}/udp: {error}")).hint("choose another address")
    })
}

/// Sends each datagram back, until dropped.
pub(super) async fn serve(socket: UdpSocket) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
        // UDP is best effort.
        let _ = socket.send_to(buffer.get(..length).unwrap_or_default(), client).await;
    }
}
