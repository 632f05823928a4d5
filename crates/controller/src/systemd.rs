//! systemd socket activation (sd_listen_fds(3)) and status notification (sd_notify(3)). Without systemd these do
//! nothing.

use std::os::fd::OwnedFd;

use listenfd::ListenFd;
use sd_notify::NotifyState;

use crate::Failure;

/// The sockets that the service manager opened for this process.
pub(crate) fn sockets() -> Result<Vec<OwnedFd>, Failure> {
    let mut given = ListenFd::from_env();
    let sockets = (0..given.len()).map(|index| match given.take_tcp_listener(index) {
        Ok(listener) => Ok(listener.map(OwnedFd::from)),
        Err(_) => given.take_udp_socket(index).map(|socket| socket.map(OwnedFd::from)),
    });
    let sockets = sockets.collect::<Result<Vec<_>, _>>().map_err(|error| {
        Failure::new(format!("the service manager gave a socket that is neither of TCP nor of UDP: {error}"))
            .hint("a .socket unit for Portcullis has ListenStream= and ListenDatagram= with addresses and ports only")
    })?;
    Ok(sockets.into_iter().flatten().collect())
}

/// Reports readiness, and that this is the main process, which changes in a takeover.
pub(crate) fn serving() {
    tell(&[NotifyState::MainPid(std::process::id()), NotifyState::Ready]);
}

/// Reports that this process is stopping.
pub(crate) fn stopping() {
    tell(&[NotifyState::Stopping]);
}

fn tell(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(%error, "the service manager cannot be told");
    }
}
