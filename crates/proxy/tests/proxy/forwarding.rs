//! Forwarding over HTTP/1.1: bodies, connection reuse and upgrades.

use portcullis_model::{
    EndpointAddress, Filter, HeaderModifier, HeaderName, HeaderValue, Hostname, PathRewrite, Redirect,
    ReplacementPath, RewriteUrl,
};

use crate::support::backend::{closed_port, header_values};
use crate::support::model::forward;
use crate::support::{Backend, Gateway, Rules, TestProxy};

#[test]
fn client_and_backend_connections_are_reused() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    for _ in 0..5 {
        let response = client.get("a.test", "/");
        assert_eq!((response.status, response.body.as_str()), (200, "web"));
    }
    assert_eq!(backend.connections(), 1);
    assert!(backend.head().starts_with("GET / HTTP/1.1\r\n"));
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let path = head.split(' ').nth(1).unwrap().to_owned();
            connection.respond(&path);
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("GET /1 HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\nGET /3 HTTP/1.1\r\nHost: a\r\n\r\n");
    for expected in ["/1", "/2", "/3"] {
        assert_eq!(client.read_response().body, expected);
    }
}

#[test]
fn no_rule_is_404_and_the_connection_lives() {
    let backend = Backend::named("web");
    let gateway =
        Gateway::new().http("a.test", Rules::new().to("/x", "web")).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = running.client();
    assert_eq!(client.get("a.test", "/").status, 404);
    assert_eq!(client.get("b.test", "/x").status, 404);
    assert_eq!(client.get("A.Test:8080", "/x/y").status, 200);
}

#[test]
fn bodies_are_streamed_with_their_framing() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let body = match header_values(&head, "content-length").first() {
                Some(length) => connection.read_exactly(length.parse().unwrap()),
                None => connection.read_until("0\r\n\r\n"),
            };
            connection.respond(&body);
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response = running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!(response.body, "hello");
    let mut client = running.client();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n");
    assert!(backend.head().starts_with("POST"));
    assert!(header_values(&backend.head(), "transfer-encoding").contains(&"chunked".to_owned()));
    client.send("3\r\nllo\r\n0\r\n\r\n");
    assert!(client.read_response().body.contains("llo"));
}

#[test]
fn a_large_body_goes_both_ways() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        let length: usize = header_values(&head, "content-length")[0].parse().unwrap();
        let body = connection.read_exactly(length);
        connection.respond(&body);
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let body = "0123456789abcdef".repeat(256 * 1024); // 4 MiB
    let request = format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    assert!(running.send(&request).body == body);
}

#[test]
fn trailers_pass_both_ways() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        let body = connection.read_until("\r\n\r\n");
        assert!(body.contains("x-sum: 1"), "{body}");
        connection
            .write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nx-check: 2\r\n\r\n");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response = running.send(
        "POST / HTTP/1.1\r\nHost: a\r\nTE: trailers\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nx-sum: 1\r\n\r\n",
    );
    assert_eq!((response.body.as_str(), response.trailers), ("a", vec!["x-check: 2".to_owned()]));
}

#[test]
fn responses_without_a_body_keep_the_connection_usable() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.write(match head.split(' ').next().unwrap() {
                "HEAD" => "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n",
                "PUT" => "HTTP/1.1 204 No Content\r\n\r\n",
                "OPTIONS" => "HTTP/1.1 304 Not Modified\r\nContent-Length: 12\r\n\r\n",
                _ => "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
            });
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    for (method, status, length) in
        [("HEAD", 200, Some("1000")), ("PUT", 204, None), ("OPTIONS", 304, Some("12"))]
    {
        client.send(format!("{method} / HTTP/1.1\r\nHost: a\r\n\r\n"));
        let head = client.head();
        assert_eq!((head.status, head.header("content-length")), (status, length), "{method}");
        assert_eq!(client.get("a", "/").body, "ok", "after {method}");
    }
    assert_eq!(backend.connections(), 1);
}

/// RFC 9110 §10.1.1: the expectation goes to the backend, whose 100 comes back before the body is sent.
#[test]
fn expect_100_continue_is_forwarded_to_the_backend() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert_eq!(header_values(&head, "expect"), ["100-continue"]);
        connection.write("HTTP/1.1 100 Continue\r\n\r\n");
        let body = connection.read_exactly(4);
        connection.respond(&body);
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n");
    assert_eq!(client.head().status, 100);
    client.send("body");
    assert_eq!(client.read_response().body, "body");
}

#[test]
fn early_hints_are_relayed_and_a_flood_of_them_ends() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n");
        connection.respond("done");
        connection.request();
        for _ in 0..100 {
            connection.write("HTTP/1.1 103 Early Hints\r\n\r\n");
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_eq!(client.head().header("link"), Some("</a>"));
    assert_eq!(client.read_response().body, "done");
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    let last = std::iter::from_fn(|| Some(client.read_response().status)).find(|status| *status != 103);
    assert_eq!(last, Some(502));
}

/// RFC 9110 §7.8: the new protocol starts after the request. The rest of the request is never relayed as tunnel
/// data.
#[test]
fn a_101_before_the_request_is_whole_is_502() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n");
        assert_eq!(connection.read_rest(), "half");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    let head = "POST / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\nContent-Length: 8\r\n\r\n";
    client.send(format!("{head}half"));
    assert_eq!(client.read_response().status, 502);
    assert_eq!(client.read_rest(), "");
}

#[test]
fn an_upgrade_is_a_tunnel_only_after_101() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert_eq!(header_values(&head, "upgrade"), ["websocket"]);
        if head.starts_with("GET /no") {
            return connection.respond("refused");
        }
        connection
            .write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nhi");
        let received = connection.read_exactly(4);
        connection.write(received.to_uppercase());
        connection.half_close();
        assert_eq!(connection.read_rest(), "more");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let upgrade =
        |path| format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
    let mut client = running.client();
    client.send(upgrade("/no"));
    assert_eq!(client.read_response().body, "refused");
    let mut client = running.client();
    client.send(upgrade("/yes"));
    let head = client.head();
    assert_eq!((head.status, head.header("upgrade")), (101, Some("websocket")));
    assert_eq!(client.read_exactly(2), "hi");
    client.send("ping");
    assert_eq!(client.read_exactly(4), "PING");
    client.send("more"); // the backend has half-closed; our direction stays open
    client.half_close();
    assert_eq!(client.read_rest(), "");
}

/// There is no tunnel before the backend's 101. Bytes after an upgrade request are parsed and routed as the next
/// request, never relayed raw.
#[test]
fn bytes_after_a_declined_upgrade_are_the_next_request() {
    let backend = Backend::scripted(|connection| {
        let head = connection.request().unwrap();
        assert!(head.starts_with("GET /ws "), "{head}");
        connection.respond("no upgrade here");
        while let Some(head) = connection.request() {
            assert!(head.starts_with("GET /ws/next "), "{head}");
            connection.respond("next");
        }
    });
    let running = TestProxy::start(
        &Gateway::new().http("a", Rules::new().to("/ws", "web")).backend("web", &[backend.address]),
    );
    for protocol in ["websocket", "x"] {
        let mut client = running.client();
        client.send(format!(
            "GET /ws HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: {protocol}\r\n\r\n\
             GET /admin HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 127.0.0.1\r\n\r\n\
             GET /ws/next HTTP/1.1\r\nHost: a\r\n\r\n"
        ));
        assert_eq!(client.read_response().body, "no upgrade here");
        assert_eq!(client.read_response().status, 404, "/admin is routed, and matches no rule");
        assert_eq!(client.read_response().body, "next");
        let mut client = running.client();
        client.send(format!(
            "GET /ws HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: {protocol}\r\n\r\n\
             \x01\x05frame\r\n\r\n"
        ));
        assert_eq!(client.read_response().body, "no upgrade here");
        assert_eq!(client.read_response().status, 400, "a WebSocket frame is not a valid request");
        assert_eq!(client.read_rest(), "");
    }
}

#[test]
fn a_half_closed_client_still_gets_its_response() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    client.half_close();
    assert_eq!(client.read_response().body, "web");
    assert_eq!(client.read_rest(), "");
}

#[test]
fn http_1_0_clients_get_no_chunks() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection
            .write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let response = running.send("GET / HTTP/1.0\r\nHost: a\r\nConnection: keep-alive\r\n\r\n");
    assert_eq!((response.header("transfer-encoding"), response.body.as_str()), (None, "abc"));
    assert_eq!(response.header("connection"), Some("close"));
}

#[test]
fn a_response_that_ends_with_its_connection_is_chunked_for_http_1_1() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\n\r\nuntil the end");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    assert_eq!(client.get("a", "/").body, "until the end");
    assert_eq!(client.get("a", "/").body, "until the end");
    assert_eq!(backend.connections(), 2);
}

/// A truncated response must not look complete.
#[test]
fn a_truncated_response_is_detectable() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhe");
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    let all = client.read_rest();
    assert!(!all.ends_with("0\r\n\r\n"), "{all:?}");
}

/// A bodiless idempotent request is sent once more when a reused connection closes without a byte of a response.
#[test]
fn a_request_on_a_stale_pooled_connection_is_replayed() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond("first");
        if connection.number == 0 {
            connection.request(); // and close without responding
        } else {
            while connection.request().is_some() {
                connection.respond("again");
            }
        }
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    assert_eq!(client.get("a", "/").body, "first");
    assert_eq!(client.get("a", "/").body, "first");
    assert_eq!(backend.connections(), 2);
}

/// A request with a body that may have been processed is never sent twice.
#[test]
fn a_request_with_a_body_is_not_sent_twice() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond("first");
        connection.request();
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    assert_eq!(client.get("a", "/").body, "first");
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx");
    assert_eq!(client.read_response().status, 502);
    assert_eq!(backend.connections(), 1);
}

#[test]
fn a_failed_connect_tries_one_more_endpoint() {
    let backend = Backend::named("web");
    let gateway = Gateway::new().http("", Rules::new().to("/", "web"));
    let running = TestProxy::start(&gateway.clone().backend("web", &[closed_port(), backend.address]));
    let mut client = running.client();
    for _ in 0..4 {
        assert_eq!(client.get("a", "/").body, "web");
    }
    let running = TestProxy::start(&gateway.backend("web", &[closed_port(), closed_port(), closed_port()]));
    assert_eq!(running.client().get("a", "/").status, 503);
}

#[test]
fn a_backend_without_endpoints_is_503() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new().to("/", "web")).backend("web", &[]));
    assert_eq!(running.client().get("a", "/").status, 503);
}

#[test]
fn weights_are_exact() {
    let (one, two) = (Backend::named("one"), Backend::named("two"));
    let rules = Rules::new().rule("/", forward(&[("one", 3), ("two", 1), ("never", 0)]));
    let gateway =
        Gateway::new().http("", rules).backend("one", &[one.address]).backend("two", &[two.address]);
    let running = TestProxy::start(&gateway.backend("never", &[closed_port()]));
    let mut client = running.client();
    let responses: Vec<String> = (0..40).map(|_| client.get("a", "/").body).collect();
    assert_eq!(responses.iter().filter(|body| *body == "one").count(), 30);
    assert_eq!(responses.iter().filter(|body| *body == "two").count(), 10);
}

#[test]
fn endpoints_are_used_round_robin() {
    let (one, two) = (Backend::named("one"), Backend::named("two"));
    let gateway = Gateway::new().http("", Rules::new().to("/", "web"));
    let running = TestProxy::start(&gateway.backend("web", &[one.address, two.address]));
    let mut client = running.client();
    let responses: Vec<String> = (0..4).map(|_| client.get("a", "/").body).collect();
    let whichever_is_first = if responses[0] == "one" { ["one", "two"] } else { ["two", "one"] };
    assert_eq!(responses, whichever_is_first.repeat(2));
}

#[test]
fn unix_sockets_and_names_are_endpoints_too() {
    use std::io::{Read, Write};
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backend.sock");
    let listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut buffer = [0; 4096];
        let _ = stream.read(&mut buffer).unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nunix").unwrap();
    });
    let named = Backend::named("named");
    let rules = Rules::new().to("/unix", "unix").to("/named", "named");
    let name =
        EndpointAddress::Name { hostname: Hostname::new("localhost").unwrap(), port: named.address.port() };
    let gateway = Gateway::new()
        .http("", rules)
        .endpoints("unix", vec![EndpointAddress::Unix(path.to_str().unwrap().into())])
        .endpoints("named", vec![name]);
    let running = TestProxy::start(&gateway);
    assert_eq!(running.client().get("a", "/unix").body, "unix");
    assert_eq!(running.client().get("a", "/named").body, "named");
}

#[test]
fn filters_change_request_and_response() {
    let backend = Backend::named("web");
    let pair = |name: &str, value: &str| {
        (HeaderName::new(name).unwrap(), HeaderValue::new(value.as_bytes()).unwrap())
    };
    let request = HeaderModifier {
        set: vec![pair("x-new", "1")],
        remove: vec![HeaderName::new("x-old").unwrap()],
        ..HeaderModifier::default()
    };
    let response = HeaderModifier { add: vec![pair("x-answer", "2")], ..HeaderModifier::default() };
    let rewrite = RewriteUrl {
        hostname: Hostname::new("inside.test"),
        path: Some(PathRewrite::Prefix(ReplacementPath::new("/in").unwrap())),
    };
    let rules = Rules::new().to("/out", "web").filters(vec![
        Filter::RequestHeaders(request),
        Filter::ResponseHeaders(response),
        Filter::Rewrite(rewrite),
    ]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    let response = running.send("GET /out/a?q=1 HTTP/1.1\r\nHost: outside.test\r\nX-Old: x\r\n\r\n");
    assert_eq!(response.header("x-answer"), Some("2"));
    let head = backend.head();
    assert!(head.starts_with("GET /in/a?q=1 HTTP/1.1\r\n"), "{head}");
    assert_eq!(header_values(&head, "host"), ["inside.test"]);
    assert_eq!(header_values(&head, "x-new"), ["1"]);
    assert!(header_values(&head, "x-old").is_empty());
    assert_eq!(header_values(&head, "x-forwarded-host"), ["outside.test"]);
}

#[test]
fn redirects_are_local_responses() {
    use portcullis_model::Action;
    let redirect =
        Redirect { scheme: Some("https".into()), hostname: None, port: None, path: None, status: 301 };
    let rules = Rules::new().rule("/", Action::Redirect(redirect));
    let running = TestProxy::start(&Gateway::new().http("", rules));
    let mut client = running.client();
    let response = client.get("a.test:8080", "/x/./y?z=1");
    assert_eq!((response.status, response.header("location")), (301, Some("https://a.test/x/y?z=1")));
    assert_eq!(client.get("a.test", "/").status, 301);
}

/// Some clients would read `https:///a.test` as a host, so a request without a host is never redirected to such a
/// URL.
#[test]
fn a_request_without_a_host_is_redirected_to_a_host_or_refused() {
    use portcullis_model::Action;
    let to = |hostname: &str| {
        let hostname = Hostname::new(hostname);
        Redirect { scheme: Some("https".into()), hostname, port: None, path: None, status: 302 }
    };
    let rules = Rules::new().rule("/", Action::Redirect(to(""))).rule("/b", Action::Redirect(to("b.test")));
    let running = TestProxy::start(&Gateway::new().http("", rules));
    for request in ["GET //a.test HTTP/1.0\r\n\r\n", "GET //a.test HTTP/1.1\r\nHost:\r\n\r\n"] {
        let response = running.send(request);
        assert_eq!((response.status, response.header("location")), (400, None), "{request:?}");
    }
    let response = running.send("GET /b HTTP/1.0\r\n\r\n");
    assert_eq!((response.status, response.header("location")), (302, Some("https://b.test/b")));
}

/// The path that was matched is the path that is forwarded.
#[test]
fn the_canonical_path_is_forwarded() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    running.client().get("a", "/a/../%62/%2f//c?d=%2f..");
    assert!(backend.head().starts_with("GET /b/%2F//c?d=%2f.. HTTP/1.1\r\n"));
}

/// The admin endpoint exposes data that clients must not see.
#[test]
fn the_admin_address_is_blocked_as_a_backend() {
    let mut running = TestProxy::start(&Gateway::to(closed_port()));
    let admin = running.proxy.admin().unwrap();
    running.apply(&Gateway::to(admin).model());
    assert_eq!(running.client().get("a", "/metrics").status, 503);
}

/// gRPC clients understand only gRPC statuses.
#[test]
fn grpc_without_a_rule_is_unimplemented() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new()));
    let response = running.send(
        "POST /a.B/C HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc\r\nContent-Length: 0\r\n\r\n",
    );
    assert_eq!((response.status, response.header("grpc-status")), (200, Some("12")));
}
