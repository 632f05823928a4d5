//! Accepts connections on one of the agent's Unix sockets, without spinning when accepting fails.
//!
//! If `accept` fails, for example for lack of descriptors, the connection stays queued and the socket stays readable.
//! The main loop would wake and fail again at once. So the socket is left alone for a while after a failure.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::time::Instant;

use portcullis_io::{Operation, Retry};

use crate::protocol::{Channel, Listener};

/// A listening Unix socket that stops accepting for a while after a failure.
pub(super) struct Acceptor {
    listener: Listener,
    /// Reports failures, and times the pause after each.
    retry: Retry,
}

impl Acceptor {
    /// Listens on a socket at `path`, whose file gets the permissions `mode`.
    pub(super) fn bind(path: &Path, mode: u32) -> io::Result<Self> {
        let listener = Listener::bind(path, mode)?;
        Ok(Self { listener, retry: Retry::new(Operation::AcceptAgentConnection, path.display()) })
    }

    /// Accepts a waiting connection. `None` if there is none, if accepting fails, or during the pause after a failure.
    pub(super) fn accept(&mut self) -> Option<Channel> {
        if self.paused_until().is_some() && !self.retry.is_due() {
            return None;
        }
        let accepted = self.listener.accept();
        self.retry.record(&accepted);
        accepted.ok().flatten()
    }

    /// When to accept again after a failure. `None` if accepting is not paused.
    pub(super) fn paused_until(&self) -> Option<Instant> {
        self.retry.due()
    }

    /// The descriptor to poll for a connection. `None` during a pause: the listener is still readable then, so polling it
    /// would wake the main loop at once.
    pub(super) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        if self.paused_until().is_some() {
            return None;
        }
        Some(self.listener.as_fd())
    }
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, SockAddr, Socket, Type};

    use super::*;

    #[test]
    fn after_a_failure_the_listener_is_not_waited_on_until_a_retry_succeeds() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let mut acceptor = Acceptor::bind(&path, 0o600).unwrap();
        let client = Socket::new(Domain::UNIX, Type::SEQPACKET, None).unwrap();
        client.connect(&SockAddr::unix(&path).unwrap()).unwrap();
        acceptor.retry.failed("no descriptor");
        assert!(acceptor.descriptor().is_none());
        acceptor.retry.sleep();
        assert!(acceptor.accept().is_some());
        assert!(acceptor.descriptor().is_some());
        assert_eq!(acceptor.paused_until(), None);
    }
}
