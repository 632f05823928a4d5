//! The one PING that `h2` lets a connection have outstanding, shared by keepalive and window tuning.

use std::task::{Context, Poll};

use h2::{Ping, PingPong};

/// Sends PING frames and notices their acknowledgements.
pub(crate) struct Pinger {
    pings: Option<PingPong>,
    is_outstanding: bool,
}

impl Pinger {
    pub(crate) fn new(pings: Option<PingPong>) -> Pinger {
        Pinger { pings, is_outstanding: false }
    }

    /// Sends a PING, unless one is outstanding. False if the connection has ended.
    pub(super) fn send(&mut self) -> bool {
        self.is_outstanding = self.is_outstanding
            || self.pings.as_mut().is_some_and(|pings| pings.send_ping(Ping::opaque()).is_ok());
        self.is_outstanding
    }

    /// Ready when no PING is outstanding.
    pub(super) fn poll_acknowledged(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(pings) = self.pings.as_mut().filter(|_| self.is_outstanding) {
            self.is_outstanding = !matches!(pings.poll_pong(cx), Poll::Ready(Ok(_)));
        }
        if self.is_outstanding { Poll::Pending } else { Poll::Ready(()) }
    }
}
