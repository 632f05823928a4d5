//! One connection, served as HTTP/1 or HTTP/2.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::idle::IdleTimeout;
use crate::message::exchange;
use crate::{Config, Handler};

/// The HTTP/2 connection preface (RFC 9113 §3.4). No HTTP/1.1 method is named PRI.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// How long to wait for the rest of a partial preface.
const PREFACE_WAIT: Duration = Duration::from_millis(100);
/// The default of the `h2` crate. hyper's is 16 KiB, less than a gateway may forward to the echo backend.
const HTTP2_MAX_HEADER_LIST_BYTES: u32 = 16 << 20;

pub(crate) async fn serve(
    stream: TcpStream,
    remote: SocketAddr,
    config: Config,
    handler: Arc<impl Handler>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let served = async {
        if config.http2 && timeout(config.idle_timeout, starts_with_preface(&stream)).await?? {
            serve_http2(stream, remote, config, handler).await.map_err(io::Error::other)
        } else {
            serve_http1(stream, remote, config, handler).await.map_err(io::Error::other)
        }
    };
    match config.max_connection_duration {
        Some(limit) => timeout(limit, served).await?,
        None => served.await,
    }
}

async fn serve_http1(
    stream: TcpStream,
    remote: SocketAddr,
    config: Config,
    handler: Arc<impl Handler>,
) -> hyper::Result<()> {
    let service = service_fn(|request| exchange(request, remote, config, Arc::clone(&handler)));
    http1::Builder::new()
        .max_header_size(config.max_head_bytes)
        .max_headers(config.max_headers)
        .keep_alive(config.keep_alive)
        .half_close(true)
        .auto_date_header(false)
        .header_read_timeout(None)
        .serve_connection(TokioIo::new(IdleTimeout::new(stream, config.idle_timeout)), service)
        .await
}

async fn serve_http2(
    stream: TcpStream,
    remote: SocketAddr,
    config: Config,
    handler: Arc<impl Handler>,
) -> hyper::Result<()> {
    let service = service_fn(move |request| {
        let response = exchange(request, remote, config, Arc::clone(&handler));
        async move { timeout(config.idle_timeout, response).await? }
    });
    http2::Builder::new(TokioExecutor::new())
        .max_concurrent_streams(None)
        .max_header_list_size(HTTP2_MAX_HEADER_LIST_BYTES)
        .auto_date_header(false)
        .serve_connection(TokioIo::new(IdleTimeout::new(stream, config.idle_timeout)), service)
        .await
}

/// Peeks at the first bytes. hyper-util can detect the version too, but then cannot limit the size of an HTTP/1 head exactly.
async fn starts_with_preface(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; PREFACE.len()];
    let mut seen = 0;
    loop {
        let length = stream.peek(&mut first).await?;
        // Not HTTP/2 if the bytes differ from the preface, or if no more have arrived since the last peek.
        if length == seen || first.get(..length) != PREFACE.get(..length) {
            return Ok(false);
        }
        if length == PREFACE.len() {
            return Ok(true);
        }
        seen = length;
        sleep(PREFACE_WAIT).await;
    }
}
