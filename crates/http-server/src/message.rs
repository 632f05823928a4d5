//! Requests and responses as handlers see them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Version};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;

use crate::{Config, Handler};

/// A request whose body has been read.
#[derive(Debug)]
pub struct Request {
    /// Method, target and headers.
    pub head: Parts,
    /// The start of the body, up to [`Config::buffered_body_bytes`].
    pub body: Vec<u8>,
    /// The length of the whole body.
    pub body_bytes: u64,
    /// The trailers.
    pub trailers: HeaderMap,
    /// The client's address.
    pub remote: SocketAddr,
}

/// A response with its whole body.
pub type Response = http::Response<Vec<u8>>;

/// Builds a response. An invalid `status` becomes 500.
pub fn response(status: u16, content_type: &'static str, body: impl Into<Vec<u8>>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Reads a request and produces its response.
pub(crate) async fn exchange(
    request: http::Request<Incoming>,
    remote: SocketAddr,
    config: Config,
    handler: Arc<impl Handler>,
) -> io::Result<http::Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let is_head = head.method == Method::HEAD;
    if !has_valid_host_count(&head) {
        return Ok(finish(bad_request("expected exactly one Host header"), is_head));
    }
    let mut request = Request { head, body: Vec::new(), body_bytes: 0, trailers: HeaderMap::new(), remote };
    if let Some(limit) = config.buffered_body_bytes
        && let Err(error) = read_body(body, limit, &mut request).await
    {
        return match request.head.version {
            Version::HTTP_2 => Err(io::Error::other(error)),
            _ => Ok(finish(bad_request(&error.to_string()), is_head)),
        };
    }
    Ok(finish(handler.handle(request).await, is_head))
}

/// RFC 9112 §3.2, which hyper leaves to the application.
fn has_valid_host_count(head: &Parts) -> bool {
    match head.headers.get_all(HOST).iter().count() {
        0 => head.version != Version::HTTP_11,
        count => count == 1,
    }
}

fn bad_request(cause: &str) -> Response {
    let mut response = response(400, "text/plain; charset=utf-8", format!("{cause}\n"));
    response.headers_mut().insert(http::header::CONNECTION, HeaderValue::from_static("close"));
    response
}

async fn read_body(mut body: Incoming, limit: usize, request: &mut Request) -> hyper::Result<()> {
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => {
                request.body_bytes += data.len() as u64;
                request.body.extend_from_slice(data.get(..limit - request.body.len()).unwrap_or(&data));
            }
            Err(frame) => request.trailers = frame.into_trailers().unwrap_or_default(),
        }
    }
    Ok(())
}

/// Sets `Content-Length` and drops a body that must not be sent (RFC 9110 §6.4.1).
fn finish(mut response: Response, is_head: bool) -> http::Response<Full<Bytes>> {
    let has_content = !matches!(response.status(), StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if has_content {
        let length = response.body().len();
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    response.map(|body| if has_content && !is_head { Full::from(body) } else { Full::default() })
}
