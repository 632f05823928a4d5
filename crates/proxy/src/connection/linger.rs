//! Lingering close: closing a client's connection without losing the last response.
//!
//! Closing a socket that has unread input sends a TCP reset, and a reset can destroy a response that the client has not
//! read yet (RFC 9112 §9.6). So before we close, we *linger*: for a limited time, we read and discard what the client
//! still sends.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use crate::buffers::{InBuf, READ_BUFFER_BYTES};
use crate::stream::Stream;
use crate::timer::{ClientWait, Timer, with_timeout};
use crate::worker::Worker;

/// How long a client that is still sending gets to read the last response.
pub(super) const LINGER: Duration = Duration::from_secs(1);

/// Replaces `LINGER` under overload, when the connection's resources are needed for other clients.
const SHORT_LINGER: Duration = Duration::from_millis(20);

/// How long a client may go on with its upload after its response. Many clients read the response only after their
/// upload. This is nginx's `lingering_time`.
pub(super) const MAX_UPLOAD_TIME: Duration = Duration::from_secs(30);

/// The longest pause in an upload that goes on after its response. This is nginx's `lingering_timeout`.
pub(super) const MAX_UPLOAD_PAUSE: Duration = Duration::from_secs(5);

/// The most bytes that we discard of an upload that goes on after its response.
const MAX_UPLOAD_BYTES: usize = 1 << 30;

/// What became of the last request of an HTTP/1 connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastRequest {
    /// The request was shed: rejected or ended because the proxy is overloaded.
    Shed,
    /// The request has its response, but its body has not ended.
    Uploading,
    /// The request was read to its end.
    FullyRead,
}

/// Closes an HTTP/1 connection: closes our sending side, and then lingers. A client that is still uploading gets longer
/// than others, unless the proxy is short of connections.
pub(super) async fn close(mut stream: Stream, connection: &Connection, last_request: LastRequest) {
    let lingers_briefly =
        last_request == LastRequest::Shed || connection.worker.overload.is_short_of_connections();
    connection
        .timer
        .set_for_client(ClientWait::NextRequest, if lingers_briefly { SHORT_LINGER } else { LINGER });

    let stream = &mut stream;
    let shutdown =
        with_timeout(&connection.timer, poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx))).await;
    if !matches!(shutdown, Some(Ok(()))) {
        return;
    }

    let Connection { worker, timer, .. } = connection;
    if lingers_briefly || last_request != LastRequest::Uploading {
        return discard_input(stream, worker, timer).await;
    }

    let mut discarded = InBuf::new(&worker.buffers);
    let read = |cx: &mut Context<'_>| {
        discarded.clear();
        discarded.poll_fill(cx, stream, READ_BUFFER_BYTES).map(|read| read.unwrap_or(0))
    };
    Box::pin(discard_body(worker, timer, MAX_UPLOAD_TIME, read)).await;
}

/// Discards the rest of an upload, for at most `max_time` and only while the proxy is not short of connections.
///
/// `read` discards some bytes and returns their number, or zero at the end.
pub(super) async fn discard_body(
    worker: &Worker,
    timer: &Timer,
    max_time: Duration,
    mut read: impl FnMut(&mut Context<'_>) -> Poll<usize>,
) {
    let started = Instant::now();
    let mut total = 0;
    while total < MAX_UPLOAD_BYTES
        && started.elapsed() < max_time
        && !worker.overload.is_short_of_connections()
    {
        timer.set(MAX_UPLOAD_PAUSE);
        let Some(bytes @ 1..) = with_timeout(timer, poll_fn(&mut read)).await else { return };
        total += bytes;
    }
}

/// Reads until the client closes or the timer expires.
pub(super) async fn discard_input(mut stream: impl AsyncRead + Unpin, worker: &Worker, timer: &Timer) {
    let mut discarded = InBuf::new(&worker.buffers);
    let drained = poll_fn(|cx| {
        while let Ok(1..) = ready!(discarded.poll_fill(cx, &mut stream, READ_BUFFER_BYTES)) {
            discarded.clear();
        }
        Poll::Ready(())
    });
    with_timeout(timer, drained).await;
}

/// Waits for an HTTP/2 client to close the connection.
///
/// Such a client sends window updates while it reads. If we closed first, the next update would cause a TCP reset. That
/// would lose the response bytes that the kernel still buffers, possibly megabytes. The wait lasts while the client keeps
/// sending, up to the body timeout.
pub(super) async fn wait_for_close(mut stream: impl AsyncRead + Unpin, worker: &Worker, timer: &Timer) {
    let limits = &worker.shared.options.limits;
    let mut discarded = InBuf::new(&worker.buffers);
    let since = Instant::now();
    while since.elapsed() < limits.body_timeout {
        timer.set_for_client(ClientWait::NextRequest, limits.drain_idle_timeout.max(LINGER));
        let read =
            with_timeout(timer, poll_fn(|cx| discarded.poll_fill(cx, &mut stream, READ_BUFFER_BYTES))).await;
        let Some(Ok(1..)) = read else { return };
        discarded.clear();
    }
}
