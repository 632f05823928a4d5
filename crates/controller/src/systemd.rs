//! systemd socket activation (sd_listen_fds(3)) and status notification (sd_notify(3)). Without systemd these do
//! nothing.

use std::os::fd::OwnedFd;

use listenfd::ListenFd;
use sd_notify::NotifyState;

use crate::FatalError;

/// The sockets that the service manager opened for this process.
pub(crate) fn sockets() -> Result<Vec<OwnedFd>, FatalError> {
    let mut listen_fds = ListenFd::from_env();
    let mut sockets = Vec::new();
    for index in 0..listen_fds.len() {
        let socket = take_socket(&mut listen_fds, index).map_err(|error| {
            FatalError::new(format!(
                "the service manager passed a socket that is neither TCP nor UDP: {error}"
            ))
            .hint(
                "in the .socket unit, use only ListenStream= and ListenDatagram= with IP addresses and ports",
            )
        })?;
        if let Some(socket) = socket {
            sockets.push(socket);
        }
    }
    Ok(sockets)
}

/// Takes one socket as a TCP listener, or else as a UDP socket. `None` if it was already taken.
fn take_socket(listen_fds: &mut ListenFd, index: usize) -> std::io::Result<Option<OwnedFd>> {
    if let Ok(listener) = listen_fds.take_tcp_listener(index) {
        return Ok(listener.map(OwnedFd::from));
    }
    let socket = listen_fds.take_udp_socket(index)?;
    Ok(socket.map(OwnedFd::from))
}

/// Tells systemd that the service is ready. Also tells it that this is now the service's main process, which changes in a hot restart.
pub(crate) fn serving() {
    notify(&[NotifyState::MainPid(std::process::id()), NotifyState::Ready]);
}

/// Reports that this process is stopping.
pub(crate) fn stopping() {
    notify(&[NotifyState::Stopping]);
}

fn notify(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}
