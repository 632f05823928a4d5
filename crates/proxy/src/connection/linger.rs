//! Lingering close: closing without losing the last response.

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

/// The same after shedding a request, or while the proxy is short of connections.
const SHORT_LINGER: Duration = Duration::from_millis(20);

/// Many clients read their response only after their upload. They may send for this long, with pauses up to
/// [`UPLOAD_PAUSE`], and at most [`UPLOAD_BYTES`]. The times are nginx's `lingering_time` and `lingering_timeout`.
pub(super) const UPLOAD_TIME: Duration = Duration::from_secs(30);
pub(super) const UPLOAD_PAUSE: Duration = Duration::from_secs(5);
const UPLOAD_BYTES: usize = 1 << 30;

/// What became of the last request of an HTTP/1 connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastRequest {
    Shed,
    /// It has its response, but its body has not ended.
    Uploading,
    Other,
}

/// Half-closes, and lets the client finish. Closing a socket with unread bytes sends a reset, which destroys the
/// response in flight (RFC 9112 §9.6).
pub(super) async fn close(mut stream: Stream, connection: &Connection, last_request: LastRequest) {
    let is_short = last_request == LastRequest::Shed || connection.worker.overload.is_short_of_connections();
    connection.timer.set_for_client(ClientWait::NextRequest, if is_short { SHORT_LINGER } else { LINGER });
    let stream = &mut stream;
    let shut = with_timeout(&connection.timer, poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx))).await;
    if !matches!(shut, Some(Ok(()))) {
        return;
    }
    let Connection { worker, timer, .. } = connection;
    if is_short || last_request != LastRequest::Uploading {
        return discard_input(stream, worker, timer).await;
    }

    let mut discarded = InBuf::new(&worker.buffers);
    let read = |cx: &mut Context<'_>| {
        discarded.clear();
        discarded.poll_fill(cx, stream, READ_BUFFER_BYTES).map(|read| read.unwrap_or(0))
    };
    Box::pin(discard_body(worker, timer, UPLOAD_TIME, read)).await;
}

/// Discards the rest of an upload, within its bounds and while the proxy has room. `read` yields the bytes that it has
/// discarded, and zero at the end.
pub(super) async fn discard_body(
    worker: &Worker,
    timer: &Timer,
    max_time: Duration,
    mut read: impl FnMut(&mut Context<'_>) -> Poll<usize>,
) {
    let started = Instant::now();
    let mut total = 0;
    while total < UPLOAD_BYTES && started.elapsed() < max_time && !worker.overload.is_short_of_connections() {
        timer.set(UPLOAD_PAUSE);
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

/// Waits for an HTTP/2 client to close. It sends window updates as it reads, so closing first would cause a reset
/// and lose what the kernel still buffers for it, possibly megabytes. The wait lasts while the client is active, up
/// to the body timeout.
pub(super) async fn wait_for_close(mut stream: impl AsyncRead + Unpin, worker: &Worker, timer: &Timer) {
    let limits = &worker.shared.options.limits;
    let (mut discarded, since) = (InBuf::new(&worker.buffers), Instant::now());
    while since.elapsed() < limits.body_timeout {
        timer.set_for_client(ClientWait::NextRequest, limits.drain_idle_timeout.max(LINGER));
        let read =
            with_timeout(timer, poll_fn(|cx| discarded.poll_fill(cx, &mut stream, READ_BUFFER_BYTES))).await;
        let Some(Ok(1..)) = read else { return };
        discarded.clear();
    }
}
