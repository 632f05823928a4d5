//! Downstream HTTP/2: the same rules as for HTTP/1.1, and flood protection.
//!
//! Raw frames are `frame(type, flags, stream, payload)` (RFC 9113 §6). Types: 0 DATA, 1 HEADERS, 2 PRIORITY, 3
//! RST_STREAM, 4 SETTINGS, 6 PING, 7 GOAWAY, 8 WINDOW_UPDATE, 9 CONTINUATION. Flags: 1 END_STREAM, 4 END_HEADERS, 5
//! both.

use std::io::{Read, Write};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request};
use portcullis_proxy::Drain;

use crate::bulk::slow_connection;
use crate::support::backend::{full_backlog, header_values};
use crate::support::http2::{
    GET, Http2, RawHttp2, frame, get, goaway, preface, read_full, run, send_raw, websocket,
};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::websocket::{accept_key, switching_protocols};
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// Error codes (RFC 9113 §7).
const PROTOCOL_ERROR: u32 = 1;
const ENHANCE_YOUR_CALM: u32 = 11;

#[test]
fn prior_knowledge_is_understood_on_http_listeners() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let response = client.get("a.test", "/x?y").await;
        assert_eq!((response.status(), &response.body[..]), (200, &b"web"[..]));
        assert_eq!(response.head.headers()["content-length"], "3");
    });
    let head = backend.head();
    assert!(head.starts_with("GET /x?y HTTP/1.1\r\n"), "{head}");
    assert_eq!(header_values(&head, "host"), ["a.test"]);
}

#[test]
fn http2_over_tls_is_chosen_by_alpn() {
    use crate::support::tls::{Ca, connect};
    let ca = Ca::new();
    let running = TestProxy::start(&Gateway::new().listener("", ca.https(&["a.test"]), Rules::new()));
    let client = connect(running.address(), "a.test", ca.client(&["h2", "http/1.1"])).unwrap();
    assert_eq!(client.stream.conn.alpn_protocol(), Some(&b"h2"[..]));
    let client = connect(running.address(), "a.test", ca.client(&["http/1.1"])).unwrap();
    assert_eq!(client.stream.conn.alpn_protocol(), Some(&b"http/1.1"[..]));
}

#[test]
fn streams_share_a_connection() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let path = head.split(' ').nth(1).unwrap().to_owned();
            connection.respond(&path);
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut responses = Vec::new();
        for number in 0..100 {
            responses.push(client.send_head(get("a", &format!("/{number}")), true).await.0);
        }
        for (number, response) in responses.into_iter().enumerate() {
            let response = read_full(response.await.unwrap()).await.unwrap();
            assert_eq!(response.body, format!("/{number}"));
        }
    });
}

#[test]
fn bodies_and_trailers_pass_both_ways() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert_eq!(header_values(&head, "transfer-encoding"), ["chunked"]);
        assert_eq!(header_values(&head, "te"), ["trailers"]);
        let body = connection.read_until("\r\n\r\n");
        assert!(body.contains("hello") && body.contains("x-sum: 1"), "{body}");
        connection
            .write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nx-check: 2\r\n\r\n");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let request = Request::post("http://a/").header("te", "trailers").body(()).unwrap();
        let (response, mut body) = client.send_head(request, false).await;
        body.send_data(Bytes::from_static(b"hello"), false).unwrap();
        let mut trailers = HeaderMap::new();
        trailers.insert("x-sum", "1".parse().unwrap());
        body.send_trailers(trailers).unwrap();
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert_eq!(&response.body[..], b"hi");
        assert_eq!(response.trailers.unwrap()["x-check"], "2");
    });
}

#[test]
fn a_large_body_goes_both_ways_under_flow_control() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        let length: usize = header_values(&head, "content-length")[0].parse().unwrap();
        let body = connection.read_exactly(length);
        connection.respond(&body);
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let text = "0123456789abcdef".repeat(128 * 1024); // 2 MiB
        let mut client = Http2::connect(running.address()).await;
        let request = Request::put("http://a/").header("content-length", text.len()).body(()).unwrap();
        let (response, mut body) = client.send_head(request, false).await;
        body.send_data(Bytes::from(text.clone()), true).unwrap();
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert!(response.body == text);
    });
}

#[test]
fn responses_without_a_body_end_with_their_head() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.write(match head.split(' ').next().unwrap() {
                "HEAD" => "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n",
                _ if !header_values(&head, "if-none-match").is_empty() => {
                    "HTTP/1.1 304 Not Modified\r\nContent-Length: 12\r\nETag: \"a\"\r\n\r\n"
                }
                _ => "HTTP/1.1 204 No Content\r\n\r\n",
            });
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let head = client.send(Request::head("http://a/").body(()).unwrap()).await.unwrap();
        assert_eq!(head.head.headers()["content-length"], "1000");
        assert_eq!(client.get("a", "/").await.status(), 204);
        let conditional = Request::get("http://a/").header("if-none-match", "\"a\"").body(()).unwrap();
        let response = client.send(conditional).await.unwrap();
        assert_eq!((response.status(), response.body.len()), (304, 0));
        assert_eq!(response.head.headers()["content-length"], "12");
        assert_eq!(client.get("a", "/").await.status(), 204, "the connection stays open");
    });
    assert_eq!(backend.connections(), 1);
}

/// All HTTP versions share the same validation.
#[test]
fn an_authority_unequal_to_host_is_400() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let request = Request::get("http://a/").header("host", "b").body(()).unwrap();
        assert_eq!(client.send(request).await.unwrap().status(), 400);
        let request = Request::get("http://a/").header("host", "a").body(()).unwrap();
        assert_eq!(client.send(request).await.unwrap().status(), 200);
    });
}

/// RFC 9113 §8.3.1: a request translated from HTTP/1 may have Host instead of `:authority`.
#[test]
fn host_is_used_when_authority_is_absent() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut bytes = preface();
    bytes.extend(frame(1, 5, 1, b"\x82\x86\x84\x66\x01b")); // GET / with host: b and no :authority
    bytes.extend(frame(7, 0, 0, &[0; 8]));
    let received = send_raw(running.address(), &bytes);
    assert!(received.windows(3).any(|window| window == b"web"), "{received:?}");
    assert_eq!(header_values(&backend.head(), "host"), ["b"]);
}

#[test]
fn raw_bytes_of_a_target_are_encoded_as_a_browser_would() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let block = b"\x82\x86\x41\x01a\x04\x0c/<>`\"\xe9?<>`\"\xe9";
    let mut client = RawHttp2::connect(running.address(), &[]);
    client.send(&frame(1, 5, 1, block));
    assert_eq!(backend.head().lines().next(), Some("GET /%3C%3E%60\"%E9?%3C%3E`%22%E9 HTTP/1.1"));
}

/// A response ends with trailers when its data has used up the client's window exactly.
#[test]
fn trailers_need_no_flow_control_window() {
    let backend =
        Http2Backend::handling(&h2::server::Builder::new(), |mut incoming: IncomingRequest| async move {
            let mut body = incoming.respond.send_response(http::Response::new(()), false).unwrap();
            body.send_data(Bytes::from_static(b"data"), false).unwrap();
            body.send_trailers(HeaderMap::from_iter([(
                "x-end".parse().unwrap(),
                "the end".parse().unwrap(),
            )]))
            .unwrap();
        });
    let gateway =
        Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = RawHttp2::connect(running.address(), &[0, 4, 0, 0, 0, 4]); // a window of four bytes
    client.send(&frame(1, 5, 1, GET));
    assert!(client.read_until(b"the end"));
}

#[test]
fn a_body_that_does_not_fit_its_content_length_reaches_no_backend_whole() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        assert_ne!(connection.read_rest().len(), 5);
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let request = Request::post("http://a/").header("content-length", 5).body(()).unwrap();
        let (response, mut body) = client.send_head(request, false).await;
        body.send_data(Bytes::from_static(b"hel"), true).unwrap();
        let status = response.await.map(|response| response.status().as_u16());
        assert!(status.as_ref().map_or(true, |status| *status == 400), "{status:?}");
    });
}

/// A header block over the limit gets 431, and the connection stays open.
#[test]
fn a_head_over_the_limit_is_431_and_the_connection_lives() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for len in [65 * 1024, 100 * 1024, 129 * 1024] {
            let request = Request::get("http://a/").header("x", "x".repeat(len)).body(()).unwrap();
            assert_eq!(client.send(request).await.unwrap().status(), 431, "{len}");
        }
        assert_eq!(client.get("a", "/").await.status(), 200);
    });
}

#[test]
fn early_hints_are_relayed() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n");
        connection.respond("done");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (mut response, _) = client.send_head(get("a", "/"), true).await;
        let hint = std::future::poll_fn(|cx| response.poll_informational(cx)).await;
        assert_eq!(hint.unwrap().unwrap().headers()["link"], "</a>");
        assert_eq!(response.await.unwrap().status(), 200);
    });
}

#[test]
fn a_response_that_is_cut_off_is_reset() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let response = client.send(get("a", "/")).await;
        assert_eq!(response.unwrap_err().reason(), Some(h2::Reason::INTERNAL_ERROR));
    });
}

#[test]
fn draining_sends_goaway_and_lets_streams_finish() {
    let (server, release) = Backend::late();
    let running = TestProxy::start(&Gateway::to(server.address));
    std::thread::scope(|scope| {
        let proxy = &running.proxy;
        run(async {
            let mut client = Http2::connect(running.address()).await;
            let (response, _) = client.send_head(get("a", "/"), true).await;
            tokio::task::spawn_blocking(move || server.head()).await.unwrap();
            let drain =
                scope.spawn(move || proxy.drain(Drain { delay: Duration::ZERO, timeout: TEST_TIMEOUT }));
            // The GOAWAY has arrived once no new stream can be opened.
            while std::future::poll_fn(|cx| client.ready(cx)).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            release.send(()).unwrap();
            let response = read_full(response.await.unwrap()).await.unwrap();
            assert_eq!(&response.body[..], b"late");
            assert!(client.ended.await.unwrap().is_ok());
            assert!(drain.join().unwrap());
        });
    });
}

#[test]
fn a_connection_accepted_during_a_drain_gets_goaway_only_after_a_request() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let held = std::net::TcpStream::connect(running.address()).unwrap();
    let mut idle = runtime.block_on(Http2::connect(running.address()));
    runtime.block_on(async {
        read_full(idle.send_head(get("a", "/"), true).await.0.await.unwrap()).await.unwrap()
    });
    running.during_accepting_drain(|| {
        runtime.block_on(async {
            assert!(idle.ended.await.unwrap().is_ok(), "the drain has begun");
            let mut client = Http2::connect(running.address()).await;
            tokio::time::sleep(Duration::from_millis(100)).await; // a period in which no GOAWAY may arrive
            let (response, _) = client.send_head(get("a", "/"), true).await;
            assert_eq!(&read_full(response.await.unwrap()).await.unwrap().body[..], b"web");
            assert!(client.ended.await.unwrap().is_ok());
        });
        drop(held);
    });
}

/// CVE-2023-44487 (Rapid Reset): a reset is free for the client, but costs the proxy a request.
#[test]
fn rapid_reset_ends_the_connection() {
    let backend = Backend::silent();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut bytes = preface();
    for stream in (1..4000).step_by(2) {
        bytes.extend(frame(1, 5, stream, GET));
        bytes.extend(frame(3, 0, stream, &8u32.to_be_bytes()));
    }
    assert_eq!(goaway(&send_raw(running.address(), &bytes)), Some(ENHANCE_YOUR_CALM));
}

/// A reset cancels the stream's work, including a pending connect. Otherwise a client could exceed its stream
/// limit.
#[test]
fn a_reset_while_connecting_counts_at_once() {
    let (_full, address) = full_backlog();
    let running = TestProxy::start(&Gateway::to(address));
    let mut client = RawHttp2::connect(running.address(), &[]);
    for round in 0..7 {
        let streams = || (1 + round * 40..).step_by(2).take(20);
        let frames: Vec<u8> = streams().flat_map(|stream| frame(1, 5, stream, GET)).collect();
        client.send(&frames);
        client.ping(); // this round's streams have started, and the previous round's were reset
        let frames = streams().flat_map(|stream| frame(3, 0, stream, &8u32.to_be_bytes()));
        client.send(&frames.collect::<Vec<u8>>());
    }
    assert_eq!(goaway(&client.read_rest()), Some(ENHANCE_YOUR_CALM));
}

/// CVE-2025-8671: errors that make the proxy reset a stream count as client resets.
#[test]
fn made_you_reset_ends_the_connection() {
    let backend = Backend::silent();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut bytes = preface();
    for stream in (1..4000).step_by(2) {
        bytes.extend(frame(1, 5, stream, GET));
        bytes.extend(frame(8, 0, stream, &0x7fff_ffff_u32.to_be_bytes())); // exceeds the maximum window size
    }
    assert_eq!(goaway(&send_raw(running.address(), &bytes)), Some(ENHANCE_YOUR_CALM));
}

#[test]
fn a_continuation_flood_ends_the_connection() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new()));
    let mut bytes = preface();
    bytes.extend(frame(1, 1, 1, GET));
    for _ in 0..20_000 {
        bytes.extend(frame(9, 0, 1, b"\x00\x01x\x01y"));
    }
    assert_eq!(goaway(&send_raw(running.address(), &bytes)), Some(ENHANCE_YOUR_CALM));
}

/// An incomplete head is subject to the request head timeout, not the idle timeout, in every HTTP version.
#[test]
fn a_head_that_is_left_open_ends_the_connection() {
    for head in [
        frame(1, 1, 1, GET),
        [frame(1, 1, 1, GET), frame(9, 4, 1, b"\x00\x01x\x01y")[..10].to_vec()].concat(),
    ] {
        let running = TestProxy::with_limits(&Gateway::new().http("", Rules::new()), |limits| {
            limits.head_timeout = Duration::from_millis(100);
        });
        assert_eq!(
            goaway(&send_raw(running.address(), &[preface(), head].concat())),
            Some(ENHANCE_YOUR_CALM)
        );
        let counted = "portcullis_refused_total{reason=\"client_timeout\"} 1\n";
        eventually(|| running.metrics().contains(counted).then_some(()));
    }
}

/// CVE-2019-9518: a flood of empty DATA frames.
#[test]
fn a_flood_of_empty_data_frames_ends_the_connection() {
    let backend = Backend::silent();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let bytes = [preface(), frame(1, 4, 1, GET), frame(0, 0, 1, b"").repeat(20_000)].concat();
    assert_eq!(goaway(&send_raw(running.address(), &bytes)), Some(ENHANCE_YOUR_CALM));
}

#[test]
fn floods_of_control_frames_end_the_connection() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new()));
    for (name, one) in [
        ("SETTINGS", frame(4, 0, 0, b"")),
        ("PING", frame(6, 0, 0, &[0; 8])),
        ("PRIORITY", frame(2, 0, 1, &[0, 0, 0, 0, 1])),
        ("unknown", frame(99, 0, 0, b"")),
    ] {
        let mut bytes = preface();
        for _ in 0..20_000 {
            bytes.extend_from_slice(&one);
        }
        assert_eq!(goaway(&send_raw(running.address(), &bytes)), Some(ENHANCE_YOUR_CALM), "{name}");
    }
}

/// Closing a socket with unread input sends a reset, which discards the GOAWAY if it is still queued behind replies.
#[test]
fn the_goaway_reaches_a_slow_client_that_is_still_sending() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new()));
    let mut client = slow_connection(running.address());
    let (ping, data_without_stream) = (frame(6, 0, 0, &[0; 8]), frame(0, 0, 0, b""));
    client
        .write_all(&[preface(), ping.repeat(500), data_without_stream, ping.repeat(10_000)].concat())
        .unwrap();
    running.assert_metric("portcullis_refused_total{reason=\"http2_protocol\"} 1\n");
    let mut received = Vec::new();
    client.read_to_end(&mut received).unwrap();
    assert_eq!(goaway(&received), Some(PROTOCOL_ERROR));
}

/// A well-behaved client occasionally pings and changes its settings.
#[test]
fn a_few_control_frames_do_no_harm() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut bytes = preface();
    for _ in 0..20 {
        bytes.extend(frame(6, 0, 0, &[0; 8]));
        bytes.extend(frame(4, 0, 0, b""));
    }
    bytes.extend(frame(1, 5, 1, GET));
    bytes.extend(frame(7, 0, 0, &[0; 8])); // GOAWAY: the connection ends after this
    let received = send_raw(running.address(), &bytes);
    assert_ne!(goaway(&received), Some(ENHANCE_YOUR_CALM));
    assert!(received.windows(3).any(|window| window == b"web"));
}

/// RFC 6455 §4.1: a 101 without the right accept key is not from a WebSocket server. An HTTP/2 client cannot check
/// this, because the proxy chose the key.
#[test]
fn a_101_with_the_wrong_accept_key_is_502() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        let accept_lines = match head.split(' ').nth(1).unwrap() {
            "/none" => String::new(),
            "/other" => "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n".to_owned(),
            _ => format!("Sec-WebSocket-Accept: {}\r\n", accept_key(&head)).repeat(2),
        };
        connection.write(format!(
            "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n{accept_lines}\r\n"
        ));
        connection.read_rest();
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        while !client.allows_extended_connect() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        for path in ["/none", "/other", "/twice"] {
            let (response, _body) = client.send_head(websocket(path), false).await;
            assert_eq!(response.await.unwrap().status(), 502, "{path}");
        }
    });
    assert!(running.metrics().contains("portcullis_tunnels_total 0"), "{}", running.metrics());
}

/// RFC 8441: the backend sees an HTTP/1.1 upgrade, and the client a tunnel on its stream.
#[test]
fn a_websocket_over_http2_is_an_upgrade_to_its_backend() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert!(head.starts_with("GET /chat?x=1 HTTP/1.1\r\n"), "{head}");
        assert_eq!(
            (header_values(&head, "upgrade"), header_values(&head, "connection")),
            (vec!["websocket".to_owned()], vec!["upgrade".to_owned()])
        );
        assert_eq!(header_values(&head, "sec-websocket-version"), ["13"]);
        assert_eq!(header_values(&head, "sec-websocket-key")[0].len(), 24);
        connection.write(switching_protocols(&head, "Sec-WebSocket-Protocol: chat\r\n") + "hello ");
        assert_eq!(connection.read_exactly(4), "ping");
        connection.write("pong");
        assert_eq!(connection.read_rest(), "");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        while !client.allows_extended_connect() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let (response, mut body) = client.send_head(websocket("/chat?x=1"), false).await;
        let response = response.await.unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["sec-websocket-protocol"], "chat");
        for gone in ["upgrade", "connection", "sec-websocket-accept"] {
            assert_eq!(response.headers().get(gone), None, "{gone}");
        }
        body.send_data(Bytes::from_static(b"ping"), false).unwrap();
        let mut stream = response.into_body();
        let mut received = Vec::new();
        while received != b"hello pong" {
            let data = stream.data().await.unwrap().unwrap();
            stream.flow_control().release_capacity(data.len()).unwrap();
            received.extend_from_slice(&data);
        }
        body.send_data(Bytes::new(), true).unwrap();
        while let Some(data) = stream.data().await {
            assert!(data.unwrap().is_empty());
        }
    });
    running.assert_metric("portcullis_tunnels_total 1");
}

#[test]
fn only_websockets_become_tunnels() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.write(match head.split(' ').nth(1).unwrap() {
                "/forbidden" => "HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno",
                _ => "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
            });
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        client.get("a", "/").await; // SETTINGS arrive before this response
        let (response, _body) = client.send_head(websocket("/forbidden"), false).await;
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert_eq!((response.status(), &response.body[..]), (403, &b"no"[..]));
        // 200 would open the tunnel for the client, whatever the backend meant by it.
        let (response, _body) = client.send_head(websocket("/ok"), false).await;
        assert_eq!(response.await.unwrap().status(), 502);
        let mut other = websocket("/");
        other.extensions_mut().insert(h2::ext::Protocol::from_static("connect-udp"));
        let (response, _body) = client.send_head(other, false).await;
        assert_eq!(response.await.unwrap().status(), 501);
    });
}

/// A stream whose request has ended holds no permit.
#[test]
fn a_rejected_upload_is_reset_with_its_response_while_memory_is_short() {
    let backend = Backend::named("web");
    let gateway = Gateway::new().http("", Rules::new().to("/web", "web")).backend("web", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.set("memory-bytes", "1Mi").unwrap());
    let mut client = RawHttp2::connect(running.address(), &[]);
    client.send(&frame(1, 4, 1, GET));
    assert!(client.read_until(&frame(1, 5, 1, b"")[3..]));

    // A stream that still waited for its body would end without a reset.
    client.send(&frame(0, 1, 1, b""));
    assert!(client.read_until_after(0, &frame(3, 0, 1, &[0; 4])));
}
