//! Tests the server over TCP: HTTP/1.1 and h2c, malformed requests, limits, timeouts and shutdown.

use std::future::pending;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;

const BUFFERED: usize = 64 * 1024;
const CONFIG: Config = Config {
    max_head_bytes: 8192,
    max_headers: 4,
    buffered_body_bytes: Some(BUFFERED),
    idle_timeout: Duration::from_secs(75),
    max_connection_duration: None,
    keep_alive: true,
    http2: true,
    accept_backoff: Duration::from_millis(100),
};

/// Responds with the path, the body's length and the body.
struct Echo;

impl Handler for Echo {
    async fn handle(&self, request: Request) -> Response {
        let (path, body) = (request.head.uri.path(), String::from_utf8_lossy(&request.body));
        response(200, "text/plain", format!("{path} {} {body}", request.body_bytes))
    }
}

async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

async fn connect(config: Config) -> TcpStream {
    let (listener, address) = bind().await;
    tokio::spawn(serve(listener, config, Echo, pending::<()>()));
    TcpStream::connect(address).await.unwrap()
}

async fn read_to_end(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

/// Sends `bytes` and returns everything that the server sends until it closes.
async fn send_with(config: Config, bytes: &[u8]) -> String {
    let mut stream = connect(config).await;
    stream.write_all(bytes).await.unwrap();
    read_to_end(stream).await
}

async fn send(bytes: &[u8]) -> String {
    send_with(CONFIG, bytes).await
}

fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let response = run(send(
        b"GET /one HTTP/1.1\r\nHost: a\r\n\r\n\
        POST /two HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n\
        POST /three HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi",
    ));
    let bodies: Vec<&str> = response.split("\r\n\r\n").collect();
    assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
    assert!(bodies[1].starts_with("/one 0 HTTP/1.1 200 OK"), "{response}");
    assert!(bodies[2].starts_with("/two 3 abcHTTP/1.1 200 OK"), "{response}");
    assert_eq!(bodies[3], "/three 2 hi");
    assert_eq!(response.matches("onnection: close").count(), 1);
}

/// Responds with `private` to the requests that it admits.
impl Handler for AdminAccess {
    async fn handle(&self, request: Request) -> Response {
        self.check(&request)
            .map_or_else(|denied| denied.response(), |()| response(200, "text/plain", "private"))
    }
}

#[test]
fn a_forwarded_request_is_admitted_only_if_other_peers_are() {
    let closed = AdminAccess::default();
    let named = AdminAccess { hosts: vec!["ui.test".into()], ..closed.clone() };
    let open = AdminAccess { networks: vec!["10.0.0.0/8".parse().unwrap()], ..closed.clone() };
    let (admitted, refused) = (("200", "private"), ("403", "forwarded requests need --admin-allow-from\n"));
    for (access, header, expected) in [
        (&closed, "Accept: */*", admitted),
        (&closed, "X-Forwarded-For: 192.0.2.1", refused),
        (&closed, "x-forwarded-for: 127.0.0.1", refused),
        (&closed, "X-Forwarded-For:", refused),
        (&named, "X-Forwarded-For: 192.0.2.1", refused),
        (&open, "X-Forwarded-For: 10.0.0.1", admitted),
    ] {
        let response = run(async {
            let (listener, address) = bind().await;
            tokio::spawn(serve(listener, Config::admin(Duration::ZERO), access.clone(), pending::<()>()));
            let mut stream = TcpStream::connect(address).await.unwrap();
            let request = format!("GET /ui/ HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            read_to_end(stream).await
        });
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        assert_eq!((head.split(' ').nth(1).unwrap(), body), expected, "{header} with {access:?}");
    }
}

#[test]
fn a_long_body_is_counted_but_truncated() {
    let length = BUFFERED + 10;
    let mut request =
        format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n")
            .into_bytes();
    request.resize(request.len() + length, b'x');
    let response = run(send(&request));
    assert!(response.ends_with(&format!("/ {length} {}", "x".repeat(BUFFERED))));
}

#[test]
fn a_head_response_has_no_body() {
    let response = run(send(b"HEAD /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"));
    assert!(
        response.ends_with("\r\n\r\n") && response.to_ascii_lowercase().contains("content-length: 5\r\n"),
        "{response}"
    );
}

#[test]
fn a_malformed_request_gets_400_and_is_closed() {
    let response = run(send(b"GET / HTTP/1.1\r\nHost : a\r\n\r\n"));
    assert!(response.starts_with("HTTP/1.1 400 Bad Request\r\n"), "{response}");
}

#[test]
fn expect_continue_gets_100() {
    run(async {
        let mut stream = connect(CONFIG).await;
        let head = b"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n";
        stream.write_all(head).await.unwrap();
        let mut interim = [0; 25];
        stream.read_exact(&mut interim).await.unwrap();
        assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
        stream.write_all(b"ok").await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.ends_with("/ 2 ok"), "{response}");
    });
}

/// RFC 9113 §3.3. The two streams are concurrent.
#[test]
fn h2c_is_accepted_with_prior_knowledge() {
    let responses = run(async {
        let stream = connect(CONFIG).await;
        let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let mut responses = Vec::new();
        for path in ["/one", "/two"] {
            let request = http::Request::post(format!("http://a.test{path}?x=1")).body(()).unwrap();
            let (response, mut body) = client.send_request(request, false).unwrap();
            body.send_data("hi".into(), true).unwrap();
            responses.push(response);
        }
        let mut bodies = Vec::new();
        for response in responses {
            let mut response = response.await.unwrap();
            assert_eq!(response.status(), 200);
            let data = response.body_mut().data().await.unwrap().unwrap();
            bodies.push(String::from_utf8(data.to_vec()).unwrap());
        }

        bodies
    });
    assert_eq!(responses, ["/one 2 hi", "/two 2 hi"]);
}

#[test]
fn http11_requires_exactly_one_host() {
    for request in ["GET / HTTP/1.1\r\n\r\n", "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n"] {
        let response = run(send(request.as_bytes()));
        assert!(response.starts_with("HTTP/1.1 400 Bad Request\r\n"), "{response}");
    }
    assert!(run(send(b"GET /x HTTP/1.0\r\n\r\n")).ends_with("\r\n\r\n/x 0 "));
}

#[test]
fn a_head_over_either_limit_gets_431() {
    let config = Config { max_head_bytes: 100, ..CONFIG };
    for headers in [format!("a: {}\r\n", "x".repeat(100)), "a: 1\r\n".repeat(4)] {
        let response =
            run(send_with(config, format!("GET / HTTP/1.1\r\nHost: a\r\n{headers}\r\n").as_bytes()));
        assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
    }
}

#[test]
fn without_keep_alive_the_connection_closes_after_one_response() {
    let config = Config { keep_alive: false, buffered_body_bytes: None, ..CONFIG };
    let response = run(send_with(config, b"GET /x HTTP/1.1\r\nHost: a\r\n\r\n"));
    assert_eq!(
        response,
        "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 5\r\nconnection: close\r\n\r\n/x 0 "
    );
}

#[test]
fn a_stalled_client_is_disconnected_by_either_timeout() {
    let limit = Duration::from_millis(20);
    for config in
        [Config { idle_timeout: limit, ..CONFIG }, Config { max_connection_duration: Some(limit), ..CONFIG }]
    {
        assert_eq!(
            run(async {
                tokio::time::timeout(Duration::from_secs(30), send_with(config, b"GET / HT")).await
            }),
            Ok(String::new())
        );
    }
}

#[test]
fn open_connections_outlive_a_shutdown() {
    run(async {
        let (listener, address) = bind().await;
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let server = tokio::spawn(serve(listener, CONFIG, Echo, stopped));
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n").await.unwrap();
        stream.read_exact(&mut [0; 25]).await.unwrap();
        drop(stop);
        server.await.unwrap();
        stream.write_all(b"ok").await.unwrap();
        assert!(read_to_end(stream).await.ends_with("/ 2 ok"));
    });
}

/// Streams what is sent to its channel.
struct Chunks(std::sync::Mutex<Option<tokio::sync::mpsc::Receiver<Vec<u8>>>>);

impl StreamingHandler for Chunks {
    async fn respond(&self, _: Request) -> StreamingResponse {
        let mut chunks = self.0.lock().unwrap().take().unwrap();
        StreamingResponse::new(Body::Stream(Box::pin(futures::stream::poll_fn(move |cx| {
            chunks.poll_recv(cx)
        }))))
    }
}

/// Requests a stream, and reads its head.
async fn open_stream(config: Config) -> (TcpStream, tokio::sync::mpsc::Sender<Vec<u8>>) {
    let (listener, address) = bind().await;
    let (sender, chunks) = tokio::sync::mpsc::channel(1);
    tokio::spawn(serve(listener, config, Chunks(Some(chunks).into()), pending::<()>()));
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    let expected = "HTTP/1.1 200 OK\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n";
    let mut head = vec![0; expected.len()];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(String::from_utf8(head).unwrap(), expected);
    (stream, sender)
}

#[test]
fn a_stream_outlasts_both_timeouts_even_if_the_client_does_not_read() {
    run(async {
        let limit = Duration::from_millis(300);
        let config = Config { idle_timeout: limit, max_connection_duration: Some(limit), ..CONFIG };
        let (stream, sender) = open_stream(config).await;
        // Until the socket's buffers have been full for longer than the timeouts.
        while let Ok(sent) = tokio::time::timeout(limit * 2, sender.send(vec![b'x'; 1 << 20])).await {
            sent.unwrap();
        }
        drop(sender);
        assert!(read_to_end(stream).await.ends_with("x\r\n0\r\n\r\n"));
    });
}

#[test]
fn a_silent_stream_is_dropped_when_its_client_leaves() {
    for unread in ["", "stray bytes"] {
        run(async {
            let (mut stream, sender) = open_stream(CONFIG).await;
            stream.write_all(unread.as_bytes()).await.unwrap();
            drop(stream);
            tokio::time::timeout(Duration::from_secs(30), sender.closed()).await.unwrap();
        });
    }
}
