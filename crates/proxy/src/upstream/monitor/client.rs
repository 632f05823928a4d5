//! A minimal client for health checks and load reports. Each request has a connection of its own.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::Request;
use portcullis_filters::grpc;
use portcullis_http1::Known;
use portcullis_http2::{Body, Config, Connection, HeaderBlock, RequestLine, Role, Stream, StreamError};
use portcullis_model::Hostname;

use super::shared_probe::SharedProbes;
use crate::budget::Throttle;
use crate::http2::Transport;
use crate::overload::ReceiveBuffer;
use crate::reason::Reason;
use crate::upstream::cluster::Target;
use crate::upstream::connect::{self, AddressPolicy, ConnectRequest};
use crate::upstream::connection::UpstreamStream;
use crate::upstream::dns::Dns;
use crate::upstream::health::CheckFailure;
use crate::upstream::pool::ProtocolRequirement;

/// The most of a response that is read, in bytes.
pub(super) const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// The bytes before each gRPC message: the compression flag and the length.
pub(super) const GRPC_PREFIX: usize = 5;

pub(super) const USER_AGENT: &str = "Portcullis/HC";

/// Opens connections as the workers do, under the same address policy.
pub(super) struct ProbeClient {
    pub(super) dns: Arc<Dns>,
    pub(super) addresses: AddressPolicy,
    /// Limits the rate and concurrency of each namespace's health checks.
    pub(super) checks: Throttle,
    /// The running probes, so that clusters with the same health check of an endpoint share one.
    pub(super) probes: SharedProbes,
}

/// Why a check failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("cannot connect: {}", .0.as_str())]
    Connect(Reason),
    #[error("timeout")]
    Timeout,
    #[error("the connection failed: {}", portcullis_io::error_text(.0))]
    Io(#[from] std::io::Error),
    #[error("the HTTP/2 stream failed: {0}")]
    Http2(#[from] StreamError),
    #[error("the request is invalid: {0}")]
    Request(#[from] http::Error),
    #[error("the response is malformed or incomplete")]
    Malformed,
    #[error("the response lacks the expected payload")]
    Payload,
    #[error("unexpected status {status}")]
    Status { status: u16, is_retriable: bool },
    #[error("the gRPC service is not serving")]
    NotServing,
}

impl ProbeError {
    /// The error as a failed check. If the endpoint has responded with a status that the policy lists as neither expected
    /// nor retriable, this one failure makes it unhealthy, whatever the threshold.
    pub(super) fn as_failure(&self) -> CheckFailure<'_> {
        CheckFailure { cause: self, is_decisive: matches!(self, Self::Status { is_retriable: false, .. }) }
    }
}

impl ProbeClient {
    pub(super) async fn connect(
        &self,
        target: &Target,
        requirement: ProtocolRequirement,
    ) -> Result<UpstreamStream, ProbeError> {
        let request = ConnectRequest {
            requirement,
            client: None,
            permit: None,
            receive_buffer: ReceiveBuffer::Default,
        };
        let connected = connect::connect(target, request, &self.dns, &self.addresses).await;
        connected.map_err(|error| ProbeError::Connect(error.reason))
    }
}

/// The start of an HTTP/2 request to an endpoint.
pub(super) fn request(target: &Target, method: &str, authority: &str, path: &str) -> http::request::Builder {
    let scheme = if target.is_secure() { "https" } else { "http" };
    let uri = format!("{scheme}://{authority}{path}");
    Request::builder().method(method).uri(uri).header("user-agent", USER_AGENT)
}

/// A gRPC call with one request message. The authority defaults to the endpoint's hostname, or else its address.
pub(super) fn grpc_call(
    target: &Target,
    authority: Option<&str>,
    path: &str,
    message: &impl prost::Message,
) -> Result<Request<Bytes>, ProbeError> {
    // The label is the endpoint's address. For a Unix socket that is a path, which is not a valid authority.
    let is_unix_socket = target.label.contains('/');
    let address = if is_unix_socket { "localhost" } else { &target.label };
    let authority = authority.or(target.hostname.as_ref().map(Hostname::as_str)).unwrap_or(address);

    let head = request(target, "POST", authority, path)
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    Ok(head.body(grpc::framed(message))?)
}

/// A response whose head has arrived.
pub(super) struct Response {
    pub(super) status: u16,
    /// The response's trailers, which are set once [`Self::read_data`] has returned false.
    pub(super) trailers: Option<HeaderBlock>,
    stream: Stream,
}

impl Response {
    /// Appends the next part of the body. Returns false at its end.
    pub(super) async fn read_data(&mut self, into: &mut Vec<u8>) -> Result<bool, ProbeError> {
        match poll_fn(|cx| self.stream.poll_body(cx, usize::MAX)).await? {
            Body::Data(data) => into.extend_from_slice(&data),
            Body::End(trailers) => {
                self.trailers = trailers;
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Sends a request over HTTP/2, and keeps the connection running while `read` handles the response.
pub(super) async fn send_http2<T>(
    stream: UpstreamStream,
    request: Request<Bytes>,
    read: impl AsyncFnOnce(Response) -> Result<T, ProbeError>,
) -> Result<T, ProbeError> {
    let config = Config {
        max_header_list: MAX_RESPONSE_BYTES,
        stream_window: MAX_RESPONSE_BYTES,
        ..Config::default()
    };
    let connection = Connection::new(Role::Client, &config, Instant::now());
    let mut transport = Transport::new(connection.clone(), stream);

    let mut reading = std::pin::pin!(async {
        let response = exchange(&connection, &request).await?;
        read(response).await
    });
    tokio::select! {
        biased; // the request is queued first, so that it leaves in one write with the connection preface
        result = &mut reading => return result,
        () = poll_fn(|cx| transport.poll(cx)) => connection.close(),
    }
    // The connection has ended first. The stream still yields what was received before that, and then the error.
    reading.await
}

/// Sends a request, and waits for the final response head.
async fn exchange(connection: &Connection, request: &Request<Bytes>) -> Result<Response, StreamError> {
    let uri = request.uri();
    let line = RequestLine {
        method: request.method().as_str().as_bytes(),
        is_secure: uri.scheme() == Some(&http::uri::Scheme::HTTPS),
        authority: uri.authority().map_or("", http::uri::Authority::as_str).as_bytes(),
        path: uri.path_and_query().map_or("/", http::uri::PathAndQuery::as_str).as_bytes(),
        protocol: None,
    };
    let fields = request.headers().iter().map(|(name, value)| (name.as_ref(), value.as_bytes()));
    let fields = fields.map(|(name, value)| (name, value, Known::from_name(name)));
    let mut stream =
        connection.send_request(&line, fields, request.body().is_empty()).ok_or(StreamError::Closed)?;

    // An endpoint may respond without reading the body, so that sending fails. We still use its response.
    let _ = send_body(&mut stream, request.body()).await;

    // Interim responses are skipped.
    loop {
        let status = poll_fn(|cx| stream.poll_response(cx)).await?.status();
        if status >= 200 {
            return Ok(Response { status, trailers: None, stream });
        }
    }
}

async fn send_body(stream: &mut Stream, mut body: &[u8]) -> Result<(), StreamError> {
    while !body.is_empty() {
        poll_fn(|cx| stream.poll_capacity(cx)).await?;
        let sent = stream.send_data(body)?;
        body = body.get(sent..).unwrap_or_default();
    }
    stream.send_end()
}
