//! HTTP hygiene: what cannot be framed unambiguously reaches no backend.

use http::Request;
use portcullis_proxy::Bytes;

use crate::support::backend::header_values;
use crate::support::http2::{Http2, run};
use crate::support::{Backend, Gateway, TestProxy};

/// Asserts that the request gets 400, that the connection closes, and that the backend sees nothing.
fn assert_rejected(request: &str) {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send(request);
    let response = client.read_response();
    assert_eq!(response.status, 400, "{request:?}");
    assert_eq!(response.header("connection"), Some("close"), "{request:?}");
    assert_eq!(client.read_rest(), "", "{request:?}: the connection must end");
    assert!(backend.no_more_heads(), "{request:?} reached the backend");
}

#[test]
fn content_length_beside_transfer_encoding_is_refused() {
    assert_rejected(
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    );
}

#[test]
fn repeated_or_malformed_content_length_is_refused() {
    assert_rejected("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx");
    assert_rejected("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1, 1\r\n\r\nx");
    assert_rejected("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\nx");
}

#[test]
fn transfer_encoding_other_than_chunked_is_refused() {
    assert_rejected("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n");
    assert_rejected("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n");
}

#[test]
fn bare_line_feeds_and_carriage_returns_are_refused() {
    assert_rejected("GET / HTTP/1.1\nHost: a\n\n");
    assert_rejected("GET / HTTP/1.1\r\nHost: a\r\nX: a\rb\r\n\r\n");
}

#[test]
fn whitespace_before_the_colon_and_invalid_names_are_refused() {
    assert_rejected("GET / HTTP/1.1\r\nHost : a\r\n\r\n");
    assert_rejected("GET / HTTP/1.1\r\nHost: a\r\nX Y: b\r\n\r\n");
}

#[test]
fn no_host_or_two_are_refused() {
    assert_rejected("GET / HTTP/1.1\r\n\r\n");
    assert_rejected("GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n");
}

#[test]
fn malformed_escapes_in_the_path_are_refused() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    assert_eq!(running.client().get("a", "/%zz").status, 400);
    assert!(backend.no_more_heads());
}

/// HTTP/1.0 without Host matches only listeners without a hostname.
#[test]
fn http_1_0_without_host_matches_only_listeners_without_a_hostname() {
    use crate::support::Rules;
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    assert_eq!(running.send("GET / HTTP/1.0\r\n\r\n").status, 200);
    let named = Gateway::new().http("a.test", Rules::new().to("/", "web")).backend("web", &[backend.address]);
    let running = TestProxy::start(&named);
    assert_eq!(running.send("GET / HTTP/1.0\r\n\r\n").status, 404);
}

/// RFC 9112 §3.2.2: the authority of an absolute target replaces Host.
#[test]
fn the_authority_of_an_absolute_target_replaces_host() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    assert_eq!(running.send("GET http://b.test/x HTTP/1.1\r\nHost: a.test\r\n\r\n").status, 200);
    let head = backend.head();
    assert!(head.starts_with("GET /x HTTP/1.1\r\n"), "{head}");
    assert_eq!(header_values(&head, "host"), ["b.test"]);
}

#[test]
fn hop_by_hop_headers_are_removed() {
    let backend = Backend::scripted(|connection| {
        while connection.request().is_some() {
            connection.write(
                "HTTP/1.1 200 OK\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: timeout=5\r\nProxy-Connection: \
                 keep-alive\r\nX-End: 2\r\nContent-Length: 0\r\n\r\n",
            );
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response = running.send(
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: x-hop, keep-alive\r\nX-Hop: 1\r\nKeep-Alive: 5\r\nTE: gzip\r\n\
         Proxy-Connection: x\r\nUpgrade: h2c\r\nX-End: 1\r\n\r\n",
    );
    let head = backend.head();
    for gone in ["connection", "x-hop", "keep-alive", "te", "proxy-connection", "upgrade"] {
        assert!(header_values(&head, gone).is_empty(), "{gone} in {head}");
    }
    assert_eq!(header_values(&head, "x-end"), ["1"]);
    for gone in ["connection", "x-hop", "keep-alive", "proxy-connection"] {
        assert_eq!(response.header(gone), None, "{gone}");
    }
    assert_eq!(response.header("x-end"), Some("2"));
}

#[test]
fn a_head_over_the_limit_gets_431() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response =
        running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\nX: {}\r\n\r\n", "x".repeat(64 * 1024)));
    assert_eq!(response.status, 431);
    let response =
        running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\nX: {}\r\n\r\n", "x".repeat(60 * 1024)));
    assert_eq!(response.status, 200);
}

/// A client's forwarding headers are kept only if it is a trusted proxy.
#[test]
fn forwarded_fields_are_set_and_those_of_untrusted_clients_dropped() {
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address);
    let request = "GET / HTTP/1.1\r\nHost: a.test:81\r\nX-Forwarded-For: 192.0.2.9\r\nX-Forwarded-Proto: https\r\n\
                   X-Forwarded-Host: evil\r\nX-Request-Id: mine\r\nX-Forwarded-Client-Cert: By=x\r\nForwarded: for=x\r\n\r\n";
    TestProxy::start(&gateway).send(request);
    let head = backend.head();
    assert_eq!(header_values(&head, "x-forwarded-for"), ["127.0.0.1"]);
    assert_eq!(header_values(&head, "x-forwarded-proto"), ["http"]);
    assert_eq!(header_values(&head, "x-forwarded-host"), ["a.test:81"]);
    let id = header_values(&head, "x-request-id");
    assert_eq!((id.len(), id[0].len()), (1, 36), "{id:?}");
    assert!(header_values(&head, "x-forwarded-client-cert").is_empty());
    assert!(header_values(&head, "forwarded").is_empty());

    let mut options = TestProxy::options();
    options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    TestProxy::with_options(&gateway, options).send(request);
    let head = backend.head();
    assert_eq!(header_values(&head, "x-forwarded-for"), ["192.0.2.9, 127.0.0.1"]);
    assert_eq!(header_values(&head, "x-forwarded-proto"), ["https"]);
    assert_eq!(header_values(&head, "x-forwarded-host"), ["evil"]);
    assert_eq!(header_values(&head, "x-request-id"), ["mine"]);
    assert_eq!(header_values(&head, "x-forwarded-client-cert"), ["By=x"]);
}

/// CGI maps `X_Forwarded_For` and `X-Forwarded-For` to one variable. No proxy writes the former, so it is dropped
/// even from trusted proxies.
#[test]
fn underscores_for_hyphens_do_not_hide_a_forwarded_field() {
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address);
    let request = "GET / HTTP/1.1\r\nHost: a\r\nX_Forwarded_For: 192.0.2.9\r\nx-forwarded_proto: https\r\n\
                   X_FORWARDED_HOST: evil\r\nX_Forwarded_Port: 1\r\nX_Request-Id: mine\r\n\
                   X_Forwarded-Client_Cert: By=x\r\nX_Other: stays\r\n\r\n";
    for trusted in [&[][..], &["127.0.0.0/8".parse().unwrap()]] {
        let mut options = TestProxy::options();
        options.trusted_proxies = trusted.to_vec();
        TestProxy::with_options(&gateway, options).send(request);
        let head = backend.head();
        let names = head.lines().filter_map(|line| line.split_once(':')).map(|(name, _)| name);
        let underscored: Vec<&str> = names.filter(|name| name.contains('_')).collect();
        assert_eq!(underscored, ["X_Other"]);
        assert_eq!(header_values(&head, "x-forwarded-for"), ["127.0.0.1"]);
    }
}

/// A request pipelined after a rejected one must not be served, because the connection is desynchronized.
#[test]
fn nothing_after_a_refused_request_is_served() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost : a\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(client.read_response().status, 400);
    assert_eq!(client.read_rest(), "");
    assert!(backend.no_more_heads());
}

/// Ambiguous framing from a backend could give one client another's response.
#[test]
fn a_response_that_cannot_be_framed_is_502() {
    for response in [
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nabc",
        "HTTP/1.1 200 OK\rContent-Length: 2\r\n\r\nab",
        "nonsense\r\n\r\n",
    ] {
        let backend = Backend::scripted(move |connection| {
            connection.request();
            connection.write(response);
        });
        let running = TestProxy::start(&Gateway::to(backend.address));
        assert_eq!(running.client().get("a", "/").status, 502, "{response:?}");
    }
}

/// All HTTP versions share one limit, whatever their library's default: 20 KiB of cookies pass, whole or split (RFC
/// 9113 §8.2.3), 100 KiB get 431, and the limit is configurable.
#[test]
fn large_cookies_meet_the_same_limit_in_every_version() {
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address);
    for (limit, passing, refused) in [(64, 20, 100), (64, 60, 65), (8, 6, 20), (256, 200, 300)] {
        let running = TestProxy::with_limits(&gateway, |limits| limits.head_bytes = Bytes(limit << 10));
        let cookie = |kib: usize| format!("a={}", "x".repeat((kib << 10) - 2));
        let crumbs = |kib: usize| (0..kib / 2).map(|number| format!("c{number}={}", "x".repeat(2044)));
        let http1 = |kib: usize| {
            running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: {}\r\n\r\n", cookie(kib))).status
        };
        assert_eq!((http1(passing), http1(refused)), (200, 431), "{limit} KiB");
        assert_eq!(header_values(&backend.head(), "cookie"), [cookie(passing)]);
        run(async {
            let mut client = Http2::connect(running.address()).await;
            let whole = |kib| Request::get("http://a/").header("cookie", cookie(kib)).body(()).unwrap();
            let split = |kib| {
                let cookies = crumbs(kib).map(|crumb| ("cookie", crumb));
                let request =
                    cookies.fold(Request::get("http://a/"), |head, (name, crumb)| head.header(name, crumb));
                request.body(()).unwrap()
            };
            for (request, status) in [
                (whole(passing), 200),
                (whole(refused), 431),
                (split(passing), 200),
                (split(refused), 431),
                (whole(passing), 200), // the connection stays open
            ] {
                assert_eq!(client.send(request).await.unwrap().status(), status, "{limit} KiB");
            }
        });
        assert_eq!(header_values(&backend.head(), "cookie"), [cookie(passing)]);
        assert_eq!(
            header_values(&backend.head(), "cookie"),
            [crumbs(passing).collect::<Vec<_>>().join("; ")]
        );
        backend.head();
    }
}
