//! The client's side of an exchange over an HTTP/2 stream.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason as Http2Reason, RecvStream, SendStream};
use http::header::SEC_WEBSOCKET_ACCEPT;
use http::{Response, StatusCode};
use portcullis_http1::{Fields, Framing, Method, RequestHead, ResponseHead};

use crate::buffers::READ_BUFFER_BYTES;
use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::{Downstream, Outgoing, has_body};
use crate::http2::{self, BodyMeter, StreamTunnel};
use crate::reason::Reason;
use crate::window::UNMEASURED_BYTES;

/// A stream and the state of its exchange.
pub(super) struct Http2<'c> {
    /// Sends response heads.
    respond: SendResponse<Bytes>,
    /// The request body.
    body: RecvStream,
    /// The response body, once the head was sent. `None` if there is no body.
    send_stream: Option<SendStream<Bytes>>,
    response_started: bool,
    /// The end of the response has been handed to `h2`.
    ended: bool,
    /// The latest bytes, held back so that END_STREAM can be sent with them.
    last: Option<Bytes>,
    method: Method,
    /// The request is an extended CONNECT (RFC 8441).
    connect: bool,
    /// Body bytes in both directions. Idle timeouts watch it for progress.
    bytes_transferred: u64,
    /// The connection's count of large request bodies.
    uploads: &'c BodyMeter,
}

fn client_closed(stage: Stage) -> ProxyError {
    ProxyError::downstream(stage, Reason::ClientClosed)
}

impl<'c> Http2<'c> {
    pub(super) fn new(
        respond: SendResponse<Bytes>,
        body: RecvStream,
        head: &RequestHead,
        uploads: &'c BodyMeter,
    ) -> Http2<'c> {
        Http2 {
            respond,
            body,
            send_stream: None,
            response_started: false,
            ended: false,
            last: None,
            method: head.method(),
            connect: head.upgrade().is_some(),
            bytes_transferred: 0,
            uploads,
        }
    }

    /// The tunnel that the stream has become.
    pub(super) fn into_tunnel(self) -> Option<StreamTunnel> {
        Some(StreamTunnel::new(self.body, self.send_stream?, Bytes::new()))
    }

    /// Whether the client has not finished sending the request body.
    pub(super) fn is_uploading(&self) -> bool {
        !self.body.is_end_stream()
    }

    /// The unread part of the request body.
    pub(super) fn into_body(self) -> RecvStream {
        self.body
    }

    /// RFC 8441 §5: a tunnel starts with 200, without the upgrade headers of HTTP/1.1.
    fn begin_tunnel(&mut self, head: &ResponseHead) -> Result<(), ProxyError> {
        let mut response = response(head);
        *response.status_mut() = StatusCode::OK;
        response.headers_mut().remove(SEC_WEBSOCKET_ACCEPT);
        let sent = self.respond.send_response(response, false);
        self.send_stream = Some(sent.map_err(|_| client_closed(Stage::RelayResponse))?);
        self.response_started = true;
        Ok(())
    }

    /// Responds to an invalid request.
    pub(super) fn reject(&mut self, status: u16) {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
        // It does not matter if the client has disconnected.
        let _ = self.respond.send_response(response, true);
    }

    /// Whether the response was sent completely.
    pub(super) fn ended(&self) -> bool {
        self.ended
    }

    /// Resets the stream, with the endpoint's error code if there is one, so that the client can tell that the
    /// response is truncated.
    pub(super) fn abort(&mut self, code: Option<Http2Reason>) {
        if self.ended {
            return;
        }
        let code = code.map_or(Http2Reason::INTERNAL_ERROR, http2::forwarded_reset_code);
        match &mut self.send_stream {
            Some(send_stream) => send_stream.send_reset(code),
            None => self.respond.send_reset(code),
        }
    }

    fn send(&mut self, data: Bytes, end: bool) -> Result<(), ProxyError> {
        let Some(send_stream) = &mut self.send_stream else { return Ok(()) };
        self.bytes_transferred += data.len() as u64;
        send_stream.send_data(data, end).map_err(|_| client_closed(Stage::RelayResponse))
    }

    fn send_last(&mut self) -> Result<(), ProxyError> {
        match self.last.take() {
            Some(data) => self.send(data, false),
            None => Ok(()),
        }
    }
}

/// Converts the head for `h2`. A valid head has no headers that HTTP/2 cannot carry.
fn response(head: &ResponseHead) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = StatusCode::from_u16(head.status()).unwrap_or(StatusCode::BAD_GATEWAY);
    *response.headers_mut() = http2::headers(&head.fields, None);
    response
}

impl Downstream for Http2<'_> {
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        let failed = |error: h2::Error| match error.is_reset() && !error.is_remote() {
            true => ProxyError::downstream(Stage::ReceiveBody, Reason::BadRequest),
            false => client_closed(Stage::ReceiveBody),
        };
        match ready!(self.body.poll_data(cx)) {
            Some(Ok(data)) => {
                self.bytes_transferred += data.len() as u64;
                let len = data.len();
                if self.bytes_transferred > UNMEASURED_BYTES {
                    self.uploads.count_frame(len);
                }
                into.shared_data(data)?;
                // This only fails when more is released than was received.
                let _ = self.body.flow_control().release_capacity(len);
            }
            Some(Err(error)) => return Poll::Ready(Err(failed(error))),
            None => {
                let trailers = ready!(self.body.poll_trailers(cx)).map_err(failed)?;
                into.end(&http2::trailers(trailers.as_ref()));
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        let reset = match &mut self.send_stream {
            Some(send_stream) => send_stream.poll_reset(cx),
            None if self.response_started => return Poll::Pending,
            None => self.respond.poll_reset(cx),
        };
        reset.map(|_| client_closed(Stage::RelayResponse))
    }

    /// Frames are always read, so a reset is always noticed.
    fn reads_paused(&self) -> bool {
        false
    }

    fn send_interim(&mut self, head: &ResponseHead) {
        // It does not matter if the client has disconnected.
        let _ = self.respond.send_informational(response(head));
    }

    fn send_head(&mut self, head: &ResponseHead, body: Framing, _: bool) -> Result<(), ProxyError> {
        match (self.connect, body) {
            (_, Framing::Tunnel) => return self.begin_tunnel(head),
            // The client would take any 2xx as an established tunnel.
            (true, _) if (200..300).contains(&head.status()) => {
                let (stage, reason) = (Stage::ReceiveResponse, Reason::UpstreamProtocol);
                return Err(ProxyError::upstream(stage, Replay::Never, reason));
            }
            _ => {}
        }
        let empty = matches!(body, Framing::None | Framing::Length(0));
        let ended = empty || !has_body(self.method, head.status());
        let sent = self.respond.send_response(response(head), ended);
        let send_stream = sent.map_err(|_| client_closed(Stage::RelayResponse))?;
        (self.response_started, self.ended) = (true, ended);
        self.send_stream = (!ended).then_some(send_stream);
        Ok(())
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        let Some(send_stream) = &mut self.send_stream else { return Poll::Ready(Ok(READ_BUFFER_BYTES)) };
        let buffered = self.last.as_ref().map_or(0, Bytes::len);
        send_stream.reserve_capacity(buffered + READ_BUFFER_BYTES);
        while send_stream.capacity() <= buffered {
            match ready!(send_stream.poll_capacity(cx)) {
                Some(Ok(_)) => {}
                _ => return Poll::Ready(Err(client_closed(Stage::RelayResponse))),
            }
        }
        Poll::Ready(Ok(send_stream.capacity() - buffered))
    }

    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        self.shared_data(Bytes::copy_from_slice(data))
    }

    fn shared_data(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.send_last()?;
        self.last = self.send_stream.is_some().then_some(data);
        Ok(())
    }

    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        if self.ended {
            return Ok(());
        }
        self.ended = true;
        match trailers {
            Some(trailers) => {
                self.send_last()?;
                let trailers = http2::headers(trailers, None);
                let sent = self.send_stream.as_mut().map(|send_stream| send_stream.send_trailers(trailers));
                sent.unwrap_or(Ok(())).map_err(|_| client_closed(Stage::RelayResponse))
            }
            None => {
                let last = self.last.take().unwrap_or_default();
                self.send(last, true)
            }
        }
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        Poll::Ready(self.send_last())
    }

    fn response_started(&self) -> bool {
        self.response_started
    }

    fn progress(&self) -> u64 {
        self.bytes_transferred
    }
}
