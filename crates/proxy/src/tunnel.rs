//! Tunnels, for L4 routes and upgraded HTTP connections such as WebSockets: bytes are relayed unchanged between two
//! connections until both directions have closed.
//!
//! Each direction copies through a buffer. After a large read between two plain TCP sockets, it switches to zero-copy
//! `splice(2)` until reads become small again.
//!
//! The caller must close both connections as soon as a tunnel ends. On plain TCP we skip the last `shutdown`, and rely on
//! that close to send the FIN.
//!
//! To protect against overload, the memory that a tunnel holds is charged to its route, through the tunnel's `Admission`.
//! When the route is short of memory, the tunnel uses small buffers, then pauses, and at worst is ended.

#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), path = "tunnel/no_splice.rs")]
mod splice;

use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::{LocalBoxFuture, OptionFuture};
use portcullis_telemetry::WorkerMetrics;
use tokio::io::{AsyncRead, AsyncWrite, Interest};
use tokio::net::TcpStream;

use self::splice::Splicer;
use crate::buffers::{BULK_BUFFER_BYTES, InBuf, READ_BUFFER_BYTES};
use crate::overload::{Admission, Backlog};
use crate::platform::tcp;
use crate::reason::Reason;
use crate::timer::Timer;
use crate::turns::{TransferTurn, Turns};

/// What the tunnels of a worker share.
pub(crate) struct Tunnels {
    splicer: Splicer,
    turns: Turns,
}

impl Tunnels {
    pub(crate) fn new(turns: &Turns) -> Tunnels {
        Tunnels { splicer: Splicer::default(), turns: turns.clone() }
    }
}

/// One of a tunnel's two connections.
pub(crate) trait TunnelStream: AsyncRead + AsyncWrite + Unpin {
    /// The TCP socket, if bytes go over it without TLS or framing.
    fn raw_socket(&self) -> Option<&TcpStream> {
        None
    }

    /// Makes closing the stream send a reset, which frees the bytes that the kernel has not sent yet. It does nothing if the
    /// stream has no TCP socket of its own.
    fn discard_unsent(&self) {}

    /// The bytes that the stream holds in memory: those received and not read yet, and those written and not sent.
    fn held_bytes(&self) -> usize {
        0
    }

    /// Whether this is an HTTP/2 or HTTP/3 stream. Its peer can send a whole flow-control window, and that data takes our
    /// memory even if we do not read it.
    fn has_window(&self) -> bool {
        false
    }

    /// The stream's TCP socket, with or without TLS, unless other streams share it.
    fn own_socket(&self) -> Option<&TcpStream> {
        None
    }
}

/// Bytes received from and sent to the client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BytesRelayed {
    pub(crate) received: u64,
    pub(crate) sent: u64,
}

/// What an upgraded connection takes over from its request.
pub(crate) struct TunnelStart {
    /// What the endpoint has already sent.
    pub(crate) from_endpoint: InBuf,
    pub(crate) timeouts: Option<Box<TunnelTimeouts>>,
    pub(crate) terms: Box<TunnelTerms>,
}

/// What may end an upgraded connection besides its timeouts.
pub(crate) struct TunnelTerms {
    /// The route's overload permits, which limit what the tunnel may buffer.
    pub(crate) admission: Option<Admission>,
    /// Completes when the client has lost access.
    pub(crate) revoked: Option<LocalBoxFuture<'static, ()>>,
}

/// The timeouts that an upgraded connection keeps from its request.
pub(crate) struct TunnelTimeouts {
    pub(crate) timer: Timer,
    /// The timeout for inactivity in both directions. Zero disables it.
    pub(crate) idle: Duration,
    pub(crate) deadline: Option<Instant>,
}

/// How a tunnel ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// Both sides closed cleanly.
    Closed,
    /// The client's connection broke.
    ClientError,
    /// The endpoint's connection broke.
    EndpointError,
    /// The idle timeout expired.
    Idle,
    /// The proxy ended the tunnel.
    Interrupted(Reason),
}

/// One direction of a tunnel, from its *source* to its *sink*.
struct Pipe<'w> {
    tunnels: &'w Tunnels,
    buffer: InBuf,
    /// The last read from the source was large, so the next one should use a large buffer or `splice`.
    was_read_large: bool,
    /// The route has enough memory for large buffers.
    may_use_large_buffers: bool,
    /// The route has no memory for another buffer, so reading pauses. `Admission` wakes the task to check again.
    is_paused: bool,
    /// Makes a large transfer take turns with the worker's other tasks.
    turn: TransferTurn,
    source: SourceState,
    /// The source's end has been passed on, so this direction has finished.
    shut_down: bool,
    transferred: u64,
}

/// What reading has found out about a pipe's source. An end or an error is passed on to the sink only after the buffered
/// bytes have been written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SourceState {
    Open,
    Ended,
    Broken,
}

/// Which end of a pipe broke.
enum BrokenEnd {
    Source,
    Sink,
}

impl Pipe<'_> {
    fn new(tunnels: &Tunnels, buffer: InBuf) -> Pipe<'_> {
        Pipe {
            tunnels,
            buffer,
            was_read_large: false,
            may_use_large_buffers: false,
            is_paused: false,
            turn: TransferTurn::default(),
            source: SourceState::Open,
            shut_down: false,
            transferred: 0,
        }
    }

    /// Relays with `splice` if possible, and returns whether any bytes were moved.
    fn splice(
        &mut self,
        cx: &mut Context<'_>,
        from: &impl TunnelStream,
        to: &impl TunnelStream,
    ) -> Result<bool, BrokenEnd> {
        if !self.was_read_large || !self.may_use_large_buffers {
            return Ok(false);
        }
        let (Some(from), Some(to)) = (from.raw_socket(), to.raw_socket()) else { return Ok(false) };
        if from.poll_read_ready(cx).is_pending() {
            // The socket has no data, or Tokio wants this task to yield. `splice` bypasses Tokio, so this check is what
            // keeps a busy tunnel from running forever.
            return Ok(false);
        }

        // What the sink did not take is left in the buffer, and counted when it is written.
        let read_len = self.tunnels.splicer.transfer(from, to, &mut self.buffer)?;
        self.transferred += (read_len - self.buffer.filled().len()) as u64;
        let is_small_read = (1..READ_BUFFER_BYTES).contains(&read_len);
        self.was_read_large = !is_small_read;
        Ok(read_len > 0)
    }

    /// Relays from `from` to `to`. Ready when the source has closed and that close has been passed on to the sink. The
    /// tunnel's other direction may still continue.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut impl TunnelStream,
        to: &mut impl TunnelStream,
        is_other_direction_done: bool,
    ) -> Poll<Result<(), BrokenEnd>> {
        while !self.shut_down {
            while !self.buffer.is_empty() {
                let written = ready!(Pin::new(&mut *to).poll_write(cx, self.buffer.filled()));
                match written.map_err(|_| BrokenEnd::Sink)? {
                    0 => return Poll::Ready(Err(BrokenEnd::Sink)),
                    written => self.advance(written),
                }
            }

            match self.source {
                SourceState::Open => {
                    // A paused pipe stops reading, to save memory. That is pointless for an HTTP/2 or HTTP/3 source,
                    // whose data arrives in our memory whether or not we read it.
                    if self.is_paused && !from.has_window() {
                        ready!(Pin::new(&mut *to).poll_flush(cx)).map_err(|_| BrokenEnd::Sink)?;
                        return Poll::Pending;
                    }

                    ready!(self.turn.poll(cx, &self.tunnels.turns, self.transferred));
                    if self.splice(cx, from, to)? {
                        continue;
                    }

                    if self.poll_read(cx, from).is_pending() {
                        self.turn.note_idle();
                        ready!(Pin::new(&mut *to).poll_flush(cx)).map_err(|_| BrokenEnd::Sink)?;
                        return Poll::Pending;
                    }
                    self.queue_last_bytes_with_fin(cx, from, to);
                }

                // Both directions have ended, so the caller closes the socket next. That sends the FIN, and saves the
                // `shutdown` system call.
                SourceState::Ended if is_other_direction_done && to.raw_socket().is_some() => {
                    self.shut_down = true;
                }
                SourceState::Ended => {
                    ready!(Pin::new(&mut *to).poll_shutdown(cx)).map_err(|_| BrokenEnd::Sink)?;
                    self.shut_down = true;
                }
                SourceState::Broken => return Poll::Ready(Err(BrokenEnd::Source)),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Counts bytes of the buffer as written.
    fn advance(&mut self, written: usize) {
        self.transferred += written as u64;
        self.buffer.consume(written);
    }

    /// Fills the buffer from the source. Ready when that has brought data, the source's end or an error.
    fn poll_read(&mut self, cx: &mut Context<'_>, from: &mut impl TunnelStream) -> Poll<()> {
        if self.was_read_large && self.may_use_large_buffers {
            self.buffer.expect_bulk();
        }
        match ready!(self.buffer.poll_fill(cx, from, BULK_BUFFER_BYTES)) {
            Ok(0) => self.source = SourceState::Ended,
            Ok(read) => self.was_read_large = read >= READ_BUFFER_BYTES,
            // A TLS peer has closed without `close_notify`. Many clients do that, so it counts as a clean end.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => self.source = SourceState::Ended,
            Err(_) => self.source = SourceState::Broken,
        }
        Poll::Ready(())
    }

    /// An optimization for short exchanges between plain TCP sockets. If the source's FIN has arrived together with the
    /// bytes that were just read, the bytes are queued so that they leave in one packet with our FIN.
    fn queue_last_bytes_with_fin(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut impl TunnelStream,
        to: &impl TunnelStream,
    ) {
        if self.was_read_large || self.buffer.is_empty() {
            return;
        }
        let Some(sink) = to.raw_socket() else { return };
        if !from.raw_socket().is_some_and(is_read_closed) {
            return;
        }

        if self.poll_read(cx, from).is_ready() && self.source == SourceState::Ended {
            self.advance(tcp::queue_before_fin(sink, self.buffer.filled()));
        }
    }
}

/// Whether Tokio has already seen the peer's FIN. Makes no system call.
pub(crate) fn is_read_closed(socket: &TcpStream) -> bool {
    // A cheap check first, which takes no lock. A socket with a FIN counts as readable, and after a short read a socket
    // without one nearly never does. So the expensive check below is rarely reached.
    let is_readable = socket.try_io(Interest::READABLE, || Ok(())).is_ok();
    if !is_readable {
        return false;
    }
    matches!(socket.ready(Interest::READABLE).now_or_never(), Some(Ok(ready)) if ready.is_read_closed())
}

/// Relays an upgraded HTTP connection, such as a WebSocket, until it closes, and counts it in the metrics. Returns the
/// numbers of bytes received from the client and sent to the client.
pub(crate) async fn upgraded(
    tunnels: &Tunnels,
    metrics: &WorkerMetrics,
    client: &mut impl TunnelStream,
    from_client: InBuf,
    endpoint: &mut impl TunnelStream,
    TunnelStart { from_endpoint, timeouts, terms }: TunnelStart,
) -> (u64, u64) {
    metrics.tunnels.add(1);
    let TunnelTerms { mut admission, revoked } = *terms;
    let idle = timeouts.as_ref().map(|timeouts| (&timeouts.timer, timeouts.idle));

    let expired = async {
        match timeouts.as_ref().and_then(|timeouts| timeouts.deadline) {
            Some(deadline) => Box::pin(tokio::time::sleep_until(deadline.into())).await,
            None => pending().await,
        }
        Reason::MaxDuration
    };

    // `run_until` needs a reason for an interruption. It is never reported, because only the byte counts are kept
    // below. So `NoRule` is just a placeholder.
    let interrupted = async {
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(revoked) => Reason::NoRule,
            reason = expired => reason,
        }
    };

    let (transferred, _) = run_until(
        tunnels,
        (client, from_client),
        (endpoint, from_endpoint),
        idle,
        admission.as_mut(),
        interrupted,
    )
    .await;
    metrics.bytes_received.add(transferred.received);
    metrics.bytes_sent.add(transferred.sent);
    (transferred.received, transferred.sent)
}

/// Relays in both directions. Ends when both have closed, a connection breaks, the idle timeout expires, `interrupted`
/// completes, or the route has no memory left for the bytes that wait for a slow receiver.
///
/// Each stream comes with the bytes that were already read from it. `idle` is an optional timer and timeout for
/// inactivity in both directions.
pub(crate) async fn run_until(
    tunnels: &Tunnels,
    (client, from_client): (&mut impl TunnelStream, InBuf),
    (endpoint, from_endpoint): (&mut impl TunnelStream, InBuf),
    idle: Option<(&Timer, Duration)>,
    mut admission: Option<&mut Admission>,
    interrupted: impl Future<Output = Reason>,
) -> (BytesRelayed, End) {
    if let Some(admission) = &mut admission
        && let Some(socket) = client.own_socket()
    {
        admission.size_tunnel_buffer(socket);
    }

    let mut interrupted = pin!(interrupted);
    let mut to_endpoint = Pipe::new(tunnels, from_client);
    let mut to_client = Pipe::new(tunnels, from_endpoint);
    let mut last_progress = None;
    let end = poll_fn(|cx| {
        if let Poll::Ready(reason) = interrupted.as_mut().poll(cx) {
            return Poll::Ready(End::Interrupted(reason));
        }

        // The route's memory decides how both directions may read in this poll.
        let sockets = || [client.own_socket(), endpoint.own_socket()];
        to_endpoint.may_use_large_buffers =
            admission.as_mut().is_none_or(|admission| admission.allows_large_buffers(sockets));
        to_endpoint.is_paused =
            admission.as_mut().is_some_and(|admission| admission.poll_read_allowed(cx).is_pending());
        to_client.may_use_large_buffers = to_endpoint.may_use_large_buffers;
        to_client.is_paused = to_endpoint.is_paused;

        let upward = to_endpoint.poll(cx, client, endpoint, to_client.shut_down);
        let downward = to_client.poll(cx, endpoint, client, to_endpoint.shut_down);
        if let Some(end) = end_of(upward, downward) {
            return Poll::Ready(end);
        }

        // The tunnel now has to wait. The memory that it holds meanwhile is charged to its route. If the route cannot get
        // that much, the tunnel ends.
        let backlog = Backlog {
            bytes: to_endpoint.buffer.capacity()
                + to_client.buffer.capacity()
                + client.held_bytes()
                + endpoint.held_bytes(),
            has_open_window: client.has_window() || endpoint.has_window(),
            is_stalled: !to_endpoint.buffer.is_empty() || !to_client.buffer.is_empty(),
            sockets: [client.own_socket(), endpoint.own_socket()],
        };
        if admission.as_mut().is_some_and(|admission| admission.hold(backlog).is_err()) {
            return Poll::Ready(End::Interrupted(Reason::Overloaded));
        }

        // Any bytes moved, or a side that has closed, restart the idle timeout.
        let Some((timer, idle_timeout)) = idle else { return Poll::Pending };
        let progress =
            Some((to_endpoint.transferred, to_client.transferred, to_endpoint.source, to_client.source));
        if last_progress != progress {
            last_progress = progress;
            timer.set(idle_timeout);
        }
        timer.poll_expired(cx).map(|()| End::Idle)
    })
    .await;

    if end == End::Interrupted(Reason::Overloaded) {
        client.discard_unsent();
        endpoint.discard_unsent();
    }
    (BytesRelayed { received: to_endpoint.transferred, sent: to_client.transferred }, end)
}

/// How a tunnel has ended, or `None` if it goes on. `upward` is the result of the direction from the client to the
/// endpoint, and `downward` that of the opposite direction.
///
/// An error in one direction ends both, because a broken connection cannot be half-closed.
#[inline]
fn end_of(upward: Poll<Result<(), BrokenEnd>>, downward: Poll<Result<(), BrokenEnd>>) -> Option<End> {
    use BrokenEnd::{Sink, Source};
    match (upward, downward) {
        (Poll::Ready(Ok(())), Poll::Ready(Ok(()))) => Some(End::Closed),
        (Poll::Ready(Err(Source)), _) | (_, Poll::Ready(Err(Sink))) => Some(End::ClientError),
        (Poll::Ready(Err(Sink)), _) | (_, Poll::Ready(Err(Source))) => Some(End::EndpointError),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{self, Shutdown};
    use std::rc::Rc;

    use super::*;
    use crate::stream::Stream;

    /// The proxy's end of a connection, and the peer's, which has sent `text`.
    fn connection(text: &str) -> (Stream, net::TcpStream) {
        let listener = net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut peer = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        peer.write_all(text.as_bytes()).unwrap();
        let (socket, _) = tcp::accept(&listener).unwrap();
        (Stream::Plaintext(TcpStream::from_std(socket).unwrap()), peer)
    }

    /// Runs a tunnel and closes its connections.
    async fn relay(mut client: Stream, mut endpoint: Stream) -> (BytesRelayed, End) {
        let tunnels = Tunnels::new(&Turns::unlimited());
        let buffers = Rc::default();
        let (client, endpoint) = ((&mut client, InBuf::new(&buffers)), (&mut endpoint, InBuf::new(&buffers)));
        run_until(&tunnels, client, endpoint, None, None, pending()).await
    }

    fn received(mut peer: &net::TcpStream) -> String {
        let mut text = String::new();
        peer.read_to_string(&mut text).unwrap();
        text
    }

    #[tokio::test]
    async fn bytes_that_arrive_with_a_fin_are_followed_by_a_clean_close() {
        let ((client, client_peer), (endpoint, endpoint_peer)) = (connection("ping"), connection("pong!"));
        client_peer.shutdown(Shutdown::Write).unwrap();
        endpoint_peer.shutdown(Shutdown::Write).unwrap();
        assert_eq!(relay(client, endpoint).await, (BytesRelayed { received: 4, sent: 5 }, End::Closed));
        assert_eq!([received(&endpoint_peer), received(&client_peer)], ["ping", "pong!"]);
    }

    #[cfg(target_os = "linux")] // other systems discard what was received before a reset
    #[tokio::test]
    async fn bytes_that_arrive_with_a_reset_are_relayed_before_the_error() {
        let ((client, client_peer), (endpoint, endpoint_peer)) = (connection(""), connection("denied"));
        socket2::SockRef::from(&endpoint_peer).set_linger(Some(Duration::ZERO)).unwrap();
        drop(endpoint_peer);
        assert_eq!(
            relay(client, endpoint).await,
            (BytesRelayed { received: 0, sent: 6 }, End::EndpointError)
        );
        assert_eq!(received(&client_peer), "denied");
    }
}
