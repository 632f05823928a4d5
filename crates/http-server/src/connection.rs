//! One connection, served as HTTP/1 or HTTP/2.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::idle::IdleTimeout;
use crate::message::exchange;
use crate::{Config, StreamingHandler};

/// The HTTP/2 connection preface (RFC 9113 §3.4). No HTTP/1.1 method is named PRI.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// How long to wait for the rest of a partial preface.
const PREFACE_WAIT: Duration = Duration::from_millis(100);
/// The largest HTTP/2 header list. This is the default of the `h2` crate. hyper's default of 16 KiB is too small,
/// because a gateway may forward larger heads to the echo backend.
const HTTP2_MAX_HEADER_LIST_BYTES: u32 = 16 << 20;
/// How often to check whether the client of a streaming response has left, if it has sent bytes that nobody reads.
const CLOSE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time without traffic before a TCP keepalive probe, and between probes. The probes detect that the client of a
/// streaming response has vanished without closing the connection.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// What the requests of a connection share.
pub(crate) struct Connection<H> {
    pub(crate) remote: SocketAddr,
    pub(crate) config: Config,
    pub(crate) handler: Arc<H>,
    /// Whether a streaming response has begun.
    pub(crate) is_streaming: watch::Sender<bool>,
}

/// Serves a connection until it ends, times out, or loses the client of a streaming response.
pub(crate) async fn serve(
    stream: TcpStream,
    remote: SocketAddr,
    config: Config,
    handler: Arc<impl StreamingHandler>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let stream = Arc::new(stream);
    let (is_streaming, streaming) = watch::channel(false);
    let connection = Arc::new(Connection { remote, config, handler, is_streaming });
    let served = async {
        let is_http2 = config.http2 && timeout(config.idle_timeout, starts_with_preface(&stream)).await??;
        let io = IdleTimeout::new(Arc::clone(&stream), config.idle_timeout, streaming.clone());
        let result =
            if is_http2 { serve_http2(io, connection).await } else { serve_http1(io, connection).await };
        result.map_err(io::Error::other)
    };
    tokio::select! {
        biased;
        served = served => served,
        ended = supervise(&stream, config.max_connection_duration, streaming.clone()) => ended,
    }
}

/// Completes when the connection should be closed.
///
/// Until a streaming response begins, it fails when `max_duration` has passed. From then on there is no time limit, and
/// it completes when the client has left. hyper would notice that only at its next write, which may never come.
async fn supervise(
    stream: &TcpStream,
    max_duration: Option<Duration>,
    mut streaming: watch::Receiver<bool>,
) -> io::Result<()> {
    let starts_streaming = async {
        let _ = streaming.changed().await; // fails only when the connection has ended
    };
    match max_duration {
        Some(limit) => timeout(limit, starts_streaming).await?,
        None => starts_streaming.await,
    }

    SockRef::from(stream)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;

    // A peek waits, and returns 0 once the client has closed. But if the client has sent bytes that nobody reads, the
    // peek returns those at once, closed or not. We then check the socket's readiness for the close, at intervals.
    while stream.peek(&mut [0]).await? > 0 && !stream.ready(Interest::READABLE).await?.is_read_closed() {
        sleep(CLOSE_POLL_INTERVAL).await;
    }
    Ok(())
}

async fn serve_http1(
    io: IdleTimeout,
    connection: Arc<Connection<impl StreamingHandler>>,
) -> hyper::Result<()> {
    let config = connection.config;
    let service = service_fn(move |request| {
        let connection = Arc::clone(&connection);
        async move { exchange(request, &connection).await }
    });
    http1::Builder::new()
        .max_header_size(config.max_head_bytes)
        .max_headers(config.max_headers)
        .keep_alive(config.keep_alive)
        .half_close(true)
        .auto_date_header(false)
        .header_read_timeout(None)
        .serve_connection(TokioIo::new(io), service)
        .await
}

async fn serve_http2(
    io: IdleTimeout,
    connection: Arc<Connection<impl StreamingHandler>>,
) -> hyper::Result<()> {
    let service = service_fn(move |request| {
        let connection = Arc::clone(&connection);
        async move { timeout(connection.config.idle_timeout, exchange(request, &connection)).await? }
    });
    http2::Builder::new(TokioExecutor::new())
        .max_concurrent_streams(None)
        .max_header_list_size(HTTP2_MAX_HEADER_LIST_BYTES)
        .auto_date_header(false)
        .serve_connection(TokioIo::new(io), service)
        .await
}

/// Whether the client's first bytes are the HTTP/2 preface. They are only peeked at.
///
/// hyper-util can detect the version too, but then cannot limit the size of an HTTP/1 head exactly.
async fn starts_with_preface(stream: &TcpStream) -> io::Result<bool> {
    let mut peeked = [0; PREFACE.len()];
    let mut previous_length = 0;
    loop {
        let length = stream.peek(&mut peeked).await?;
        // Not HTTP/2 if the bytes differ from the preface, or if no more have arrived since the last peek.
        if length == previous_length || peeked.get(..length) != PREFACE.get(..length) {
            return Ok(false);
        }
        if length == PREFACE.len() {
            return Ok(true);
        }
        previous_length = length;
        sleep(PREFACE_WAIT).await;
    }
}
