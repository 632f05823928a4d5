//! Accepts a bounded number of plaintext HTTP/2 connections from unauthenticated clients.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Sleep, sleep};
use tonic::transport::server::Connected;

use super::accept::next_connection;
use crate::limits;

/// The length of the client connection preface (RFC 9113 §3.4).
const PREFACE_BYTES: usize = 24;

/// A connection that counts towards the limit until it is dropped.
///
/// Reading fails unless the HTTP/2 preface arrives in time. Without that deadline a silent client could hold its permit
/// forever, because HTTP/2 keepalive only starts after the preface.
pub(crate) struct LimitedConnection {
    stream: TcpStream,
    missing_preface_bytes: usize,
    preface_deadline: Pin<Box<Sleep>>,
    _permit: OwnedSemaphorePermit,
}

impl Connected for LimitedConnection {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for LimitedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.missing_preface_bytes > 0 && self.preface_deadline.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }

        let filled_before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let bytes_read = buffer.filled().len() - filled_before;
        self.missing_preface_bytes = self.missing_preface_bytes.saturating_sub(bytes_read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LimitedConnection {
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

/// Accepts connections while fewer than `max_connections` are open, and sends them to `connections` until its receiver
/// is dropped.
pub(crate) async fn accept(
    listener: TcpListener,
    max_connections: usize,
    connections: mpsc::Sender<io::Result<LimitedConnection>>,
) {
    let permits = Arc::new(Semaphore::new(max_connections));
    while let Some((stream, permit)) = next_connection(&listener, &permits, &connections).await {
        let connection = LimitedConnection {
            stream,
            missing_preface_bytes: PREFACE_BYTES,
            preface_deadline: Box::pin(sleep(limits::HANDSHAKE_TIMEOUT)),
            _permit: permit,
        };
        if connections.send(Ok(connection)).await.is_err() {
            return;
        }
    }
}
