//! The upgrades that a rule allows, and CONNECT.

use std::sync::Arc;

use portcullis_model::{Filter, RequestBuffer, RuleOptions, Upgrade};

use super::{gateway, request};
use crate::support::http2::{Http2, run};
use crate::support::{Backend, Rules, TestProxy};

fn allowing(upgrades: Option<Vec<Upgrade>>) -> Rules {
    let options = Arc::new(RuleOptions { upgrades, ..RuleOptions::default() });
    Rules::new().to("/", "web").with_last(|rule| rule.options = Some(options))
}

#[test]
fn an_upgrade_to_a_protocol_that_is_not_listed_gets_403() {
    let web = Backend::named("not switched");
    let spdy = || allowing(Some(vec![Upgrade::Protocol("spdy/3.1".into())]));
    let buffered = allowing(None).filters(vec![Filter::RequestBuffer(RequestBuffer { limit: 1 })]);
    for (rules, protocols, status) in [
        (allowing(None), "anything", 200),
        (spdy(), "SPDY/3.1", 200),
        (spdy(), "websocket", 403),
        (spdy(), "spdy/3.1, websocket", 403),
        (buffered, "websocket", 403),
    ] {
        let running = TestProxy::start(&gateway(rules, &web));
        let headers = format!("Connection: upgrade\r\nUpgrade: {protocols}\r\n");
        assert_eq!(request(&running, "GET /", &headers).status, status, "{protocols}");
        assert_eq!(request(&running, "GET /", "").status, 200);
    }
}

const CONNECT: &str = "CONNECT target.test:443 HTTP/1.1\r\nHost: target.test:443\r\n";

/// A proxy that accepts CONNECT, and a backend that responds to `ping` in the tunnel with `pong`.
fn tunnelling(terminate: bool) -> (TestProxy, Backend) {
    let web = Backend::scripted(move |connection| {
        if !terminate {
            connection.request();
            connection.write("HTTP/1.1 200 Connection established\r\n\r\n");
        }
        assert_eq!(connection.read_exactly(4), "ping");
        connection.write("pong");
    });
    (TestProxy::start(&gateway(allowing(Some(vec![Upgrade::Connect { terminate }])), &web)), web)
}

#[test]
fn connect_is_forwarded_or_terminated() {
    for terminate in [false, true] {
        let (running, web) = tunnelling(terminate);
        let mut client = running.client();
        client.send(format!("{CONNECT}\r\n"));
        let head = client.head();
        assert_eq!(
            (head.status, head.header("connection"), head.header("content-length")),
            (200, None, None)
        );
        client.send("ping");
        assert_eq!(client.read_rest(), "pong");
        if !terminate {
            assert_eq!(web.head().lines().next(), Some("CONNECT target.test:443 HTTP/1.1"));
        }
    }
}

#[test]
fn connect_over_http2_turns_its_stream_into_the_tunnel() {
    for terminate in [false, true] {
        let (running, _web) = tunnelling(terminate);
        run(async {
            let mut client = Http2::connect(running.address()).await;
            let connect = http::Request::connect("target.test:443").body(()).unwrap();
            let (response, mut stream) = client.send_head(connect, false).await;
            let mut response = response.await.unwrap();
            assert_eq!(response.status(), 200);
            stream.send_data("ping".into(), false).unwrap();
            assert_eq!(response.body_mut().data().await.unwrap().unwrap(), "pong");
        });
    }
}

#[test]
fn connect_is_refused_without_a_rule_that_allows_it_and_with_a_body() {
    let web = Backend::named("web");
    for (rules, rest, status) in [
        (Rules::new(), "\r\n", 501),
        (allowing(None), "\r\n", 501),
        (allowing(None), "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n", 501),
        (allowing(Some(vec![Upgrade::Protocol("websocket".into())])), "\r\n", 501),
        (allowing(Some(vec![Upgrade::Connect { terminate: true }])), "Content-Length: 1\r\n\r\nx", 400),
    ] {
        assert_eq!(TestProxy::start(&gateway(rules, &web)).send(&format!("{CONNECT}{rest}")).status, status);
    }
    assert_eq!(web.connections(), 0);
}
