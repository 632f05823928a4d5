//! Single HTTP requests to a proxy's admin or metrics endpoint.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Empty, LengthLimitError, Limited};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::limits::{MAX_SCRAPE_BYTES, SCRAPE_CONNECT_TIMEOUT, SCRAPE_TIMEOUT};

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a pod gave no usable response. In the messages, "it" is the pod.
#[derive(Debug, thiserror::Error)]
pub enum ScrapeError {
    /// The connection was refused, or there is no route.
    #[error("cannot connect to {0}: {1}")]
    Connect(SocketAddr, io::Error),
    /// The connection attempt got no reply.
    #[error("connecting to {0} timed out: a NetworkPolicy may block the controller")]
    ConnectTimeout(SocketAddr),
    /// The response was not complete in time.
    #[error("it did not respond within {SCRAPE_TIMEOUT:?}")]
    Timeout,
    /// The response exceeds the limit.
    #[error("its response is larger than {} MiB", MAX_SCRAPE_BYTES >> 20)]
    TooLarge,
    /// The response was cut short, or is not HTTP.
    #[error("its response cannot be read: {0}")]
    Protocol(BoxError),
}

/// Sends a GET request to a pod's metrics port, and returns the status and body. Redirects are not followed.
///
/// # Errors
/// If there is no complete response within the limits of time and size.
pub async fn get(address: SocketAddr, path: &str) -> Result<(StatusCode, Bytes), ScrapeError> {
    let stream = match timeout(SCRAPE_CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(ScrapeError::Connect(address, error)),
        Err(_) => return Err(ScrapeError::ConnectTimeout(address)),
    };

    let host = address.to_string();
    match timeout(SCRAPE_TIMEOUT, exchange(stream, Method::GET, &host, path, MAX_SCRAPE_BYTES)).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(ScrapeError::TooLarge),
        Ok(Err(error)) => Err(ScrapeError::Protocol(error)),
        Err(_) => Err(ScrapeError::Timeout),
    }
}

/// Sends one request without a body over HTTP/1.1, and reads a body of at most `max_bytes`.
pub(crate) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    method: Method,
    host: &str,
    path: &str,
    max_bytes: usize,
) -> Result<(StatusCode, Bytes), BoxError> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = Request::builder().method(method).uri(path).header("host", host);
    let request = request.body(Empty::<Bytes>::new())?;

    let response = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let mut body = Limited::new(body, max_bytes);
        // The frames are copied into one buffer rather than collected. The limit counts only bytes, so a hostile peer could otherwise use up our memory by
        // sending each byte as a chunk with its own allocation.
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        Ok::<_, BoxError>((head.status, Bytes::from(bytes)))
    };

    // The response makes progress only while `connection` is polled.
    tokio::pin!(response);
    tokio::select! {
        response = &mut response => response,
        result = connection => {
            result?;
            response.await // the response may have arrived just before the connection closed
        }
    }
}
