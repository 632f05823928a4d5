//! Moves the bytes of an HTTP/2 connection between its socket and the codec.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use portcullis_http2::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes of one read.
const READ_BYTES: usize = 64 * 1024;

thread_local! {
    /// The codec consumes all that it is given, so all connections of a worker can share one read buffer.
    static READ_BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_BYTES].into());
}

/// A connection and its socket. Dropping it fails the open streams.
///
/// Each poll of the connection's task must call [`Self::poll_receive`] (or `poll_receive_in_turns`) first and
/// [`Self::poll_send`] last. One write then carries both the frames that the streams have produced since the last poll,
/// and the replies to what was just read.
pub(crate) struct Transport<S> {
    pub(crate) connection: Connection,
    pub(crate) stream: S,
    /// The codec takes no more input until more of its output is written.
    is_paused: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Transport<S> {
    pub(crate) fn new(connection: Connection, stream: S) -> Transport<S> {
        Transport { connection, stream, is_paused: false }
    }

    /// Reads what has arrived. Ready when the peer has closed the socket, or reading has failed.
    pub(crate) fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_read(cx, usize::MAX)
    }

    /// Like [`Self::poll_receive`], but lets other tasks run after every `READ_BYTES`.
    ///
    /// A few connections' windows can let in more data than there is memory left. That memory is accounted for only when
    /// the streams' tasks run, so they must get a turn between two large reads.
    pub(crate) fn poll_receive_in_turns(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_read(cx, READ_BYTES)
    }

    /// Feeds the codec until the socket has no more data, the codec pauses, or `bytes_per_turn` have been read.
    fn poll_read(&mut self, cx: &mut Context<'_>, bytes_per_turn: usize) -> Poll<()> {
        // Between `resume` here and `suspend` in `poll_send`, the codec knows that this task is running, and does not wake it.
        self.connection.resume();
        let mut received = 0;
        READ_BUFFER.with_borrow_mut(|buffer| {
            loop {
                self.is_paused = !self.connection.wants_input();
                if self.is_paused {
                    return Poll::Pending;
                }

                let mut input = ReadBuf::new(buffer);
                let read = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut input));
                if read.is_err() || input.filled().is_empty() {
                    return Poll::Ready(());
                }
                self.connection.receive(input.filled(), Instant::now());

                received += input.filled().len();
                if received >= bytes_per_turn {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
        })
    }

    /// Writes the output. Ready when none is left; the task is woken when there is more.
    pub(crate) fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let written =
            self.connection.poll_write(|output| match Pin::new(&mut self.stream).poll_write(cx, output) {
                Poll::Ready(Ok(0)) => Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => written,
            });
        self.connection.suspend(cx);

        // Writing may have ended a pause in reading, and no socket event would report that.
        if self.is_paused && self.connection.wants_input() {
            cx.waker().wake_by_ref();
        }

        ready!(written)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// Reads and writes. Ready when the connection has finished or its socket has.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let is_closed = self.poll_receive(cx).is_ready();
        let is_broken = matches!(self.poll_send(cx), Poll::Ready(Err(_)));
        if is_closed || is_broken || self.connection.is_finished() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Writes the last output, and closes the sending side.
    pub(crate) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl<S> Drop for Transport<S> {
    fn drop(&mut self) {
        self.connection.close();
    }
}
