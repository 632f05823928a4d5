//! HTTP/2 backends: connection sharing, resets and retries.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use h2::Reason;
use h2::server::Builder;
use http::{HeaderMap, Request, Response};
use portcullis_model::Retry;
use portcullis_testkit::repeat_if_stalled;

use crate::support::http2::{Http2, frame, get, read_full, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest, serve_requests};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

fn gateway(backends: &[&Http2Backend]) -> Gateway {
    let addresses: Vec<_> = backends.iter().map(|backend| backend.address).collect();
    Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &addresses)
}

fn default_settings() -> Builder {
    Builder::new()
}

#[test]
fn http1_clients_reach_it_over_one_connection() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        let body = String::from_utf8(incoming.body().await).unwrap();
        let method = incoming.request.method().clone();
        let uri = incoming.request.uri().clone();
        assert_eq!(incoming.request.headers().get("host"), None);
        assert_eq!(incoming.request.headers().get("connection"), None);
        let length =
            incoming.request.headers().get("content-length").map(|value| value.to_str().unwrap().to_owned());
        incoming.respond(format!("{method} {uri} {length:?} {body}"));
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    let mut client = running.client();
    client.send(
        "GET /x?y=1 HTTP/1.1\r\nHost: a.test:81\r\nConnection: keep-alive, x-gone\r\nX-Gone: 1\r\n\r\n",
    );
    assert_eq!(client.read_response().body, "GET http://a.test:81/x?y=1 None ");
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!(client.read_response().body, r#"POST http://a/ Some("5") hello"#);
    client.send("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n");
    let response = client.read_response();
    assert_eq!(response.body, "PUT http://a/ None hi");
    assert_eq!(response.header("transfer-encoding"), Some("chunked"));
    assert_eq!((backend.connections(), backend.streams()), (1, 3));
}

/// A response that ends with its head must not leave an HTTP/1 client waiting for the end of the connection.
#[test]
fn responses_without_a_body_have_an_end_for_http1_clients() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        let status = incoming.request.uri().path()[1..].parse::<u16>().unwrap();
        let mut response = Response::builder().status(status);
        if status == 304 {
            response = response.header("content-length", "12");
        }
        incoming.respond.send_response(response.body(()).unwrap(), true).unwrap();
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    let mut client = running.client();
    client.send("GET /200 HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(client.read_response().header("content-length"), Some("0"));
    client.send("GET /204 HTTP/1.1\r\nHost: a\r\n\r\n");
    let reply = client.read_response();
    assert_eq!((reply.status, reply.header("content-length")), (204, None));
    for _ in 0..2 {
        client.send("GET /304 HTTP/1.1\r\nHost: a\r\nIf-None-Match: x\r\n\r\n");
        let reply = client.read_response();
        assert_eq!((reply.status, reply.header("content-length")), (304, Some("12")));
    }
}

/// Response heads have the same size limit, whatever per-field overhead the HTTP version counts.
#[test]
fn large_heads_of_responses_meet_the_same_limit_as_over_http1() {
    /// Headers that take this many KiB as HTTP/1.1 lines.
    fn lines(fields: usize, kib: usize) -> impl Iterator<Item = (String, String)> {
        (0..fields).map(move |number| (format!("x-{number:03}"), "x".repeat((kib << 10) / fields - 9)))
    }
    fn count_and_kib(path: &str) -> (usize, usize) {
        let (fields, kib) = path[1..].split_once('/').unwrap();
        (fields.parse().unwrap(), kib.parse().unwrap())
    }
    let http2 = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        let (fields, kib) = count_and_kib(incoming.request.uri().path());
        let response =
            lines(fields, kib).fold(Response::builder(), |head, (name, value)| head.header(name, value));
        incoming.respond.send_response(response.body(()).unwrap(), true).unwrap();
    });
    let http1 = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let (fields, kib) = count_and_kib(head.split(' ').nth(1).unwrap());
            let lines: String =
                lines(fields, kib).map(|(name, value)| format!("{name}: {value}\r\n")).collect();
            connection.write(format!("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n{lines}\r\n"));
        }
    });
    let gateway = Gateway::new()
        .http("one.test", Rules::new().to("/", "web"))
        .http("two.test", Rules::new().to("/", "web-h2c"))
        .backend("web", &[http1.address])
        .backend("web-h2c", &[http2.address]);
    let running = TestProxy::start(&gateway);
    for host in ["one.test", "two.test"] {
        for (path, status) in [
            ("/1/60", 200),
            ("/200/60", 200),
            ("/1/65", 502),
            ("/200/65", 502),
            ("/1/200", 502),
            ("/1/1", 200),
        ] {
            assert_eq!(running.client().get(host, path).status, status, "{path} of {host}");
        }
    }
}

/// An HTTP/2 backend that reads a request and then violates the protocol, and its connection count.
fn misbehaving_backend() -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let connections = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&connections);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            counted.fetch_add(1, Ordering::SeqCst);
            let mut stream = stream.unwrap();
            stream.write_all(&frame(4, 0, 0, b"")).unwrap(); // SETTINGS
            let mut received = Vec::new();
            let mut buffer = [0; 4096];
            while !received.windows(9).any(|window| window == b"processed") {
                let read = stream.read(&mut buffer).unwrap();
                received.extend_from_slice(&buffer[..read]);
            }
            stream.write_all(&frame(0, 0, 0, b"data of no stream")).unwrap(); // DATA on stream 0 is illegal
            let _ = stream.read_to_end(&mut received);
        }
    });
    (address, connections)
}

/// RFC 9110 §9.2.2: what may have been processed is not sent again, whether or not the rule has retries.
#[test]
fn a_post_is_not_sent_again_when_its_connection_breaks() {
    let all_errors = Retry {
        codes: vec![500, 502, 503, 504],
        attempts: 5,
        backoff: Duration::from_millis(1),
        options: portcullis_model::RetryOptions::default(),
    };
    for retry in [None, Some(all_errors)] {
        let (address, connections) = misbehaving_backend();
        let mut rules = Rules::new().to("/", "web-h2c");
        if let Some(retry) = retry {
            rules = rules.retry(retry);
        }
        let running = TestProxy::start(&Gateway::new().http("", rules).backend("web-h2c", &[address]));
        let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nprocessed");
        assert_eq!((response.status, connections.load(Ordering::SeqCst)), (502, 1));
        run(async {
            let mut client = Http2::connect(running.address()).await;
            let (response, mut body) =
                client.send_head(Request::post("http://a/").body(()).unwrap(), false).await;
            body.send_data(Bytes::from_static(b"processed"), true).unwrap();
            assert_eq!(response.await.unwrap().status(), 502);
        });
        assert_eq!(connections.load(Ordering::SeqCst), 2);
    }
}

#[test]
fn bodies_trailers_and_interim_responses_pass() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        assert_eq!(incoming.request.headers()["te"], "trailers");
        let early = Response::builder().status(103).header("link", "</x>").body(()).unwrap();
        incoming.respond.send_informational(early).unwrap();
        let body = incoming.body().await;
        let trailers = incoming.request.body_mut().trailers().await.unwrap().unwrap();
        assert_eq!((&body[..], trailers["x-sum"].to_str().unwrap()), (&b"hello"[..], "1"));
        let mut response = incoming.respond.send_response(Response::new(()), false).unwrap();
        response.send_data(Bytes::from_static(b"hi"), false).unwrap();
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", "0".parse().unwrap());
        response.send_trailers(trailers).unwrap();
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let request = Request::post("http://a/").header("te", "trailers").body(()).unwrap();
        let (mut response, mut body) = client.send_head(request, false).await;
        body.send_data(Bytes::from_static(b"hello"), false).unwrap();
        let mut trailers = HeaderMap::new();
        trailers.insert("x-sum", "1".parse().unwrap());
        body.send_trailers(trailers).unwrap();
        let early = std::future::poll_fn(|cx| response.poll_informational(cx)).await.unwrap().unwrap();
        assert_eq!((early.status().as_u16(), &early.headers()["link"]), (103, &"</x>".parse().unwrap()));
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert_eq!(
            (&response.body[..], &response.trailers.unwrap()["grpc-status"]),
            (&b"hi"[..], &"0".parse().unwrap())
        );
    });
    let mut client = running.client();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nTE: trailers\r\nConnection: TE\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nx-sum: 1\r\n\r\n");
    assert_eq!(client.read_response().status, 103);
    let response = client.read_response();
    assert_eq!((&response.body[..], &response.trailers[..]), ("hi", &["grpc-status: 0".to_owned()][..]));
}

#[test]
fn a_large_body_goes_both_ways_under_flow_control() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        let mut response = incoming.respond.send_response(Response::new(()), false).unwrap();
        while let Some(data) = incoming.request.body_mut().data().await {
            let mut data = data.unwrap();
            incoming.request.body_mut().flow_control().release_capacity(data.len()).unwrap();
            while !data.is_empty() {
                response.reserve_capacity(data.len());
                let capacity = std::future::poll_fn(|cx| response.poll_capacity(cx)).await.unwrap().unwrap();
                response.send_data(data.split_to(capacity.min(data.len())), false).unwrap();
            }
        }
        response.send_data(Bytes::new(), true).unwrap();
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    let text = "0123456789abcdef".repeat(256 * 1024); // 4 MiB
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let request = Request::put("http://a/").body(()).unwrap();
        let (response, mut body) = client.send_head(request, false).await;
        body.send_data(Bytes::from(text.clone()), true).unwrap();
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert!(response.body == text);
    });
    let mut client = running.client();
    let mut writer = client.stream.try_clone().unwrap();
    let sent = text.clone();
    let writing = std::thread::spawn(move || {
        let head = format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", sent.len());
        Write::write_all(&mut writer, (head + &sent).as_bytes()).unwrap();
    });
    assert!(client.read_response().body == text);
    writing.join().unwrap();
}

/// Requests share a connection up to the endpoint's stream limit. Beyond it, another is opened.
#[test]
fn the_endpoints_stream_limit_is_respected() {
    repeat_if_stalled(Duration::from_millis(200), || {
        let mut settings = Builder::new();
        settings.max_concurrent_streams(2);
        let backend = Http2Backend::handling(&settings, |incoming: IncomingRequest| async move {
            if incoming.request.uri().path() != "/first" {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            let connection = incoming.connection.to_string();
            incoming.respond(connection);
        });
        let running = TestProxy::start(&gateway(&[&backend]));
        run(async {
            let mut client = Http2::connect(running.address()).await;
            client.get("a", "/first").await; // its SETTINGS are known now
            let mut responses = Vec::new();
            for _ in 0..5 {
                responses.push(client.send_head(get("a", "/"), true).await.0);
            }
            let mut seen = std::collections::BTreeMap::new();
            for response in responses {
                *seen.entry(read_full(response.await.unwrap()).await.unwrap().body).or_insert(0) += 1;
            }
            assert!(seen.values().all(|streams| *streams <= 2), "{seen:?}");
        });
        assert!(backend.connections() >= 3);
    });
}

/// The choice is made per stream, not per connection.
#[test]
fn streams_are_balanced_over_endpoints() {
    let backends = [Http2Backend::named("a"), Http2Backend::named("b"), Http2Backend::named("c")];
    let running = TestProxy::start(&gateway(&backends.iter().collect::<Vec<_>>()));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for _ in 0..30 {
            assert_eq!(client.get("a", "/").await.status(), 200);
        }
    });
    assert_eq!(backends.each_ref().map(Http2Backend::streams), [10, 10, 10]);
    assert_eq!(backends.each_ref().map(Http2Backend::connections), [1, 1, 1]);
}

/// RFC 9113 §8.7: a stream refused unprocessed is sent again, with its body.
#[test]
fn a_refused_stream_is_sent_again_with_its_body() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        let body = incoming.body().await;
        match incoming.stream {
            0 => incoming.respond.send_reset(Reason::REFUSED_STREAM),
            _ => incoming.respond(body),
        }
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (response, mut body) =
            client.send_head(Request::post("http://a/").body(()).unwrap(), false).await;
        body.send_data(Bytes::from_static(b"hello"), true).unwrap();
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert_eq!((response.status(), &response.body[..]), (200, &b"hello"[..]));
    });
    assert_eq!(backend.streams(), 2);
}

#[test]
fn a_stream_refused_twice_is_503() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        incoming.respond.send_reset(Reason::REFUSED_STREAM);
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status, 503);
    assert_eq!(backend.streams(), 2);
    eventually(|| running.metrics().contains("reason=\"upstream_refused\"").then_some(()));
}

/// A stream that was reset after it started may have been processed.
#[test]
fn a_stream_reset_otherwise_is_502_and_not_sent_again() {
    let backend = Http2Backend::handling(&default_settings(), |mut incoming: IncomingRequest| async move {
        incoming.respond.send_reset(Reason::INTERNAL_ERROR);
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status, 502);
    assert_eq!(backend.streams(), 1);
}

/// After a GOAWAY the connection closes when its streams finish, and no request is lost.
#[test]
fn requests_beyond_a_goaway_take_another_connection() {
    let backend =
        Http2Backend::serving(&default_settings(), None, |mut connection, number, streams| async move {
            let mut left = 5;
            while let Some(Ok((request, respond))) = connection.accept().await {
                let stream = streams.fetch_add(1, Ordering::SeqCst);
                let incoming = IncomingRequest { request, respond, connection: number, stream };
                tokio::spawn(async move { incoming.respond(number.to_string()) });
                left -= 1;
                if left == 0 {
                    connection.graceful_shutdown();
                }
            }
        });
    let running = TestProxy::start(&gateway(&[&backend]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for _ in 0..50 {
            assert_eq!(client.get("a", "/").await.status(), 200);
        }
    });
    assert!(backend.connections() >= 8, "{}", backend.connections());
}

#[test]
fn resets_pass_both_ways() {
    let (reset_sender, cancelled) = std::sync::mpsc::channel();
    let reset_sender = Arc::new(std::sync::Mutex::new(reset_sender));
    let backend = Http2Backend::handling(&default_settings(), move |mut incoming: IncomingRequest| {
        let reset_sender = Arc::clone(&reset_sender);
        async move {
            let mut response = incoming.respond.send_response(Response::new(()), false).unwrap();
            if incoming.request.uri().path() == "/reset" {
                response.send_data(Bytes::from_static(b"part"), false).unwrap();
                tokio::time::sleep(Duration::from_millis(50)).await;
                return response.send_reset(Reason::CANCEL);
            }
            let code = std::future::poll_fn(|cx| response.poll_reset(cx)).await.unwrap();
            reset_sender.lock().unwrap().send(code).unwrap();
        }
    });
    let running = TestProxy::start(&gateway(&[&backend]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (response, _) = client.send_head(get("a", "/reset"), true).await;
        let error = read_full(response.await.unwrap()).await.unwrap_err();
        assert_eq!(error.reason(), Some(Reason::CANCEL));
        let (response, body) =
            client.send_head(Request::post("http://a/hold").body(()).unwrap(), false).await;
        let response = response.await.unwrap();
        drop((response, body)); // resets the stream
        let code = tokio::task::spawn_blocking(move || cancelled.recv().unwrap()).await.unwrap();
        assert_eq!(code, Reason::CANCEL);
    });
}

/// One request opens a connection while the others wait for it.
#[test]
fn concurrent_requests_share_one_new_connection() {
    let backend = Http2Backend::named("web");
    let running = TestProxy::start(&gateway(&[&backend]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut responses = Vec::new();
        for _ in 0..50 {
            responses.push(client.send_head(get("a", "/"), true).await.0);
        }
        for response in responses {
            assert_eq!(response.await.unwrap().status(), 200);
        }
    });
    assert_eq!(backend.connections(), 1);
}

#[test]
fn a_refused_connection_is_503_for_all_waiting_requests() {
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let running = TestProxy::start(&gateway.backend("web-h2c", &[crate::support::backend::closed_port()]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut responses = Vec::new();
        for _ in 0..20 {
            responses.push(client.send_head(get("a", "/"), true).await.0);
        }
        for response in responses {
            assert_eq!(response.await.unwrap().status(), 503);
        }
    });
}

#[test]
fn an_endpoint_that_speaks_something_else_is_502() {
    let backend = Backend::scripted(|connection| {
        connection.write("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n");
        connection.read_rest();
    });
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let running = TestProxy::start(&gateway.backend("web-h2c", &[backend.address]));
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status, 502);
}

/// A pending response fails when the endpoint does not respond to a keepalive ping.
#[test]
fn an_endpoint_that_died_silently_is_found_by_a_ping() {
    let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let gateway = gateway.backend("web-h2c", &[listener.local_addr().unwrap()]);
    let running = TestProxy::with_limits(&gateway, |limits| {
        limits.upstream_h2_ping = Duration::from_millis(50);
        limits.upstream_h2_ping_timeout = Duration::from_millis(50);
    });
    let response = running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(response.status, 502);
}

#[test]
fn request_timeouts_do_not_hide_a_dead_endpoint() {
    let listener = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c").timeouts(Some(50), None));
    let gateway = gateway.backend("web-h2c", &[listener.local_addr().unwrap()]);
    let running = TestProxy::with_limits(&gateway, |limits| {
        limits.upstream_h2_ping = Duration::from_millis(200);
        limits.upstream_h2_ping_timeout = Duration::from_millis(20);
    });
    listener.set_nonblocking(true).unwrap();
    let mut connections = Vec::new();
    eventually(|| {
        running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
        connections.extend(listener.accept());
        (connections.len() == 2).then_some(())
    });
}

#[test]
fn idle_connections_are_closed() {
    let ended = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let flag = Arc::clone(&ended);
    let backend = Http2Backend::serving(&default_settings(), None, move |connection, number, streams| {
        let flag = Arc::clone(&flag);
        async move {
            serve_requests(connection, number, &streams, |incoming| async move { incoming.respond("web") })
                .await;
            flag.store(true, Ordering::SeqCst);
        }
    });
    let running = TestProxy::with_limits(&gateway(&[&backend]), |limits| {
        limits.upstream_h2_idle_timeout = Duration::from_millis(1);
    });
    assert_eq!(running.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").status, 200);
    eventually(|| ended.load(Ordering::SeqCst).then_some(()));
}
