//! The client's side of an exchange (one request and its response) over HTTP/1.
//!
//! The code that routes and forwards a request is the same for all HTTP versions, and reaches the client through the
//! `Downstream` trait. This is its HTTP/1 implementation: it decodes the request body, frames the response, and decides
//! whether the connection can take another request.

use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};

use portcullis_http1::{
    BodyDecoder, ChunkLimits, ConnectionField, Fields, Framing, HeadLimits, Method, Piece, RequestHead,
    ResponseHead, Version, write_chunk, write_last_chunk, write_response,
};
use tokio::net::TcpStream;

use super::client_closed;
use super::disconnect::{ClientState, DisconnectWatch};
use crate::buffers::{BULK_BUFFER_BYTES, InBuf, OutBuf, READ_BUFFER_BYTES};
use crate::connection::linger::LastRequest;
use crate::connection::{Connection, ConnectionPolicy};
use crate::error::{ProxyError, Stage};
use crate::exchange::{Downstream, has_body};
use crate::outgoing::Outgoing;
use crate::overload::ClientConnection;
use crate::reason::Reason;
use crate::stream::Stream;
use crate::tls::ClientAuth;
use crate::tunnel::TunnelStream;
use crate::worker::Worker;

/// Backpressure: by default no more is read from the endpoint while this many bytes wait for the client.
const HIGH_WATER: usize = 64 * 1024;

/// The largest write that is delayed to join a batch. A batch of larger writes would push their data out of the
/// processor's cache.
const SMALL_WRITE_BYTES: usize = 8 * 1024;

/// A connection and the state of its current exchange.
pub(super) struct Http1 {
    worker: Rc<Worker>,
    client_auth: Option<Rc<ClientAuth>>,
    policy: ConnectionPolicy,
    stream: Stream,
    pub(super) input: InBuf,
    out: OutBuf,
    decoder: BodyDecoder,
    version: Version,
    method: Method,
    /// The client has closed its sending side. It may still read.
    half_closed: bool,
    /// Notices that the client has left when a read cannot detect that. Created when an exchange first needs it.
    disconnect_watch: Option<Box<DisconnectWatch>>,
    /// The connection ends with this exchange.
    closes_after_exchange: bool,
    /// The connection closes because its request was shed, that is, rejected or ended because the proxy is overloaded.
    was_shed: bool,
    /// The response's framing, once its head was sent.
    response_framing: Option<Framing>,
    /// The end of the response has been produced, but may still be waiting in `out`.
    is_end_buffered: bool,
    /// The whole response has been written to the socket: `is_end_buffered` was set, and then `out` was flushed.
    ended: bool,
    /// The bytes read and written on the connection. Idle timeouts watch it for progress.
    bytes_transferred: u64,
}

impl Http1 {
    pub(super) fn new(connection: &Connection, stream: Stream, input: InBuf) -> Http1 {
        let limits = connection.limits();
        let trailers = HeadLimits { block: limits.head_bytes.0, fields: limits.head_fields };
        Http1 {
            worker: Rc::clone(&connection.worker),
            client_auth: connection.client.client_auth.clone(),
            policy: connection.policy.clone(),
            stream,
            input,
            out: OutBuf::new(&connection.worker.buffers),
            decoder: BodyDecoder::new(ChunkLimits { trailers, ..ChunkLimits::default() }),
            version: Version::Http11,
            method: Method::Get,
            half_closed: false,
            disconnect_watch: None,
            closes_after_exchange: false,
            was_shed: false,
            response_framing: None,
            is_end_buffered: false,
            ended: false,
            bytes_transferred: 0,
        }
    }

    /// Begins an exchange.
    pub(super) fn start(&mut self, head: &RequestHead) {
        self.decoder.start(head.framing());
        self.version = head.version();
        self.method = head.method();
        self.closes_after_exchange = !head.keep_alive();
        self.disconnect_watch = None;
        self.response_framing = None;
        self.is_end_buffered = false;
        self.ended = false;
    }

    /// Closes the connection after this exchange.
    pub(super) fn close(&mut self) {
        self.closes_after_exchange = true;
    }

    /// Whether another request may follow.
    pub(super) fn can_reuse(&self) -> bool {
        self.ended && !self.closes_after_exchange
    }

    pub(super) fn was_shed(&self) -> bool {
        self.was_shed
    }

    /// How the last request ended. That decides how long the connection *lingers*: before it closes, it discards what
    /// the client still sends, because closing with unread input would send a TCP reset.
    pub(super) fn last_request(&self) -> LastRequest {
        if self.was_shed {
            LastRequest::Shed
        } else if self.decoder.is_ended() {
            LastRequest::FullyRead
        } else {
            LastRequest::Uploading
        }
    }

    /// Whether the response was sent completely.
    pub(super) fn ended(&self) -> bool {
        self.ended
    }

    /// Whether nothing followed the request, and no TLS close_notify has to be exchanged.
    pub(super) fn can_close_without_lingering(&self) -> bool {
        self.input.is_empty() && matches!(self.stream, Stream::Plaintext(_))
    }

    /// Whether a request has begun to arrive in the socket, and none of its bytes has been read yet.
    pub(super) fn has_unread_request(&self) -> bool {
        self.input.is_empty() && self.stream.has_unread_data()
    }

    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }

    pub(super) fn into_parts(self) -> (Stream, InBuf) {
        (self.stream, self.input)
    }

    /// Ends the connection so that the client can tell that the response is truncated, even if the response is delimited
    /// by the close. A plaintext connection needs a TCP reset for that. With TLS, the missing `close_notify` is enough.
    ///
    /// A connection whose request was shed is always reset, because that also frees what the kernel has not sent yet.
    pub(super) fn abort(self) {
        if self.was_shed || matches!(self.stream, Stream::Plaintext(_)) {
            self.stream.reset();
        }
    }

    /// Reads more from the client into `input`. 0 means that the client has half-closed.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>, limit: usize) -> Poll<io::Result<usize>> {
        let filled = self.input.poll_fill(cx, &mut self.stream, limit);
        if let Poll::Ready(Ok(read)) = filled {
            self.bytes_transferred += read as u64;
            self.half_closed |= read == 0;
        }
        filled
    }

    /// Ready when the client counts as gone. Used when a read cannot detect that, because the client has half-closed or
    /// the read buffer is full.
    #[cold]
    fn poll_disconnected_without_reading(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let client = ClientState {
            stream: &self.stream,
            is_half_closed: self.half_closed,
            has_output: self.out.pending() > 0,
            progress: self.bytes_transferred,
        };
        let timeout = self.worker.shared.options.limits.half_close_timeout;
        let start_watch = || Box::new(DisconnectWatch::new(self.worker.timer(), timeout, client.progress));
        self.disconnect_watch.get_or_insert_with(start_watch).poll(cx, &client)
    }

    /// The response's framing for this client (RFC 9112 §6.3). HTTP/1.0 has no chunked encoding.
    fn framing_for_client(&self, body: Framing, status: u16) -> Framing {
        match (body, self.version) {
            (Framing::Tunnel, _) => Framing::Tunnel,
            _ if !has_body(self.method, status) => Framing::None,
            (Framing::UntilClose, Version::Http11) => Framing::Chunked,
            (Framing::Chunked, Version::Http10) => Framing::UntilClose,
            (framing, _) => framing,
        }
    }

    fn forwards_trailers(&self) -> bool {
        self.policy.options().is_none_or(|options| options.http1.trailers != Some(false))
    }

    /// Ends the request body, with its trailers unless the listener drops them.
    fn end_request(&self, into: &mut Outgoing) {
        if self.forwards_trailers() { into.end(self.decoder.trailers()) } else { into.end(&Fields::new()) }
    }

    /// The `Connection` header field of a response with this framing.
    fn connection_field(&self, framing: Framing) -> ConnectionField {
        match (framing, self.closes_after_exchange, self.version) {
            // A successful CONNECT starts a tunnel without an upgrade.
            (Framing::Tunnel, ..) if self.method == Method::Connect => ConnectionField::Absent,
            (Framing::Tunnel, ..) => ConnectionField::Upgrade,
            (_, true, _) => ConnectionField::Close,
            (_, false, Version::Http10) => ConnectionField::KeepAlive,
            (_, false, _) => ConnectionField::Absent,
        }
    }
}

impl Downstream for Http1 {
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        let bad_request = ProxyError::downstream(Stage::ReceiveBody, Reason::BadRequest);
        loop {
            let (used, piece) = self.decoder.decode(self.input.filled()).map_err(|_| bad_request)?;
            match piece {
                Piece::Data(data) => {
                    // If the buffer holds only body data, it is handed over instead of copied.
                    let is_all_input = data.len() == self.input.filled().len();
                    if is_all_input && into.can_take_data(data.len()) {
                        into.take_data(&mut self.input)?;
                    } else {
                        into.data(data)?;
                        self.input.consume(used);
                        self.input.release();
                    }

                    if self.decoder.is_ended() {
                        self.end_request(into); // so that the end is sent with the last bytes
                    }
                    return Poll::Ready(Ok(()));
                }
                Piece::End => {
                    self.end_request(into);
                    self.input.consume(used);
                    return Poll::Ready(Ok(()));
                }
                Piece::More => self.input.consume(used),
            }

            if into.wants_bulk_reads() {
                self.input.expect_bulk();
            }
            match self.poll_fill(cx, READ_BUFFER_BYTES) {
                Poll::Ready(Ok(read)) if read > 0 => {}
                Poll::Ready(_) => return Poll::Ready(Err(client_closed(Stage::ReceiveBody))),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError> {
        // A read notices a TCP reset at once, so we keep reading from the client for as long as `input` has room.
        while !self.half_closed && self.input.filled().len() < READ_BUFFER_BYTES {
            match self.poll_fill(cx, READ_BUFFER_BYTES) {
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(client_closed(Stage::RelayResponse)),
                Poll::Pending => return Poll::Pending,
            }
        }

        // After a half-close, or with a full buffer, no read can tell, so a timer checks the socket instead.
        self.poll_disconnected_without_reading(cx).map(|()| client_closed(Stage::RelayResponse))
    }

    fn client_connection(&self) -> ClientConnection<'_> {
        ClientConnection::Own { is_tls: matches!(self.stream, Stream::Tls(_)) }
    }

    fn held_bytes(&self) -> usize {
        self.input.capacity() + self.out.capacity() + self.stream.held_bytes()
    }

    fn own_socket(&self) -> Option<&TcpStream> {
        self.stream.own_socket()
    }

    fn on_shed(&mut self) {
        self.was_shed = true;
        self.close();
    }

    fn send_interim(&mut self, head: &ResponseHead) {
        // HTTP/1.0 has no 1xx responses.
        if self.version == Version::Http11 {
            write_response(self.out.tail(), head, Framing::None, ConnectionField::Absent, b"");
        }
    }

    fn send_head(
        &mut self,
        head: &ResponseHead,
        body: Framing,
        request_ended: bool,
    ) -> Result<(), ProxyError> {
        let framing = self.framing_for_client(body, head.status());
        self.closes_after_exchange |= self.worker.draining()
        || self.worker.overload.disables_keepalive()
        || self.client_auth.as_ref().is_some_and(|client_auth| client_auth.is_revoked())
        || self.policy.must_drain()
        || framing == Framing::UntilClose
        // If part of the request body is still unread, it would be parsed as the next request.
        || !(request_ended && self.decoder.is_ended());

        let field = self.connection_field(framing);
        write_response(self.out.tail(), head, framing, field, b"");
        self.response_framing = Some(framing);
        Ok(())
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        let high_water = self.policy.buffer_bytes().unwrap_or(HIGH_WATER);
        if self.out.pending() >= high_water {
            std::task::ready!(self.poll_flush(cx))?;
        }

        // The capacity is how much the caller may read from the endpoint next. Large reads are allowed only while the
        // client keeps up.
        let has_much_room = self.out.pending() < high_water / 2;
        let capacity = if has_much_room { BULK_BUFFER_BYTES } else { READ_BUFFER_BYTES };
        Poll::Ready(Ok(capacity))
    }

    fn write_through(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Result<(), ProxyError> {
        // Only large data that needs no chunk framing bypasses the write buffer.
        let needs_no_framing =
            matches!(self.response_framing, Some(Framing::Length(_) | Framing::UntilClose));
        if data.len() <= READ_BUFFER_BYTES || !needs_no_framing {
            return self.data(data);
        }

        let bytes_to_write = self.out.pending() + data.len();
        self.out
            .write_through(cx, &mut self.stream, data)
            .map_err(|_| client_closed(Stage::RelayResponse))?;
        self.bytes_transferred += (bytes_to_write - self.out.pending()) as u64;
        Ok(())
    }

    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        // Without this, the buffer would keep growing for a client that reads but never quite catches up.
        self.out.forget_written();
        match self.response_framing {
            Some(Framing::Chunked) => write_chunk(self.out.tail(), data),
            Some(Framing::Length(_) | Framing::UntilClose) => self.out.tail().extend_from_slice(data),
            _ => {} // the response has no body
        }
        Ok(())
    }

    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        if self.response_framing == Some(Framing::Chunked) {
            match trailers {
                Some(trailers) if self.forwards_trailers() => write_last_chunk(self.out.tail(), trailers),
                _ => write_last_chunk(self.out.tail(), &Fields::new()),
            }
        }
        self.is_end_buffered = true;
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        let pending_before = self.out.pending();
        let written = self.out.poll_write(cx, &mut self.stream);
        self.bytes_transferred += (pending_before - self.out.pending()) as u64;
        std::task::ready!(written).map_err(|_| client_closed(Stage::RelayResponse))?;

        // Flush even if the buffer was empty: TLS may still hold records for which the socket had no room.
        let flushed = tokio::io::AsyncWrite::poll_flush(std::pin::Pin::new(&mut self.stream), cx);
        std::task::ready!(flushed).map_err(|_| client_closed(Stage::RelayResponse))?;

        self.out.release();
        self.ended = self.is_end_buffered;
        Poll::Ready(Ok(()))
    }

    fn has_small_write(&self) -> bool {
        (1..=SMALL_WRITE_BYTES).contains(&self.out.pending())
    }

    fn response_started(&self) -> bool {
        self.response_framing.is_some()
    }

    fn progress(&self) -> u64 {
        self.bytes_transferred
    }
}
