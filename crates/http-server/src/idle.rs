//! An idle timeout for a TCP stream.

use std::io;
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

/// A stream whose reads and writes fail once neither has made progress for `timeout`, unless `is_streaming` is true.
pub(crate) struct IdleTimeout {
    /// Shared, so that `connection` can watch for the client's close while hyper is only writing.
    stream: Arc<TcpStream>,
    timeout: Duration,
    deadline: Pin<Box<Sleep>>,
    /// Becomes true when a streaming response begins, which may be silent for any length of time.
    is_streaming: watch::Receiver<bool>,
}

impl IdleTimeout {
    pub(crate) fn new(
        stream: Arc<TcpStream>,
        timeout: Duration,
        is_streaming: watch::Receiver<bool>,
    ) -> Self {
        Self { stream, timeout, deadline: Box::pin(sleep(timeout)), is_streaming }
    }

    /// Tries `operation` whenever `poll_ready` says that it may succeed. Fails if the timeout passes first.
    fn poll_io(
        &mut self,
        cx: &mut Context<'_>,
        poll_ready: fn(&TcpStream, &mut Context<'_>) -> Poll<io::Result<()>>,
        mut operation: impl FnMut(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        while poll_ready(&self.stream, cx)?.is_ready() {
            match operation(&self.stream) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => {
                    self.deadline.as_mut().reset(Instant::now() + self.timeout);
                    return Poll::Ready(result);
                }
            }
        }

        if *self.is_streaming.borrow() {
            return Poll::Pending;
        }
        self.deadline.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for IdleTimeout {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_io(cx, TcpStream::poll_read_ready, |stream| stream.try_read_buf(buffer)))?;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for IdleTimeout {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_io(cx, TcpStream::poll_write_ready, |stream| stream.try_write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(SockRef::from(&*self.stream).shutdown(Shutdown::Write))
    }
}
