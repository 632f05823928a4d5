//! An HTTP/2 stream used as a WebSocket tunnel (RFC 8441). The code that relays tunnels works on byte streams, and this
//! adapter makes an HTTP/2 stream look like one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use portcullis_http2::{Body, ErrorCode, Stream, StreamError};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::overload::costs::TLS_BACKLOG_BYTES;

/// An HTTP/2 stream as a byte stream.
pub(crate) struct StreamTunnel(pub(crate) Stream);

impl StreamTunnel {
    /// Resets the stream, so that the peer sees an abort rather than a clean close.
    pub(crate) fn reset(&mut self) {
        self.0.reset(ErrorCode::CANCEL);
    }

    /// Whether the peer has finished sending and reads no more, without an error. It may say so with a reset whose code is
    /// NO_ERROR (RFC 9113 §8.1). What the peer has sent before must still be delivered.
    fn is_closed_cleanly(&self) -> bool {
        matches!(self.0.error(), Some(StreamError::Reset(ErrorCode::NO_ERROR) | StreamError::Closed))
            && !self.0.is_receiving()
    }
}

fn connection_reset(_: StreamError) -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

impl crate::tunnel::TunnelStream for StreamTunnel {
    fn has_window(&self) -> bool {
        true
    }

    fn held_bytes(&self) -> usize {
        self.0.unread_bytes() + self.0.output_bytes(TLS_BACKLOG_BYTES)
    }
}

impl AsyncRead for StreamTunnel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Body::Data(data) =
            ready!(self.get_mut().0.poll_body(cx, buf.remaining())).map_err(connection_reset)?
        {
            buf.put_slice(&data);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for StreamTunnel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        // The peer reads no more, but has sent data that is still to be relayed. An error would lose that data, so
        // what is written is discarded instead.
        if self.is_closed_cleanly() && !self.0.is_at_end() {
            return Poll::Ready(Ok(buf.len()));
        }
        let stream = &mut self.get_mut().0;
        let capacity = ready!(stream.poll_capacity(cx)).map_err(connection_reset)?;
        let chunk = buf.get(..capacity).unwrap_or(buf);
        Poll::Ready(stream.send_data(chunk).map_err(connection_reset))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // With nothing to write, no write can fail. So we check here whether the peer has reset the stream.
        let tunnel = self.get_mut();
        match tunnel.0.poll_error(cx) {
            Poll::Ready(error) if !tunnel.is_closed_cleanly() => Poll::Ready(Err(connection_reset(error))),
            _ => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_closed_cleanly() {
            return Poll::Ready(Ok(()));
        }
        Poll::Ready(self.get_mut().0.send_end().map_err(connection_reset))
    }
}

#[cfg(test)]
mod tests {
    use std::iter::empty;
    use std::time::Instant;

    use portcullis_http2::{Config, Connection, RequestLine, Role};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    fn deliver(from: &Connection, to: &Connection) {
        let _ = from.poll_write(|bytes| {
            to.receive(bytes, Instant::now());
            Poll::Ready(Ok::<_, ()>(bytes.len()))
        });
    }

    /// A tunnel whose server has sent `bye` and reset the stream.
    fn reset_by_server(has_ended: bool) -> StreamTunnel {
        let [client, server] = [Role::Client, Role::Server]
            .map(|role| Connection::new(role, &Config::default(), Instant::now()));
        let line = RequestLine {
            method: b"CONNECT",
            is_secure: false,
            authority: b"a",
            path: b"/",
            protocol: Some(b"websocket"),
        };
        let tunnel = client.send_request(&line, empty(), false).unwrap();
        deliver(&client, &server);
        let mut stream = server.accept().unwrap().stream;
        stream.send_response(200, empty(), false).unwrap();
        stream.send_data(b"bye").unwrap();
        if has_ended {
            stream.send_end().unwrap();
        }
        stream.reset(ErrorCode::NO_ERROR);
        deliver(&server, &client);
        let mut tunnel = StreamTunnel(tunnel);
        assert!(tunnel.0.poll_response(&Context::from_waker(std::task::Waker::noop())).is_ready());
        tunnel
    }

    #[tokio::test]
    async fn a_reset_after_the_end_breaks_nothing_until_all_is_read() {
        let (mut tunnel, mut received) = (reset_by_server(true), Vec::new());
        assert_eq!((tunnel.write(b"late").await.ok(), tunnel.flush().await.ok()), (Some(4), Some(())));
        tunnel.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, b"bye");
        assert_eq!((tunnel.write(b"late").await.ok(), tunnel.shutdown().await.ok()), (None, Some(())));
        assert_eq!(reset_by_server(false).flush().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}
