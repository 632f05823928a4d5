//! A mock telemetry collector that accepts gRPC or HTTP/1.1.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::{RecvStream, server::SendResponse};
use http::{HeaderMap, HeaderValue, Response};

/// A request that the collector received.
#[derive(Clone, Debug)]
pub struct CollectedRequest {
    /// The request path.
    pub path: String,
    /// The headers, one per line.
    pub headers: String,
    /// The body received so far.
    pub body: Vec<u8>,
}

impl CollectedRequest {
    /// Whether the body contains `text`. Protobuf, MessagePack and JSON all store strings verbatim.
    #[must_use]
    pub fn contains(&self, text: &str) -> bool {
        self.body.windows(text.len()).any(|window| window == text.as_bytes())
    }
}

/// A mock collector on loopback.
pub struct Collector {
    /// The address that it listens on.
    pub address: SocketAddr,
    received: Receiver<CollectedRequest>,
}

impl Collector {
    /// Starts a collector that accepts any gRPC call.
    ///
    /// # Panics
    /// If loopback has no free port.
    #[must_use]
    pub fn grpc() -> Collector {
        Collector::replying(&[])
    }

    /// Like [`Collector::grpc`], but responds to each call with `message`.
    ///
    /// # Panics
    /// As [`Collector::grpc`].
    #[must_use]
    pub fn replying(message: &[u8]) -> Collector {
        let reply =
            Bytes::from([&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat());
        let (listener, collector, sender) = Collector::bind();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime starts").block_on(async move {
                listener.set_nonblocking(true).expect("the socket becomes non-blocking");
                let listener = tokio::net::TcpListener::from_std(listener).expect("within a runtime");
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serve_grpc_connection(stream, reply.clone(), sender.clone()));
                }
            });
        });
        collector
    }

    /// Starts a collector that accepts any HTTP/1.1 request.
    ///
    /// # Panics
    /// If loopback has no free port.
    #[must_use]
    pub fn http() -> Collector {
        let (listener, collector, sender) = Collector::bind();
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let sender = sender.clone();
                thread::spawn(move || serve_http1_connection(stream, &sender));
            }
        });
        collector
    }

    fn bind() -> (TcpListener, Collector, Sender<CollectedRequest>) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let address = listener.local_addr().expect("a bound socket has an address");
        let (sender, received) = channel();
        (listener, Collector { address, received }, sender)
    }

    /// Waits for a request that matches `expected`. Returns all requests received up to and including it.
    ///
    /// # Panics
    /// If none arrives within 40 seconds.
    #[must_use]
    pub fn until(&self, expected: impl Fn(&CollectedRequest) -> bool) -> Vec<CollectedRequest> {
        let end = Instant::now() + Duration::from_secs(40);
        let mut received_so_far = Vec::new();
        while let Ok(received) = self.received.recv_timeout(end.saturating_duration_since(Instant::now())) {
            received_so_far.push(received);
            if received_so_far.last().is_some_and(&expected) {
                return received_so_far;
            }
        }
        let received_so_far =
            received_so_far.iter().map(|received| (&received.path, String::from_utf8_lossy(&received.body)));
        panic!("no matching request arrived; received {:?}", received_so_far.collect::<Vec<_>>());
    }

    /// The manifest of a gateway.envoyproxy.io Backend that points to this collector.
    #[must_use]
    pub fn backend(&self, name: &str) -> String {
        format!(
            "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: {name}}}\n\
             spec: {{endpoints: [{{ip: {{address: 127.0.0.1, port: {}}}}}]}}\n",
            self.address.port()
        )
    }
}

/// Serves an HTTP/2 connection.
async fn serve_grpc_connection(
    stream: tokio::net::TcpStream,
    reply: Bytes,
    sender: Sender<CollectedRequest>,
) {
    let Ok(mut connection) = h2::server::handshake(stream).await else { return };
    while let Some(Ok((request, respond))) = connection.accept().await {
        let (head, body) = request.into_parts();
        let received = CollectedRequest {
            path: head.uri.path().to_owned(),
            headers: lines(&head.headers),
            body: Vec::new(),
        };
        tokio::spawn(serve_grpc_call(received, body, respond, reply.clone(), sender.clone()));
    }
}

/// Reports the request after each DATA frame, because a stream may never end.
async fn serve_grpc_call(
    mut received: CollectedRequest,
    mut body: RecvStream,
    mut respond: SendResponse<Bytes>,
    reply: Bytes,
    sender: Sender<CollectedRequest>,
) {
    while let Some(Ok(part)) = body.data().await {
        let _ = body.flow_control().release_capacity(part.len());
        received.body.extend_from_slice(&part);
        let _ = sender.send(received.clone()); // the test may have dropped the receiver
    }
    let response = Response::builder().header("content-type", "application/grpc").body(());
    let Ok(mut stream) = respond.send_response(response.expect("it is valid"), false) else { return };
    let trailers =
        HeaderMap::from_iter([(http::HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))]);
    let _ = stream.send_data(reply, false);
    let _ = stream.send_trailers(trailers);
}

fn lines(headers: &HeaderMap) -> String {
    let line = |(name, value): (&http::HeaderName, &HeaderValue)| {
        format!("{name}: {}\n", String::from_utf8_lossy(value.as_bytes()))
    };
    headers.iter().map(line).collect()
}

/// Serves an HTTP/1.1 connection.
fn serve_http1_connection(stream: TcpStream, sender: &Sender<CollectedRequest>) {
    let Ok(mut writer) = stream.try_clone() else { return };
    let mut reader = BufReader::new(stream);
    while let Some(received) = request(&mut reader) {
        let _ = sender.send(received);
        if writer.write_all(b"HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\n{}").is_err() {
            return;
        }
    }
}

fn request(reader: &mut impl BufRead) -> Option<CollectedRequest> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head).ok()? == 0 {
            return None;
        }
    }
    let head = head.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    let body = match length {
        Some(length) => read_bytes(reader, length.trim().parse().ok()?)?,
        None if head.contains("transfer-encoding: chunked") => chunks(reader)?,
        None => Vec::new(),
    };
    let (line, headers) = head.split_once("\r\n")?;
    Some(CollectedRequest { path: line.split(' ').nth(1)?.to_owned(), headers: headers.to_owned(), body })
}

fn read_bytes(reader: &mut impl BufRead, length: usize) -> Option<Vec<u8>> {
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    Some(body)
}

/// Reads a chunked body without trailers.
fn chunks(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let length = usize::from_str_radix(line.trim(), 16).ok()?;
        body.extend(read_bytes(reader, length)?);
        read_bytes(reader, 2)?; // CRLF
        if length == 0 {
            return Some(body);
        }
    }
}
