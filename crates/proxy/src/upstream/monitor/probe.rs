//! Runs one *probe*: a single active health check of an endpoint, over HTTP, TCP or gRPC.

use bytes::Bytes;
use portcullis_http1::{
    BodyDecoder, ChunkLimits, Exchange, HeadLimits, Method, Piece, ResponseHead, ResponseParser,
};
use portcullis_model::{Hostname, HttpProbe, Probe, ProbeVersion, UpstreamProtocol};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::client::{self, GRPC_PREFIX, MAX_RESPONSE_BYTES, ProbeClient, ProbeError, USER_AGENT};
use crate::upstream::cluster::Target;
use crate::upstream::connection::UpstreamStream;
use crate::upstream::pool::ProtocolRequirement;

/// `grpc.health.v1.HealthCheckRequest`.
#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

/// `grpc.health.v1.HealthCheckResponse`.
#[derive(Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

/// The `status` of a healthy service.
const SERVING: i32 = 1;

/// Connects to an endpoint and runs one probe. Succeeds if the endpoint is healthy.
pub(super) async fn probe(client: &ProbeClient, target: &Target, probe: &Probe) -> Result<(), ProbeError> {
    let requirement = match probe {
        Probe::Http(HttpProbe { version: Some(ProbeVersion::Http1), .. }) => ProtocolRequirement::Http1,
        Probe::Http(_) | Probe::Tcp { .. } | Probe::Grpc { .. } => ProtocolRequirement::Any,
    };
    let stream = client.connect(target, requirement).await?;

    match probe {
        Probe::Tcp { send, receive } => tcp(stream, send, receive).await,
        Probe::Grpc { service, authority } => grpc(stream, target, service, authority.as_deref()).await,
        Probe::Http(probe) => {
            let host = http_host(probe, target);
            let is_http2 = match probe.version {
                Some(version) => version == ProbeVersion::Http2,
                None => target.protocol == UpstreamProtocol::Http2 || stream.chose_http2(),
            };
            if is_http2 { http2(stream, target, probe, host).await } else { http1(stream, probe, host).await }
        }
    }
}

/// The `Host` that an HTTP probe sends to an endpoint.
pub(super) fn http_host<'a>(probe: &'a HttpProbe, target: &'a Target) -> &'a str {
    let hostname = target.hostname.as_ref().map(Hostname::as_str);
    probe.host.as_deref().or(hostname).unwrap_or(&probe.default_host)
}

/// Sends a payload, and reads until the `expected` bytes have arrived.
async fn tcp(mut stream: UpstreamStream, send: &[u8], expected: &[u8]) -> Result<(), ProbeError> {
    stream.write_all(send).await?;
    stream.flush().await?;

    let mut received = Vec::new();
    let mut searched_len = 0;
    while !contains(&received, expected, &mut searched_len) {
        if !read_more(&mut stream, &mut received).await? {
            return Err(ProbeError::Payload);
        }
    }
    Ok(())
}

/// Sends the probe's request over HTTP/1.1, and checks the status and the body of the response.
async fn http1(mut stream: UpstreamStream, probe: &HttpProbe, host: &str) -> Result<(), ProbeError> {
    stream.write_all(&http1_request(probe, host)?).await?;
    stream.flush().await?;

    // The parser only needs to know whether the response can have a body.
    let method = if &*probe.method == "HEAD" { Method::Head } else { Method::Get };
    let mut input = Vec::new();
    let head = read_final_head(&mut stream, &mut input, method).await?;
    check_status(probe, head.status())?;

    let mut decoder = BodyDecoder::for_responses(ChunkLimits::default());
    decoder.start(head.framing());
    let mut body = Vec::new();
    let mut searched_len = 0;
    while !contains(&body, &probe.expected_body, &mut searched_len) {
        let (used, piece) = decoder.decode(&input).map_err(|_| ProbeError::Malformed)?;
        let needs_input = matches!(piece, Piece::More);
        match piece {
            Piece::Data(data) if body.len() < MAX_RESPONSE_BYTES => body.extend_from_slice(data),
            Piece::Data(_) | Piece::End => return Err(ProbeError::Payload),
            Piece::More => {}
        }

        input.drain(..used);
        if needs_input && !read_more(&mut stream, &mut input).await? {
            return Err(ProbeError::Payload);
        }
    }
    Ok(())
}

/// Reads an HTTP/1 response head, skipping interim responses. What follows the head is left in `input`.
async fn read_final_head(
    stream: &mut UpstreamStream,
    input: &mut Vec<u8>,
    method: Method,
) -> Result<ResponseHead, ProbeError> {
    let mut parser = ResponseParser::new(HeadLimits { block: MAX_RESPONSE_BYTES, fields: usize::MAX });
    let mut head = ResponseHead::new();
    loop {
        let parsed = parser.parse(input, Exchange { method, upgrade: None }, &mut head);
        if let Some(len) = parsed.map_err(|_| ProbeError::Malformed)? {
            input.drain(..len);
            if !head.is_interim() {
                return Ok(head);
            }
        } else if !read_more(stream, input).await? {
            return Err(ProbeError::Malformed);
        }
    }
}

/// The bytes of a probe's HTTP/1.1 request. The method, path and host come from the configuration, and a line break or
/// space in them could inject headers or another request. So they are first parsed with the `http` crate, which rejects that.
fn http1_request(probe: &HttpProbe, host: &str) -> Result<Vec<u8>, http::Error> {
    let method = http::Method::try_from(&*probe.method)?;
    let path = http::uri::PathAndQuery::try_from(&*probe.path)?;
    http::HeaderValue::try_from(host)?;

    let content_length = match probe.body.len() {
        // A method such as GET needs no `Content-Length` for an empty body.
        0 if method.is_safe() => String::new(),
        len => format!("Content-Length: {len}\r\n"),
    };
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: {USER_AGENT}\r\nConnection: close\r\n{content_length}\r\n"
    );
    Ok([head.as_bytes(), &probe.body].concat())
}

/// Sends the probe's request over HTTP/2, and checks the status and the body of the response.
async fn http2(
    stream: UpstreamStream,
    target: &Target,
    probe: &HttpProbe,
    host: &str,
) -> Result<(), ProbeError> {
    let body = Bytes::copy_from_slice(&probe.body);
    let request = client::request(target, &probe.method, host, &probe.path).body(body)?;
    client::send_http2(stream, request, async |mut response| {
        check_status(probe, response.status)?;

        let mut body = Vec::new();
        let mut searched_len = 0;
        while !contains(&body, &probe.expected_body, &mut searched_len) {
            if body.len() >= MAX_RESPONSE_BYTES || !response.read_data(&mut body).await? {
                return Err(ProbeError::Payload);
            }
        }
        Ok(())
    })
    .await
}

/// Calls gRPC's health checking protocol. Succeeds if the service is serving.
async fn grpc(
    stream: UpstreamStream,
    target: &Target,
    service: &str,
    authority: Option<&str>,
) -> Result<(), ProbeError> {
    let message = HealthCheckRequest { service: service.to_owned() };
    let request = client::grpc_call(target, authority, "/grpc.health.v1.Health/Check", &message)?;
    client::send_http2(stream, request, async |mut response| {
        let mut body = Vec::new();
        while response.read_data(&mut body).await? {
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(ProbeError::Malformed);
            }
        }

        let code = response.trailers.as_ref().and_then(|trailers| trailers.fields().get(b"grpc-status"));
        let is_ok = response.status == 200 && code == Some(b"0");
        let reply = body.get(GRPC_PREFIX..).and_then(|message| HealthCheckResponse::decode(message).ok());
        let is_serving = is_ok && reply.is_some_and(|reply| reply.status == SERVING);
        if is_serving { Ok(()) } else { Err(ProbeError::NotServing) }
    })
    .await
}

fn check_status(probe: &HttpProbe, status: u16) -> Result<(), ProbeError> {
    if probe.expected_statuses.contains(&status) {
        return Ok(());
    }
    Err(ProbeError::Status { status, is_retriable: probe.retriable_statuses.contains(&status) })
}

/// Appends more from the connection. Returns false at its end, or once `MAX_RESPONSE_BYTES` are buffered.
async fn read_more(stream: &mut UpstreamStream, into: &mut Vec<u8>) -> Result<bool, ProbeError> {
    into.reserve(4096);
    Ok(into.len() < MAX_RESPONSE_BYTES && stream.read_buf(into).await? > 0)
}

/// Whether `received` contains `expected`. It is called again whenever more has been received. `searched_len` is the
/// length of `received` at the previous call, and is updated.
///
/// Only the new bytes are searched, with enough of the old ones to find a match across the boundary. Searching everything
/// each time would take quadratic time for a response in tiny pieces, on the thread that all health checks share.
fn contains(received: &[u8], expected: &[u8], searched_len: &mut usize) -> bool {
    let start = searched_len.saturating_sub(expected.len());
    *searched_len = received.len();
    let recent = received.get(start..).unwrap_or_default();
    expected.is_empty() || recent.windows(expected.len()).any(|window| window == expected)
}
