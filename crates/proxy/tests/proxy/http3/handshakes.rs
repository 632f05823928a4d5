//! QUIC handshakes: listener selection, client certificates, and how connections close.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    CaSet, ClientMode, ClientValidation, Curve, HostPattern, HostTls, Hostname, ListenerProtocol, TlsOptions,
    TlsServer,
};
use portcullis_proxy::Drain;
use quinn::ConnectionError;
use rustls::client::{ClientConfig, Resumption};

use super::{connect, gateway};
use crate::support::http3::{Http3, request};
use crate::support::tls::{Ca, http3, https};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};
use crate::tls::SharedSessionCache;

/// RFC 9114 §8.1.
const NO_ERROR: u64 = 0x100;

fn rules() -> Rules {
    Rules::new().to("/", "web")
}

/// The transport error code with which the server closed a connection attempt, if it did. 2 is CONNECTION_REFUSED,
/// and 0x100 plus a number is that TLS alert (RFC 9000 §20.1).
fn close_code(connected: Result<Http3, ConnectionError>) -> Option<u64> {
    let error = match connected {
        Ok(client) => client.close_error(), // with TLS 1.3, a client learns of a rejection only after its side of the handshake
        Err(error) => error,
    };
    match error {
        ConnectionError::ConnectionClosed(close) => Some(u64::from(close.error_code)),
        _ => None,
    }
}

#[test]
fn the_server_name_chooses_listener_certificate_and_settings() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let settings = TlsOptions { curves: vec![Curve::P384], ..TlsOptions::default() };
    let narrow = https(vec![ca.server(&["a.x.test"])], settings);
    let gateway = Gateway::new()
        .listener("*.x.test", http3(ca.https(&["*.x.test"])), rules())
        .listener("a.x.test", http3(narrow), rules())
        .listener("tcp.x.test", ca.https(&["tcp.x.test"]), rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let with_group = |group| {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let mut config =
            ca.client_with(rustls::crypto::CryptoProvider { kx_groups: vec![group], ..provider });
        config.alpn_protocols = vec![b"h3".to_vec()];
        config
    };
    use rustls::crypto::aws_lc_rs::kx_group::{SECP384R1, X25519};
    let get = |name: &str, config: ClientConfig| {
        Http3::connect(running.quic(), name, config).map(|client| client.get(name, "/").status)
    };
    assert_eq!(get("b.x.test", with_group(X25519)).unwrap(), 200);
    assert_eq!(get("a.x.test", with_group(SECP384R1)).unwrap(), 200);
    assert!(get("a.x.test", with_group(X25519)).is_err(), "the narrower listener has one curve");
    let refused = Http3::connect(running.quic(), "tcp.x.test", ca.client(&["h3"]));
    assert_eq!(
        close_code(refused),
        Some(2),
        "the name of a listener without HTTP/3 does not fall back to the wildcard"
    );
    let client = Http3::connect(running.quic(), "b.x.test", ca.client(&["h3"])).unwrap();
    assert_eq!(client.get("a.x.test", "/").status, 421, "another listener's host");
    assert_eq!(client.get("tcp.x.test", "/").status, 421, "HTTPS and HTTP/3 count as one");
    assert_eq!(client.get("c.x.test", "/").status, 200);
}

/// RFC 9000 §20.1: CONNECTION_REFUSED, which reveals no reason.
#[test]
fn an_unknown_server_name_is_refused() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    for name in ["b.test", "127.0.0.1"] {
        let refused = Http3::connect(running.quic(), name, ca.client(&["h3"]));
        assert_eq!(close_code(refused), Some(2), "{name}");
    }
    let counted = "portcullis_refused_total{reason=\"unknown_server_name\"} 2";
    eventually(|| running.metrics().contains(counted).then_some(()));
}

/// Also on a wildcard socket, because clients discard packets from another address (RFC 9000 §9).
#[test]
fn responses_come_from_the_address_that_the_client_used() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    for (any, target_ip) in [("0.0.0.0", "127.0.0.2"), ("::", "::1")] {
        let running = TestProxy::start(&gateway(&ca, &backend).at_any(any.parse().unwrap()));
        let address = (target_ip.parse::<std::net::IpAddr>().unwrap(), running.quic().port()).into();
        let client = Http3::connect(address, "a.test", ca.client(&["h3"])).unwrap();
        assert_eq!(client.get("a.test", "/").status, 200, "{target_ip}");
    }
}

/// A large ClientHello, such as one with a post-quantum key share, spans several datagrams.
#[test]
fn a_hello_of_several_datagrams_is_read_whole() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let mut config = ca.client(&["h3"]);
    config.alpn_protocols.extend((0..100u8).map(|byte| vec![byte; 50]));
    let client = Http3::connect(running.quic(), "a.test", config).unwrap();
    assert_eq!(client.get("a.test", "/").status, 200);
}

#[test]
fn other_application_protocols_are_refused() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let no_application_protocol = 0x178;
    for alpn in [&["h2"][..], &[]] {
        let refused = Http3::connect(running.quic(), "a.test", ca.client(alpn));
        assert_eq!(close_code(refused), Some(no_application_protocol), "{alpn:?}");
    }
}

pub(super) fn mtls_listener(name: &str, server: &Ca, client_ca: &Ca) -> ListenerProtocol {
    let mode = ClientMode::AllowValidOnly;
    let authorities = Arc::new(CaSet::new(vec![client_ca.bundle()]).unwrap());
    ListenerProtocol::Http3(Some(Arc::new(TlsServer {
        by_host: Arc::default(),
        certificates: vec![server.server(&[name])],
        options: TlsOptions::default(),
        clients: Some(Arc::new(ClientValidation { mode, authorities, checks: Arc::default() })),
    })))
}

#[test]
fn mtls_accepts_the_same_clients_as_over_tcp() {
    let backend = Backend::named("web");
    let (server, one, other) = (Ca::new(), Ca::new(), Ca::new());
    let listener = mtls_listener("a.test", &server, &one);
    let gateway = Gateway::new().listener("a.test", listener, rules()).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let client_cert = one.client_certificate("client one");
    let with =
        |client_cert| Http3::connect(running.quic(), "a.test", server.client_with_cert(&["h3"], client_cert));
    let client = with(Some(&client_cert)).unwrap();
    assert_eq!(client.get("a.test", "/").status, 200);
    let forwarded = header_values(&backend.head(), "x-forwarded-client-cert");
    assert!(forwarded[0].contains("Subject=\"CN=client one\""), "{forwarded:?}");
    let (certificate_required, decrypt_error) = (0x174, 0x133);
    assert_eq!(close_code(with(None)), Some(certificate_required));
    assert_eq!(
        close_code(with(Some(&other.client_certificate("c")))),
        Some(decrypt_error),
        "another CA with the same name"
    );
    let counted = "portcullis_refused_total{reason=\"client_certificate\"} 2";
    eventually(|| running.metrics().contains(counted).then_some(()));
}

/// Removing a CA closes the connections that it validated, and rejects new ones.
#[test]
fn removing_a_ca_closes_its_connections() {
    let backend = Backend::named("web");
    let (server, one, other) = (Ca::new(), Ca::new(), Ca::new());
    let trusting = |ca| {
        let listener = mtls_listener("a.test", &server, ca);
        Gateway::new().listener("a.test", listener, rules()).backend("web", &[backend.address])
    };
    let mut running = TestProxy::start(&trusting(&one));
    let client_cert = one.client_certificate("client one");
    let config = server.client_with_cert(&["h3"], Some(&client_cert));
    let client = Http3::connect(running.quic(), "a.test", config.clone()).unwrap();
    assert_eq!(client.get("a.test", "/").status, 200);
    running.apply(&trusting(&other).model());
    assert_eq!(client.closed_with(), NO_ERROR);
    assert!(close_code(Http3::connect(running.quic(), "a.test", config)).is_some());
}

/// docs/reference/semantics.md: a session resumes only on its original listener, and 0-RTT is not accepted.
#[test]
fn sessions_resume_where_they_began_and_carry_no_early_data() {
    let backend = Backend::named("web");
    let (server, clients) = (Ca::new(), Ca::new());
    let gateway = Gateway::new()
        .listener("*.x.test", http3(server.https(&["*.x.test"])), rules())
        .listener("a.x.test", mtls_listener("a.x.test", &server, &clients), rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut config = server.client(&["h3"]);
    config.resumption = Resumption::in_memory_sessions(8);
    config.enable_early_data = true;
    let client = Http3::connect(running.quic(), "b.x.test", config.clone()).unwrap();
    assert_eq!(client.get("b.x.test", "/").status, 200);
    assert!(!client.allows_early_data(running.quic(), "b.x.test", config.clone()), "tickets allow none");
    // Offer the open listener's session to the mTLS listener, with that listener's server name.
    config.resumption = Resumption::store(SharedSessionCache::new());
    Http3::connect(running.quic(), "b.x.test", config.clone()).unwrap().get("b.x.test", "/");
    let certificate_required = 0x174;
    let refused = Http3::connect(running.quic(), "a.x.test", config);
    assert_eq!(close_code(refused), Some(certificate_required));
}

/// RFC 9114 §5.2: the client gets GOAWAY, in-flight requests finish, and then the connection closes.
#[test]
fn a_draining_connection_finishes_its_requests_and_closes() {
    let (backend, release) = Backend::late();
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let proxy = running.proxy;
    let draining = std::thread::spawn(move || {
        let drain = Drain { delay: Duration::ZERO, timeout: Duration::from_secs(10) };
        (proxy.drain(drain), proxy)
    });
    let responding = std::thread::spawn(move || {
        backend.head();
        release.send(()).unwrap();
    });
    let response = client.exchange(request("GET", "a.test", "/"), b"", None).unwrap();
    assert_eq!(response.text(), "late");
    assert_eq!(client.closed_with(), NO_ERROR);
    responding.join().unwrap();
    assert!(draining.join().unwrap().0, "the drain did not time out");
}

#[test]
fn a_connection_accepted_during_a_drain_is_closed_only_after_a_request() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let held = std::net::TcpStream::connect(running.address()).unwrap();
    let idle = connect(&running, &ca);
    assert_eq!(idle.get("a.test", "/").status, 200);
    running.during_accepting_drain(|| {
        assert_eq!(idle.closed_with(), NO_ERROR, "the drain has begun");
        let client = connect(&running, &ca);
        std::thread::sleep(Duration::from_millis(500)); // a period in which it must stay open
        assert_eq!(client.get("a.test", "/").text(), "web");
        assert_eq!(client.closed_with(), NO_ERROR);
        drop(held);
    });
}

/// A request whose response was reset is finished, although its data is never acknowledged.
#[test]
fn a_stream_that_was_reset_holds_no_connection() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart");
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    assert!(client.exchange(request("GET", "a.test", "/"), b"", None).is_err());
    assert!(running.proxy.drain(Drain { delay: Duration::ZERO, timeout: Duration::from_secs(5) }));
    assert_eq!(client.closed_with(), NO_ERROR);
}

/// A connection is closed when its listener is removed or gets a different certificate.
#[test]
fn connections_end_when_their_listener_goes_or_changes() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let mut running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    assert_eq!(client.get("a.test", "/").status, 200);
    running.apply(&gateway(&ca, &backend).model());
    assert_eq!(client.closed_with(), NO_ERROR, "another certificate");
    let client = connect(&running, &ca);
    assert_eq!(client.get("a.test", "/").status, 200);
    let over_tcp =
        Gateway::new().listener("a.test", ca.https(&["a.test"]), rules()).backend("web", &[backend.address]);
    running.apply(&over_tcp.model());
    assert_eq!(client.closed_with(), NO_ERROR, "no HTTP/3 any more");
}

/// A port that is configured again before its last connections have closed is reused.
#[test]
fn a_listener_that_comes_back_is_served_at_once() {
    let (backend, release) = Backend::late();
    let ca = Ca::new();
    let listener = http3(ca.https(&["a.test"]));
    let gateway = |protocol: ListenerProtocol| {
        let rules = Rules::new().to("/late", "web");
        Gateway::new().listener("a.test", protocol, rules).backend("web", &[backend.address]).model()
    };
    let mut running = TestProxy::unconfigured(TestProxy::options());
    running.apply(&gateway(listener.clone()));
    let old_client = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
    std::thread::scope(|scope| {
        let in_flight = scope.spawn(|| old_client.get("a.test", "/late"));
        backend.head();
        running.apply(&gateway(ca.https(&["a.test"])));
        running.proxy.apply(&gateway(listener));
        let report = running.reports.recv_timeout(crate::support::TEST_TIMEOUT).unwrap();
        assert_eq!(report.result, Ok(running.quic()));
        let new_client = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
        release.send(()).unwrap();
        assert_eq!(in_flight.join().unwrap().text(), "late", "the in-flight request finishes");
        assert_eq!(new_client.get("a.test", "/none").status, 404);
    });
}

/// An unrelated configuration change does not close the connection.
#[test]
fn connections_survive_unrelated_changes() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let listener = http3(ca.https(&["a.test"]));
    let with = |extra_host: Option<&str>| {
        let gateway =
            Gateway::new().listener("a.test", listener.clone(), rules()).backend("web", &[backend.address]);
        extra_host.map_or(gateway.clone(), |name| gateway.http(name, rules())).model()
    };
    let mut running = TestProxy::unconfigured(TestProxy::options());
    running.apply(&with(None));
    let client = connect(&running, &ca);
    for change in 0..50 {
        running.apply(&with(Some(&format!("change-{change}.test"))));
        assert_eq!(client.get("a.test", "/").status, 200);
    }
}

#[test]
fn a_connection_ends_only_for_the_certificate_of_its_own_host() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let certificates = vec![ca.server(&["default.test"])];
    let mut server =
        TlsServer { certificates, options: TlsOptions::default(), clients: None, by_host: Arc::default() };
    let mut with_new_certificate = |host: &str| {
        let settings = HostTls { certificate: Some(ca.server(&[host])), clients: None };
        Arc::make_mut(&mut server.by_host).insert(HostPattern::Exact(Hostname::new(host).unwrap()), settings);
        let protocol = ListenerProtocol::Http3(Some(Arc::new(server.clone())));
        Gateway::new().listener("", protocol, rules()).backend("web", &[backend.address])
    };
    let mut running = TestProxy::start(&with_new_certificate("a.test"));
    let client = connect(&running, &ca);
    for change in 0..20 {
        running.apply(&with_new_certificate(&format!("other-{change}.test")).model());
        assert_eq!(client.get("a.test", "/").status, 200);
    }
    running.apply(&with_new_certificate("a.test").model());
    assert_eq!(client.closed_with(), NO_ERROR);
}
