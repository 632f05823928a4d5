//! Closing without losing what was said last.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use crate::buffers::{InBuf, READ};
use crate::stream::Stream;
use crate::timer::{Timer, within};
use crate::worker::Worker;

/// How long a client may take to read an answer after which we close, while it still sends.
const LINGER: Duration = Duration::from_secs(1);

/// Says that nothing follows, and lets the client finish: closing a socket with unread bytes resets the connection,
/// and a reset destroys the answer on its way (RFC 9112 §9.6).
pub(super) async fn close(mut stream: Stream, connection: &Connection) {
    connection.timer.set(LINGER);
    let stream = &mut stream;
    let shut = within(&connection.timer, poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx))).await;
    if !matches!(shut, Some(Ok(()))) {
        return;
    }
    let mut waste = InBuf::new(&connection.worker.buffers);
    let drained = poll_fn(|cx| {
        loop {
            waste.clear();
            match waste.poll_fill(cx, stream, READ) {
                Poll::Ready(Ok(read)) if read > 0 => {}
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return Poll::Pending,
            }
        }
    });
    within(&connection.timer, drained).await;
}

/// Waits for a client of HTTP/2 to close. It acknowledges what it reads, so that megabytes which the kernel still has for it
/// would be lost by closing first. It is waited for while it is heard from, as long as a body would be.
pub(super) async fn outwait(mut stream: impl AsyncRead + Unpin, worker: &Worker, timer: &Timer) {
    let limits = &worker.shared.options.limits;
    let (mut waste, since) = (InBuf::new(&worker.buffers), Instant::now());
    while since.elapsed() < limits.body_timeout {
        timer.set(limits.drain_idle_timeout.max(LINGER));
        let read = within(timer, poll_fn(|cx| waste.poll_fill(cx, &mut stream, READ))).await;
        let Some(Ok(1..)) = read else { return };
        waste.clear();
    }
}
