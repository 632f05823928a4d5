//! The translation of gRPC-Web.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Response};

use super::request;
use crate::support::backend::closed_port;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::{Client, Gateway, Rules, TestProxy};

/// A frame with the message `hi`.
const MESSAGE: &str = "\0\0\0\0\x02hi";

/// Echoes the request's body, and its `content-type` and `te` in `x-received`.
fn grpc_backend() -> Http2Backend {
    Http2Backend::handling(&h2::server::Builder::new(), |mut incoming: IncomingRequest| async move {
        let body = incoming.body().await;
        let header = |name| incoming.request.headers().get(name).map_or("-", |value| value.to_str().unwrap());
        let received = format!("{} {}", header("content-type"), header("te"));
        let head =
            Response::builder().header("content-type", "application/grpc").header("x-received", received);
        let mut stream = incoming.respond.send_response(head.body(()).unwrap(), false).unwrap();
        stream.send_data(Bytes::from(body), false).unwrap();
        stream
            .send_trailers(HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), 0.into())]))
            .unwrap();
    })
}

fn start(address: std::net::SocketAddr, grpc_web: bool) -> TestProxy {
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[address]);
    TestProxy::start(&gateway.with_last(|listener| Arc::make_mut(&mut listener.client).grpc_web = grpc_web))
}

fn call(running: &TestProxy, content_type: &str, body: &str) -> Client {
    let (mut client, length) = (running.client(), body.len());
    client.send(format!(
        "POST /a.B/C HTTP/1.1\r\nHost: a.test\r\nContent-Type: {content_type}\r\nContent-Length: {length}\r\n\r\n{body}"
    ));
    client
}

#[test]
fn a_binary_call_gets_its_trailers_as_the_last_frame() {
    let backend = grpc_backend();
    let running = start(backend.address, true);
    let mut client = call(&running, "application/grpc-web+proto", MESSAGE);
    let head = client.head();
    assert_eq!(head.header("x-received"), Some("application/grpc trailers"));
    assert_eq!(head.header("content-type"), Some("application/grpc-web+proto"));
    let chunks = b"7\r\n\0\0\0\0\x02hi\r\n14\r\n\x80\0\0\0\x0fgrpc-status:0\r\n\r\n0\r\n\r\n";
    assert_eq!(client.read_bytes(chunks.len()), chunks);
}

#[test]
fn a_text_call_is_base64_in_both_directions() {
    let backend = grpc_backend();
    let running = start(backend.address, true);
    let response = call(&running, "application/grpc-web-text", "AAAAAAI=aGk=").read_response();
    assert_eq!(response.header("content-type"), Some("application/grpc-web-text+proto"));
    // The base64 of MESSAGE, then that of the trailers frame with `grpc-status:0`.
    assert_eq!(response.body, "AAAAAAJoaQ==gAAAAA9ncnBjLXN0YXR1czowDQo=");

    let invalid = call(&running, "application/grpc-web-text", "no base64").read_response();
    assert_eq!((invalid.status, invalid.header("grpc-status"), backend.streams()), (200, Some("13"), 1));
}

#[test]
fn an_error_of_the_proxy_is_trailers_only() {
    let response =
        request(&start(closed_port(), true), "POST /a.B/C", "Content-Type: application/grpc-web\r\n");
    let headers =
        ["content-type", "grpc-status", "content-length"].map(|name| response.header(name).unwrap());
    assert_eq!(headers, ["application/grpc-web+proto", "14", "0"]);
}

#[test]
fn without_the_option_a_call_passes_unchanged() {
    let backend = grpc_backend();
    let running = start(backend.address, false);
    let response = call(&running, "application/grpc-web", MESSAGE).read_response();
    assert_eq!((response.header("x-received"), &*response.body), (Some("application/grpc-web -"), MESSAGE));
}
