//! Notices that an HTTP/1 client has left while nothing is read from it.
//!
//! A client that closes sends the same FIN as a client that only half-closes and still wants its response. So after a
//! FIN, the request ends only once no bytes have been sent or received for the time limit `half-close-timeout`. A TCP
//! reset ends the request at once.

use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use crate::stream::Stream;
use crate::timer::Timer;

/// How often the socket is checked. A timer is needed because no read is pending that would wake the task.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The state of a connection whose reads are paused.
pub(super) struct ClientState<'s> {
    pub(super) stream: &'s Stream,
    /// Whether the end of the client's input has been read.
    pub(super) is_half_closed: bool,
    /// Whether a part of the response is waiting for the client to read it. Such a client is only slow, not gone: if it
    /// had closed its socket, the earlier response bytes would have caused a TCP reset.
    pub(super) has_output: bool,
    /// The bytes sent and received so far.
    pub(super) progress: u64,
}

/// Watches the client of one exchange.
pub(super) struct DisconnectWatch {
    timer: Timer,
    /// How long a half-closed client may make no progress. Zero disables the timeout.
    half_close_timeout: Duration,
    /// The client's `progress` at the last check.
    progress: u64,
    /// When the client was last seen open, or making progress.
    alive_at: Instant,
}

impl DisconnectWatch {
    pub(super) fn new(timer: Timer, half_close_timeout: Duration, progress: u64) -> DisconnectWatch {
        let now = Instant::now();
        timer.set_at(now + CHECK_INTERVAL);
        DisconnectWatch { timer, half_close_timeout, progress, alive_at: now }
    }

    /// Ready when the client counts as gone.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, client: &ClientState<'_>) -> Poll<()> {
        loop {
            ready!(self.timer.poll_expired(cx));
            let now = Instant::now();

            let has_sent_fin = client.is_half_closed || client.stream.is_read_closed();
            if !has_sent_fin || client.has_output || client.progress != self.progress {
                self.alive_at = now;
                self.progress = client.progress;
            }

            let has_timed_out =
                !self.half_close_timeout.is_zero() && now - self.alive_at >= self.half_close_timeout;
            if has_timed_out || client.stream.is_broken() {
                return Poll::Ready(());
            }
            self.timer.set_at(now + CHECK_INTERVAL);
        }
    }
}
