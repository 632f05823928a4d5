//! Upstream connections in mesh mode. They are opened from inside the network namespace of the client pod that causes them,
//! so that the endpoint, and network policies, see that pod as the source.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use tokio::net::{TcpSocket, TcpStream};

use super::connect::ConnectError;
use crate::reason::Reason;

/// Creates sockets in the network namespace of a pod.
pub trait PodSockets: Send + Sync {
    /// A new TCP socket, non-blocking and not connected. Its connections must not be redirected to the proxy.
    ///
    /// The future is polled on a worker thread, so it must not block. It is dropped if the connect is cancelled.
    fn socket(&self, is_ipv6: bool) -> Pin<Box<dyn Future<Output = io::Result<OwnedFd>> + Send>>;
}

/// Opens and counts a pod's connections to endpoints.
pub(crate) struct PodNetwork {
    sockets: Mutex<Arc<dyn PodSockets>>,
    connections: AtomicUsize,
    max_connections: usize,
    is_unenrolled: AtomicBool,
}

/// A connection from a pod to an endpoint.
#[derive(Debug)]
pub(crate) struct PodStream {
    pub(super) stream: TcpStream,
    permit: PodPermit,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
struct PodPermit(Arc<PodNetwork>);

impl PodNetwork {
    pub(crate) fn new(sockets: Arc<dyn PodSockets>, max_connections: usize) -> PodNetwork {
        PodNetwork {
            sockets: Mutex::new(sockets),
            connections: AtomicUsize::new(0),
            max_connections,
            is_unenrolled: AtomicBool::new(false),
        }
    }

    fn sockets(&self) -> MutexGuard<'_, Arc<dyn PodSockets>> {
        self.sockets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the source of new sockets. Open connections are not affected.
    pub(crate) fn set_sockets(&self, sockets: Arc<dyn PodSockets>) {
        *self.sockets() = sockets;
    }

    /// Called when the proxy stops serving the pod. From now on, its connections close with a reset instead of a FIN. The
    /// pod may have lost its network, and a socket that keeps retransmitting its FIN would keep the namespace alive.
    pub(crate) fn mark_unenrolled(&self) {
        self.is_unenrolled.store(true, Ordering::Relaxed);
    }

    /// Connects to an address from inside the pod. Fails if the pod has reached its limit of connections.
    pub(super) async fn connect(self: &Arc<Self>, address: SocketAddr) -> Result<PodStream, ConnectError> {
        // The permit is made first, so that dropping it undoes the increment on any failure.
        let permit = PodPermit(Arc::clone(self));
        if self.connections.fetch_add(1, Ordering::Relaxed) >= self.max_connections {
            return Err(Reason::UpstreamOverflow.into());
        }

        let creating = self.sockets().socket(address.is_ipv6());
        // Creating the socket can fail with a refusal or a timeout too. The endpoint has not caused those, so they must
        // not be reported as `ConnectRefused` or `ConnectTimeout`, as `?` would do.
        let failed = |error| ConnectError { reason: Reason::ConnectFailed, cause: Some(error) };
        let socket = TcpSocket::from_std_stream(std::net::TcpStream::from(creating.await.map_err(failed)?));
        let stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(PodStream { stream, permit })
    }
}

impl fmt::Debug for PodNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodNetwork").field("connections", &self.connections).finish_non_exhaustive()
    }
}

impl Drop for PodStream {
    fn drop(&mut self) {
        if self.permit.0.is_unenrolled.load(Ordering::Relaxed) {
            // On failure the connection still closes.
            let _ = socket2::SockRef::from(&self.stream).set_linger(Some(Duration::ZERO));
        }
    }
}

impl Drop for PodPermit {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}
