//! Accepts the mutual TLS connections of proxies, for the gRPC server (tonic).
//!
//! Each connection makes its client's certificates available to its streams, for authorization. It also lets a stream
//! close the whole connection, which makes the proxy connect anew and so perhaps reach another controller.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use super::accept::next_connection;
use super::peer::Peer;
use crate::limits;

/// A connection after its handshake.
pub(crate) struct Connection {
    stream: TlsStream<TcpStream>,
    info: ConnectionInfo,
    close_requests: mpsc::Receiver<()>,
}

/// The information about a connection that tonic attaches to each of its requests.
#[derive(Clone)]
pub(crate) struct ConnectionInfo {
    pub(crate) peer: Peer,
    pub(crate) closer: Closer,
}

/// A handle with which a stream closes its connection, by making the connection's next read fail.
#[derive(Clone)]
pub(crate) struct Closer(mpsc::Sender<()>);

impl Closer {
    pub(crate) fn close(&self) {
        let _ = self.0.try_send(()); // it may be closed or closing already
    }
}

impl Connection {
    fn new(stream: TlsStream<TcpStream>) -> Connection {
        let (_, tls_session) = stream.get_ref();
        let chain = tls_session.peer_certificates().unwrap_or_default();
        let peer =
            Peer::Certified(chain.iter().map(|certificate| certificate.clone().into_owned()).collect());

        let (closer, close_requests) = mpsc::channel(1);
        Connection { stream, info: ConnectionInfo { peer, closer: Closer(closer) }, close_requests }
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        self.info.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.close_requests.poll_recv(context).is_ready() {
            // A closed channel is always ready, so every later read fails too.
            self.close_requests.close();
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Accepts connections, performs their handshakes with the current `config`, and sends them to `connections`. Returns
/// when the receiver of `connections` is dropped.
pub(crate) async fn accept(
    listener: TcpListener,
    config: watch::Receiver<Arc<ServerConfig>>,
    connections: mpsc::Sender<io::Result<Connection>>,
) {
    let handshake_permits = Arc::new(Semaphore::new(limits::MAX_HANDSHAKES));
    while let Some((stream, permit)) = next_connection(&listener, &handshake_permits, &connections).await {
        let acceptor = TlsAcceptor::from(Arc::clone(&config.borrow()));
        let connections = connections.clone();
        tokio::spawn(async move {
            if let Some(stream) = handshake(acceptor, stream).await {
                let _ = connections.send(Ok(Connection::new(stream))).await;
            }
            drop(permit);
        });
    }
}

/// Performs the server's side of a handshake. `None`, after a warning, if it fails or times out.
async fn handshake(acceptor: TlsAcceptor, stream: TcpStream) -> Option<TlsStream<TcpStream>> {
    let peer = stream.peer_addr();
    match timeout(limits::HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => tracing::warn!(?peer, %error, "a proxy's TLS handshake failed"),
        Err(_) => tracing::warn!(?peer, "a proxy's TLS handshake timed out"),
    }
    None
}
