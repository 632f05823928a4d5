//! A service that telemetry is sent to, by gRPC or HTTP/1.1.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::{RecvStream, server::SendResponse};
use http::{HeaderMap, HeaderValue, Response};

/// What a collector was told.
#[derive(Clone, Debug)]
pub struct Told {
    /// The path that was asked for.
    pub path: String,
    /// The headers, a line each.
    pub headers: String,
    /// What came with it, so far.
    pub body: Vec<u8>,
}

impl Told {
    /// Whether the body has a text in it; texts are in protobuf, MessagePack and JSON as they are.
    #[must_use]
    pub fn says(&self, text: &str) -> bool {
        self.body.windows(text.len()).any(|window| window == text.as_bytes())
    }
}

/// A collector.
pub struct Collector {
    /// Where it listens.
    pub address: SocketAddr,
    told: Receiver<Told>,
}

impl Collector {
    /// One that takes any call of gRPC.
    ///
    /// # Panics
    /// When loopback has no free port.
    #[must_use]
    pub fn grpc() -> Collector {
        Collector::replying(&[])
    }

    /// The same, which answers each with this message.
    ///
    /// # Panics
    /// As [`Collector::grpc`].
    #[must_use]
    pub fn replying(message: &[u8]) -> Collector {
        let reply =
            Bytes::from([&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat());
        let (listener, collector, tell) = Collector::bound();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime starts").block_on(async move {
                listener.set_nonblocking(true).expect("sockets may be so");
                let listener = tokio::net::TcpListener::from_std(listener).expect("within a runtime");
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(calls(stream, reply.clone(), tell.clone()));
                }
            });
        });
        collector
    }

    /// One that takes any request of HTTP/1.1.
    ///
    /// # Panics
    /// When loopback has no free port.
    #[must_use]
    pub fn http() -> Collector {
        let (listener, collector, tell) = Collector::bound();
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept() {
                let tell = tell.clone();
                thread::spawn(move || requests(stream, &tell));
            }
        });
        collector
    }

    fn bound() -> (TcpListener, Collector, Sender<Told>) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let address = listener.local_addr().expect("a bound socket has an address");
        let (tell, told) = channel();
        (listener, Collector { address, told }, tell)
    }

    /// Everything that is told until something is that is wanted, which comes last.
    ///
    /// # Panics
    /// When it is not told.
    #[must_use]
    pub fn until(&self, wanted: impl Fn(&Told) -> bool) -> Vec<Told> {
        let end = Instant::now() + Duration::from_secs(40);
        let mut heard = Vec::new();
        while let Ok(told) = self.told.recv_timeout(end.saturating_duration_since(Instant::now())) {
            heard.push(told);
            if heard.last().is_some_and(&wanted) {
                return heard;
            }
        }
        let heard = heard.iter().map(|told| (&told.path, String::from_utf8_lossy(&told.body)));
        panic!("it was not told, but {:?}", heard.collect::<Vec<_>>());
    }

    /// The Backend of gateway.envoyproxy.io that it is.
    #[must_use]
    pub fn backend(&self, name: &str) -> String {
        format!(
            "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: {name}}}\n\
             spec: {{endpoints: [{{ip: {{address: 127.0.0.1, port: {}}}}}]}}\n",
            self.address.port()
        )
    }
}

/// Serves a connection of HTTP/2.
async fn calls(stream: tokio::net::TcpStream, reply: Bytes, tell: Sender<Told>) {
    let Ok(mut connection) = h2::server::handshake(stream).await else { return };
    while let Some(Ok((request, respond))) = connection.accept().await {
        let (head, body) = request.into_parts();
        let told = Told { path: head.uri.path().to_owned(), headers: lines(&head.headers), body: Vec::new() };
        tokio::spawn(call(told, body, respond, reply.clone(), tell.clone()));
    }
}

/// Tells what comes as it comes: a stream may never end.
async fn call(
    mut told: Told,
    mut body: RecvStream,
    mut respond: SendResponse<Bytes>,
    reply: Bytes,
    tell: Sender<Told>,
) {
    while let Some(Ok(part)) = body.data().await {
        let _ = body.flow_control().release_capacity(part.len());
        told.body.extend_from_slice(&part);
        let _ = tell.send(told.clone()); // nobody may listen any more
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

/// Serves a connection of HTTP/1.1 whose bodies say how long they are.
fn requests(stream: TcpStream, tell: &Sender<Told>) {
    let Ok(mut writer) = stream.try_clone() else { return };
    let mut reader = BufReader::new(stream);
    while let Some(told) = request(&mut reader) {
        let _ = tell.send(told);
        if writer.write_all(b"HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\n{}").is_err() {
            return;
        }
    }
}

fn request(reader: &mut impl BufRead) -> Option<Told> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head).ok()? == 0 {
            return None;
        }
    }
    let head = head.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    let body = match length {
        Some(length) => exactly(reader, length.trim().parse().ok()?)?,
        None if head.contains("transfer-encoding: chunked") => chunks(reader)?,
        None => Vec::new(),
    };
    let (line, headers) = head.split_once("\r\n")?;
    Some(Told { path: line.split(' ').nth(1)?.to_owned(), headers: headers.to_owned(), body })
}

fn exactly(reader: &mut impl BufRead, length: usize) -> Option<Vec<u8>> {
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    Some(body)
}

/// A body in chunks, without trailers.
fn chunks(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let length = usize::from_str_radix(line.trim(), 16).ok()?;
        body.extend(exactly(reader, length)?);
        exactly(reader, 2)?; // the line's end
        if length == 0 {
            return Some(body);
        }
    }
}
