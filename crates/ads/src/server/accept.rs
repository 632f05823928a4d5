//! The accept loop of the TCP servers. Each connection needs a semaphore permit, which lets a server bound its
//! concurrent connections or handshakes.

use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::sleep;

use crate::limits;

/// Waits for a permit, and then for a connection. `None` once the receiver of `connections` is dropped, which means
/// that the server has stopped.
pub(super) async fn next_connection<T>(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
    connections: &mpsc::Sender<T>,
) -> Option<(TcpStream, OwnedSemaphorePermit)> {
    tokio::select! {
        accepted = accept_with_permit(listener, permits) => accepted,
        () = connections.closed() => None,
    }
}

/// Waits for a permit, and then accepts a connection, retrying after errors. `None` if `permits` is closed.
async fn accept_with_permit(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> Option<(TcpStream, OwnedSemaphorePermit)> {
    let permit = Arc::clone(permits).acquire_owned().await.ok()?;
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let _ = stream.set_nodelay(true);
                return Some((stream, permit));
            }
            Err(error) => tracing::warn!(%error, "cannot accept an xDS connection"),
        }
        sleep(limits::ACCEPT_PAUSE).await;
    }
}
