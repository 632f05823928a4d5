//! A client's TCP connection, plaintext or TLS, behind one type, so that the code for HTTP/1, HTTP/2 and L4 handles both.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustix::net::RecvFlags;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::overload::costs::TLS_BACKLOG_BYTES;
use crate::tunnel::{self, TunnelStream};

/// The size to which `Stream::shrink_receive_buffer` reduces a socket's receive buffer.
const SMALL_RECEIVE_BUFFER_BYTES: usize = 64 << 10;

/// A stream preceded by bytes that were read ahead to detect its protocol. It gives those bytes to the TLS library, which
/// needs to read the connection from its start.
pub(crate) struct PrefixedStream<S> {
    prefix: Vec<u8>,
    stream: S,
}

/// The TCP stream underneath a TLS connection.
pub(crate) type Plaintext = PrefixedStream<TcpStream>;
/// A TLS connection.
pub(crate) type Tls = tokio_rustls::server::TlsStream<Plaintext>;

/// A client's connection.
pub(crate) enum Stream {
    Plaintext(TcpStream),
    Tls(Box<Tls>),
}

impl Stream {
    /// Makes the connection send a reset when it is dropped.
    pub(crate) fn reset(&self) {
        // On failure the connection still closes.
        let _ = socket2::SockRef::from(self.socket()).set_linger(Some(Duration::ZERO));
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        match self {
            Stream::Plaintext(stream) => stream,
            Stream::Tls(stream) => &stream.get_ref().0.stream,
        }
    }

    /// Saves memory by shrinking the socket's receive buffer to about its initial size, if the kernel has grown it. Once a
    /// size is set, the kernel does not grow the buffer again.
    #[cold]
    pub(crate) fn shrink_receive_buffer(&self) {
        let socket = socket2::SockRef::from(self.socket());
        // Linux doubles the size that is set, and reports the doubled size. We shrink only a buffer of more than twice that
        // doubled size, hence the factor 4. On failure the kernel only buffers more.
        if socket.recv_buffer_size().is_ok_and(|bytes| bytes > 4 * SMALL_RECEIVE_BUFFER_BYTES) {
            let _ = socket.set_recv_buffer_size(SMALL_RECEIVE_BUFFER_BYTES);
        }
    }

    /// Whether the kernel has data from the client, even if Tokio has not seen that yet.
    #[cold]
    pub(crate) fn has_unread_data(&self) -> bool {
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        matches!(rustix::net::recv(self.socket(), &mut [0u8; 1][..], flags), Ok((_, 1..)))
    }

    /// Whether the client's FIN has arrived, even if earlier data is unread.
    pub(crate) fn is_read_closed(&self) -> bool {
        tunnel::is_read_closed(self.socket())
    }

    /// Whether the socket has an error. The kernel reports it even while earlier data is unread.
    pub(crate) fn is_broken(&self) -> bool {
        !matches!(self.socket().take_error(), Ok(None))
    }
}

impl TunnelStream for Stream {
    fn raw_socket(&self) -> Option<&TcpStream> {
        match self {
            Stream::Plaintext(socket) => Some(socket),
            Stream::Tls(_) => None,
        }
    }

    fn discard_unsent(&self) {
        self.reset();
    }

    fn held_bytes(&self) -> usize {
        match self {
            // rustls does not say how many encrypted bytes it still has to write, so we assume the most that it can hold.
            Stream::Tls(stream) if stream.get_ref().1.wants_write() => TLS_BACKLOG_BYTES,
            Stream::Tls(_) | Stream::Plaintext(_) => 0,
        }
    }

    fn own_socket(&self) -> Option<&TcpStream> {
        Some(self.socket())
    }
}

impl<S> PrefixedStream<S> {
    pub(crate) fn new(prefix: Vec<u8>, stream: S) -> PrefixedStream<S> {
        PrefixedStream { prefix, stream }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PrefixedStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.prefix.is_empty() {
            return Pin::new(&mut this.stream).poll_read(cx, buf);
        }

        let len = this.prefix.len().min(buf.remaining());
        buf.put_slice(this.prefix.get(..len).unwrap_or_default());
        this.prefix.drain(..len);
        if this.prefix.is_empty() {
            this.prefix = Vec::new(); // frees its memory
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PrefixedStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plaintext(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plaintext(stream) => Pin::new(stream).poll_write(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plaintext(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Stream::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Stream::Plaintext(stream) => stream.is_write_vectored(),
            Stream::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plaintext(_) => Poll::Ready(Ok(())),
            Stream::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plaintext(stream) => Pin::new(stream).poll_shutdown(cx),
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
