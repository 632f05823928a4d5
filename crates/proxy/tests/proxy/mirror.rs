//! Mirrors: copies of requests, which neither delay nor fail them.

use portcullis_model::{
    Filter, HeaderModifier, HeaderName, HeaderValue, Mirror, MirrorShare, PathRewrite, ReplacementPath,
    RewriteUrl,
};
use portcullis_proxy::Bytes;
use portcullis_testkit::repeat_if_stalled;

use h2::server::Builder;
use http::Response;

use crate::support::backend::{Connection, closed_port, header_values};
use crate::support::http2::{Http2, read_full, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, forward, origin, protocol_of};
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

pub(crate) fn mirror(name: &str, share: MirrorShare) -> Filter {
    let cluster = cluster_key(name, protocol_of(name));
    Filter::Mirror(Mirror { host: None, origin: origin("Service", name), port: Some(80), cluster, share })
}

fn gateway_with(filters: Vec<Filter>, web: &Backend) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web").filters(filters)).backend("web", &[web.address])
}

/// A backend that responds with `status`, and a channel that yields each request's head and body.
fn recording_backend(status: u16) -> (Backend, std::sync::mpsc::Receiver<String>) {
    let (send, received) = std::sync::mpsc::channel();
    let send = std::sync::Mutex::new(send);
    let backend = Backend::scripted(move |connection: &mut Connection| {
        while let Some(head) = connection.request() {
            let body = match header_values(&head, "content-length").first() {
                Some(length) => connection.read_exactly(length.parse().unwrap()),
                None if header_values(&head, "transfer-encoding").is_empty() => String::new(),
                None => connection.read_until("0\r\n\r\n"),
            };
            let _ = send.lock().unwrap().send(format!("{head}{body}"));
            connection.write(format!("HTTP/1.1 {status} S\r\nContent-Length: 2\r\n\r\n{status:.2}"));
        }
    });
    (backend, received)
}

fn assert_counter(running: &TestProxy, metric: &str, count: u64) {
    let line = format!("portcullis_upstream_{metric}_total {count}\n");
    eventually(|| running.metrics().contains(&line).then_some(()));
}

/// HTTPRequestMirrorFilter: several mirrors get the same request, and the client the backend's response.
#[test]
fn every_mirror_gets_the_request_with_its_body() {
    let (web, _) = recording_backend(200);
    let ((one, one_requests), (two, two_requests)) = (recording_backend(500), recording_backend(404));
    let filters = vec![mirror("one", MirrorShare::ALL), mirror("two", MirrorShare::ALL)];
    let gateway = gateway_with(filters, &web).backend("one", &[one.address]).backend("two", &[two.address]);
    let running = TestProxy::start(&gateway);
    let mut client = running.client();
    client.send("POST /a/b?c=d%20e&f HTTP/1.1\r\nHost: x.test\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!(client.read_response().status, 200);
    client.send(
        "POST /chunks HTTP/1.1\r\nHost: x.test\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
    );
    assert_eq!(client.read_response().status, 200);
    for copies in [one_requests, two_requests] {
        let mut copies = [copies.recv().unwrap(), copies.recv().unwrap()];
        copies.sort();
        assert!(copies[0].starts_with("POST /a/b?c=d%20e&f HTTP/1.1\r\n"), "{}", copies[0]);
        assert_eq!(header_values(&copies[0], "host"), ["x.test"]);
        assert!(copies[0].ends_with("\r\n\r\nhello"));
        assert!(copies[1].ends_with("\r\n\r\n5\r\nhello\r\n0\r\n\r\n"), "{}", copies[1]);
    }
    assert_counter(&running, "mirrored", 4);
}

/// A mirrored request has the changes of the rule's filters, and no hop-by-hop headers.
#[test]
fn a_mirrored_request_has_the_filters_changes() {
    let (web, _) = recording_backend(200);
    let (copy, copies) = recording_backend(200);
    let field = (HeaderName::new("x-set").unwrap(), HeaderValue::new(b"1").unwrap());
    let headers = HeaderModifier { set: vec![field], ..HeaderModifier::default() };
    let path = Some(PathRewrite::Full(ReplacementPath::new("/new").unwrap()));
    let filters = vec![
        Filter::RequestHeaders(headers),
        mirror("copy", MirrorShare::ALL),
        Filter::Rewrite(RewriteUrl { hostname: None, path }),
    ];
    let running = TestProxy::start(&gateway_with(filters, &web).backend("copy", &[copy.address]));
    running.send(
        "POST /old?q HTTP/1.1\r\nHost: x\r\nConnection: x-hop, close\r\nx-hop: 1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nhi",
    );
    let copy = copies.recv().unwrap();
    assert!(copy.starts_with("POST /new?q HTTP/1.1\r\n"), "{copy}");
    assert_eq!(header_values(&copy, "x-set"), ["1"]);
    for gone in ["x-hop", "expect", "connection"] {
        assert_eq!(header_values(&copy, gone), [""; 0], "{gone}");
    }
    assert!(copy.ends_with("\r\n\r\nhi"));
}

#[test]
fn a_fraction_of_the_requests_is_mirrored() {
    let (web, _) = recording_backend(200);
    let (copy, copies) = recording_backend(200);
    let share = |numerator, denominator| mirror("copy", MirrorShare { numerator, denominator });
    let running = TestProxy::start(&gateway_with(vec![share(0, 100)], &web).backend("copy", &[copy.address]));
    assert_eq!(running.client().get("a", "/").status, 200);
    assert!(copies.try_recv().is_err());
    let running = TestProxy::start(&gateway_with(vec![share(1, 2)], &web).backend("copy", &[copy.address]));
    let mut client = running.client();
    for _ in 0..400 {
        client.get("a", "/");
    }
    let text = running.metrics();
    let count = text.lines().find_map(|line| line.strip_prefix("portcullis_upstream_mirrored_total "));
    let count: u32 = count.unwrap().parse().unwrap();
    assert!((140..=260).contains(&count), "{count} of 400: six deviations from half");
}

/// A mirror that is unreachable or aborts loses only its own copy.
#[test]
fn a_mirror_that_fails_is_not_noticed() {
    let (web, _) = recording_backend(200);
    let closing = Backend::scripted(|connection| {
        connection.request();
    });
    let filters = vec![mirror("nobody", MirrorShare::ALL), mirror("breaks", MirrorShare::ALL)];
    let gateway =
        gateway_with(filters, &web).backend("nobody", &[closed_port()]).backend("breaks", &[closing.address]);
    let running = TestProxy::start(&gateway);
    for _ in 0..3 {
        assert_eq!(running.client().get("a", "/").status, 200);
    }
    assert_counter(&running, "mirrors_lost", 6);
}

/// A mirror that does not read loses its copy once too much is buffered. The original request is not slowed down.
#[test]
fn a_slow_mirror_loses_its_copy() {
    let (web, bodies) = recording_backend(200);
    let (slow, release) = Backend::late();
    let gateway = gateway_with(vec![mirror("slow", MirrorShare::ALL)], &web).backend("slow", &[slow.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.mirror_bytes = Bytes(64 << 10));
    let body = "0123456789abcdef".repeat(1 << 20); // 16 MiB: more than sockets hold
    let request = format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    assert_eq!(running.send(&request).status, 200);
    assert!(bodies.recv().unwrap().ends_with(&body[..1024]));
    assert_counter(&running, "mirrors_lost", 1);
    release.send(()).unwrap();
}

/// The number of concurrent mirror requests is limited, and each has a timeout.
#[test]
fn copies_are_bounded_in_number_and_time() {
    repeat_if_stalled(std::time::Duration::from_millis(300), || {
        let (web, _) = recording_backend(200);
        let silent = Backend::silent();
        let gateway =
            gateway_with(vec![mirror("silent", MirrorShare::ALL)], &web).backend("silent", &[silent.address]);
        let running = TestProxy::with_limits(&gateway, |limits| {
            limits.mirror_requests = 2;
            limits.mirror_timeout = std::time::Duration::from_millis(300);
        });
        let mut client = running.client();
        for _ in 0..3 {
            assert_eq!(client.get("a", "/").status, 200);
        }
        assert_counter(&running, "mirrors_lost", 3);
        assert_counter(&running, "mirrored", 2);
        client.get("a", "/");
        assert_counter(&running, "mirrored", 3);
    });
}

/// A gRPC call is mirrored with its message, over HTTP/2. The response comes only from the backend.
#[test]
fn grpc_calls_are_mirrored() {
    let responding = |text: &'static str| {
        Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| async move {
            let content_type = incoming.request.headers()["content-type"].clone();
            let body = incoming.body().await;
            let mut response = Response::builder().header("content-type", content_type).header("who", text);
            response = response.header("got", format!("{} {}", incoming.request.uri().path(), body.len()));
            incoming
                .respond
                .send_response(response.header("grpc-status", "0").body(()).unwrap(), true)
                .unwrap();
        })
    };
    let (send, copies) = std::sync::mpsc::channel();
    let copy = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
        let send = send.clone();
        async move {
            let head = format!("{} {}", incoming.request.method(), incoming.request.uri().path());
            let fields = incoming.request.headers().clone();
            let body = incoming.body().await;
            send.send((head, fields, body)).unwrap();
            incoming.respond("");
        }
    });
    let web = responding("web");
    let rules = Rules::new().grpc_rule("a.B", "", forward(&[("web-h2c", 1)]));
    let rules = rules.filters(vec![mirror("copy-h2c", MirrorShare::ALL)]);
    let gateway = Gateway::new().grpc("", Rules::new(), rules);
    let gateway = gateway.backend("web-h2c", &[web.address]).backend("copy-h2c", &[copy.address]);
    let running = TestProxy::start(&gateway);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let call = http::Request::post("http://a.test/a.B/C").header("te", "trailers");
        let call = call.header("content-type", "application/grpc").header("x-meta-bin", "AAEC");
        let (response, mut body) = client.send_head(call.body(()).unwrap(), false).await;
        body.send_data(b"\0\0\0\0\x02"[..].into(), false).unwrap();
        body.send_data(b"hi"[..].into(), true).unwrap();
        let response = read_full(response.await.unwrap()).await.unwrap();
        let got = |name: &str| response.head.headers()[name].to_str().unwrap().to_owned();
        assert_eq!(
            (got("who"), got("got"), got("grpc-status")),
            ("web".into(), "/a.B/C 7".into(), "0".into())
        );
    });
    let (head, fields, body) = copies.recv_timeout(TEST_TIMEOUT).unwrap();
    assert_eq!((head.as_str(), body.as_slice()), ("POST /a.B/C", &b"\0\0\0\0\x02hi"[..]));
    let field = |name: &str| fields[name].to_str().unwrap();
    assert_eq!(
        (field("content-type"), field("te"), field("x-meta-bin")),
        ("application/grpc", "trailers", "AAEC")
    );
    assert_counter(&running, "mirrored", 1);
}
