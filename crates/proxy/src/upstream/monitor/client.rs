//! A minimal client for health checks and load reports. Each request has a connection of its own.

use std::sync::Arc;

use bytes::Bytes;
use h2::RecvStream;
use http::{Request, Response};
use portcullis_filters::grpc;
use portcullis_model::Hostname;

use crate::budget::Throttle;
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
    pub(super) checks: Throttle,
}

/// Why a check failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("cannot connect: {}", .0.as_str())]
    Connect(Reason),
    #[error("timeout")]
    Timeout,
    #[error("the connection failed: {0}")]
    Io(#[from] std::io::Error),
    #[error("the HTTP/2 stream failed: {0}")]
    Http2(#[from] h2::Error),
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
    pub(super) fn as_failure(&self) -> CheckFailure<'_> {
        CheckFailure { cause: self, is_decisive: matches!(self, Self::Status { is_retriable: false, .. }) }
    }
}

impl ProbeClient {
    pub(super) async fn connect(&self, target: &Target) -> Result<UpstreamStream, ProbeError> {
        let request = ConnectRequest { requirement: ProtocolRequirement::Any, client: None, permit: None };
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
    let address = if target.label.contains('/') { "localhost" } else { &target.label }; // a Unix socket's path
    let authority = authority.or(target.hostname.as_ref().map(Hostname::as_str)).unwrap_or(address);
    let head = request(target, "POST", authority, path);
    Ok(head
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(grpc::framed(message))?)
}

/// Sends a request over HTTP/2, and keeps the connection running while `read` handles the response.
pub(super) async fn send_http2<T>(
    stream: UpstreamStream,
    request: Request<Bytes>,
    read: impl AsyncFnOnce(Response<RecvStream>) -> Result<T, ProbeError>,
) -> Result<T, ProbeError> {
    let mut builder = h2::client::Builder::new();
    builder.enable_push(false).max_header_list_size(u32::try_from(MAX_RESPONSE_BYTES).unwrap_or(u32::MAX));
    let (mut sender, connection) = builder.handshake::<_, Bytes>(stream).await?;
    let (head, body) = request.into_parts();
    let (response, mut stream) = sender.send_request(Request::from_parts(head, ()), body.is_empty())?;
    if !body.is_empty() {
        stream.send_data(body, true)?;
    }
    let mut reading = std::pin::pin!(async { read(response.await?).await });
    tokio::select! {
        result = &mut reading => result,
        // The stream still has what was received, and then the connection's error.
        _ = connection => reading.await,
    }
}

/// Appends the next part of a body. False at its end.
pub(super) async fn read_data(body: &mut RecvStream, into: &mut Vec<u8>) -> Result<bool, ProbeError> {
    let Some(data) = body.data().await.transpose()? else { return Ok(false) };
    body.flow_control().release_capacity(data.len())?;
    into.extend_from_slice(&data);
    Ok(true)
}
