//! Downstream HTTP/3.

mod coalescing;
mod handshakes;
mod load;
mod migration;
mod observed;
mod protocol;
mod sending;
mod takeover;
mod tunnels;
mod uploads;

use h2::server::Builder;
use http::{HeaderMap, Response};

use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::http3::{Http3, request};
use crate::support::tls::{Ca, connect as connect_tls, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

/// A listener for `a.test` that forwards to a backend.
fn gateway(ca: &Ca, backend: &Backend) -> Gateway {
    Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"))
        .backend("web", &[backend.address])
}

fn connect(running: &TestProxy, ca: &Ca) -> Http3 {
    Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap()
}

#[test]
fn a_request_is_served_as_over_the_other_versions() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let response = client.get("a.test", "/p?q");
    assert_eq!((response.status, response.text()), (200, "web"));
    let head = backend.head();
    assert!(head.starts_with("GET /p?q HTTP/1.1\r\n"), "{head}");
    assert_eq!(header_values(&head, "host"), ["a.test"]);
    assert_eq!(header_values(&head, "x-forwarded-proto"), ["https"]);
    assert_eq!(header_values(&head, "x-forwarded-for"), ["127.0.0.1"]);
    assert_eq!(
        header_values(&head, "transfer-encoding"),
        Vec::<String>::new(),
        "a request without a body is not chunked"
    );
    let counted = |page: &String| {
        page.lines().any(|line| line.contains("version=\"3\"") && line.ends_with(" 1"))
            && page.contains("portcullis_tls_handshakes_total 1\n")
    };
    eventually(|| Some(running.metrics()).filter(counted));
    assert_eq!(client.get("a.test", "/").status, 200, "another request on the connection");
}

/// Larger than every flow-control window, so that each side blocks more than once.
#[test]
fn bodies_pass_both_ways_whole() {
    let body = "0123456789abcdef".repeat(1 << 16);
    let length = body.len();
    let backend = Backend::scripted(move |connection| {
        let Some(head) = connection.request() else { return };
        assert_eq!(header_values(&head, "content-length"), [length.to_string()]);
        let body = connection.read_exactly(length);
        connection.respond(&body);
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let mut post = request("POST", "a.test", "/");
    post.headers_mut().insert("content-length", length.into());
    let response = connect(&running, &ca).exchange(post, body.as_bytes(), None).unwrap();
    assert_eq!(
        (response.status, response.head["content-length"].to_str().unwrap()),
        (200, &*length.to_string())
    );
    assert!(response.body == body.as_bytes());
}

#[test]
fn trailers_pass_both_ways() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        assert_eq!(connection.read_until("0\r\nx-sum: 1\r\n\r\n"), "2\r\nhi\r\n0\r\nx-sum: 1\r\n\r\n");
        connection
            .write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nho\r\n0\r\nX-Sum: 2\r\n\r\n");
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let mut trailers = HeaderMap::new();
    trailers.insert("x-sum", "1".parse().unwrap());
    let client = connect(&running, &ca);
    let response = client.exchange(request("POST", "a.test", "/"), b"hi", Some(trailers)).unwrap();
    assert_eq!(
        (response.text(), response.trailers.as_ref().unwrap()["x-sum"].to_str().unwrap()),
        ("ho", "2")
    );
}

#[test]
fn responses_without_a_body_end_with_their_head() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let response = match head.split(' ').next() {
                Some("HEAD") => "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n",
                _ if !header_values(&head, "if-none-match").is_empty() => {
                    "HTTP/1.1 304 Not Modified\r\nContent-Length: 12\r\n\r\n"
                }
                _ => "HTTP/1.1 204 No Content\r\n\r\n",
            };
            connection.write(response);
        }
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let head = client.exchange(request("HEAD", "a.test", "/"), b"", None).unwrap();
    assert_eq!((head.status, head.head["content-length"].to_str().unwrap(), head.text()), (200, "5", ""));
    let empty = client.get("a.test", "/");
    assert_eq!((empty.status, empty.text()), (204, ""));
    let mut conditional = request("GET", "a.test", "/");
    conditional.headers_mut().insert("if-none-match", "x".parse().unwrap());
    let unchanged = client.exchange(conditional, b"", None).unwrap();
    assert_eq!((unchanged.status, unchanged.text()), (304, ""));
    assert_eq!(unchanged.head["content-length"], "12");
    assert_eq!(client.get("a.test", "/").status, 204, "the connection stays open");
}

/// As in other HTTP versions: Host is preserved, the path is normalized, head size is limited, and invalid backends
/// fail.
#[test]
fn requests_are_handled_as_in_other_http_versions() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let rules = Rules::new().to("/", "web").to("/empty", "empty");
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), rules)
        .backend("web", &[backend.address])
        .backend("empty", &[]);
    let running = TestProxy::start(&gateway);
    let client = connect(&running, &ca);
    for (path, forwarded) in [
        ("/empty/../adm", "/adm"),
        ("/empty/%2e%2E/adm", "/adm"),
        ("/x/..%2fadm", "/x/..%2Fadm"),
        ("//adm?a=/../b", "//adm?a=/../b"),
    ] {
        assert_eq!(client.get("A.test:8443", path).status, 200, "{path}");
        let head = backend.head();
        assert!(head.starts_with(&format!("GET {forwarded} HTTP/1.1\r\n")), "{path} is {head}");
        assert_eq!(header_values(&head, "host"), ["A.test:8443"]);
    }
    assert_eq!(client.get("a.test", "/x/../empty").status, 503);
    assert_eq!(client.get("a.test", "/%zz").status, 400);
    // As one header, and as many headers, each with its per-field overhead.
    for (fields, kib, status) in [(1, 60, 200), (1, 65, 431), (1, 100, 431), (200, 60, 200), (200, 65, 431)] {
        let mut large = request("GET", "a.test", "/");
        for number in 0..fields {
            let name: http::HeaderName = format!("x-{number:03}").parse().unwrap();
            let text = "x".repeat((kib << 10) / fields - 9);
            large.headers_mut().insert(name, text.parse().unwrap());
        }
        let response = client.exchange(large, b"", None).unwrap();
        assert_eq!(response.status, status, "{kib} KiB in {fields}");
    }
    assert_eq!(client.get("a.test", "/").status, 200, "the connection stays open");
}

#[test]
fn local_responses_are_sent() {
    let (backend, ca) = (Backend::silent(), Ca::new());
    let gateway = Gateway::new()
        .listener(
            "a.test",
            http3(ca.https(&["a.test"])),
            Rules::new().to("/slow", "web").timeouts(Some(50), None),
        )
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let client = connect(&running, &ca);
    assert_eq!(client.get("a.test", "/none").status, 404);
    assert_eq!(client.get("a.test", "/slow").status, 504);
}

/// A gRPC call, with its trailers, to a backend that speaks HTTP/2.
#[test]
fn grpc_trailers_are_forwarded() {
    let backend = Http2Backend::handling(&Builder::new(), |mut incoming: IncomingRequest| async move {
        let body = incoming.body().await;
        let head = Response::builder().header("content-type", "application/grpc").body(()).unwrap();
        let mut response = incoming.respond.send_response(head, false).unwrap();
        response.send_data(body.into(), false).unwrap();
        let status = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
        response.send_trailers(status).unwrap();
    });
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut call = request("POST", "a.test", "/pkg.Service/Method");
    call.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
    call.headers_mut().insert("te", "trailers".parse().unwrap());
    let response = connect(&running, &ca).exchange(call, b"\0\0\0\0\x02hi", None).unwrap();
    assert_eq!((response.status, &*response.body), (200, &b"\0\0\0\0\x02hi"[..]));
    assert_eq!(response.trailers.unwrap()["grpc-status"].to_str().unwrap(), "0");
}

/// RFC 7838 §3: responses advertise HTTP/3 in Alt-Svc, with the port that clients see.
#[test]
fn responses_advertise_http3_in_place_of_the_backends_alternatives() {
    let backend = Backend::scripted(|connection| {
        while connection.request().is_some() {
            connection.write("HTTP/1.1 204 No Content\r\nAlt-Svc: h3=\":1\"\r\n\r\n");
        }
    });
    let ca = Ca::new();
    let listener = http3(ca.https(&["a.test"]));
    let gateway = Gateway::new()
        .listener("a.test", listener, Rules::new().to("/p", "web"))
        .listener("b.test", ca.https(&["b.test"]), Rules::new().to("/p", "web"))
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let alt_svc = |name: &str, path: &str| {
        let mut client = connect_tls(running.address(), name, ca.client(&["http/1.1"])).unwrap();
        client.get(name, path).header("alt-svc").map(str::to_owned)
    };
    for path in ["/p", "/none"] {
        assert_eq!(alt_svc("a.test", path).as_deref(), Some("h3=\":80\"; ma=86400"), "{path}");
        assert_eq!(
            connect(&running, &ca).get("a.test", path).head["alt-svc"],
            "h3=\":80\"; ma=86400",
            "{path}"
        );
    }
    assert_eq!(alt_svc("b.test", "/none"), None, "a listener without HTTP/3");
}
