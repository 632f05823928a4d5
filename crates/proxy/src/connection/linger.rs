//! Lingering close: closing without losing the last response.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use portcullis_http2::Body;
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

/// Half-closes, and lets the client finish. Closing a socket with unread bytes sends a reset, which destroys the
/// response in flight (RFC 9112 §9.6).
pub(super) async fn close(mut stream: Stream, connection: &Connection, was_shed: bool) {
    let is_short = was_shed || connection.worker.overload.is_short_of_connections();
    connection.timer.set(if is_short { SHORT_LINGER } else { LINGER });
    let stream = &mut stream;
    let shut = with_timeout(&connection.timer, poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx))).await;
    if !matches!(shut, Some(Ok(()))) {
        return;
    }
    discard_input(stream, &connection.worker, &connection.timer).await;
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

/// Lets an HTTP/2 client end its upload after an error response. Dropping the stream resets it with NO_ERROR
/// (RFC 9113 §8.1), and curl 7.88 discards a response that arrives together with that reset.
///
/// No route's account has such a stream, so it cannot be shed. It therefore moves to a small task, which frees the
/// request's, and is reset at once while memory is short.
#[cold]
pub(super) fn discard_upload(worker: &Worker, mut stream: portcullis_http2::Stream, timer: Timer) {
    if worker.overload.is_short_of_memory() {
        return;
    }
    timer.set(LINGER);
    worker.tasks.spawn(async move {
        let discarded =
            async { while let Ok(Body::Data(_)) = poll_fn(|cx| stream.poll_body(cx, usize::MAX)).await {} };
        with_timeout(&timer, discarded).await;
    });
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
