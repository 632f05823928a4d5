//! A connection of HTTP/2: requests are answered as they come, side by side.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, Method};
use portcullis_http1::{Fields, RequestHead};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Answer, BODY_KEPT, Request, SILENCE};

/// What a client begins with (RFC 9113 §3.4). No method of HTTP/1.1 is called PRI.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Whether a client speaks HTTP/2, which its first bytes tell.
pub(super) async fn begins(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; PREFACE.len()];
    let mut seen = 0;
    loop {
        let length = stream.peek(&mut first).await?;
        let whole = length == PREFACE.len() || length == seen;
        if first.get(..length) != PREFACE.get(..length) || length == 0 {
            return Ok(false);
        }
        if whole {
            return Ok(length == PREFACE.len());
        }
        seen = length;
        tokio::time::sleep(super::PAUSE).await; // a beginning of it; the rest comes, or it does not
    }
}

/// Answers requests until the client has enough, or says nothing.
pub(super) async fn converse<A: Answer>(
    stream: TcpStream,
    remote: SocketAddr,
    answers: &Arc<A>,
) -> io::Result<()> {
    let mut connection = h2::server::handshake(stream).await.map_err(io::Error::other)?;
    let mut requests = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = connection.accept() => accepted,
            Some(_) = requests.join_next() => continue,
            () = tokio::time::sleep(SILENCE), if requests.is_empty() => return Ok(()),
        };
        let Some(accepted) = accepted else { return Ok(()) };
        let (request, respond) = accepted.map_err(io::Error::other)?;
        let answers = Arc::clone(answers);
        requests.spawn(async move {
            let answered = timeout(SILENCE, answer(request, respond, remote, &*answers)).await;
            if let Ok(Err(error)) = answered {
                tracing::debug!(%remote, %error, "a request was not answered");
            }
        });
    }
}

async fn answer(
    request: http::Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    remote: SocketAddr,
    answers: &impl Answer,
) -> Result<(), h2::Error> {
    let (parts, mut stream) = request.into_parts();
    let bodiless = parts.method == Method::HEAD;
    let (body, body_bytes) = read(&mut stream).await?;
    let mut trailers = Fields::new();
    add(&mut trailers, &stream.trailers().await?.unwrap_or_default());
    let Some(head) = head(&parts) else {
        respond.send_reset(h2::Reason::PROTOCOL_ERROR);
        return Ok(());
    };
    let answer = answers.answer(Request { head, body, body_bytes, trailers, remote }).await;
    let mut response = http::Response::new(());
    *response.status_mut() = http::StatusCode::from_u16(answer.status).unwrap_or_default();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, http::HeaderValue::from_static(answer.content_type));
    headers.insert(CONTENT_LENGTH, answer.body.len().into());
    let bodiless = bodiless || matches!(answer.status, 204 | 304);
    let mut sending = respond.send_response(response, bodiless)?;
    if !bodiless {
        sending.send_data(answer.body.into(), true)?;
    }
    Ok(())
}

/// The beginning of a body, and its whole length.
async fn read(stream: &mut RecvStream) -> Result<(Vec<u8>, u64), h2::Error> {
    let (mut kept, mut length) = (Vec::new(), 0);
    while let Some(data) = stream.data().await {
        let data = data?;
        stream.flow_control().release_capacity(data.len())?;
        length += data.len() as u64;
        let room = BODY_KEPT - kept.len();
        kept.extend_from_slice(data.get(..room).unwrap_or(&data));
    }
    Ok((kept, length))
}

/// The head as HTTP/1.1 would have it; none for what it cannot say.
fn head(parts: &http::request::Parts) -> Option<RequestHead> {
    let mut head = RequestHead::new();
    head.set_method(parts.method.as_str().as_bytes());
    head.set_path(parts.uri.path().as_bytes());
    head.set_query(parts.uri.query().map(str::as_bytes));
    if let Some(authority) = parts.uri.authority() {
        head.set_authority(authority.as_str().as_bytes()).ok()?;
    }
    add(&mut head.fields, &parts.headers);
    Some(head)
}

fn add(fields: &mut Fields, headers: &HeaderMap) {
    for (name, value) in headers {
        fields.push(name.as_str().as_bytes(), value.as_bytes());
    }
}
