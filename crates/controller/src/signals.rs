//! Signal handling.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::FatalError;

/// What a signal asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalAction {
    /// SIGTERM or SIGINT.
    Shutdown,
    /// SIGHUP or SIGUSR1, as sent by log rotation and service managers.
    Reload,
}

/// Handlers for the signals that would otherwise terminate the process.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    user_defined1: Signal,
}

impl Signals {
    /// Installs the handlers.
    pub(crate) fn listen() -> Result<Self, FatalError> {
        let install = |kind| {
            signal(kind).map_err(|error| FatalError::new(format!("cannot install signal handlers: {error}")))
        };
        Ok(Self {
            terminate: install(SignalKind::terminate())?,
            interrupt: install(SignalKind::interrupt())?,
            hangup: install(SignalKind::hangup())?,
            user_defined1: install(SignalKind::user_defined1())?,
        })
    }

    /// The next signal.
    pub(crate) async fn next(&mut self) -> SignalAction {
        tokio::select! {
            _ = self.terminate.recv() => SignalAction::Shutdown,
            _ = self.interrupt.recv() => SignalAction::Shutdown,
            _ = self.hangup.recv() => SignalAction::Reload,
            _ = self.user_defined1.recv() => SignalAction::Reload,
        }
    }

    /// The next SIGTERM or SIGINT.
    pub(crate) async fn shutdown(&mut self) {
        while self.next().await != SignalAction::Shutdown {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Log rotation sends either one; neither may terminate the process.
    #[test]
    fn sighup_and_sigusr1_request_a_reload() {
        crate::runtime().unwrap().block_on(async {
            let mut signals = Signals::listen().unwrap();
            for name in ["HUP", "USR1"] {
                let script = format!("kill -{name} $PPID");
                assert!(std::process::Command::new("sh").args(["-c", &script]).status().unwrap().success());
                assert_eq!(signals.next().await, SignalAction::Reload);
            }
        });
    }
}
