//! systemd socket activation (sd_listen_fds(3)) and status notification (sd_notify(3)). Without systemd these do
//! nothing.

use std::os::fd::OwnedFd;

use listenfd::ListenFd;
use sd_notify::NotifyState;

use crate::FatalError;

/// The sockets that the service manager opened for this process.
pub(crate) fn sockets() -> Result<Vec<OwnedFd>, FatalError> {
    let mut listen_fds = ListenFd::from_env();
    let sockets = (0..listen_fds.len()).map(|index| match listen_fds.take_tcp_listener(index) {
        Ok(listener) => Ok(listener.map(OwnedFd::from)),
        Err(_) => listen_fds.take_udp_socket(index).map(|socket| socket.map(OwnedFd::from)),
    });
    let sockets = sockets.collect::<Result<Vec<_>, _>>().map_err(|error| {
        FatalError::new(format!("the service manager passed a socket that is neither TCP nor UDP: {error}"))
            .hint(
                "in the .socket unit, use only ListenStream= and ListenDatagram= with IP addresses and ports",
            )
    })?;
    Ok(sockets.into_iter().flatten().collect())
}

/// Reports readiness, and that this is the main process, which changes in a takeover.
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
