//! The socket under a connection to an endpoint: TCP, a Unix socket, or in mesh mode TCP from inside a client pod.

use std::io;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use rustix::net::RecvFlags;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

use super::dns::AddressLease;
use super::pod_network::PodStream;
use super::policy::ConnectionPermit;
use super::settings::{ConnectionSettings, exhaustion_cause, is_exhausted};
use crate::events::Cause;
use crate::overload::{CountedSocket, ReceiveBuffer};

/// A socket connected to an endpoint.
#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpStream, CountedSocket),
    Unix(UnixStream, CountedSocket),
    /// A TCP socket in a client pod.
    Pod(Box<PodStream>, CountedSocket),
    /// Wraps one of the other variants, if the socket needs more state: its address came from DNS, or its cluster has
    /// connection settings. Boxed, so that no other connection pays for its size.
    Managed(Box<ManagedSocket>),
}

/// A socket, with the state that decides how long it may be reused and how much it may buffer.
#[derive(Debug)]
pub(crate) struct ManagedSocket {
    socket: Socket,
    settings: Option<Arc<ConnectionSettings>>,
    /// Set if the socket's address is from DNS. It tells when the name no longer has that address.
    pub(super) lease: Option<AddressLease>,
    opened: Instant,
    /// The number of completed HTTP/1 requests.
    requests: u32,
    /// Counts the connection towards a circuit breaker's limit.
    permit: Option<ConnectionPermit>,
}

impl ManagedSocket {
    pub(super) fn count_request(&mut self) {
        self.requests = self.requests.saturating_add(1);
    }

    /// Whether the connection has reached its maximum age or number of requests, or its DNS name has lost its address.
    pub(super) fn is_exhausted(&self, now: Instant) -> bool {
        let age = now.duration_since(self.opened);
        self.settings.as_ref().is_some_and(|settings| is_exhausted(&settings.options, age, self.requests))
            || self.lease.as_ref().is_some_and(AddressLease::has_ended)
    }

    /// Why `is_exhausted` holds.
    pub(super) fn exhaustion_cause(&self) -> Cause {
        let has_lost_address = self.lease.as_ref().is_some_and(AddressLease::has_ended);
        match &self.settings {
            Some(settings) if !has_lost_address => exhaustion_cause(&settings.options, self.requests),
            _ => Cause::DnsChanged,
        }
    }

    /// Reads at most the cluster's buffer limit at a time. The proxy does not read again until it has passed on what it
    /// has read. So limiting each read also limits what it buffers.
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let limit = self.settings.as_deref().and_then(ConnectionSettings::buffer_bytes);
        let limit = limit.filter(|limit| *limit < buf.remaining());
        let Some(limit) = limit else { return Pin::new(&mut self.socket).poll_read(cx, buf) };

        let mut part = ReadBuf::new(buf.initialize_unfilled_to(limit));
        ready!(Pin::new(&mut self.socket).poll_read(cx, &mut part))?;
        let read = part.filled().len();
        buf.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl Socket {
    /// Applies a cluster's settings to a new socket. The socket holds the circuit breaker's `permit` until it closes.
    pub(super) fn managed(
        self,
        settings: &Arc<ConnectionSettings>,
        permit: Option<ConnectionPermit>,
    ) -> io::Result<Socket> {
        if let Some(stream) = self.tcp() {
            settings.configure(stream)?;
        }
        let mut managed = self.into_managed();
        managed.settings = Some(Arc::clone(settings));
        managed.permit = permit;
        Ok(Socket::Managed(managed))
    }

    /// Attaches the lease of a DNS address, so that the socket is not reused once its name has lost that address.
    pub(super) fn leased(self, lease: AddressLease) -> Socket {
        let mut managed = self.into_managed();
        managed.lease = Some(lease);
        Socket::Managed(managed)
    }

    fn into_managed(self) -> Box<ManagedSocket> {
        match self {
            Socket::Managed(managed) => managed,
            socket => Box::new(ManagedSocket {
                socket,
                settings: None,
                lease: None,
                opened: Instant::now(),
                requests: 0,
                permit: None,
            }),
        }
    }

    /// Moves the socket to the Tokio runtime of the calling worker, which has borrowed it from another worker.
    ///
    /// Tokio can only do that for a socket that we own, and a TLS stream lends us its socket only by reference. So we
    /// register a duplicate of the descriptor, and replace the socket with that.
    pub(super) fn register_here(&mut self) -> io::Result<()> {
        let register = |stream: &TcpStream| TcpStream::from_std(stream.as_fd().try_clone_to_owned()?.into());
        match self {
            Socket::Tcp(stream, _) => *stream = register(stream)?,
            Socket::Pod(pod, _) => pod.stream = register(&pod.stream)?,
            Socket::Unix(stream, _) => {
                *stream = UnixStream::from_std(stream.as_fd().try_clone_to_owned()?.into())?;
            }
            Socket::Managed(managed) => managed.socket.register_here()?,
        }
        Ok(())
    }

    pub(super) fn tcp(&self) -> Option<&TcpStream> {
        match self {
            Socket::Tcp(stream, _) => Some(stream),
            Socket::Pod(pod, _) => Some(&pod.stream),
            Socket::Unix(..) => None,
            Socket::Managed(managed) => managed.socket.tcp(),
        }
    }

    pub(super) fn receive_buffer(&self) -> ReceiveBuffer {
        match self {
            Socket::Tcp(_, counted) | Socket::Unix(_, counted) | Socket::Pod(_, counted) => {
                counted.receive_buffer
            }
            Socket::Managed(managed) => managed.socket.receive_buffer(),
        }
    }

    /// A non-blocking `recv`.
    pub(super) fn recv(&self, into: &mut [u8], flags: RecvFlags) -> rustix::io::Result<usize> {
        let flags = flags | RecvFlags::DONTWAIT;
        match self {
            Socket::Tcp(stream, _) => rustix::net::recv(stream, into, flags).map(|(_, received)| received),
            Socket::Unix(stream, _) => rustix::net::recv(stream, into, flags).map(|(_, received)| received),
            Socket::Pod(pod, _) => rustix::net::recv(&pod.stream, into, flags).map(|(_, received)| received),
            Socket::Managed(managed) => managed.socket.recv(into, flags),
        }
    }

    /// Makes a TCP socket send a reset when it is closed.
    pub(super) fn end_with_reset(&self) {
        if let Some(stream) = self.tcp() {
            // On failure the connection still closes.
            let _ = socket2::SockRef::from(stream).set_linger(Some(Duration::ZERO));
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Tcp(stream, _) => Pin::new(stream).poll_read(cx, buf),
            Socket::Unix(stream, _) => Pin::new(stream).poll_read(cx, buf),
            Socket::Pod(pod, _) => Pin::new(&mut pod.stream).poll_read(cx, buf),
            Socket::Managed(managed) => managed.poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Tcp(stream, _) => Pin::new(stream).poll_write(cx, buf),
            Socket::Unix(stream, _) => Pin::new(stream).poll_write(cx, buf),
            Socket::Pod(pod, _) => Pin::new(&mut pod.stream).poll_write(cx, buf),
            Socket::Managed(managed) => Pin::new(&mut managed.socket).poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Tcp(stream, _) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Socket::Unix(stream, _) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Socket::Pod(pod, _) => Pin::new(&mut pod.stream).poll_write_vectored(cx, bufs),
            Socket::Managed(managed) => Pin::new(&mut managed.socket).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Tcp(stream, _) => Pin::new(stream).poll_shutdown(cx),
            Socket::Unix(stream, _) => Pin::new(stream).poll_shutdown(cx),
            Socket::Pod(pod, _) => Pin::new(&mut pod.stream).poll_shutdown(cx),
            Socket::Managed(managed) => Pin::new(&mut managed.socket).poll_shutdown(cx),
        }
    }
}
