//! Requests and responses as handlers see them.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Version};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};

use crate::StreamingHandler;
use crate::connection::Connection;

/// A request. Its body has been read, unless `Config::buffered_body_bytes` is `None`: then the body and the trailers
/// appear empty.
#[derive(Debug)]
pub struct Request {
    /// Method, target and headers.
    pub head: Parts,
    /// The start of the body, up to [`Config::buffered_body_bytes`](crate::Config::buffered_body_bytes).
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

/// A response whose body may be a stream.
pub type StreamingResponse = http::Response<Body>;

/// The body of a [`StreamingResponse`].
pub enum Body {
    /// The whole body, sent with `Content-Length`.
    Whole(Vec<u8>),
    /// Chunks that are sent as they come, and polled only as fast as the client reads. This is the last response of an
    /// HTTP/1 connection. The stream is dropped as soon as the client closes either direction.
    Stream(BoxStream<'static, Vec<u8>>),
}

/// A response as hyper takes it.
type WireResponse = http::Response<UnsyncBoxBody<Bytes, Infallible>>;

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
    connection: &Connection<impl StreamingHandler>,
) -> io::Result<WireResponse> {
    let Connection { remote, config, .. } = *connection;
    let (head, body) = request.into_parts();
    let is_head = head.method == Method::HEAD;
    if !has_valid_host_count(&head) {
        return Ok(into_wire_response(bad_request("expected exactly one Host header"), is_head));
    }

    let mut request = Request { head, body: Vec::new(), body_bytes: 0, trailers: HeaderMap::new(), remote };
    if let Some(limit) = config.buffered_body_bytes
        && let Err(error) = read_body(body, limit, &mut request).await
    {
        // On HTTP/2, returning an error resets just this stream. On HTTP/1, the client gets a 400.
        return match request.head.version {
            Version::HTTP_2 => Err(io::Error::other(error)),
            _ => Ok(into_wire_response(bad_request(&error.to_string()), is_head)),
        };
    }

    let is_http1 = request.head.version != Version::HTTP_2;
    let (mut head, body) = connection.handler.respond(request).await.into_parts();
    Ok(match body {
        Body::Whole(body) => into_wire_response(Response::from_parts(head, body), is_head),
        Body::Stream(_) if is_head => WireResponse::from_parts(head, Full::default().boxed_unsync()),
        Body::Stream(chunks) => {
            connection.is_streaming.send_replace(true);
            if is_http1 {
                head.headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            let frames = chunks.map(|chunk| Ok(Frame::data(Bytes::from(chunk))));
            WireResponse::from_parts(head, StreamBody::new(frames).boxed_unsync())
        }
    })
}

/// Whether a request has one Host header, or none in a version other than HTTP/1.1. RFC 9112 §3.2 requires this check,
/// which hyper leaves to the application.
fn has_valid_host_count(head: &Parts) -> bool {
    match head.headers.get_all(HOST).iter().count() {
        0 => head.version != Version::HTTP_11,
        count => count == 1,
    }
}

fn bad_request(cause: &str) -> Response {
    let mut response = response(400, "text/plain; charset=utf-8", format!("{cause}\n"));
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Reads a whole body and its trailers into `request`, but keeps only the first `limit` bytes.
async fn read_body(mut body: Incoming, limit: usize, request: &mut Request) -> hyper::Result<()> {
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => {
                request.body_bytes += data.len() as u64;
                let room = limit - request.body.len();
                request.body.extend_from_slice(data.get(..room).unwrap_or(&data));
            }
            Err(frame) => request.trailers = frame.into_trailers().unwrap_or_default(),
        }
    }
    Ok(())
}

/// Sets `Content-Length`, except for 204 and 304. Drops the body for those and for HEAD, where none may be sent
/// (RFC 9110 §6.4.1).
fn into_wire_response(mut response: Response, is_head: bool) -> WireResponse {
    let has_content = !matches!(response.status(), StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if has_content {
        let length = response.body().len();
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }

    let sends_body = has_content && !is_head;
    response.map(|body| {
        let body = if sends_body { Full::from(body) } else { Full::default() };
        body.boxed_unsync()
    })
}
