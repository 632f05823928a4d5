//! Backend TLS: server verification, client certificates, and no fallback to plaintext.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::sync::Arc;

use portcullis_model::{
    Alpn, AuthProtocol, EndpointAddress, ExternalAuth, Filter, HostPattern, Hostname, ListenerFilters,
    ListenerProtocol, Mirror, MirrorShare, SubjectName, TlsOptions, TlsVersion, Trust, UpstreamName,
    UpstreamTls,
};

use crate::auth::auth;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, protocol_of, tcp_route, upstream_tls as tls};
use crate::support::tls::Ca;
use crate::support::tls_backend::{TlsBackend, config, request};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values, model::origin};

/// A proxy in front of one TLS backend.
fn proxy_for(backend: &TlsBackend, tls: UpstreamTls) -> TestProxy {
    TestProxy::start(&Gateway::to(backend.address).tls("web", tls))
}

fn get(running: &TestProxy) -> (u16, String) {
    let response = running.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    (response.status, response.body)
}

fn ok_from_web() -> (u16, String) {
    (200, "web".to_owned())
}

#[test]
fn the_hostname_is_sent_as_sni_and_verified() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    assert_eq!(get(&running), ok_from_web());
    let handshake = backend.handshake();
    assert_eq!(handshake.server_name.as_deref(), Some("b.test"));
    assert_eq!(handshake.alpn.as_deref(), Some(&b"http/1.1"[..]));
    assert_eq!(handshake.client, None);
}

/// A connection is reused even though unsolicited session tickets arrive on it.
#[test]
fn connections_are_kept_and_sessions_resume() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    for _ in 0..3 {
        assert_eq!(get(&running), ok_from_web());
    }
    assert!(!backend.handshake().resumed);
    assert!(backend.no_more_connections());
}

#[test]
fn a_reconnect_resumes_the_session() {
    let ca = Ca::new();
    let certificate = ca.server(&["b.test"]);
    let backend = TlsBackend::with(config(&certificate, None), |client| {
        request(client);
        client.send("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nweb");
    });
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    assert_eq!(get(&running), ok_from_web());
    assert_eq!(get(&running), ok_from_web());
    assert!(!backend.handshake().resumed);
    assert!(backend.handshake().resumed);
}

/// The protocol that an endpoint selects by ALPN is used, and requests then share its connection.
#[test]
fn http2_is_spoken_to_an_endpoint_that_chooses_it() {
    let ca = Ca::new();
    let backend = Http2Backend::over_tls(config(&ca.server(&["b.test"]), None), "web");
    let running = TestProxy::start(&Gateway::to(backend.address).tls("web", tls(&ca, "b.test")));
    for _ in 0..3 {
        assert_eq!(get(&running), ok_from_web());
    }
    assert_eq!((backend.connections(), backend.streams()), (1, 3));
}

/// HTTP/2 has no upgrades, so they use an HTTP/1 connection, whatever the endpoint would otherwise select.
#[test]
fn an_upgrade_gets_a_connection_of_its_own_over_http1() {
    let ca = Ca::new();
    let mut config = config(&ca.server(&["b.test"]), None);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let backend = TlsBackend::with(config, |client| {
        assert!(request(client));
        client
            .send("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nhi");
        client.read_rest();
    });
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n");
    assert!(client.read_until("\r\n\r\n").starts_with("HTTP/1.1 101 "));
    assert_eq!(client.read_exactly(2), "hi");
    assert_eq!(backend.handshake().alpn.as_deref(), Some(&b"http/1.1"[..]));
}

/// An HTTP/2-only backend must select it by ALPN.
#[test]
fn an_http2_only_backend_must_select_h2() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    let gateway = Gateway::new().http("", Rules::new().to("/", "web-h2c"));
    let gateway = gateway.backend("web-h2c", &[backend.address]).tls("web-h2c", tls(&ca, "b.test"));
    assert_eq!(get(&TestProxy::start(&gateway)).0, 503);
    let backend = Http2Backend::over_tls(config(&ca.server(&["b.test"]), None), "web");
    assert_eq!(get(&TestProxy::start(&gateway.backend("web-h2c", &[backend.address]))), ok_from_web());
}

/// The client never gets a backend's response, and no request is sent in plaintext.
#[test]
fn an_unverified_backend_gets_no_request() {
    let (ca, other) = (Ca::new(), Ca::new());
    let cases = [
        (ca.server(&["b.test"]), tls(&ca, "c.test")),
        (ca.server(&["b.test"]), tls(&other, "b.test")),
        (ca.server(&["b.test"]), UpstreamTls { trust: Trust::System, ..tls(&ca, "b.test") }),
        (
            ca.server(&["b.test"]),
            UpstreamTls { names: vec![SubjectName::Dns(HostPattern::parse("x.test"))], ..tls(&ca, "b.test") },
        ),
        (ca.server_with_common_name("b.test"), tls(&ca, "b.test")),
    ];
    for (certificate, tls) in cases {
        let backend = TlsBackend::named("web", &certificate);
        let running = proxy_for(&backend, tls.clone());
        let response = running.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
        assert_eq!(response.status, 503, "{tls:?}");
        assert!(backend.failure().contains("alert"), "{tls:?}");
        // A request is counted after its response has been sent.
        eventually(|| running.metrics().contains("reason=\"upstream_certificate\"} 1").then_some(()));
    }
}

#[test]
fn a_backend_in_plaintext_gets_no_request() {
    let backend = Backend::scripted(|connection| {
        connection.read_until("\u{1}"); // the first bytes are a ClientHello
        connection.write("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    });
    let ca = Ca::new();
    let running = TestProxy::start(&Gateway::to(backend.address).tls("web", tls(&ca, "b.test")));
    assert_eq!(get(&running).0, 503);
    running.assert_metric("reason=\"upstream_tls\"} 1");
}

/// With `BackendTLSPolicyValidation.subjectAltNames`, the hostname is used only for SNI.
#[test]
fn subject_alt_names_are_verified_instead_of_the_hostname() {
    let ca = Ca::new();
    let certificate = ca.server_with_uris(&["b.test"], &["spiffe://one.test/web"]);
    let uri = |uri: &str| SubjectName::Uri(uri.into());
    let dns = |name: &str| SubjectName::Dns(HostPattern::parse(name));
    for (names, status) in [
        (vec![dns("x.test"), uri("spiffe://one.test/web")], 200),
        (vec![dns("b.test")], 200),
        (vec![dns("a.test"), uri("spiffe://one.test/other")], 503),
    ] {
        let backend = TlsBackend::named("web", &certificate);
        let running = proxy_for(&backend, UpstreamTls { names: names.clone(), ..tls(&ca, "a.test") });
        assert_eq!(get(&running).0, status, "{names:?}");
        if status == 200 {
            assert_eq!(backend.handshake().server_name.as_deref(), Some("a.test"));
        }
    }
}

/// docs/reference/semantics.md: a backend's own certificate can be trusted without a CA. Its name is still checked.
#[test]
fn a_self_signed_certificate_can_be_trusted() {
    let own = Ca::self_signed("b.test");
    let backend = TlsBackend::named("web", own.certificate());
    assert_eq!(get(&proxy_for(&backend, tls(&own, "b.test"))), ok_from_web());
    assert_eq!(get(&proxy_for(&backend, tls(&own, "c.test"))).0, 503);
}

/// A handshake that fails is a failed connect: another endpoint is tried.
#[test]
fn a_failed_handshake_tries_one_more_endpoint() {
    let ca = Ca::new();
    let wrong = TlsBackend::named("wrong", &ca.server(&["x.test"]));
    let right = TlsBackend::named("web", &ca.server(&["b.test"]));
    let gateway = Gateway::new().http("", Rules::new().to("/", "web"));
    let gateway = gateway.backend("web", &[wrong.address, right.address]);
    let running = TestProxy::start(&gateway.tls("web", tls(&ca, "b.test")));
    assert_eq!(get(&running), ok_from_web());
    assert_eq!(get(&running), ok_from_web());
}

/// A new policy or a changed CA takes effect immediately, also for pooled connections.
#[test]
fn a_policy_change_applies_to_the_next_request() {
    let (ca, other) = (Ca::new(), Ca::new());
    let plaintext = Backend::scripted(|connection| {
        if connection.number == 0 {
            connection.request();
            connection.respond("clear");
            connection.read_rest();
        } else {
            connection.write("no TLS here");
        }
    });
    let mut running = TestProxy::start(&Gateway::to(plaintext.address));
    assert_eq!(get(&running), (200, "clear".to_owned()));
    running.apply(&Gateway::to(plaintext.address).tls("web", tls(&ca, "b.test")).model());
    assert_eq!(get(&running).0, 503);
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    running.apply(&Gateway::to(backend.address).tls("web", tls(&ca, "b.test")).model());
    assert_eq!(get(&running), ok_from_web());
    running.apply(&Gateway::to(backend.address).tls("web", tls(&other, "b.test")).model());
    assert_eq!(get(&running).0, 503);
}

#[test]
fn the_maximum_tls_version_is_respected() {
    let ca = Ca::new();
    let certificate = ca.server(&["b.test"]);
    let backend = TlsBackend::with(config(&certificate, None), |_| ());
    let options = TlsOptions { max_version: TlsVersion::V1_2, ..TlsOptions::default() };
    let running = proxy_for(&backend, UpstreamTls { options, ..tls(&ca, "b.test") });
    assert_eq!(get(&running).0, 502, "the TLS 1.2 handshake succeeds, and then the backend closes");
    assert!(!backend.handshake().resumed);
}

/// RFC 9112 §9.8: a close-delimited response is incomplete if its connection fails.
#[test]
fn a_truncated_response_does_not_look_complete() {
    let ca = Ca::new();
    let certificate = ca.server(&["b.test"]);
    let relayed = Arc::new(std::sync::Barrier::new(2));
    let backend_relayed = Arc::clone(&relayed);
    let backend = TlsBackend::with(config(&certificate, None), move |client| {
        request(client);
        client.send("HTTP/1.1 200 OK\r\n\r\npart");
        backend_relayed.wait();
        // A record that cannot be decrypted.
        let _ = client.stream.sock.write_all(&[&b"\x17\x03\x03\x00\x20"[..], &[0; 32]].concat());
    });
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    client.read_until("part\r\n");
    relayed.wait();
    assert_eq!(client.read_rest(), "", "no last chunk follows");
}

/// `Gateway.spec.tls.backend.clientCertificateRef` is presented only by that Gateway's listeners, and Gateways
/// never share a backend connection.
#[test]
fn each_gateway_presents_its_own_client_certificate() {
    let ca = Ca::new();
    let backend = TlsBackend::requiring_mtls("web", &ca.server(&["b.test"]), &ca);
    let (one, two) = (ca.client_certificate("one"), ca.client_certificate("two"));
    let leaf = |certificate: &portcullis_model::Certificate| certificate.certified_key().cert[0].to_vec();
    let rules = || Rules::new().to("/", "web");
    let gateway = Gateway::new()
        .http("one.test", rules())
        .client_certificate(Arc::clone(&one))
        .http("two.test", rules())
        .client_certificate(Arc::clone(&two))
        .http("none.test", rules())
        .backend("web", &[backend.address])
        .tls("web", tls(&ca, "b.test"));
    let mut running = TestProxy::start(&gateway);
    let get = |running: &TestProxy, host: &str| {
        running.send(&format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n")).status
    };
    assert_eq!(get(&running, "one.test"), 200);
    assert_eq!(backend.handshake().client, Some(leaf(&one)));
    assert_eq!(get(&running, "two.test"), 200);
    assert_eq!(backend.handshake().client, Some(leaf(&two)));
    assert_ne!(get(&running, "none.test"), 200);
    assert!(backend.failure().contains("certificate"));
    // A renewed certificate is presented from then on.
    let renewed = ca.client_certificate("one");
    let gateway = Gateway::new()
        .http("one.test", rules())
        .client_certificate(Arc::clone(&renewed))
        .backend("web", &[backend.address])
        .tls("web", tls(&ca, "b.test"));
    running.apply(&gateway.model());
    assert_eq!(get(&running, "one.test"), 200);
    assert_eq!(backend.handshake().client, Some(leaf(&renewed)));
}

/// Bodies of any size are relayed in both directions.
#[test]
fn large_bodies_pass_both_ways() {
    let ca = Ca::new();
    let certificate = ca.server(&["b.test"]);
    let body = "x".repeat(3_000_000);
    let sent = body.clone();
    let backend = TlsBackend::with(config(&certificate, None), move |client| {
        let head = client.read_until("\r\n\r\n");
        let len: usize = header_values(&head, "content-length")[0].parse().unwrap();
        let received = client.read_exactly(len);
        client.send(format!("HTTP/1.1 200 OK\r\nContent-Length: {len}\r\n\r\n{received}"));
    });
    let running = proxy_for(&backend, tls(&ca, "b.test"));
    let mut client = running.client();
    client.send(format!("POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: {}\r\n\r\n", body.len()));
    client.send(&sent);
    let response = client.read_response();
    assert_eq!(response.status, 200);
    assert!(response.body == body);
}

#[test]
fn an_https_listener_encrypts_again() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    let front: ListenerProtocol = ca.https(&["a.test"]);
    let gateway = Gateway::new()
        .listener("a.test", front, Rules::new().to("/", "web"))
        .backend("web", &[backend.address])
        .tls("web", tls(&ca, "b.test"));
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.get("a.test", "/").body, "web");
    assert_eq!(backend.handshake().server_name.as_deref(), Some("b.test"));
}

/// A BackendTLSPolicy also applies to mirrors and to the authorization services of rules and listeners.
#[test]
fn mirrors_and_check_requests_use_tls() {
    let ca = Ca::new();
    let web = Backend::named("web");
    let copy = TlsBackend::named("copy", &ca.server(&["copy.test"]));
    let auth_service = TlsBackend::named("asked", &ca.server(&["asked.test"]));
    let cluster = cluster_key("copy", protocol_of("copy"));
    let mirror = Mirror {
        host: None,
        origin: origin("Service", "copy"),
        port: None,
        cluster,
        share: MirrorShare::ALL,
    };
    let filters = vec![Filter::Auth(auth()), Filter::Mirror(mirror)];
    let gateway = |trusted: &Ca| {
        Gateway::new()
            .http("", Rules::new().to("/", "web").filters(filters.clone()))
            .listener_filters(ListenerFilters::Ask(vec![auth()]))
            .backend("web", &[web.address])
            .backend("copy", &[copy.address])
            .backend("auth", &[auth_service.address])
            .tls("copy", tls(trusted, "copy.test"))
            .tls("auth", tls(&ca, "asked.test"))
    };
    let running = TestProxy::start(&gateway(&ca));
    assert_eq!(get(&running), ok_from_web());
    assert_eq!(copy.handshake().server_name.as_deref(), Some("copy.test"));
    assert_eq!(auth_service.handshake().server_name.as_deref(), Some("asked.test"));
    assert!(
        auth_service.no_more_connections(),
        "the rule's check request reuses the connection of the listener's"
    );

    let untrusted = Ca::new();
    let running = TestProxy::start(&gateway(&untrusted));
    assert_eq!(get(&running), ok_from_web(), "a failed mirror does not affect the request");
    assert!(copy.failure().contains("alert"));
    eventually(|| running.metrics().contains("portcullis_upstream_mirrors_lost_total 1\n").then_some(()));
    let running = TestProxy::start(&gateway(&ca).tls("auth", tls(&untrusted, "asked.test")));
    assert_eq!(get(&running).0, 503, "an unverified authorization service fails the request");
}

/// A gRPC authorization service must select HTTP/2 by ALPN.
#[test]
fn grpc_check_requests_use_tls() {
    let ca = Ca::new();
    let web = Backend::named("web");
    let mut settings = config(&ca.server(&["asked.test"]), None);
    settings.alpn_protocols = vec![b"h2".to_vec()];
    let service = Http2Backend::handling_over_tls(settings, |mut incoming: IncomingRequest| async move {
        incoming.body().await;
        let mut response = incoming.respond.send_response(http::Response::new(()), false).unwrap();
        response.send_data(vec![0, 0, 0, 0, 0].into(), false).unwrap(); // an empty `CheckResponse` allows the request
        let trailers = http::HeaderMap::from_iter([(
            http::HeaderName::from_static("grpc-status"),
            http::HeaderValue::from_static("0"),
        )]);
        response.send_trailers(trailers).unwrap();
    });
    let by_grpc = ExternalAuth {
        cluster: cluster_key("auth-h2c", protocol_of("auth-h2c")),
        protocol: AuthProtocol::Grpc,
        ..auth()
    };
    let gateway = Gateway::new()
        .http("", Rules::new().to("/", "web").filters(vec![Filter::Auth(by_grpc)]))
        .backend("web", &[web.address])
        .backend("auth-h2c", &[service.address])
        .tls("auth-h2c", tls(&ca, "asked.test"));
    assert_eq!(get(&TestProxy::start(&gateway)), ok_from_web());
    assert_eq!(service.streams(), 1);
    let other = TlsBackend::named("asked", &ca.server(&["asked.test"]));
    let running = TestProxy::start(&gateway.backend("auth-h2c", &[other.address]));
    assert_eq!(get(&running).0, 503, "a backend that does not select HTTP/2 gets no request");
}

/// A TCPRoute to a backend with a BackendTLSPolicy: plaintext is forwarded over TLS, whichever side sends or closes
/// first.
#[test]
fn plaintext_tcp_is_forwarded_over_tls() {
    let ca = Ca::new();
    let backend = TlsBackend::with(config(&ca.server(&["b.test"]), None), |client| {
        client.send("hello ");
        let received = client.read_exactly(3);
        client.send(received.to_uppercase());
        client.stream.conn.send_close_notify();
        let _ = client.stream.flush();
        // Closing before the peer's EOF is read would send a reset, which discards the data in flight.
        let _ = client.stream.sock.read_to_end(&mut Vec::new());
    });
    let gateway = Gateway::new()
        .l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("b", 1)])]))
        .backend("b", &[backend.address])
        .tls("b", tls(&ca, "b.test"));
    let running = TestProxy::start(&gateway);
    let round_trip = |running: &TestProxy| {
        let mut stream = running.client().stream;
        // A rejected client may be disconnected before it has sent anything.
        let _ = stream.write_all(b"you");
        let _ = stream.shutdown(Shutdown::Write);
        let mut response = String::new();
        let end = stream.read_to_string(&mut response);
        assert!(end.is_ok() || end.unwrap_err().kind() == std::io::ErrorKind::ConnectionReset);
        response
    };
    assert_eq!(round_trip(&running), "hello YOU");
    let handshake = backend.handshake();
    assert_eq!((handshake.server_name.as_deref(), handshake.alpn), (Some("b.test"), None));
    let running = TestProxy::start(&gateway.tls("b", tls(&Ca::new(), "b.test")));
    assert_eq!(round_trip(&running), "", "no data is exchanged with an unverified backend");
    assert!(backend.failure().contains("alert"));
}

/// A Backend's `insecureSkipVerify` accepts any certificate. An endpoint without a name gets no SNI.
#[test]
fn insecure_skip_verify_accepts_any_certificate() {
    let (ca, other) = (Ca::new(), Ca::new());
    let backend = TlsBackend::named("web", &other.server(&["x.test"]));
    let unchecked = UpstreamTls { trust: Trust::Unchecked, ..tls(&ca, "b.test") };
    assert_eq!(get(&proxy_for(&backend, unchecked.clone())), ok_from_web());
    assert_eq!(backend.handshake().server_name.as_deref(), Some("b.test"));
    let nameless = UpstreamName::OfEndpoints(BTreeMap::new());
    assert_eq!(get(&proxy_for(&backend, UpstreamTls { server_name: nameless, ..unchecked })), ok_from_web());
    assert_eq!(backend.handshake().server_name, None);
}

/// A Backend's `autoSNIFromEndpointHostname`: an endpoint without a hostname cannot be verified.
#[test]
fn each_endpoint_may_have_a_name_of_its_own() {
    let ca = Ca::new();
    let backend = |name: &'static str| TlsBackend::named(name, &ca.server(&[name]));
    let (one, two, nameless) = (backend("one.test"), backend("two.test"), backend("three.test"));
    let name =
        |backend: &TlsBackend, name| (EndpointAddress::Socket(backend.address), Hostname::new(name).unwrap());
    let names = BTreeMap::from([name(&one, "one.test"), name(&two, "two.test")]);
    let own = UpstreamTls { server_name: UpstreamName::OfEndpoints(names), ..tls(&ca, "x.test") };
    for (backend, name) in [(&one, "one.test"), (&two, "two.test")] {
        assert_eq!(get(&proxy_for(backend, own.clone())), (200, name.to_owned()));
        assert_eq!(backend.handshake().server_name.as_deref(), Some(name));
    }
    assert_eq!(get(&proxy_for(&nameless, own)).0, 503);
}

/// A Backend without a server name. A connection that was verified for one host serves no other.
#[test]
fn the_host_of_each_request_is_sent_as_sni_and_verified() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["a.test"]));
    let of_request = UpstreamTls { server_name: UpstreamName::OfRequest, ..tls(&ca, "unused.test") };
    let running = proxy_for(&backend, of_request);
    let mut client = running.client();
    assert_eq!(client.get("a.test", "/").status, 200);
    assert_eq!(backend.handshake().server_name.as_deref(), Some("a.test"));
    assert_eq!(client.get("b.test", "/").status, 503);
}

/// A Backend's `clientCertificateRef` takes precedence over the Gateway's.
#[test]
fn a_backends_client_certificate_overrides_the_gateways() {
    let ca = Ca::new();
    let backend = TlsBackend::requiring_mtls("web", &ca.server(&["b.test"]), &ca);
    let (own, gateways) = (ca.client_certificate("own"), ca.client_certificate("gateway"));
    let gateway = Gateway::new()
        .http("", Rules::new().to("/", "web"))
        .client_certificate(gateways)
        .backend("web", &[backend.address])
        .tls("web", UpstreamTls { identity: Some(Arc::clone(&own)), ..tls(&ca, "b.test") });
    assert_eq!(get(&TestProxy::start(&gateway)), ok_from_web());
    assert_eq!(backend.handshake().client, Some(own.certified_key().cert[0].to_vec()));
}

/// `alpnProtocols` of a Backend: with an empty list nothing is offered.
#[test]
fn the_protocols_that_are_listed_are_offered() {
    let ca = Ca::new();
    let mut config = config(&ca.server(&["b.test"]), None);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    for (listed, chosen) in [(vec![Alpn::Http11], Some(&b"http/1.1"[..])), (Vec::new(), None)] {
        let backend = TlsBackend::with(config.clone(), |client| {
            while request(client) {
                client.send("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nweb");
            }
        });
        let running = proxy_for(&backend, UpstreamTls { alpn: Some(listed), ..tls(&ca, "b.test") });
        assert_eq!(get(&running), ok_from_web());
        assert_eq!(backend.handshake().alpn.as_deref(), chosen);
    }
}
