//! WebSockets to HTTP/2-only backends.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::time::Duration;

use h2::ext::Protocol;
use http::Response;

use crate::support::http2::{Http2, read_full, run, websocket};
use crate::support::http2_backend::Http2Backend;
use crate::support::{Gateway, Rules, TestProxy};

fn gateway(backend: &Http2Backend) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address])
}

/// A backend that accepts WebSockets as streams (RFC 8441). It sends the request it received, then echoes in upper
/// case.
pub(crate) fn websockets() -> Http2Backend {
    let mut settings = h2::server::Builder::new();
    settings.enable_connect_protocol();
    Http2Backend::handling(&settings, |mut incoming| async move {
        let (parts, mut body) = incoming.request.into_parts();
        let protocol = parts.extensions.get::<Protocol>().map(|protocol| protocol.as_str().to_owned());
        if parts.uri.path() == "/forbidden" {
            let response = Response::builder().status(403).body(()).unwrap();
            incoming.respond.send_response(response, false).unwrap().send_data("no".into(), true).unwrap();
            return;
        }
        let key = parts.headers.get("sec-websocket-key");
        let version = &parts.headers["sec-websocket-version"];
        let description = format!("{} {protocol:?} {} {key:?} {version:?}.", parts.method, parts.uri);
        let response = Response::builder().header("sec-websocket-protocol", "chat").body(()).unwrap();
        let mut response = incoming.respond.send_response(response, false).unwrap();
        response.send_data(description.into(), false).unwrap();
        while let Some(data) = body.data().await {
            let data = data.unwrap();
            body.flow_control().release_capacity(data.len()).unwrap();
            response.send_data(data.to_ascii_uppercase().into(), false).unwrap();
        }
        response.send_data("bye".into(), true).unwrap();
    })
}

const EXPECTED_REQUEST: &str = "CONNECT Some(\"websocket\") http://a/chat?x None \"13\".";

/// RFC 8441: an HTTP/2-only endpoint that enables extended CONNECT gets WebSockets as streams, from clients of
/// either version. For an HTTP/1.1 client the proxy computes the accept key (the example of RFC 6455 §1.3).
#[test]
fn a_websocket_is_a_stream_to_an_endpoint_of_http2() {
    let backend = websockets();
    let running = TestProxy::start(&gateway(&backend));
    let mut client = running.client();
    client.send(
        "GET /chat?x HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
    );
    let head = client.head();
    assert_eq!((head.status, head.header("upgrade")), (101, Some("websocket")));
    assert_eq!(head.header("sec-websocket-accept"), Some("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="));
    assert_eq!(head.header("sec-websocket-protocol"), Some("chat"));
    assert_eq!(client.read_exactly(EXPECTED_REQUEST.len()), EXPECTED_REQUEST);
    client.send("hello");
    assert_eq!(client.read_exactly(5), "HELLO");
    client.half_close();
    assert_eq!(client.read_rest(), "bye");
    run(async {
        let mut client = Http2::connect(running.address()).await;
        while !client.allows_extended_connect() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let (response, mut body) = client.send_head(websocket("/chat?x"), false).await;
        let mut response = response.await.unwrap();
        assert_eq!(response.status(), 200);
        body.send_data("hello".into(), true).unwrap();
        let mut received = Vec::new();
        while let Some(data) = response.body_mut().data().await {
            received.extend_from_slice(&data.unwrap());
        }
        assert_eq!(String::from_utf8(received).unwrap(), format!("{EXPECTED_REQUEST}HELLObye"));
        let (response, _body) = client.send_head(websocket("/forbidden"), false).await;
        let response = read_full(response.await.unwrap()).await.unwrap();
        assert_eq!((response.status(), &response.body[..]), (403, &b"no"[..]));
    });
    assert_eq!((backend.connections(), backend.streams()), (1, 3));
    running.assert_metric("portcullis_tunnels_total 2\n");
}

/// If the endpoint's settings do not enable it, the response is 501 and the connection is still used for other
/// requests. Other upgrades are ignored, as RFC 9110 §7.8 allows.
#[test]
fn an_endpoint_of_http2_without_tunnels_gets_no_websocket() {
    let backend = Http2Backend::named("plain");
    let running = TestProxy::start(&gateway(&backend));
    let upgrade = |protocol: &str| {
        format!("GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: {protocol}\r\n\r\n")
    };
    for _ in 0..3 {
        assert_eq!(running.send(&upgrade("websocket")).status, 501);
    }
    assert_eq!(running.client().get("a", "/").body, "plain");
    assert_eq!((backend.connections(), backend.streams()), (1, 1));
    assert_eq!(running.send(&upgrade("other")).body, "plain", "no other protocol is carried over streams");
}
