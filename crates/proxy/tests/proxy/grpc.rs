//! gRPC: routing, metadata, trailers and error statuses.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2. The gRPC statuses of local errors are 4
//! DEADLINE_EXCEEDED, 8 RESOURCE_EXHAUSTED, 12 UNIMPLEMENTED and 14 UNAVAILABLE.

use std::time::Duration;

use bytes::Bytes;
use h2::server::Builder;
use http::{HeaderMap, Request, Response};
use portcullis_model::{Action, Failure, FailureReason, Filter, HeaderModifier, HeaderName, HeaderValue};

use crate::support::backend::closed_port;
use crate::support::http2::{Http2, TestResponse, read_full, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::forward;
use crate::support::{Backend, Gateway, Rules, TestProxy};

fn call(path: &str) -> Request<()> {
    let request = Request::post(format!("http://a{path}")).header("te", "trailers");
    request.header("content-type", "application/grpc").body(()).unwrap()
}

/// A backend that echoes a call's metadata and message.
fn echo() -> Http2Backend {
    Http2Backend::handling(&Builder::new(), |mut incoming: IncomingRequest| async move {
        let mut response = Response::builder().header("content-type", "application/grpc");
        for (name, value) in incoming.request.headers() {
            response = response.header(format!("got-{name}"), value);
        }
        let body = incoming.body().await;
        let mut reply = incoming.respond.send_response(response.body(()).unwrap(), false).unwrap();
        reply.send_data(body.into(), false).unwrap();
        reply.send_trailers(status("0")).unwrap();
    })
}

fn status(status: &str) -> HeaderMap {
    HeaderMap::from_iter([("grpc-status".parse().unwrap(), status.parse().unwrap())])
}

async fn send(client: &mut Http2, request: Request<()>, message: &'static [u8]) -> TestResponse {
    let (response, mut body) = client.send_head(request, false).await;
    body.send_data(Bytes::from_static(message), true).unwrap();
    read_full(response.await.unwrap()).await.unwrap()
}

/// RequestHeaderModifier on calls, binary metadata included; `grpc-timeout` and `te` reach the backend.
#[test]
fn metadata_reaches_the_backend_as_the_filters_leave_it() {
    let backend = echo();
    let name = |name: &str| HeaderName::new(name).unwrap();
    let field = |field: &str, value: &str| (name(field), HeaderValue::new(value.as_bytes()).unwrap());
    let modifier = HeaderModifier {
        set: vec![field("x-set", "new")],
        add: vec![field("x-add", "more")],
        remove: vec![name("x-gone")],
    };
    let rules = Rules::new().grpc_rule("a.B", "", forward(&[("web-h2c", 1)]));
    let rules = rules.filters(vec![Filter::RequestHeaders(modifier)]);
    let running = TestProxy::start(
        &Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]),
    );
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut request = call("/a.B/Get");
        for (name, value) in [
            ("x-set", "old"),
            ("x-add", "some"),
            ("x-gone", "1"),
            ("x-kept-bin", "AAEC"),
            ("grpc-timeout", "5S"),
        ] {
            request.headers_mut().append(name, value.parse().unwrap());
        }
        let response = send(&mut client, request, b"message").await;
        let got = |name: &str| {
            response.head.headers().get(format!("got-{name}")).map(|value| value.to_str().unwrap())
        };
        assert_eq!((response.status(), &response.body[..]), (200, &b"message"[..]));
        assert_eq!(response.trailers.as_ref().unwrap()["grpc-status"], "0");
        assert_eq!((got("x-set"), got("x-add"), got("x-gone")), (Some("new"), Some("some,more"), None));
        assert_eq!(
            (got("x-kept-bin"), got("grpc-timeout"), got("te")),
            (Some("AAEC"), Some("5S"), Some("trailers"))
        );
        assert_eq!(got("content-type"), Some("application/grpc"));
    });
}

/// A trailers-only response is a single head that ends the stream, and is forwarded as such.
#[test]
fn trailers_only_responses_pass_unchanged() {
    let backend = Http2Backend::handling(&Builder::new(), |mut incoming: IncomingRequest| async move {
        let response = Response::builder().header("content-type", "application/grpc");
        let response =
            response.header("grpc-status", "5").header("grpc-message", "none%20such").body(()).unwrap();
        incoming.respond.send_response(response, true).unwrap();
    });
    let rules = Rules::new().grpc_rule("", "", forward(&[("web-h2c", 1)]));
    let running = TestProxy::start(
        &Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]),
    );
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (response, _body) = client.send_head(call("/a.B/Get"), false).await;
        let response = response.await.unwrap();
        assert!(response.body().is_end_stream());
        assert_eq!(response.headers()["grpc-status"], "5");
        assert_eq!(response.headers()["grpc-message"], "none%20such");
        assert_eq!(response.headers().get("content-length"), None);
    });
}

/// The trailers of a stream that fails after some messages pass unchanged, including `grpc-status-details-bin`.
#[test]
fn trailers_of_a_stream_that_fails_midway_pass_unchanged() {
    const MESSAGES: [&[u8]; 2] = [b"\0\0\0\0\x01a", b"\0\0\0\0\x01b"];
    const TRAILERS: [(&str, &str); 4] = [
        ("grpc-status", "10"),
        ("grpc-message", "lost%20the%20race"),
        ("grpc-status-details-bin", "CAoSBGxvc3Q"),
        ("x-own", "1"),
    ];
    let backend = Http2Backend::handling(&Builder::new(), |mut incoming: IncomingRequest| async move {
        let response = Response::builder().header("content-type", "application/grpc").body(()).unwrap();
        let mut reply = incoming.respond.send_response(response, false).unwrap();
        for message in MESSAGES {
            reply.send_data(Bytes::from_static(message), false).unwrap();
            tokio::time::sleep(Duration::from_millis(20)).await; // in separate frames
        }
        let trailers = TRAILERS.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        reply.send_trailers(HeaderMap::from_iter(trailers)).unwrap();
    });
    let rules = Rules::new().grpc_rule("", "", forward(&[("web-h2c", 1)]));
    let running = TestProxy::start(
        &Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]),
    );
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let reply = send(&mut client, call("/a.B/Watch"), b"\0\0\0\0\0").await;
        assert_eq!(reply.body, MESSAGES.concat());
        assert_eq!(reply.head.headers().get("grpc-status"), None);
        let trailers = reply.trailers.unwrap();
        let trailers: Vec<_> =
            trailers.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        assert_eq!(trailers, TRAILERS);
    });
    running.assert_metric(r#"grpc_status="ABORTED"} 1"#);
}

/// Calls try GRPCRoutes first, then HTTPRoutes; other requests see HTTPRoutes alone.
#[test]
fn grpc_calls_fall_back_to_http_routes_but_not_the_reverse() {
    let (grpc, http) = (echo(), Backend::named("http"));
    let gateway = Gateway::new().grpc(
        "",
        Rules::new().to("/", "http"),
        Rules::new().grpc_rule("a.B", "", forward(&[("grpc-h2c", 1)])),
    );
    let gateway = gateway.backend("grpc-h2c", &[grpc.address]).backend("http", &[http.address]);
    let running = TestProxy::start(&gateway);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        assert_eq!(&send(&mut client, call("/a.B/Get"), b"call").await.body[..], b"call");
        assert_eq!(&send(&mut client, call("/a.C/Get"), b"").await.body[..], b"http");
        assert_eq!(&client.get("a", "/a.B/Get").await.body[..], b"http");
    });
}

/// Local errors are sent to gRPC clients as trailers-only responses with a gRPC status, for either route kind.
#[test]
fn local_errors_have_a_grpc_status() {
    let fail = |status| {
        let reason = FailureReason::BackendInvalid;
        Action::Fail(Failure { status, reason, message: "".into() })
    };
    let silent = Http2Backend::handling(&Builder::new(), |incoming: IncomingRequest| async move {
        std::future::pending::<()>().await;
        drop(incoming);
    });
    let rules = Rules::new()
        .grpc_rule("fail", "", fail(500))
        .grpc_rule("weightless", "", fail(503))
        .grpc_rule("nobody", "", forward(&[("nobody-h2c", 1)]))
        .grpc_rule("nowhere", "", forward(&[("nowhere-h2c", 1)]))
        .grpc_rule("late", "", forward(&[("silent-h2c", 1)]))
        .timeouts(None, Some(50));
    let gateway = Gateway::new().grpc("a", Rules::new().rule("/http", fail(500)), rules);
    let gateway = gateway
        .backend("nobody-h2c", &[closed_port()])
        .backend("nowhere-h2c", &[])
        .backend("silent-h2c", &[silent.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.body_bytes = portcullis_proxy::Bytes(3));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for (path, status, reason) in [
            ("/fail/M", "14", "backend_invalid"),
            ("/weightless/M", "14", "backend_invalid"),
            ("/nobody/M", "14", "connect_refused"),
            ("/nowhere/M", "14", "no_endpoint"),
            ("/late/M", "4", "backend_timeout"),
            ("/unknown/M", "12", "no_rule"),
            ("/http/M", "14", "backend_invalid"),
        ] {
            let response = send(&mut client, call(path), b"hi").await;
            let header = |name: &str| response.head.headers()[name].to_str().unwrap();
            assert_eq!((response.status(), header("grpc-status")), (200, status), "{path}");
            assert_eq!(
                (header("grpc-message"), header("content-type")),
                (reason, "application/grpc"),
                "{path}"
            );
            assert!(response.body.is_empty() && response.trailers.is_none(), "{path}");
        }
        let mut elsewhere = call("/fail/M");
        *elsewhere.uri_mut() = "http://other.test/fail/M".parse().unwrap();
        assert_eq!(send(&mut client, elsewhere, b"hi").await.head.headers()["grpc-status"], "12");
        assert_eq!(send(&mut client, call("/late/M"), b"long").await.head.headers()["grpc-status"], "8");
    });
    let response = running.send("GET /http HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!((response.status, response.header("grpc-status")), (500, None));
}

/// gRPC servers reset a call at its deadline. That is the client's choice, and no failure of the backend.
#[test]
fn a_reset_at_the_deadline_is_deadline_exceeded() {
    let backend = Http2Backend::handling(&Builder::new(), |mut incoming: IncomingRequest| async move {
        if incoming.request.uri().path() == "/a.B/Watch" {
            let mut reply = incoming.respond.send_response(Response::new(()), false).unwrap();
            reply.send_data(Bytes::from_static(b"\0\0\0\0\0"), false).unwrap();
            incoming.body().await; // until the client has the response head
            return reply.send_reset(h2::Reason::CANCEL);
        }
        incoming.respond.send_reset(h2::Reason::CANCEL);
    });
    let rules = Rules::new().grpc_rule("", "", forward(&[("web-h2c", 1)]));
    let running = TestProxy::start(
        &Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]),
    );
    let timed = |path, timeout: &str| {
        let mut request = call(path);
        request.headers_mut().insert("grpc-timeout", timeout.parse().unwrap());
        request
    };
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for (timeout, status, reason) in [("1u", "4", "deadline_exceeded"), ("1H", "14", "upstream_reset")] {
            let response = client.send(timed("/a.B/Get", timeout)).await.unwrap();
            let header = |name: &str| response.head.headers()[name].to_str().unwrap();
            assert_eq!((header("grpc-status"), header("grpc-message")), (status, reason));
        }
        for (timeout, expected) in [("1u", Ok("4".to_owned())), ("1H", Err(Some(h2::Reason::CANCEL)))] {
            let (response, mut body) = client.send_head(timed("/a.B/Watch", timeout), false).await;
            let response = response.await.unwrap();
            body.send_data(Bytes::new(), true).unwrap();
            let status =
                |ended: TestResponse| ended.trailers.unwrap()["grpc-status"].to_str().unwrap().to_owned();
            assert_eq!(read_full(response).await.map(status).map_err(|error| error.reason()), expected);
        }
    });
    running.assert_metric("portcullis_requests_total{reason=\"deadline_exceeded\"} 1\n");
}

/// A gRPC stream may be idle indefinitely, unlike a body with outstanding bytes.
#[test]
fn an_idle_stream_stays_open() {
    let backend = echo();
    let rules = Rules::new().grpc_rule("", "", forward(&[("web-h2c", 1)]));
    let gateway = Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.body_timeout = Duration::from_millis(50));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (response, mut body) = client.send_head(call("/a.B/Watch"), false).await;
        body.send_data(Bytes::from_static(b"one"), false).unwrap();
        tokio::time::sleep(Duration::from_millis(300)).await;
        body.send_data(Bytes::from_static(b"two"), true).unwrap();
        assert_eq!(&read_full(response.await.unwrap()).await.unwrap().body[..], b"onetwo");
    });
}

/// A keepalive ping detects a dead client, even on an idle stream.
#[test]
fn a_client_that_died_silently_is_found_by_a_ping() {
    use crate::support::http2::{RawHttp2, frame};
    let (reset_sender, resets) = std::sync::mpsc::channel();
    let reset_sender = std::sync::Arc::new(std::sync::Mutex::new(reset_sender));
    let backend = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
        let reset_sender = std::sync::Arc::clone(&reset_sender);
        async move {
            let code = std::future::poll_fn(|cx| incoming.respond.poll_reset(cx)).await.unwrap();
            reset_sender.lock().unwrap().send(code).unwrap();
        }
    });
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let gateway = gateway.backend("web-h2c", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| {
        limits.h2_ping = Duration::from_millis(50);
        limits.h2_ping_timeout = Duration::from_millis(50);
    });
    let mut client = RawHttp2::connect(running.address(), b"");
    client.send(&frame(1, 5, 1, crate::support::http2::GET)); // a HEADERS frame that ends stream 1
    assert_eq!(resets.recv_timeout(crate::support::TEST_TIMEOUT).unwrap(), h2::Reason::CANCEL);
}

/// Data that an endpoint does not read is bounded by the flow-control windows.
#[test]
fn a_stream_that_is_not_read_holds_no_more_than_its_windows() {
    let backend = Http2Backend::handling(&Builder::new(), |incoming: IncomingRequest| async move {
        std::future::pending::<()>().await;
        drop(incoming);
    });
    let rules = Rules::new().grpc_rule("", "", forward(&[("web-h2c", 1)]));
    let running = TestProxy::start(
        &Gateway::new().grpc("", Rules::new(), rules).backend("web-h2c", &[backend.address]),
    );
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (_response, mut body) = client.send_head(call("/a.B/Upload"), false).await;
        let mut sent = 0;
        loop {
            body.reserve_capacity(64 * 1024);
            let capacity = std::future::poll_fn(|cx| body.poll_capacity(cx));
            match tokio::time::timeout(Duration::from_millis(300), capacity).await {
                Ok(capacity) => {
                    let capacity = capacity.unwrap().unwrap();
                    body.send_data(vec![0; capacity].into(), false).unwrap();
                    sent += capacity;
                }
                Err(_) => break,
            }
        }
        assert!((128 * 1024..1024 * 1024).contains(&sent), "{sent}");
    });
}
