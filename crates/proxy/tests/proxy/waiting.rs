//! The list and the counts of the requests that wait.

use std::io::{Read, Write};
use std::net::TcpStream;

use portcullis_model::ListenerFilters;
use serde_json::{Value, json};

use crate::auth::auth;
use crate::support::backend::full_backlog;
use crate::support::http2::{Http2, get, run};
use crate::support::http2_backend::Http2Backend;
use crate::support::http3::Http3;
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

/// The lines of `/tap/waiting`.
fn list(running: &TestProxy, query: &str) -> Vec<Value> {
    let mut stream = TcpStream::connect(running.proxy.admin().unwrap()).unwrap();
    write!(stream, "GET /tap/waiting?{query} HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (_, body) = text.split_once("\r\n\r\n").unwrap();
    body.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Waits until the only waiting request has this path and waits for this.
#[track_caller]
fn expect_one(running: &TestProxy, path: &str, waits_for: &str) {
    eventually(|| match &list(running, "")[..] {
        [line, _summary] if line["path"] == path && line["waits_for"] == waits_for => Ok(()),
        lines => Err(format!("{lines:?}")),
    });
}

fn waiting(running: &TestProxy) -> u64 {
    running.proxy.traffic_reports().read().series.iter().map(|series| series.open.waiting).sum()
}

#[test]
fn the_list_has_the_thousand_longest_waits_of_http2_streams_and_counts_the_rest() {
    const STREAMS: u64 = 1_100;
    let backend = Http2Backend::handling(&h2::server::Builder::new(), |request| async move {
        let _unanswered = request;
        std::future::pending::<()>().await;
    });
    let gateway =
        Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.h2_streams = 2_000);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut streams = Vec::new();
        for number in 0..STREAMS {
            streams.push(client.send_head(get("a.test", &format!("/{number}")), true).await);
        }
        while waiting(&running) < STREAMS {
            tokio::task::yield_now().await; // the client's connection runs on this thread
        }
        let lines = list(&running, "");
        let summary =
            json!({"type": "summary", "waiting": STREAMS, "omitted": 100, "unresponsive_workers": 0});
        assert_eq!(
            (&lines[0]["path"], &lines[999]["path"], &lines[1_000]),
            (&json!("/0"), &json!("/999"), &summary)
        );
        assert_eq!(list(&running, "path=/1099")[0]["path"], "/1099");
    });
}

#[test]
fn an_http3_request_waits_until_its_response() {
    let ((backend, release), ca) = (Backend::late(), Ca::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"))
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let address = running.quic();
    let tls = ca.client(&["h3"]);
    let client = std::thread::spawn(move || {
        Http3::connect(address, "a.test", tls).unwrap().get("a.test", "/h3").status
    });
    expect_one(&running, "/h3", "response");
    assert_eq!(waiting(&running), 1);
    release.send(()).unwrap();
    assert_eq!((client.join().unwrap(), waiting(&running)), (200, 0));
}

#[test]
fn a_request_waits_for_its_connection() {
    let (_sockets, address) = full_backlog();
    let running = TestProxy::start(&Gateway::to(address));
    let mut client = running.client();
    client.send("GET /slow HTTP/1.1\r\nHost: a.test\r\n\r\n");
    expect_one(&running, "/slow", "connection");
}

#[test]
fn an_upload_that_the_endpoint_does_not_read_is_waiting() {
    let (backend, release) = Backend::late();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = TcpStream::connect(running.address()).unwrap();
    client.write_all(b"PUT /big HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1000000000\r\n\r\n").unwrap();
    std::thread::spawn(move || while client.write_all(&vec![0; 1 << 16]).is_ok() {});
    expect_one(&running, "/big", "send");
    release.send(()).unwrap();
}

#[test]
fn a_request_that_waits_in_a_listener_filter_is_counted_for_its_gateway() {
    let service = Backend::silent();
    let gateway = Gateway::to(service.address).listener_filters(ListenerFilters::Ask(vec![auth()]));
    let running = TestProxy::start(&gateway.backend("auth", &[service.address]));
    let mut client = running.client();
    client.send("GET /early HTTP/1.1\r\nHost: a.test\r\n\r\n");
    expect_one(&running, "/early", "authorization");
    running.assert_metric(r#"_waiting{gateway="default/gateway",route="none",backend="none"} 1"#);
}
