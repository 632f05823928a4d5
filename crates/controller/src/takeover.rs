//! Hot restart (`run --takeover SOCKET`): a new process inherits the listening sockets of the old one, so that
//! changing the binary or its options never leaves a port without a listener.
//!
//! The protocol has these steps:
//!
//! 1. The old process listens on SOCKET. The new one connects, and receives all TCP and UDP sockets ([`message`]).
//! 2. The new process reports when it is serving, and on which addresses it serves QUIC.
//! 3. Only then does the old process stop accepting and receiving. It removes SOCKET, sends its *relays*, and drains.
//!
//! Relays are needed because all QUIC connections on a port share the UDP sockets that the new process now reads. Through the relays, the new process
//! forwards the packets of the old process's connections.
//!
//! If the new process exits before step 3, the old one is unaffected.

mod descriptors;
mod message;

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use portcullis_proxy::{DrainingRelays, HandoverError, Identity, ProxyHandle};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use crate::FatalError;

/// The first byte that the new process sends. It is the version of the protocol.
const HELLO: u8 = b'2';
/// The byte that the new process sends once it is serving.
const SERVING: u8 = b'S';
/// How long either side waits for the next message, except for [`SERVING`].
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the new process may take to start serving.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The connection to the old process.
pub(crate) struct Predecessor {
    stream: UnixStream,
    /// The path of the socket that the old process listens on.
    path: PathBuf,
}

/// What the new process receives from the old one.
pub(crate) struct InheritedSockets {
    pub(crate) predecessor: Predecessor,
    pub(crate) sockets: Vec<OwnedFd>,
    /// The old process's QUIC identity. The new process derives its own from it, so that it can tell which process a packet is for.
    pub(crate) identity: Identity,
}

/// Requests the listening sockets of the process at `path`. Returns `None` if no process listens there.
pub(crate) async fn request(path: &Path) -> Result<Option<InheritedSockets>, FatalError> {
    let mut stream = match UnixStream::connect(path).await {
        Ok(stream) => stream,
        Err(error) if is_not_listening(&error) => return Ok(None),
        Err(error) => return Err(request_failed(path, &error)),
    };

    let exchange = async {
        stream.write_all(&[HELLO]).await?;
        let (payload, sockets) = message::receive(&mut stream).await?;
        Ok((serde_json::from_slice(&payload)?, sockets))
    };
    let (identity, sockets) =
        within(MESSAGE_TIMEOUT, exchange).await.map_err(|error| request_failed(path, &error))?;
    tracing::info!(sockets = sockets.len(), "taking over");
    let predecessor = Predecessor { stream, path: path.to_path_buf() };
    Ok(Some(InheritedSockets { predecessor, sockets, identity }))
}

/// Runs an I/O operation, and fails with `TimedOut` if it takes longer than `limit`.
async fn within<T>(limit: Duration, operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, operation).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

fn is_not_listening(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused)
}

fn request_failed(path: &Path, error: &io::Error) -> FatalError {
    FatalError::new(format!(
        "--takeover {}: the running process did not hand over its sockets: {error}",
        path.display()
    ))
    .hint("run both processes as the same user, and stop the old one if it does not respond")
}

impl Predecessor {
    /// Tells the old process that this process is serving, and on which QUIC addresses. Then waits until the old process has stopped accepting and has freed
    /// the socket path.
    ///
    /// Returns the relays to the old process's QUIC connections. If it does not respond, there are no relays, and those connections are lost.
    pub(crate) async fn release(mut self, quic_addresses: &[SocketAddr]) -> DrainingRelays {
        let handshake = timeout(MESSAGE_TIMEOUT, async {
            self.stream.write_all(&[SERVING]).await?;
            message::write(&mut self.stream, &serde_json::to_vec(quic_addresses)?).await?;
            let (payload, relay_sockets) = message::receive(&mut self.stream).await?;
            DrainingRelays::from_parts(&payload, relay_sockets).map_err(io::Error::other)
        });
        match handshake.await {
            Ok(Ok(relays)) => return relays,
            Ok(Err(error)) => {
                tracing::warn!(%error, "the old process did not confirm the takeover");
            }
            Err(_) => tracing::warn!("timed out waiting for the old process to confirm the takeover"),
        }

        // The old process may hang or be in the middle of being killed, so its socket file may still exist. We remove it, because we must listen there next.
        let _ = fs::remove_file(&self.path);
        DrainingRelays::default()
    }
}

/// The socket that the next process connects to.
pub(crate) struct TakeoverListener {
    listener: UnixListener,
    path: PathBuf,
}

impl TakeoverListener {
    /// Listens for the next process. Only root and the same user are accepted.
    pub(crate) fn listen(path: &Path) -> Result<TakeoverListener, FatalError> {
        let failure = |error: io::Error| {
            FatalError::new(format!("--takeover {}: {error}", path.display()))
                .hint("choose a socket path in a directory that this user can write to")
        };

        // A socket that nobody listens on is left over from an earlier process, and is removed. Connecting to a file that is
        // not a socket fails with the same error, and such a file must stay. So the file's type is checked as well.
        let is_socket = fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_socket());
        let is_stale = is_socket
            && std::os::unix::net::UnixStream::connect(path)
                .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
        if is_stale {
            fs::remove_file(path).map_err(failure)?;
        }

        let listener = UnixListener::bind(path).map_err(failure)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).map_err(failure)?;
        Ok(TakeoverListener { listener, path: path.to_path_buf() })
    }

    /// Waits until a new process is serving on this process's sockets.
    pub(crate) async fn wait_for_takeover(&self, proxy: &Arc<ProxyHandle>) {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => match self.hand_over(stream, proxy).await {
                    Ok(()) => return,
                    Err(error) => {
                        tracing::warn!(%error, "takeover failed: the new process did not start serving");
                    }
                },
                Err(error) => {
                    tracing::warn!(%error, "cannot accept on the takeover socket");
                    tokio::time::sleep(MESSAGE_TIMEOUT).await;
                }
            }
        }
    }

    /// The old process's side of the protocol. An error leaves this process serving: nothing is released until the new
    /// one has reported that it serves.
    async fn hand_over(&self, mut stream: UnixStream, proxy: &Arc<ProxyHandle>) -> io::Result<()> {
        let our_uid = rustix::process::geteuid().as_raw();
        let peer_uid = stream.peer_cred()?.uid();
        if peer_uid != our_uid && peer_uid != 0 {
            return Err(io::ErrorKind::PermissionDenied.into());
        }

        let version = within(MESSAGE_TIMEOUT, stream.read_u8()).await?;
        if version != HELLO {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "it uses a different takeover protocol version",
            ));
        }

        let handover = proxy.prepare_handover()?;
        let identity = serde_json::to_vec(&handover.identity)?;
        within(MESSAGE_TIMEOUT, message::send(&mut stream, &identity, &handover.sockets)).await?;

        let reply = within(STARTUP_TIMEOUT, stream.read_u8()).await?;
        if reply != SERVING {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let payload = within(MESSAGE_TIMEOUT, message::read(&mut stream)).await?;
        let quic_addresses: Vec<SocketAddr> = serde_json::from_slice(&payload)?;

        // From here on, the takeover cannot fail any more.
        let relays = proxy.complete_handover(handover, &quic_addresses).into_parts();
        self.remove_socket_file();
        if let Err(error) = send_relays(&mut stream, relays).await {
            tracing::warn!(%error, "cannot hand over HTTP/3 connections to the new process");
        }
        Ok(())
    }

    fn remove_socket_file(&self) {
        // It does not matter if it was already removed.
        let _ = fs::remove_file(&self.path);
    }
}

/// Sends the new process, which is now serving, the relays that forward QUIC packets to this one.
async fn send_relays(
    stream: &mut UnixStream,
    relays: Result<(Vec<u8>, Vec<OwnedFd>), HandoverError>,
) -> io::Result<()> {
    let (payload, relay_sockets) = relays.map_err(io::Error::other)?;
    timeout(MESSAGE_TIMEOUT, message::send(stream, &payload, &relay_sockets)).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_stale_socket_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let stale = folder.path().join("takeover.sock");
        drop(UnixListener::bind(&stale).unwrap());
        assert_eq!(TakeoverListener::listen(&stale).map(|listener| listener.path).ok(), Some(stale));

        let file = folder.path().join("gateway.yaml");
        fs::write(&file, "kind: Gateway").unwrap();
        assert!(TakeoverListener::listen(&file).is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "kind: Gateway");
    }

    #[tokio::test]
    async fn the_socket_is_taken_from_an_old_process_that_does_not_confirm() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("takeover.sock");
        let old = UnixListener::bind(&path).unwrap();
        let stream = UnixStream::connect(&path).await.unwrap();
        drop(old.accept().await.unwrap());
        assert!(TakeoverListener::listen(&path).is_err(), "the old process still listens");

        Predecessor { stream, path: path.clone() }.release(&[]).await;
        assert_eq!(TakeoverListener::listen(&path).map(|listener| listener.path).ok(), Some(path));
    }
}
