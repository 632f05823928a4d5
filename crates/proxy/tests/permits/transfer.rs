//! The sockets and bodies of clients and servers, and the count of what they have done.

use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex};

use bytes::Bytes;
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

use crate::case::{Body, HeldAt, Message};

/// The Content-Length of [`Body::Endless`].
const ENDLESS_BYTES: usize = 1 << 30;
/// The size of one write. It fills a bulk buffer of the proxy.
const PART_BYTES: usize = 128 << 10;

/// Text that compresses like prose, and does not repeat within an encoder's default window.
static TEXT: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut text = Vec::new();
    let mut state = 1_u32;
    while text.len() < 4 * PART_BYTES {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        text.extend_from_slice(format!("w{:x} ", (state >> 20) * 40_503).as_bytes());
    }
    text
});

/// What the clients and servers of a case have done.
#[derive(Default)]
pub(crate) struct Progress {
    events: Mutex<Vec<HeldAt>>,
    failure: Mutex<Option<String>>,
    changed: Notify,
    sent_parts: AtomicUsize,
}

impl Progress {
    /// Records that a request has come this far.
    pub(crate) fn reach(&self, event: HeldAt) {
        self.events.lock().unwrap().push(event);
        self.changed.notify_one();
    }

    /// Records that a request is not in the state that its case describes.
    pub(crate) fn fail(&self, reason: String) {
        self.failure.lock().unwrap().get_or_insert(reason);
        self.changed.notify_one();
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        self.failure.lock().unwrap().clone().map_or(Ok(()), Err)
    }

    /// Waits until this many requests have come this far.
    pub(crate) async fn reached(&self, event: HeldAt, requests: usize) -> Result<(), String> {
        while self.events.lock().unwrap().iter().filter(|other| **other == event).count() < requests {
            self.check()?;
            self.changed.notified().await;
        }
        Ok(())
    }

    /// The parts of bodies that were sent. The number stops growing when all transfers have stalled.
    pub(crate) fn sent_parts(&self) -> usize {
        self.sent_parts.load(Ordering::Relaxed)
    }

    /// The parts of a body. Each is counted when it is taken.
    pub(crate) fn parts(&self, body: Body) -> impl Iterator<Item = &'static [u8]> + Send {
        let length = match body {
            Body::None => 0,
            Body::Whole(length) | Body::Start(length) => length,
            Body::Endless => ENDLESS_BYTES,
        };
        (0..length).step_by(PART_BYTES).map(move |offset| {
            self.sent_parts.fetch_add(1, Ordering::Relaxed);
            &TEXT[offset % (4 * PART_BYTES)..][..PART_BYTES.min(length - offset)]
        })
    }
}

impl Message {
    /// The headers, with the Content-Length if the body has one.
    pub(crate) fn fields(&self) -> Vec<(String, String)> {
        let mut fields = self.headers.clone();
        match self.body {
            Body::Whole(length) => fields.push(("content-length".to_owned(), length.to_string())),
            Body::Endless => fields.push(("content-length".to_owned(), ENDLESS_BYTES.to_string())),
            Body::None | Body::Start(_) => {}
        }
        fields
    }
}

/// A TCP socket for which the kernel buffers little, so that a transfer soon stalls in the proxy.
pub(crate) fn tcp_socket(address: SocketAddr, reads_bodies: bool) -> Socket {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None).unwrap();
    socket.set_nonblocking(true).unwrap();
    socket.set_tcp_nodelay(true).unwrap();
    socket.set_send_buffer_size(PART_BYTES).unwrap();
    if !reads_bodies {
        // The proxy's send buffer starts at a multiple of the segment size, which on loopback is megabytes.
        socket.set_tcp_mss(1400).unwrap();
        socket.set_recv_buffer_size(16 << 10).unwrap();
    }
    socket
}

/// Sends an HTTP/1 head. In a tunnel, the bytes that follow it have no framing.
pub(crate) async fn send_http1_head(
    stream: &mut (impl AsyncWrite + Unpin),
    start_line: &str,
    message: &Message,
    is_tunnel: bool,
) -> io::Result<()> {
    let mut lines = vec![start_line.to_owned()];
    let fields = if is_tunnel { message.headers.clone() } else { message.fields() };
    lines.extend(fields.iter().map(|(name, value)| format!("{name}: {value}")));
    if is_tunnel {
        lines.push("connection: upgrade\r\nupgrade: websocket".to_owned());
    } else if matches!(message.body, Body::Start(_)) {
        lines.push("transfer-encoding: chunked".to_owned());
    }

    stream.write_all((lines.join("\r\n") + "\r\n\r\n").as_bytes()).await?;
    stream.flush().await
}

pub(crate) async fn send_http1_body(
    stream: &mut (impl AsyncWrite + Unpin),
    body: Body,
    progress: &Progress,
) -> io::Result<()> {
    for part in progress.parts(body) {
        if matches!(body, Body::Start(_)) {
            stream.write_all(&[format!("{:x}\r\n", part.len()).as_bytes(), part, b"\r\n"].concat()).await?;
        } else {
            stream.write_all(part).await?;
        }
    }
    stream.flush().await
}

/// Reads an HTTP/1 head, and less than 4 KiB of what follows it.
pub(crate) async fn read_http1_head(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut head = String::new();
    let mut buffer = [0; 4096];
    loop {
        let read = stream.read(&mut buffer).await?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let searched = head.floor_char_boundary(head.len().saturating_sub(3));
        head.push_str(&String::from_utf8_lossy(&buffer[..read]));
        if let Some(end) = head[searched..].find("\r\n\r\n") {
            head.truncate(searched + end + 4);
            return Ok(head);
        }
    }
}

/// Sends a body as flow control allows.
pub(crate) async fn send_http2_body(
    stream: &mut h2::SendStream<Bytes>,
    body: Body,
    progress: &Progress,
) -> Result<(), h2::Error> {
    for mut part in progress.parts(body) {
        while !part.is_empty() {
            stream.reserve_capacity(part.len());
            if stream.capacity() == 0 {
                poll_fn(|cx| stream.poll_capacity(cx)).await.ok_or(h2::Reason::CANCEL)??;
            }
            let (sent, rest) = part.split_at(stream.capacity().min(part.len()));
            stream.send_data(Bytes::from_static(sent), false)?;
            part = rest;
        }
    }
    if matches!(body, Body::Whole(_)) {
        stream.send_data(Bytes::new(), true)?;
    }
    Ok(())
}

/// Reads and discards an HTTP/2 body.
pub(crate) async fn discard_http2_body(body: &mut h2::RecvStream) -> Result<(), h2::Error> {
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data?.len())?;
    }
    Ok(())
}

/// Never completes, so that the caller keeps its streams open.
pub(crate) async fn hold<E>() -> Result<(), E> {
    pending().await
}

/// The failure of a client or a server.
pub(crate) type PeerError = Box<dyn std::error::Error + Send + Sync>;
