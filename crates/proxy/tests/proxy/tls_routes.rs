//! TLS listeners: passthrough and termination, routed by SNI.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    Age, Alpn, L4Route, ListenerProtocol, TlsOptions, TlsServer, TlsVersion, UpstreamProtocol,
};
use rustls::ClientConnection;
use rustls_pki_types::ServerName;

use crate::support::backend::closed_port;
use crate::support::model::{l4_route, upstream_tls};
use crate::support::tls::{Ca, TlsClient, connect, https};
use crate::support::tls_backend::{TlsBackend, config};
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// A route by server name to one backend, whose TLS is passed through.
fn passthrough_route(name: &str, hostnames: &[&str], backend: &str) -> Arc<L4Route> {
    l4_route(name, hostnames, UpstreamProtocol::Tls, &[(backend, 1)])
}

/// A route by server name to one backend, with TLS terminated at the proxy.
fn terminated_route(name: &str, hostnames: &[&str], backend: &str) -> Arc<L4Route> {
    l4_route(name, hostnames, UpstreamProtocol::Tcp, &[(backend, 1)])
}

/// A listener that terminates TLS with a certificate for these names, without ALPN of its own.
fn terminate(ca: &Ca, names: &[&str], routes: Vec<Arc<L4Route>>) -> ListenerProtocol {
    let options = TlsOptions { alpn: Vec::new(), ..TlsOptions::default() };
    let ListenerProtocol::Https(server) = https(vec![ca.server(names)], options) else { unreachable!() };
    ListenerProtocol::TlsTerminate(server, routes)
}

/// A backend that terminates TLS itself and sends its name.
fn tls_backend(ca: &Ca, name: &'static str, hosts: &[&str]) -> TlsBackend {
    TlsBackend::with(config(&ca.server(hosts), None), move |client| client.send(name))
}

/// A plaintext backend that sends first, then echoes in upper case.
fn plain_backend(name: &'static str) -> Backend {
    Backend::scripted(move |connection| {
        connection.write(name);
        let received = connection.read_rest();
        connection.write(received.to_uppercase());
    })
}

fn read_text(client: &mut TlsClient, length: usize) -> String {
    client.read_exactly(length)
}

/// A ClientHello for a server name, as it is sent.
fn hello(ca: &Ca, name: &str) -> Vec<u8> {
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let mut connection = ClientConnection::new(Arc::new(ca.client(&[])), name).unwrap();
    let mut bytes = Vec::new();
    connection.write_tls(&mut bytes).unwrap();
    bytes
}

/// Asserts that the connection is closed or reset without any data, not even an alert.
fn assert_closed_after(running: &TestProxy, bytes: &[u8]) {
    let mut stream = TcpStream::connect(running.address()).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    let mut rest = Vec::new();
    let end = stream.read_to_end(&mut rest);
    assert!(end.is_ok() || end.unwrap_err().kind() == io::ErrorKind::ConnectionReset);
    assert_eq!(rest, b"");
}

fn session_count(running: &TestProxy, reason: &str) -> u64 {
    let name = format!("portcullis_sessions_total{{protocol=\"tls\",reason=\"{reason}\"}} ");
    running.metrics().lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).unwrap_or(0)
}

#[test]
fn tls_is_passed_through_by_server_name() {
    let ca = Ca::new();
    let (a, b) = (tls_backend(&ca, "a", &["a.test"]), tls_backend(&ca, "b", &["x.b.test"]));
    let routes = vec![passthrough_route("a", &["a.test"], "a"), passthrough_route("b", &["*.b.test"], "b")];
    let gateway = Gateway::new()
        .l4_listener("", ListenerProtocol::TlsPassthrough(routes))
        .backend("a", &[a.address])
        .backend("b", &[b.address]);
    let running = TestProxy::start(&gateway);
    for (name, expected) in [("a.test", "a"), ("A.test", "a"), ("x.b.test", "b")] {
        let mut client = ca.connect(running.address(), name).unwrap();
        assert_eq!(read_text(&mut client, 1), expected, "{name}");
    }
    assert_eq!(a.handshake().server_name.as_deref(), Some("a.test"));
    assert_closed_after(&running, &hello(&ca, "c.test"));
    eventually(|| (session_count(&running, "no_rule") == 1).then_some(()));
}

/// The backend gets the ClientHello byte for byte, however many segments and records it comes in.
#[test]
fn a_fragmented_hello_arrives_as_it_was_sent() {
    let ca = Ca::new();
    let whole = hello(&ca, "a.test");
    // Replaces the 5-byte record header by one for every 40 bytes: type 22 (handshake), version and length.
    let fragments: Vec<u8> = whole[5..]
        .chunks(40)
        .flat_map(|part| [&[22, 3, 1, 0, u8::try_from(part.len()).unwrap()][..], part].concat())
        .collect();
    for sent in [whole, fragments] {
        let length = sent.len();
        let backend = Backend::scripted(move |connection| {
            let got = connection.read_bytes(length);
            connection.write(got);
        });
        let listener = ListenerProtocol::TlsPassthrough(vec![passthrough_route("a", &["a.test"], "app")]);
        let gateway = Gateway::new().l4_listener("a.test", listener).backend("app", &[backend.address]);
        let running = TestProxy::start(&gateway);
        let mut stream = TcpStream::connect(running.address()).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        for part in sent.chunks(7) {
            stream.write_all(part).unwrap();
        }
        let mut echoed = vec![0; length];
        stream.read_exact(&mut echoed).unwrap();
        assert_eq!(echoed, sent);
    }
}

/// Terminated TLS is relayed as raw TCP. The backend may send first, and either side may close first.
#[test]
fn terminated_tls_is_relayed_as_raw_tcp() {
    let ca = Ca::new();
    let backend = plain_backend("hello");
    let listener = terminate(&ca, &["a.test"], vec![terminated_route("a", &["a.test"], "app")]);
    let gateway = Gateway::new().l4_listener("*.test", listener).backend("app", &[backend.address]);
    let running = TestProxy::start(&gateway);
    // Without the ALPN option, none of the client's protocols is selected.
    let mut client = connect(running.address(), "a.test", ca.client(&["custom", "h2"])).unwrap();
    assert_eq!(client.stream.conn.alpn_protocol(), None);
    assert_eq!(read_text(&mut client, 5), "hello");
    client.send("what is this?");
    client.stream.conn.send_close_notify();
    client.stream.flush().unwrap();
    client.stream.sock.shutdown(Shutdown::Write).unwrap();
    let mut rest = String::new();
    client.stream.read_to_string(&mut rest).unwrap(); // fails without a close_notify at the end
    assert_eq!(rest, "WHAT IS THIS?");
    eventually(|| (session_count(&running, "ok") == 1).then_some(()));
}

#[test]
fn terminated_tls_is_re_encrypted_under_a_backend_tls_policy() {
    let (ca, inner) = (Ca::new(), Ca::new());
    let backend = tls_backend(&inner, "secret", &["inside.test"]);
    let policy = upstream_tls(&inner, "inside.test");
    let listener = terminate(&ca, &["a.test"], vec![terminated_route("a", &["a.test"], "app")]);
    let gateway = Gateway::new().l4_listener("a.test", listener).backend("app", &[backend.address]);
    let running = TestProxy::start(&gateway.tls("app", policy));
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(read_text(&mut client, 6), "secret");
    let handshake = backend.handshake();
    assert_eq!((handshake.server_name.as_deref(), handshake.alpn), (Some("inside.test"), None));
}

/// Both modes and HTTPS on one port, each with its names (TLSRouteModeMixed).
#[test]
fn one_port_has_both_modes_and_https() {
    let ca = Ca::new();
    let through = tls_backend(&ca, "through", &["through.test"]);
    let (raw, web) = (plain_backend("raw"), Backend::named("web"));
    let gateway = Gateway::new()
        .l4_listener(
            "through.test",
            ListenerProtocol::TlsPassthrough(vec![passthrough_route("t", &["through.test"], "through")]),
        )
        .l4_listener(
            "end.test",
            terminate(&ca, &["end.test"], vec![terminated_route("e", &["end.test"], "raw")]),
        )
        .listener("web.test", ca.https(&["web.test"]), Rules::new().to("/", "web"))
        .backend("through", &[through.address])
        .backend("raw", &[raw.address])
        .backend("web", &[web.address]);
    let running = TestProxy::start(&gateway);
    assert_eq!(read_text(&mut ca.connect(running.address(), "through.test").unwrap(), 7), "through");
    assert_eq!(read_text(&mut ca.connect(running.address(), "end.test").unwrap(), 3), "raw");
    let mut client = ca.connect(running.address(), "web.test").unwrap();
    assert_eq!(client.get("web.test", "/").body, "web");
    // The hostnames of L4 listeners do not cause 421.
    assert_eq!(client.get("end.test", "/").status, 404);
    assert_closed_after(&running, &hello(&ca, "none.test"));
}

/// A TLS listener without routes takes only its own hostname from an HTTPS listener on the same port.
#[test]
fn a_listener_without_routes_claims_only_its_own_hostname() {
    let ca = Ca::new();
    let web = Backend::named("web");
    let gateway = Gateway::new()
        .listener("", ca.https(&["web.test", "127.0.0.1"]), Rules::new().to("/", "web"))
        .l4_listener("through.test", ListenerProtocol::TlsPassthrough(Vec::new()))
        .l4_listener("end.test", terminate(&ca, &["end.test"], Vec::new()))
        .backend("web", &[web.address]);
    let running = TestProxy::start(&gateway);
    for name in ["web.test", "127.0.0.1"] {
        let mut client = ca.connect(running.address(), name).unwrap();
        assert_eq!(client.get(name, "/").body, "web");
    }
    assert_closed_after(&running, &hello(&ca, "through.test"));
    assert_closed_after(&running, &hello(&ca, "end.test"));
}

/// Under a wildcard listener, each server name goes to its own route, in both modes.
#[test]
fn routes_below_one_wildcard_have_a_backend_each() {
    let ca = Ca::new();
    let (a, b) = (tls_backend(&ca, "a", &["a.d.local"]), tls_backend(&ca, "b", &["b.d.local"]));
    let (c, d) = (plain_backend("c"), plain_backend("d"));
    let through =
        vec![passthrough_route("a", &["a.d.local"], "a"), passthrough_route("b", &["b.d.local"], "b")];
    let end = vec![terminated_route("c", &["c.e.local"], "c"), terminated_route("d", &["d.e.local"], "d")];
    let gateway = Gateway::new()
        .l4_listener("*.d.local", ListenerProtocol::TlsPassthrough(through))
        .l4_listener("*.e.local", terminate(&ca, &["*.e.local"], end))
        .backend("a", &[a.address])
        .backend("b", &[b.address])
        .backend("c", &[c.address])
        .backend("d", &[d.address]);
    let running = TestProxy::start(&gateway);
    for (name, expected) in [("a.d.local", "a"), ("b.d.local", "b"), ("c.e.local", "c"), ("d.e.local", "d")] {
        let mut client = ca.connect(running.address(), name).unwrap();
        assert_eq!(read_text(&mut client, 1), expected, "{name}");
    }
    for name in ["x.d.local", "x.e.local", "x.a.d.local"] {
        assert_closed_after(&running, &hello(&ca, name));
    }
}

/// The route's own hostname decides, and among equals the oldest route.
#[test]
fn the_most_specific_route_takes_a_connection() {
    let ca = Ca::new();
    let names = ["wide", "narrow", "old"];
    let backends = names.map(|name| (name, plain_backend(name)));
    let mut old = terminated_route("z", &["x.a.test"], "old");
    Arc::make_mut(&mut old).age = Age::created_at(1);
    let routes = vec![
        terminated_route("w", &["*.test"], "wide"),
        terminated_route("n", &["x.a.test", "*.a.test"], "narrow"),
        old,
    ];
    let listener = terminate(&ca, &["*.a.test", "b.test"], routes);
    let mut gateway = Gateway::new().l4_listener("", listener);
    for (name, backend) in &backends {
        gateway = gateway.backend(name, &[backend.address]);
    }
    let running = TestProxy::start(&gateway);
    for (name, expected) in [("x.a.test", "old"), ("y.a.test", "narrow"), ("b.test", "wide")] {
        let mut client = ca.connect(running.address(), name).unwrap();
        assert_eq!(read_text(&mut client, expected.len()), expected, "{name}");
    }
}

/// In both modes a rejected connection is just closed, since an alert would reveal a TLS server.
#[test]
fn unroutable_connections_are_closed_without_an_alert() {
    let ca = Ca::new();
    let through =
        |name: &str, backend: &str| passthrough_route(name, &[&format!("{name}.through.test")], backend);
    let end = |name: &str, backend: &str| terminated_route(name, &[&format!("{name}.end.test")], backend);
    let zero = |name: &str| l4_route(name, &["zero.end.test"], UpstreamProtocol::Tcp, &[("dead", 0)]);
    let gateway = Gateway::new()
        .l4_listener(
            "*.through.test",
            ListenerProtocol::TlsPassthrough(vec![through("dead", "dead"), through("none", "none")]),
        )
        .l4_listener("*.end.test", terminate(&ca, &["*.end.test"], vec![end("none", "none"), zero("zero")]))
        .l4_listener(
            "bare.test",
            ListenerProtocol::TlsTerminate(None, vec![terminated_route("bare", &["bare.test"], "dead")]),
        )
        .backend("dead", &[closed_port()])
        .backend("none", &[]);
    let running = TestProxy::start(&gateway);
    for name in [
        "dead.through.test",
        "none.through.test",
        "other.through.test",
        "other.end.test",
        "zero.end.test",
        "bare.test",
        "else.test",
    ] {
        assert_closed_after(&running, &hello(&ca, name));
    }
    let client = ca.connect(running.address(), "none.end.test");
    let end = client.and_then(|mut client| client.stream.read(&mut [0; 1]));
    let kind = end.expect_err("neither a byte nor a close_notify").kind();
    assert!(matches!(kind, io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset), "{kind:?}");
}

#[test]
fn an_invalid_or_late_client_hello_is_closed() {
    let ca = Ca::new();
    let listener = ListenerProtocol::TlsPassthrough(vec![passthrough_route("a", &["a.test"], "app")]);
    let gateway = Gateway::new().l4_listener("", listener).backend("app", &[closed_port()]);
    let running = TestProxy::with_limits(&gateway, |limits| {
        limits.head_timeout = Duration::from_millis(300);
        limits.client_hello_bytes = portcullis_proxy::Bytes(1024);
    });
    assert_closed_after(&running, b"GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    assert_closed_after(&running, &hello(&ca, "a.test")[..100]);
    // A record of 4 KiB that starts a ClientHello of 8 KiB, both over the limit.
    let endless: Vec<u8> = [&[22, 3, 1, 0x10, 0, 1, 0, 0x20, 0][..], &[0; 4000]].concat();
    assert_closed_after(&running, &endless);
    let refused = |reason: &str| {
        running.metrics().contains(&format!("portcullis_refused_total{{reason=\"{reason}\"}}"))
    };
    assert!(refused("tls_handshake") && refused("client_timeout"));
}

/// A client without SNI matches only routes without a hostname.
#[test]
fn without_a_server_name_a_route_without_hostnames_serves() {
    let ca = Ca::new();
    let backend = plain_backend("any");
    let listener = terminate(
        &ca,
        &["127.0.0.1"],
        vec![terminated_route("a", &["a.test"], "none"), terminated_route("any", &[""], "app")],
    );
    let gateway =
        Gateway::new().l4_listener("", listener).backend("app", &[backend.address]).backend("none", &[]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "127.0.0.1").unwrap();
    assert_eq!(read_text(&mut client, 3), "any");
}

/// `tls.options`, including ALPN, apply to listeners that terminate TLS.
#[test]
fn tls_options_apply_to_terminating_listeners() {
    let ca = Ca::new();
    let backend = plain_backend("x");
    let options = TlsOptions { alpn: vec![Alpn::H2], min_version: TlsVersion::V1_3, ..TlsOptions::default() };
    let server = TlsServer {
        by_host: Arc::default(),
        certificates: vec![ca.server(&["a.test"])],
        options,
        clients: None,
    };
    let listener = ListenerProtocol::TlsTerminate(
        Some(Arc::new(server)),
        vec![terminated_route("a", &["a.test"], "app")],
    );
    let running =
        TestProxy::start(&Gateway::new().l4_listener("", listener).backend("app", &[backend.address]));
    let client = connect(running.address(), "a.test", ca.client(&["http/1.1", "h2"])).unwrap();
    assert_eq!(client.stream.conn.alpn_protocol(), Some(&b"h2"[..]));
    assert!(connect(running.address(), "a.test", ca.client(&["other"])).is_err());
    assert!(connect(running.address(), "a.test", ca.client_for(&rustls::version::TLS12)).is_err());
}

#[test]
fn an_open_connection_does_not_keep_the_old_route_table_alive() {
    let (ca, backend) = (Ca::new(), plain_backend("a"));
    let gateway = |routes| {
        Gateway::new().l4_listener("", terminate(&ca, &["a.test"], routes)).backend("a", &[backend.address])
    };
    let (in_use, other) = (terminated_route("a", &["a.test"], "a"), terminated_route("b", &["b.test"], "a"));
    let mut running = TestProxy::start(&gateway(vec![Arc::clone(&in_use), Arc::clone(&other)]));
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(read_text(&mut client, 1), "a");
    running.apply(&gateway(vec![in_use]).model());
    eventually(|| Arc::strong_count(&other) == 1);
}
